//! Decides whether the failure of a finding is fixed.
//!
//! After any edit of a program, the same seed gives a different run, so one passing replay proves nothing.
//! [`verify`] therefore makes runs that are similar to the finding, called *tries*. [`measure`] makes such
//! tries with the program that had the failure, and their failure rate determines how many passing tries are
//! enough. In this module, that rate is called the *baseline*.

mod baseline;
mod coverage;
mod file_system;
mod record;
mod saved;
mod similar_runs;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

pub(crate) use self::baseline::{has_same_simulator, measure_recorded, stored_rate};
use self::coverage::{ENOUGH_SEEDS, VerifiedExtent};
use self::record::FinishedSearch;
pub(crate) use self::record::FixRecord;
pub(crate) use self::saved::measure_rare_finding;
pub(crate) use self::similar_runs::SimilarRuns;
use super::reproduction::Reproduction;
use super::{BudgetClock, Pool, Recipe, SavedRun, TimeBudget};
use crate::outcome::{Failure, RunResult, StoryKind, Tolerance, Verdict};
use crate::support::{CommandError, Stopwatch, aims_at_site, shell_word};
pub(crate) use file_system::OnExt4;

/// Measuring a reproduction rate stops after this many reproductions or [`MAX_MEASURED`] runs.
const ENOUGH_FAILURES: u64 = 8;
const MAX_MEASURED: u64 = 200;

/// The number of tries after which a failure counts as too rare to be measured.
const MAX_MEASURED_IF_RARE: u64 = 2000;

/// Measuring gives up after this many runs in a row have each failed with a signature not seen before. That happens if a
/// panic's message contains a random word, and further runs are then unlikely to match the finding.
const MAX_NEW_IN_A_ROW: u64 = 30;

/// The number of passing runs at which verification stops if the reproduction rate is unknown.
const BLIND_TRIES: u64 = 60;

/// The maximum number of runs per required pass, since some count neither as a pass nor as a reproduction.
const MAX_WASTE: u64 = 4;

/// The least number of similar runs for a finding whose fix is verified: two of each kind.
const MIN_REGRESSION_RUNS: u64 = 8;

/// How often a verification saves its progress, in case it is killed.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The CPU time for the similar runs of one finding of a corpus. Measuring its rate may take as long.
const BUDGET_MINUTES: u64 = 10;
pub(crate) const FINDING_BUDGET: TimeBudget = TimeBudget::Cpu(Duration::from_secs(60 * BUDGET_MINUTES));

/// The result of checking whether a finding's failure is fixed.
#[derive(Serialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum FixStatus {
    /// A similar run reproduced the finding's failure.
    StillFails {
        #[serde(skip)]
        finding: Box<SavedRun>,
        tries: u64,
    },
    /// No run reproduced the failure, but one failed in a way that was not seen with the original
    /// program. It may be the same bug with another symptom.
    FailsDifferently {
        #[serde(skip)]
        finding: Box<SavedRun>,
        tries: u64,
    },
    /// Enough similar runs passed to consider the failure fixed.
    NotSeen {
        passed: u64,
        baseline: Reproduction,
        #[serde(flatten)]
        coverage: VerifiedExtent,
    },
    /// The fix was verified before, and enough similar runs have passed again.
    Verified { passed: u64, passed_before: u64 },
    /// Too few similar runs passed, or the required number is unknown.
    Undecided { passed: u64, needed: Option<u64> },
    /// The similar runs passed, but with the programs that had the failure.
    #[serde(rename = "undecided")]
    Unchanged { passed: u64 },
    /// The similar runs passed, but this build does not find the failure in the original programs either.
    #[serde(rename = "undecided")]
    NoLongerFound { passed: u64 },
    /// The finding is one trial of a sweep. A changed program has other sites, which only another sweep lists.
    #[serde(rename = "undecided")]
    NeedsSweep,
}

impl FixStatus {
    /// Turns a status without a failure into `Unchanged`, for programs that are the same as when they failed.
    pub(crate) fn into_unchanged(self) -> Self {
        match self {
            Self::NotSeen { passed, .. } | Self::Undecided { passed, .. } => Self::Unchanged { passed },
            other => other,
        }
    }

    /// Turns a status without a failure into `NoLongerFound`, if the original programs have passed every run too.
    pub(crate) fn given_original(self, original: Option<&Reproduction>) -> Self {
        let has_passed_too = original.is_some_and(|rate| !rate.is_unmeasured() && rate.failed == 0);
        match self {
            Self::NotSeen { passed, .. } | Self::Undecided { passed, .. } if has_passed_too => {
                Self::NoLongerFound { passed }
            }
            other => other,
        }
    }

    pub(crate) fn is_fixed(&self) -> bool {
        matches!(self, Self::NotSeen { .. } | Self::Verified { .. })
    }

    /// Describes the status of the finding at `path` in a corpus, and what would decide it. `command` completes the
    /// arguments of a command line.
    pub(crate) fn in_corpus(&self, path: &Path, command: fn(&str) -> String) -> String {
        let advice = match self {
            Self::Undecided { needed: Some(_), .. } => format!(
                "; the others had no verdict, or did not fit into {BUDGET_MINUTES} minutes of CPU time. The next test of \
                 the same programs continues"
            ),
            Self::Undecided { needed: None, .. } => {
                let replay = format!("replay {} --tries N", shell_word(&path.to_string_lossy()));
                format!(
                    "; its failure rate is unknown. `{}` accepts the fix if N runs pass, at least {BLIND_TRIES}",
                    command(&replay)
                )
            }
            Self::Unchanged { .. } | Self::NoLongerFound { .. } => {
                "; replace this finding with a new one of its bug, or delete it".to_owned()
            }
            _ => String::new(),
        };
        format!("{}: {self}{advice}", path.display())
    }

    /// Returns the finding of the run that failed during verification, if any.
    pub(crate) fn finding(&self) -> Option<&SavedRun> {
        match self {
            Self::StillFails { finding, .. } | Self::FailsDifferently { finding, .. } => Some(finding),
            Self::NotSeen { .. }
            | Self::Verified { .. }
            | Self::Undecided { .. }
            | Self::Unchanged { .. }
            | Self::NoLongerFound { .. }
            | Self::NeedsSweep => None,
        }
    }
}

impl fmt::Display for FixStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StillFails { tries, .. } => write!(f, "still fails: run {tries} has the same failure"),
            Self::FailsDifferently { tries, .. } => {
                write!(f, "undecided: none of {tries} runs has this failure, but there is another one")
            }
            Self::NotSeen { passed, baseline: Reproduction { tries: 0, .. }, coverage } => {
                write!(f, "not seen in {passed} runs; its earlier failure rate is unknown\n  {coverage}")
            }
            Self::NotSeen { passed, baseline: Reproduction { failed, tries, .. }, coverage } => {
                write!(f, "not seen in {passed} runs; it failed in {failed} of {tries} before\n  {coverage}")
            }
            Self::Verified { passed, passed_before } => {
                write!(
                    f,
                    "its fix was verified before by {passed_before} runs, and {passed} similar runs pass now"
                )
            }
            Self::NeedsSweep => f.write_str(
                "undecided: this trial passes now, but only another `exec --faults` can show a fix",
            ),
            Self::Unchanged { passed } => write!(
                f,
                "undecided: {passed} similar runs passed, but the programs have not changed since the failure"
            ),
            Self::NoLongerFound { passed } => write!(
                f,
                "undecided: {passed} similar runs passed, but in this build so do those of the programs that failed"
            ),
            Self::Undecided { passed, needed: Some(needed) } => write!(
                f,
                "undecided: only {passed} similar runs passed, and {needed} are needed to show a fix"
            ),
            Self::Undecided { passed, needed: None } => write!(
                f,
                "undecided: {passed} similar runs passed, but they may also have passed before the change"
            ),
        }
    }
}

/// Measures how often runs similar to `finding` reproduce its failure. `pool` must run the program that had it.
pub(crate) fn measure(
    finding: &SavedRun,
    pool: &mut Pool,
    max_tries: u64,
    time: TimeBudget,
) -> Result<Reproduction, CommandError> {
    measure_further(
        finding,
        Reproduction::default(),
        ENOUGH_FAILURES,
        pool,
        max_tries.min(MAX_MEASURED),
        time,
    )
}

/// Continues to measure a failure that has recurred too seldom for a rate.
fn measure_if_rare(
    finding: &SavedRun,
    rate: Reproduction,
    pool: &mut Pool,
    time: TimeBudget,
) -> Result<Reproduction, CommandError> {
    if !rate.is_vague() {
        return Ok(rate);
    }
    measure_further(finding, rate, Reproduction::FEW_FAILURES, pool, MAX_MEASURED_IF_RARE, time)
}

fn is_trial_of_sweep(finding: &SavedRun) -> bool {
    finding.expected.as_ref().is_some_and(|run| run.profile == StoryKind::Command)
        && aims_at_site(&finding.recipe.overrides)
}

/// Adds tries to `baseline`, until it has `enough_failures` or `max_tries`.
fn measure_further(
    finding: &SavedRun,
    mut baseline: Reproduction,
    enough_failures: u64,
    pool: &mut Pool,
    max_tries: u64,
    time: TimeBudget,
) -> Result<Reproduction, CommandError> {
    // Do not measure hangs, because each reproduction would run until the timeout.
    // Such a run has exhausted its CPU time or memory, or was killed and so has no digest.
    let hangs =
        |run: &RunResult| run.is_cut_short() || run.digest.is_none() && run.verdict == Verdict::Liveness;
    if !finding.is_of_system_failure()
        || is_trial_of_sweep(finding)
        || finding.expected.as_ref().is_some_and(hangs)
    {
        return Ok(baseline);
    }
    let own_failures = finding.failures();
    let is_own =
        |failure: &Failure| own_failures.iter().any(|own| own.recurs_as(failure, Tolerance::OtherBuild));
    let mut new_in_a_row = 0;
    try_until(finding, SimilarRuns::nth, pool, baseline.tries..max_tries, time, &mut |_, _, outcome| {
        baseline.tries += 1;
        baseline.failed += u64::from(finding.recurs_in(&outcome, Tolerance::OtherBuild));
        let others =
            outcome.failures.iter().filter(|failure| failure.verdict.is_failure() && !is_own(failure));
        let known = baseline.others.len();
        baseline.others.extend(others.map(|failure| failure.id()));
        new_in_a_row = if baseline.others.len() > known { new_in_a_row + 1 } else { 0 };
        baseline.failed >= enough_failures || new_in_a_row >= MAX_NEW_IN_A_ROW
    })?;
    Ok(baseline)
}

/// Checks that a finding of a corpus is fixed. If `record` has a finished verification, checks that the failure is not
/// back. Otherwise the verification continues, and `baseline` supplies the earlier failure rate unless `record` has it.
pub(crate) fn verify_kept(
    finding: &SavedRun,
    record: &mut FixRecord,
    baseline: impl FnOnce(&Pool) -> Result<Reproduction, CommandError>,
    pool: &mut Pool,
    progress: &dyn Fn(String),
) -> Result<FixStatus, CommandError> {
    let Some(FinishedSearch { baseline, passed: passed_before, .. }) = record.finished().cloned() else {
        let baseline = record.baseline().map_or_else(|| baseline(pool), Ok)?;
        let status = verify(finding, record, &baseline, None, pool, FINDING_BUDGET, progress)?;
        record.conclude(&status, &baseline);
        return Ok(status);
    };
    // Without a rate, use half of the runs that the user chose. If all miss a bug 1 % of the time, half miss it 10 %.
    let goal = baseline.regression_tries().unwrap_or(passed_before.div_ceil(2)).max(MIN_REGRESSION_RUNS);
    let (count, passed) = record.progress(&baseline);
    let mut runs = VerificationRuns { count, passed, ..VerificationRuns::default() };
    let indices = count..count.saturating_add(goal.max(BLIND_TRIES).saturating_mul(MAX_WASTE));
    try_until(finding, SimilarRuns::nth, pool, indices, FINDING_BUDGET, &mut |index, recipe, outcome| {
        runs.add(finding, &baseline, SimilarRuns::is_plain(index), recipe, outcome);
        progress(runs.progress(goal));
        runs.is_enough(goal)
    })?;
    let passed = runs.passed;
    if !runs.has_failed() && passed < goal {
        // Save the record only in this case, so that a passing test does not modify the project's files.
        record.save_progress(runs.count, passed, &baseline);
        return Ok(FixStatus::Undecided { passed, needed: Some(goal) });
    }
    let status = runs.take_failure().unwrap_or(FixStatus::Verified { passed, passed_before });
    record.conclude(&status, &baseline);
    Ok(status)
}

/// Tries to reproduce a finding's failure, until `wanted` tries have passed, or as many as the baseline calls for. In
/// the second case, it continues after the runs that `record` has of the same programs.
pub(crate) fn verify(
    finding: &SavedRun,
    record: &mut FixRecord,
    baseline: &Reproduction,
    wanted: Option<u64>,
    pool: &mut Pool,
    time: TimeBudget,
    progress: &dyn Fn(String),
) -> Result<FixStatus, CommandError> {
    if is_trial_of_sweep(finding) {
        return Ok(FixStatus::NeedsSweep);
    }
    let needed = wanted.or(baseline.needed_tries());
    let goal = needed.unwrap_or(BLIND_TRIES);
    let is_resumable = wanted.is_none() && needed.is_some();
    let (count, passed) = if is_resumable { record.progress(baseline) } else { (0, 0) };
    let mut runs = VerificationRuns { count, passed, ..VerificationRuns::default() };
    // The record never gets past a run that has failed, or the next verification would skip that run.
    let mut save = |runs: &VerificationRuns| {
        if is_resumable && !runs.has_failed() {
            record.save_progress(runs.count, runs.passed, baseline);
        }
    };
    let mut saved = Stopwatch::start();
    let indices = count..count.saturating_add(goal.saturating_mul(MAX_WASTE));
    try_until(finding, SimilarRuns::nth, pool, indices, time, &mut |index, recipe, outcome| {
        runs.add(finding, baseline, SimilarRuns::is_plain(index), recipe, outcome);
        if saved.elapsed() >= SAVE_INTERVAL {
            save(&runs);
            saved = Stopwatch::start();
        }
        progress(runs.progress(goal));
        runs.is_enough(goal)
    })?;
    save(&runs);
    let passed = runs.passed;
    Ok(match runs.take_failure() {
        Some(status) => status,
        None if needed.is_some_and(|needed| passed >= needed) => {
            FixStatus::NotSeen { passed, baseline: baseline.clone(), coverage: runs.coverage }
        }
        None => FixStatus::Undecided { passed, needed },
    })
}

impl FixStatus {
    /// Continues a successful verification with plain seeds, which copy no decisions from the finding. An incomplete
    /// fix often fails only under other faults than the finding's.
    pub(crate) fn after_plain_seeds(
        self,
        finding: &SavedRun,
        pool: &mut Pool,
        time: TimeBudget,
        progress: &dyn Fn(String),
    ) -> Result<Self, CommandError> {
        let Self::NotSeen { passed, baseline, coverage } = self else { return Ok(self) };
        let missing = ENOUGH_SEEDS.saturating_sub(coverage.plain_seeds);
        let mut runs = VerificationRuns { count: passed, coverage, ..VerificationRuns::default() };
        let is_plain = true;
        try_until(finding, SimilarRuns::plain, pool, 0..missing, time, &mut |_, recipe, outcome| {
            runs.add(finding, &baseline, is_plain, recipe, outcome);
            progress(format!("the runs have passed, and so have {} plain seeds", runs.coverage.plain_seeds));
            runs.same_failure.is_some()
        })?;
        Ok(runs.take_failure().unwrap_or(Self::NotSeen { passed, baseline, coverage: runs.coverage }))
    }
}

/// The runs of a verification so far.
#[derive(Default)]
struct VerificationRuns {
    count: u64,
    passed: u64,
    coverage: VerifiedExtent,
    same_failure: Option<Box<SavedRun>>,
    /// The first run with a failure that is neither known nor in the baseline.
    new_failure: Option<Box<SavedRun>>,
}

impl VerificationRuns {
    /// Counts a run as a reproduction, a new failure, a pass, or none of these.
    fn add(
        &mut self,
        finding: &SavedRun,
        baseline: &Reproduction,
        is_plain: bool,
        recipe: &Recipe,
        outcome: RunResult,
    ) {
        self.count += 1;
        let is_old = |failure: &Failure| {
            // An earlier version may have measured the baseline.
            let mut ids = failure.ids().chain(failure.former_ids());
            outcome.rules.knows(failure) || ids.any(|id| baseline.others.contains(&id))
        };
        let new = outcome.failures.iter().find(|failure| failure.verdict.is_failure() && !is_old(failure));
        let had_faults = finding.expected.as_ref().is_some_and(|run| !run.tested.faults.is_empty());
        let has_all_evidence = outcome.gaps.is_empty();
        let has_passed = match outcome.verdict {
            // If the original failure involved faults, a run that tested nothing does not count.
            Verdict::Holds => !had_faults || has_all_evidence,
            // Another bug that was there before does not keep a complete run from showing the fix.
            Verdict::Safety => {
                outcome.digest.is_some() && has_all_evidence && outcome.failures.iter().all(is_old)
            }
            _ => false,
        };
        // Compare a new failure more loosely: a program that failed silently may print an error since the edit.
        let tolerance = if new.is_some() { Tolerance::EditedProgram } else { Tolerance::OtherBuild };
        let same = finding.failures().into_iter().find_map(|old| outcome.recurrences(old, tolerance).next());
        let finding_of = |failure| Box::new(SavedRun::new(recipe, outcome.clone()).led_by(failure));
        if let Some(same) = same {
            self.same_failure = Some(finding_of(same));
        } else if let Some(new) = new {
            self.new_failure.get_or_insert_with(|| finding_of(new));
        } else if has_passed {
            self.passed += 1;
            self.coverage.add(finding, &outcome, is_plain);
        }
    }

    /// Returns whether the search for `goal` passing runs is over.
    fn is_enough(&self, goal: u64) -> bool {
        // After another failure, keep looking for the finding's own, but only for `goal` runs in all.
        self.same_failure.is_some() || self.passed >= goal || self.new_failure.is_some() && self.count >= goal
    }

    fn progress(&self, goal: u64) -> String {
        format!("searching around the finding: {} of {goal} runs have passed", self.passed)
    }

    fn has_failed(&self) -> bool {
        self.same_failure.is_some() || self.new_failure.is_some()
    }

    fn take_failure(&mut self) -> Option<FixStatus> {
        if let Some(finding) = self.same_failure.take() {
            return Some(FixStatus::StillFails { finding, tries: self.count });
        }
        Some(FixStatus::FailsDifferently { finding: self.new_failure.take()?, tries: self.count })
    }
}

/// Makes the runs that `nth` derives from `finding` until a limit is reached, or `visit` returns `true`. It receives
/// the runs with their indices and in that order, so the result does not depend on the number of workers.
fn try_until(
    finding: &SavedRun,
    nth: fn(&SimilarRuns, usize) -> Recipe,
    pool: &mut Pool,
    indices: Range<u64>,
    time: TimeBudget,
    visit: &mut dyn FnMut(usize, &Recipe, RunResult) -> bool,
) -> Result<(), CommandError> {
    if indices.is_empty() || time.amount().is_zero() {
        return Ok(());
    }
    let clock = BudgetClock::start(pool);
    let (_, decisions) = pool.record(finding.replay())?;
    let steps = finding.expected.as_ref().map(|run| run.steps.clone()).unwrap_or_default();
    let similar = SimilarRuns::new(finding.replay(), &decisions, steps);
    let [first, end] = [indices.start, indices.end].map(|index| usize::try_from(index).unwrap_or(usize::MAX));
    let recipes = (first..end).take_while(|_| clock.is_within(time)).map(|index| nth(&similar, index));
    let mut waiting = BTreeMap::new();
    let mut visited = first;
    let mut is_over = false;
    pool.run_until(recipes, &mut |request, outcome| {
        // The pool tags the requests from zero.
        waiting.insert(first + request.tag, outcome);
        while !is_over && let Some(outcome) = waiting.remove(&visited) {
            is_over = visit(visited, &nth(&similar, visited), outcome);
            visited += 1;
        }
        is_over
    })?;
    Ok(())
}
