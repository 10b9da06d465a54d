//! Many seeds of one program: its different failures, their rates and their findings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    Catalog, CommandError, Identity, Progress, Saved, Tested, TimeBudget, Unit, command_line,
    failure_details, failure_headline, failure_title, print_line, print_note, printable, remark_lines,
    repeats, save_failure, shell_word, span,
};
use stormglass_harness::internal::{Failure, RunResult};

use super::story::{Command, long_stall};
use super::{Exec, headline};

const SHRINK_TIME: TimeBudget = TimeBudget::Cpu(Duration::from_secs(10));

/// The most failures of a program that are saved, and that are reduced. Each takes further runs.
const SAVED: usize = 10;
const REDUCED: usize = 3;

/// The output of `--json`.
#[derive(Serialize)]
pub(super) struct Report {
    pub(super) from: u64,
    pub(super) seeds: u64,
    pub(super) verdict: Verdict,
    pub(super) failures: Vec<RunResult>,
    pub(super) kinds: Vec<Kind>,
    pub(super) tested: Tested,
}

impl Report {
    /// Adds a run's outcome to the report. A run that tested nothing is included in the statistics
    /// but does not affect the overall verdict.
    pub(super) fn count(&mut self, outcome: &RunResult) {
        let tested = &outcome.tested;
        if tested.untested_runs() == 0 {
            self.verdict = self.verdict.max(outcome.verdict);
        }
        self.tested.add(tested);
    }
}

/// A failing test, or another way in which the program fails.
#[derive(Default, Serialize)]
pub(super) struct Kind {
    program: PathBuf,
    name: String,
    /// The key of the failure's identity. Runs with the same key count as one kind of failure.
    #[serde(skip)]
    key: String,
    is_test: bool,
    seeds: Vec<u64>,
    finding: Option<PathBuf>,
}

/// Counts a failure. Returns whether it is the first of a kind.
fn count(kinds: &mut Vec<Kind>, command: &Command, outcome: &RunResult) -> bool {
    let before = kinds.len();
    for failure @ Failure { identity, .. } in &outcome.failures {
        let key = identity.key();
        let is_test = matches!(identity, Identity::Test { .. });
        let name = match identity {
            Identity::Test { name, .. } => name.clone(),
            Identity::Exit { .. } | Identity::Signal { .. } | Identity::Unexplained { .. } => {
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
                name,
                is_test,
                seeds: vec![outcome.seed],
                finding: None,
            }),
        }
    }
    kinds.len() > before
}

impl Exec {
    pub(super) fn say(&self, line: &str) -> std::io::Result<()> {
        if self.json { Ok(()) } else { print_line(line) }
    }

    /// Runs `command` once per seed, starting at `report.from`, and adds the results to `report`.
    /// Returns the statistics on what these runs tested.
    pub(super) fn many_seeds(
        &self,
        stories: &Catalog,
        command: &Command,
        report: &mut Report,
    ) -> Result<Tested, CommandError> {
        let (from, first_unit) = (report.from, command.unit(report.from)?);
        let unit = |seed| Unit { seed, ..first_unit.clone() };
        let progress = Progress::new(Some(self.seeds));
        let (mut first, mut failures, mut time) = (None, BTreeMap::new(), Duration::ZERO);
        let mut units = (0..self.seeds).map(|n| unit(from.wrapping_add(n)));
        let (mut tested, mut kinds) = (Tested::default(), Vec::new());
        let mut undecided = BTreeMap::new();
        let is_printing = std::cell::Cell::new(true);
        self.workers.pool().drive(
            &mut || units.next().filter(|_| is_printing.get()),
            &mut |_, outcome| {
                progress.step();
                report.count(&outcome);
                tested.add(&outcome.tested);
                time = time.saturating_add(outcome.at());
                if outcome.seed == from {
                    first = Some(outcome.clone());
                }
                if outcome.verdict.is_failure() {
                    let mut text = headline(&outcome);
                    if count(&mut kinds, command, &outcome) {
                        text += &format!(
                            "{}\n  repeat:  {}",
                            failure_details(&outcome),
                            self.repeat(command, outcome.seed).cyan()
                        );
                    }
                    is_printing.set(progress.aside(|| self.say(&text)).is_ok());
                    failures.insert(outcome.seed, outcome);
                } else if outcome.verdict == Verdict::Undecided {
                    undecided.insert(outcome.seed, outcome);
                }
            },
        )?;
        drop(progress);
        // A run whose process was ended has nothing to compare.
        let sample = failures.values().chain(&first).find(|outcome| outcome.digest.is_some());
        if !sample.map_or(Ok(true), |outcome| repeats(self.workers, &unit(outcome.seed), outcome))? {
            report.verdict = Verdict::Broken;
        }
        self.save_kinds(stories, command, &mut kinds, &failures, report.verdict != Verdict::Broken)?;
        self.kept(command).into_iter().chain(remark_lines(&tested)).try_for_each(|line| self.say(&line))?;
        self.say(&self.summary(&failures, &undecided, time))?;
        report.failures.extend(failures.into_values());
        report.kinds.extend(kinds);
        Ok(tested)
    }

    /// Prints how many seeds hit each kind of failure, and saves one run per kind as a finding.
    /// Prefers a run without a long thread stall, and then the run with the fewest events.
    fn save_kinds(
        &self,
        stories: &Catalog,
        command: &Command,
        kinds: &mut [Kind],
        failures: &BTreeMap<u64, RunResult>,
        may_reduce: bool,
    ) -> Result<(), CommandError> {
        kinds.iter_mut().for_each(|kind| kind.seeds.sort_unstable());
        // A test that always fails is not the flaky one.
        kinds.order_by_key(|kind| (kind.seeds.len() as u64 == self.seeds, kind.seeds[0], kind.name.clone()));
        for (index, kind) in kinds.iter_mut().enumerate() {
            self.say(&format!(
                "\n{} of {} seeds  {}",
                kind.seeds.len(),
                self.seeds,
                printable(&kind.name).bold()
            ))?;
            let outcomes = kind.seeds.iter().map(|seed| &failures[seed]);
            let mildest = outcomes.min_by_key(|outcome| (long_stall(outcome).is_some(), outcome.events));
            if let Some(outcome) = mildest.filter(|_| index < SAVED) {
                let command = Command { test: kind.is_test.then(|| kind.name.clone()), ..command.clone() };
                kind.finding = self.save(stories, &command, outcome, index < REDUCED && may_reduce)?;
            }
        }
        Ok(())
    }

    /// Saves a failure, and prints what it needs. If that is impossible, the result of the seeds still stands.
    fn save(
        &self,
        stories: &Catalog,
        command: &Command,
        outcome: &RunResult,
        reduces: bool,
    ) -> Result<Option<PathBuf>, CommandError> {
        let time = if reduces { self.shrink_time } else { Some(Duration::ZERO) };
        let time = time.map_or(SHRINK_TIME, TimeBudget::Real);
        let saved = command.save(&self.out).map_err(CommandError::from).and_then(|story| {
            let outcome = RunResult { story, ..outcome.clone() };
            save_failure(stories, outcome, &self.out, &command.name(), self.workers, time)
        });
        let Saved { path, reduced } = match saved {
            Err(CommandError::Usage(why) | CommandError::Internal(why)) => {
                print_note(format!("no finding is saved in {}: {why}", self.out.display()));
                return Ok(None);
            }
            saved => saved?,
        };
        if let Some(reduced) = reduced {
            self.say(&reduced.text)?;
            if let Some(stall) = long_stall(&reduced.outcome).map(span) {
                let verb = if reduced.is_minimal { "needs" } else { "may need" };
                self.say(&format!(
                    "  it {verb} a long stall (here {stall}), as on a busy machine; --max-stall bounds them"
                ))?;
            }
        }
        let replay = command_line(&format!("replay {}", shell_word(&path.display().to_string())));
        self.say(&format!("  replay:  {}", replay.cyan()))?;
        Ok(Some(path))
    }

    fn summary(
        &self,
        failures: &BTreeMap<u64, RunResult>,
        undecided: &BTreeMap<u64, RunResult>,
        time: Duration,
    ) -> String {
        let mut signatures = BTreeSet::new();
        let distinct = undecided.values().filter(|outcome| signatures.insert(outcome.signature()));
        let reasons = String::from_iter(
            distinct.flat_map(|outcome| [headline(outcome), failure_details(outcome), "\n".to_owned()]),
        );
        let undecided = match undecided.len() {
            0 => String::new(),
            count => format!("{}, ", format!("{count} undecided").yellow()),
        };
        let runs = format!(
            "{reasons}{} {}, {} simulated",
            self.seeds,
            if self.seeds == 1 { "seed" } else { "seeds" },
            span(time)
        );
        if failures.is_empty() {
            return format!("{runs}: {undecided}{}", "none failed".green());
        }
        let seeds: Vec<String> = failures.keys().map(u64::to_string).collect();
        format!("{runs}: {undecided}{}: {}", format!("{} failed", seeds.len()).red(), seeds.join(" "))
    }
}
