//! Many seeds of one program: its different failures, their rates and their findings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, EarlyEnd, ExecCampaign, Failure, FailureSignature, RunResult,
    Tested, failure_headline, failure_title, print_json, print_line, repeats,
};
use stormglass_sim::chance::Overrides;

use super::build_tools::Builder;
use super::findings::{FailedRun, Occurrences, REDUCED, SAVED, by_failure};
use super::story::{Command, long_stall};
use super::{Exec, headline, stale};

/// The number of seeds without `--seeds` and `--cpu`.
const SEEDS: u64 = 100;

/// The output of `--json`.
#[derive(Serialize)]
struct Report {
    from: u64,
    /// With `--cpu`, the most seeds that a program has run.
    seeds: u64,
    verdict: Verdict,
    /// Why the campaign has ended early.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<String>,
    failures: Vec<RunResult>,
    kinds: Vec<FailureJson>,
    tested: Tested,
}

/// What the runs of one program have shown.
#[derive(Default)]
struct Runs {
    /// The seeds that have run.
    done: BTreeSet<u64>,
    /// The run of the first seed.
    first: Option<RunResult>,
    failures: BTreeMap<u64, FailedRun>,
    tested: Tested,
    /// Why the command is refused, if a run has started a stale program.
    refusal: Option<String>,
}

/// A failing test, or another way in which a program fails, in the output of `--json`.
#[derive(Serialize)]
struct FailureJson {
    program: PathBuf,
    name: String,
    id: String,
    is_test: bool,
    seeds: Vec<u64>,
    finding: Option<PathBuf>,
}

impl Runs {
    /// Returns the runs of each failure, by their first seed. A test that always fails is not the flaky one, and comes last.
    fn by_failure(&self) -> Vec<Occurrences<'_>> {
        let mut all = by_failure(self.failures.values());
        all.order_by_key(|runs| (runs.len() == self.done.len(), runs[0].0.outcome.seed, name_of(runs[0])));
        all
    }
}

fn test_of(failure: &Failure) -> Option<String> {
    let FailureSignature::Test { name, .. } = &failure.identity else { return None };
    Some(name.clone())
}

fn name_of((FailedRun { outcome, .. }, failure): (&FailedRun, &Failure)) -> String {
    use FailureSignature::{Exit, Sanitizer, Signal, Test, Unexplained};
    match &failure.identity {
        Test { name, .. } => name.clone(),
        Exit { .. } | Signal { .. } | Sanitizer { .. } | Unexplained { .. } => {
            format!("FAILED: {}", failure_title(failure, outcome))
        }
        // The name stands for many runs, so it must not include this run's failure time.
        // `failure_headline` omits the time if the outcome has no digest.
        _ => failure_headline(&RunResult { digest: None, ..outcome.focused_on(failure) }),
    }
}

impl Exec {
    fn max_seeds(&self) -> Option<u64> {
        self.seeds.or(self.cpu.is_none().then_some(SEEDS))
    }

    pub(super) fn say(&self, line: &str) -> std::io::Result<()> {
        if self.json { Ok(()) } else { print_line(line) }
    }

    /// Runs each command once per seed, and reports the result even if the campaign ends early.
    pub(super) fn campaign(&self, stories: &Catalog, commands: &[Command], from: u64) -> CommandResult {
        let names = commands.iter().map(Command::title).collect();
        let mut programs = ExecCampaign::begin(names, from, self.max_seeds(), self.cpu, &self.reports)?;
        // Under `go test -exec`, a test filter may match in a package that this process does not see.
        programs.allows_no_tests = commands[0].builder == Some(Builder::GoHook);
        self.say(&programs.opening())?;
        let mut all = Vec::from_iter(commands.iter().map(|_| Runs::default()));
        let ran = commands.iter().zip(&mut all).enumerate().try_for_each(|(index, (command, runs))| {
            if commands.len() > 1 {
                self.say(&command.heading())?;
            }
            self.run_seeds(&mut programs, index, command, from, runs)?;
            self.keep_failures(stories, &mut programs, index, command, runs)?;
            Ok(self.kept(command).map_or(Ok(()), |line| self.say(&line))?)
        });
        // What old code has done says nothing about the user's, so there is no summary.
        if let Some(why) = all.iter_mut().find_map(|runs| runs.refusal.take()) {
            return Err(CommandError::Usage(why));
        }
        let end = ran.err().map(|error| EarlyEnd { error, resume: self.resume(&commands[0], from, &all) });
        let printed = if self.json {
            print_json(&self.report(from, (&programs, commands), end.as_ref(), &all))
        } else {
            Ok(())
        };
        let code = programs.publish(end, &|index, seed| self.repeat(&commands[index], seed))?;
        Ok(printed.map(|()| code)?)
    }

    fn report(
        &self,
        from: u64,
        (programs, commands): (&ExecCampaign, &[Command]),
        end: Option<&EarlyEnd>,
        all: &[Runs],
    ) -> Report {
        let most_done = all.iter().map(|runs| runs.done.len() as u64).max().unwrap_or(0);
        let mut report = Report {
            from,
            seeds: self.max_seeds().filter(|_| self.cpu.is_none()).unwrap_or(most_done),
            verdict: programs.verdict(end),
            incomplete: end.map(|end| end.error.to_string()),
            failures: Vec::new(),
            kinds: Vec::new(),
            tested: Tested::default(),
        };
        for (index, runs) in all.iter().enumerate() {
            report.failures.extend(runs.failures.values().map(|run| run.outcome.clone()));
            report.kinds.extend(runs.by_failure().into_iter().map(|runs| FailureJson {
                program: commands[index].program.clone(),
                name: name_of(runs[0]),
                id: runs[0].1.id(),
                is_test: test_of(runs[0].1).is_some(),
                seeds: runs.iter().map(|(run, _)| run.outcome.seed).collect(),
                finding: programs.finding(index, runs[0].1).map(PathBuf::from),
            }));
            report.tested.add(&runs.tested);
        }
        report
    }

    /// Returns the command that continues at the first seed that some program has not run.
    fn resume(&self, command: &Command, from: u64, all: &[Runs]) -> String {
        let is_open = |n: &u64| all.iter().any(|runs| !runs.done.contains(&from.wrapping_add(*n)));
        let done = (0..self.max_seeds().unwrap_or(u64::MAX)).find(is_open).unwrap_or(0);
        let mut words = vec![format!("--from {}", from.wrapping_add(done))];
        words.extend(self.max_seeds().map(|seeds| format!("--seeds {}", seeds - done)));
        words.extend(self.cpu.map(|time| format!("--cpu={}s", time.as_secs_f64())));
        // The reports of the remaining seeds must not replace those that have the failures so far.
        words.extend(self.reports.known_argument());
        words.extend(self.json.then(|| "--json".to_owned()));
        self.command_with(command, &words.join(" "))
    }

    /// Runs the seeds of one program, and prints each new failure.
    fn run_seeds(
        &self,
        programs: &mut ExecCampaign,
        index: usize,
        command: &Command,
        from: u64,
        runs: &mut Runs,
    ) -> Result<(), CommandError> {
        let recipe = command.recipe(from)?;
        programs.run(index, recipe.command.clone(), self.workers, &mut |outcome, new_failure| {
            if let Some(why) = stale::refusal(&outcome) {
                runs.refusal = Some(why);
                return Err(std::io::ErrorKind::InvalidInput.into());
            }
            runs.done.insert(outcome.seed);
            runs.tested.add(&outcome.tested);
            if outcome.seed == from {
                runs.first = Some(outcome.clone());
            }
            if outcome.verdict.is_failure() {
                runs.failures.insert(
                    outcome.seed,
                    FailedRun { overrides: Overrides::default(), outcome: outcome.clone() },
                );
            }
            if let Some(text) = new_failure {
                self.say(&format!("{text}\n  repeat:  {}", self.repeat(command, outcome.seed).cyan()))?;
            } else if self.reports.verbose && outcome.verdict.is_failure() {
                self.say(&headline(&outcome))?;
            }
            Ok(())
        })?;
        // A run whose process was ended has nothing to compare.
        let mut samples = runs.failures.values().map(|run| &run.outcome).chain(&runs.first);
        if let Some(sample) = samples.find(|it| it.digest.is_some()) {
            programs.is_nondeterministic |= !repeats(self.workers, &recipe.repeating(sample), sample)?;
        }
        programs.allows_no_tests |= programs.has_tested(index);
        Ok(())
    }

    /// Saves one run of each failure that is not known. Prefers a run without a long thread stall, and then the run with
    /// the fewest events.
    fn keep_failures(
        &self,
        stories: &Catalog,
        programs: &mut ExecCampaign,
        program: usize,
        command: &Command,
        runs: &Runs,
    ) -> CommandResult<()> {
        let mut unexpected = runs.by_failure();
        unexpected.retain(|runs| !programs.knows(runs[0].1));
        for (rank, runs) in unexpected.into_iter().take(SAVED).enumerate() {
            let (first, failure) = runs[0];
            let command = Command { test: test_of(failure), ..command.clone() };
            // The first seed is the one whose output was printed.
            if rank < REDUCED
                && !self.json
                && let Some(stacks) = self.goroutines(&command, &first.outcome)?
            {
                self.say(&stacks)?;
            }
            let mildest = runs
                .into_iter()
                .min_by_key(|(run, _)| (long_stall(&run.outcome).is_some(), run.outcome.events));
            self.keep_failure(
                stories,
                (programs, program),
                &command,
                mildest.unwrap_or((first, failure)),
                rank,
            )?;
        }
        Ok(())
    }
}
