//! Many seeds of one program: its different failures, their rates and their findings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, EarlyEnd, ExecCampaign, Failure, FailureSignature, Recipe,
    RunResult, SavedFailure, Tested, TimeBudget, failure_headline, failure_title, print_json, print_line,
    print_note, printable, repeats, save_failure, span,
};
use stormglass_sim::chance::Overrides;

use super::build_tools::Builder;
use super::story::{Command, long_stall};
use super::{Exec, headline, stale};

/// The number of seeds without `--seeds` and `--cpu`.
const SEEDS: u64 = 100;

const SHRINK_TIME: TimeBudget = TimeBudget::Cpu(Duration::from_secs(10));

/// The most failures of a program that are saved, and that are reduced. Each takes further runs.
pub(super) const SAVED: usize = 10;
pub(super) const REDUCED: usize = 3;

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
    kinds: Vec<Kind>,
    tested: Tested,
}

/// What the runs of one program have shown.
#[derive(Default)]
struct Runs {
    /// The seeds that have run.
    done: BTreeSet<u64>,
    /// The run of the first seed.
    first: Option<RunResult>,
    failures: BTreeMap<u64, RunResult>,
    kinds: Vec<Kind>,
    tested: Tested,
    /// Why the command is refused, if a run has started a stale program.
    refusal: Option<String>,
}

/// A failing test, or another way in which the program fails.
#[derive(Default, Serialize)]
struct Kind {
    program: PathBuf,
    name: String,
    id: String,
    /// The key of the failure's identity. Runs with the same key count as one kind of failure.
    #[serde(skip)]
    key: String,
    is_test: bool,
    seeds: Vec<u64>,
    finding: Option<PathBuf>,
}

/// Counts the failures of a run.
fn count(kinds: &mut Vec<Kind>, command: &Command, outcome: &RunResult) {
    for failure @ Failure { identity, .. } in &outcome.failures {
        let key = failure.key();
        let is_test = matches!(identity, FailureSignature::Test { .. });
        let name = match identity {
            FailureSignature::Test { name, .. } => name.clone(),
            FailureSignature::Exit { .. }
            | FailureSignature::Signal { .. }
            | FailureSignature::Sanitizer { .. }
            | FailureSignature::Unexplained { .. } => {
                format!("FAILED: {}", failure_title(failure, outcome))
            }
            // The name stands for many runs, so it must not include this run's failure time.
            // `failure_headline` omits the time if the outcome has no digest.
            _ => failure_headline(&RunResult { digest: None, ..outcome.focused_on(failure) }),
        };
        match kinds.iter_mut().find(|kind| kind.key == key) {
            Some(kind) => kind.seeds.push(outcome.seed),
            None => kinds.push(Kind {
                program: command.program.clone(),
                key,
                id: failure.id(),
                name,
                is_test,
                seeds: vec![outcome.seed],
                finding: None,
            }),
        }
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
            self.save_kinds(stories, &mut programs, index, command, runs)?;
            Ok(self.kept(command).map_or(Ok(()), |line| self.say(&line))?)
        });
        // What old code has done says nothing about the user's, so there is no summary.
        if let Some(why) = all.iter_mut().find_map(|runs| runs.refusal.take()) {
            return Err(CommandError::Usage(why));
        }
        let end = ran.err().map(|error| EarlyEnd { error, resume: self.resume(&commands[0], from, &all) });
        let printed =
            if self.json { print_json(&self.report(from, &programs, end.as_ref(), all)) } else { Ok(()) };
        let code = programs.publish(end, &|index, seed| self.repeat(&commands[index], seed))?;
        Ok(printed.map(|()| code)?)
    }

    fn report(&self, from: u64, programs: &ExecCampaign, end: Option<&EarlyEnd>, all: Vec<Runs>) -> Report {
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
        for runs in all {
            report.failures.extend(runs.failures.into_values());
            report.kinds.extend(runs.kinds);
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
                count(&mut runs.kinds, command, &outcome);
                runs.failures.insert(outcome.seed, outcome.clone());
            }
            if let Some(text) = new_failure {
                self.say(&format!("{text}\n  repeat:  {}", self.repeat(command, outcome.seed).cyan()))?;
            } else if self.reports.verbose && outcome.verdict.is_failure() {
                self.say(&headline(&outcome))?;
            }
            Ok(())
        })?;
        // A run whose process was ended has nothing to compare.
        if let Some(sample) = runs.failures.values().chain(&runs.first).find(|it| it.digest.is_some()) {
            let recipe = Recipe { seed: sample.seed, rules: sample.rules.clone(), ..recipe };
            programs.is_nondeterministic |= !repeats(self.workers, &recipe, sample)?;
        }
        programs.allows_no_tests |= programs.has_tested(index);
        Ok(())
    }

    /// Saves one run of each kind of failure that is not known. Prefers a run without a long thread stall, and
    /// then the run with the fewest events.
    fn save_kinds(
        &self,
        stories: &Catalog,
        programs: &mut ExecCampaign,
        program: usize,
        command: &Command,
        Runs { kinds, failures, done, .. }: &mut Runs,
    ) -> Result<(), CommandError> {
        kinds.iter_mut().for_each(|kind| kind.seeds.sort_unstable());
        // A test that always fails is not the flaky one.
        kinds.order_by_key(|kind| (kind.seeds.len() == done.len(), kind.seeds[0], kind.name.clone()));
        let is_known = |kind: &Kind| {
            failures[&kind.seeds[0]].failures.iter().any(|it| it.key() == kind.key && programs.knows(it))
        };
        let unexpected = Vec::from_iter(kinds.iter_mut().filter(|kind| !is_known(kind)).take(SAVED));
        for (index, kind) in unexpected.into_iter().enumerate() {
            let outcomes = kind.seeds.iter().map(|seed| &failures[seed]);
            let mildest = outcomes.min_by_key(|outcome| (long_stall(outcome).is_some(), outcome.events));
            let Some(outcome) = mildest else { continue };
            let command = Command { test: kind.is_test.then(|| kind.name.clone()), ..command.clone() };
            // The first seed is the one whose output was printed.
            if index < REDUCED
                && !self.json
                && let Some(stacks) = self.goroutines(&command, &failures[&kind.seeds[0]])?
            {
                self.say(&stacks)?;
            }
            kind.finding = self.save(
                stories,
                &command,
                outcome,
                Overrides::default(),
                index < REDUCED && !programs.is_nondeterministic,
            )?;
            if let Some(path) = &kind.finding {
                programs.add_finding(program, kind.key.clone(), path.clone());
            }
        }
        Ok(())
    }

    /// Saves a failure, and prints what it needs. If that is impossible, the result of the seeds still stands.
    pub(super) fn save(
        &self,
        stories: &Catalog,
        command: &Command,
        outcome: &RunResult,
        overrides: Overrides,
        reduces: bool,
    ) -> Result<Option<PathBuf>, CommandError> {
        let time = if reduces { self.shrink_time } else { Some(Duration::ZERO) };
        let time = time.map_or(SHRINK_TIME, TimeBudget::Real);
        let saved = command.save(&self.out).map_err(CommandError::from).and_then(|story| {
            let outcome = RunResult { story, ..outcome.clone() };
            save_failure(stories, (outcome, overrides), &self.out, &command.name(), self.workers, time)
        });
        let SavedFailure { path, reduced } = match saved {
            Err(CommandError::Usage(why) | CommandError::Internal(why)) => {
                print_note(format!("no finding is saved in {}: {why}", self.out.display()));
                return Ok(None);
            }
            saved => saved?,
        };
        if let Some(reduced) = reduced {
            let name = printable(&command.test.clone().unwrap_or_else(|| command.title()));
            self.say(&format!("{}, shrunk from seed {}:\n{}", name.bold(), outcome.seed, reduced.text))?;
            if let Some(stall) = long_stall(&reduced.outcome).map(span) {
                let verb = if reduced.is_minimal { "needs" } else { "may need" };
                self.say(&format!(
                    "  it {verb} a long stall (here {stall}), as on a busy machine; --max-stall bounds them"
                ))?;
            }
        }
        Ok(Some(path))
    }
}
