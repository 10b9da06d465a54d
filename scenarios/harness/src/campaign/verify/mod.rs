//! Decides whether the failure of a finding is fixed.
//!
//! After any edit of a program, the same seed gives a different run, so one passing replay proves nothing.
//! [`verify`] therefore makes runs that are similar to the finding, called *tries*. [`measure`] makes such
//! tries with the program that had the failure, and their failure rate determines how many passing tries are
//! enough.

mod coverage;
mod file_system;
mod saved;
mod similar_runs;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use serde::Serialize;

use self::coverage::{Coverage, ENOUGH_SEEDS};
pub(crate) use self::similar_runs::Recipe;
pub(crate) use super::reproduction::Baseline;
use super::{Finding, Meter, Pool, TimeBudget, Unit};
use crate::outcome::{Failure, RunResult, Tolerance, Verdict};
use crate::support::error::CommandError;
pub(crate) use file_system::OnExt4;

/// Measuring a reproduction rate stops after this many reproductions or [`MAX_MEASURED`] runs.
const ENOUGH_FAILURES: u64 = 8;
const MAX_MEASURED: u64 = 200;

/// The number of passing runs at which verification stops if the reproduction rate is unknown.
const BLIND_TRIES: u64 = 60;

/// Verification makes at most this many runs per required pass. The extra runs replace those that
/// count neither as a pass nor as a reproduction.
const MAX_WASTE: u64 = 4;

/// The result of checking whether a finding's failure is fixed.
#[derive(Serialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum Answer {
    /// A similar run reproduced the finding's failure.
    StillFails {
        #[serde(skip)]
        finding: Box<Finding>,
        tries: u64,
    },
    /// No run reproduced the failure, but one failed in a way that was not seen with the original
    /// program. It may be the same bug with another symptom.
    FailsDifferently {
        #[serde(skip)]
        finding: Box<Finding>,
        tries: u64,
    },
    /// Enough similar runs passed to consider the failure fixed.
    NotSeen {
        passed: u64,
        baseline: Baseline,
        #[serde(flatten)]
        coverage: Coverage,
    },
    /// Too few similar runs passed, or the required number is unknown.
    Undecided { passed: u64, needed: Option<u64> },
    /// The similar runs passed, but with the programs that had the failure.
    #[serde(rename = "undecided")]
    Unchanged { passed: u64 },
}

impl Answer {
    /// Returns the answer for unchanged programs, which cannot have been fixed.
    pub(crate) fn without_change(self) -> Answer {
        match self {
            Answer::NotSeen { passed, .. } | Answer::Undecided { passed, .. } => Answer::Unchanged { passed },
            other => other,
        }
    }

    /// Returns the finding of the run that failed during verification, if any.
    pub(crate) fn finding(&self) -> Option<&Finding> {
        match self {
            Answer::StillFails { finding, .. } | Answer::FailsDifferently { finding, .. } => Some(finding),
            Answer::NotSeen { .. } | Answer::Undecided { .. } | Answer::Unchanged { .. } => None,
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::StillFails { tries, .. } => write!(f, "still fails: run {tries} has the same failure"),
            Answer::FailsDifferently { tries, .. } => {
                write!(f, "undecided: none of {tries} runs has this failure, but there is another one")
            }
            Answer::NotSeen { passed, baseline: Baseline { tries: 0, .. }, coverage } => {
                write!(f, "not seen in {passed} runs; its earlier failure rate is unknown\n  {coverage}")
            }
            Answer::NotSeen { passed, baseline: Baseline { failed, tries, .. }, coverage } => {
                write!(f, "not seen in {passed} runs; it failed in {failed} of {tries} before\n  {coverage}")
            }
            Answer::Unchanged { passed } => {
                write!(
                    f,
                    "undecided: {passed} similar runs passed, but the programs have not changed since the failure"
                )
            }
            Answer::Undecided { passed, needed: Some(needed) } => {
                write!(
                    f,
                    "undecided: only {passed} similar runs passed, and {needed} are needed to show a fix"
                )
            }
            Answer::Undecided { passed, needed: None } => write!(
                f,
                "undecided: {passed} similar runs passed, but they may also have passed before the change"
            ),
        }
    }
}

/// Measures how often runs similar to `finding` reproduce its failure. `pool` must run the program
/// that produced the finding.
pub(crate) fn measure(
    finding: &Finding,
    pool: &mut Pool,
    max_tries: u64,
    time: TimeBudget,
) -> Result<Baseline, CommandError> {
    let mut baseline = Baseline::default();
    // Do not measure hangs, because each reproduction would run until the timeout.
    let hangs = |it: &RunResult| it.is_cut_short() || it.digest.is_none() && it.verdict == Verdict::Liveness;
    if !finding.is_of_bug() || finding.expected.as_ref().is_some_and(hangs) {
        return Ok(baseline);
    }
    search(finding, Recipe::nth, pool, max_tries.min(MAX_MEASURED), time, &mut |_, outcome| {
        baseline.tries += 1;
        baseline.failed += u64::from(finding.recurs_in(&outcome, Tolerance::OtherBuild));
        let is_own =
            |it: &Failure| finding.failures().iter().any(|own| own.recurs_as(it, Tolerance::OtherBuild));
        let others = outcome.failures.iter().filter(|it| it.verdict.is_failure() && !is_own(it));
        baseline.others.extend(others.map(|it| it.identity.id()));
        if baseline.failed < ENOUGH_FAILURES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(baseline)
}

/// Tries to reproduce a finding's failure. If set, `wanted` is the number of tries that must pass;
/// otherwise that number is computed from the baseline.
pub(crate) fn verify(
    finding: &Finding,
    baseline: &Baseline,
    wanted: Option<u64>,
    pool: &mut Pool,
    time: TimeBudget,
    progress: &dyn Fn(String),
) -> Result<Answer, CommandError> {
    let needed = wanted.or(baseline.needed_tries());
    let goal = needed.unwrap_or(BLIND_TRIES);
    let mut seen = Tries::default();
    search(finding, Recipe::nth, pool, goal.saturating_mul(MAX_WASTE), time, &mut |unit, outcome| {
        seen.add(finding, baseline, Recipe::is_plain(unit.tag), unit, outcome);
        progress(format!("searching around the finding: {} of {goal} runs have passed", seen.passed));
        let is_over =
            seen.same.is_some() || seen.passed >= goal || seen.other.is_some() && seen.count >= goal;
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    let passed = seen.passed;
    Ok(seen.failure_or(|coverage| match needed == Some(passed) {
        true => Answer::NotSeen { passed, baseline: baseline.clone(), coverage },
        false => Answer::Undecided { passed, needed },
    }))
}

impl Answer {
    /// Continues a successful verification with plain seeds. An incomplete fix often fails only under other
    /// faults than the finding's.
    pub(crate) fn after_plain_seeds(
        self,
        finding: &Finding,
        pool: &mut Pool,
        time: TimeBudget,
        progress: &dyn Fn(String),
    ) -> Result<Answer, CommandError> {
        let Answer::NotSeen { passed, baseline, coverage } = self else { return Ok(self) };
        let missing = ENOUGH_SEEDS.saturating_sub(coverage.plain_seeds);
        let mut seen = Tries { count: passed, coverage, ..Tries::default() };
        search(finding, Recipe::plain, pool, missing, time, &mut |unit, outcome| {
            seen.add(finding, &baseline, true, unit, outcome);
            progress(format!("the runs have passed, and so have {} plain seeds", seen.coverage.plain_seeds));
            if seen.same.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(seen.failure_or(|coverage| Answer::NotSeen { passed, baseline, coverage }))
    }
}

/// The runs of a verification so far.
#[derive(Default)]
struct Tries {
    count: u64,
    passed: u64,
    coverage: Coverage,
    /// The run that has the finding's failure.
    same: Option<Box<Finding>>,
    /// The first run that has a new failure.
    other: Option<Box<Finding>>,
}

impl Tries {
    fn add(
        &mut self,
        finding: &Finding,
        baseline: &Baseline,
        is_plain: bool,
        unit: Unit,
        outcome: RunResult,
    ) {
        self.count += 1;
        let is_old =
            |it: &Failure| outcome.rules.knows(it) || it.ids().any(|id| baseline.others.contains(&id));
        let has_new = outcome.failures.iter().any(|it| it.verdict.is_failure() && !is_old(it));
        let had_faults = finding.expected.as_ref().is_some_and(|it| !it.tested.faults.is_empty());
        let has_passed = match outcome.verdict {
            // If the original failure involved faults, a run that tested nothing does not count.
            Verdict::Holds => !had_faults || outcome.gaps.is_empty(),
            // Another bug that was there before does not keep a complete run from showing the fix.
            Verdict::Safety => {
                outcome.digest.is_some() && outcome.gaps.is_empty() && outcome.failures.iter().all(is_old)
            }
            _ => false,
        };
        if finding.recurs_in(&outcome, if has_new { Tolerance::EditedProgram } else { Tolerance::OtherBuild })
        {
            self.same = Some(Box::new(Finding::new(outcome, unit.overrides)));
        } else if has_new {
            self.other.get_or_insert_with(|| Box::new(Finding::new(outcome, unit.overrides)));
        } else if has_passed {
            self.passed += 1;
            self.coverage.add(finding, &outcome, is_plain);
        }
    }

    fn failure_or(self, otherwise: impl FnOnce(Coverage) -> Answer) -> Answer {
        match (self.same, self.other) {
            (Some(finding), _) => Answer::StillFails { finding, tries: self.count },
            (None, Some(finding)) => Answer::FailsDifferently { finding, tries: self.count },
            (None, None) => otherwise(self.coverage),
        }
    }
}

/// Makes the runs that `nth` derives from `finding` until `visit` breaks or a limit is reached. `visit`
/// receives the runs in index order, so the result does not depend on the number of workers.
fn search(
    finding: &Finding,
    nth: fn(&Recipe, usize) -> Unit,
    pool: &mut Pool,
    max_tries: u64,
    time: TimeBudget,
    visit: &mut dyn FnMut(Unit, RunResult) -> ControlFlow<()>,
) -> Result<(), CommandError> {
    if max_tries == 0 || time.amount().is_zero() {
        return Ok(());
    }
    let meter = Meter::start(pool);
    let (_, decisions) = pool.record(finding.unit())?;
    let steps = finding.expected.as_ref().map(|it| it.steps.clone()).unwrap_or_default();
    let recipe = Recipe::new(finding.unit(), &decisions, steps);
    let is_over = Cell::new(false);
    let mut indices = 0..usize::try_from(max_tries).unwrap_or(usize::MAX);
    let mut next = || {
        let index = indices.next().filter(|_| !is_over.get() && meter.is_within(time))?;
        Some(nth(&recipe, index))
    };
    let mut waiting = BTreeMap::new();
    let mut visited = 0;
    pool.drive(&mut next, &mut |unit, outcome| {
        waiting.insert(unit.tag, outcome);
        while !is_over.get()
            && let Some(outcome) = waiting.remove(&visited)
        {
            is_over.set(visit(nth(&recipe, visited), outcome).is_break());
            visited += 1;
        }
    })?;
    Ok(())
}
