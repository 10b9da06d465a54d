//! Decides whether the failure of a finding is fixed.
//!
//! After any edit of a program, the same seed gives a different run, so one passing replay proves nothing.
//! [`verify`] therefore makes runs that are similar to the finding, called *tries*. [`measure`] makes such
//! tries with the program that had the failure, and their failure rate determines how many passing tries are
//! enough.

mod baseline;
mod file_system;
mod recipe;
mod saved;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use serde::Serialize;

pub(crate) use self::baseline::Baseline;
pub(crate) use self::recipe::Recipe;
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
    NotSeen { passed: u64, baseline: Baseline },
    /// Too few similar runs passed, or the required number is unknown.
    Undecided { passed: u64, needed: Option<u64> },
}

impl Answer {
    /// Returns the finding of the run that failed during verification, if any.
    pub(crate) fn finding(&self) -> Option<&Finding> {
        match self {
            Answer::StillFails { finding, .. } | Answer::FailsDifferently { finding, .. } => Some(finding),
            Answer::NotSeen { .. } | Answer::Undecided { .. } => None,
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::StillFails { tries, .. } => write!(f, "still fails: try {tries} has the same failure"),
            Answer::FailsDifferently { tries, .. } => {
                write!(f, "undecided: none of {tries} tries has this failure, but there is another one")
            }
            Answer::NotSeen { passed, baseline: Baseline { tries: 0, .. } } => {
                write!(f, "not seen in {passed} tries; its rate before is unknown")
            }
            Answer::NotSeen { passed, baseline: Baseline { failed, tries, .. } } => {
                write!(f, "not seen in {passed} tries; it failed in {failed} of {tries} before")
            }
            Answer::Undecided { passed, needed: Some(needed) } => {
                write!(f, "undecided: only {passed} of the necessary {needed} tries have passed")
            }
            Answer::Undecided { passed, needed: None } => write!(
                f,
                "undecided: {passed} tries have passed, but such tries are not known to fail on the original program"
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
    search(finding, pool, max_tries.min(MAX_MEASURED), time, &mut |_, outcome| {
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
    // If the original failure involved faults, a run that tested nothing (for example, because no
    // fault was injected) does not count as a pass.
    let had_faults = finding.expected.as_ref().is_some_and(|it| !it.tested.faults.is_empty());
    let mut tries = 0;
    let mut passed = 0;
    let mut same = None;
    let mut other = None;
    search(finding, pool, goal.saturating_mul(MAX_WASTE), time, &mut |unit, outcome| {
        tries += 1;
        let is_old =
            |it: &Failure| outcome.rules.knows(it) || it.ids().any(|id| baseline.others.contains(&id));
        let has_new = outcome.failures.iter().any(|it| it.verdict.is_failure() && !is_old(it));
        if finding.recurs_in(&outcome, if has_new { Tolerance::EditedProgram } else { Tolerance::OtherBuild })
        {
            same = Some(Box::new(Finding::new(outcome, unit.overrides)));
        } else if outcome.verdict == Verdict::Holds {
            passed += u64::from(!had_faults || outcome.gaps.is_empty());
        } else if has_new {
            other.get_or_insert_with(|| Box::new(Finding::new(outcome, unit.overrides)));
        } else {
            // Another bug that was there before does not keep a complete run from showing the fix.
            let is_complete =
                outcome.verdict == Verdict::Safety && outcome.digest.is_some() && outcome.gaps.is_empty();
            passed += u64::from(is_complete && outcome.failures.iter().all(is_old));
        }
        progress(format!("searching around the finding: {passed} of {goal} tries have passed"));
        let is_over = same.is_some() || passed >= goal || other.is_some() && tries >= goal;
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(match (same, other) {
        (Some(finding), _) => Answer::StillFails { finding, tries },
        (None, Some(finding)) => Answer::FailsDifferently { finding, tries },
        _ if needed == Some(passed) => Answer::NotSeen { passed, baseline: baseline.clone() },
        _ => Answer::Undecided { passed, needed },
    })
}

/// Makes runs similar to `finding` until `visit` breaks or a limit is reached. `visit` receives the
/// runs in index order, so the result does not depend on the number of workers.
fn search(
    finding: &Finding,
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
        Some(recipe.nth(index))
    };
    let mut waiting = BTreeMap::new();
    let mut visited = 0;
    pool.drive(&mut next, &mut |unit, outcome| {
        waiting.insert(unit.tag, outcome);
        while !is_over.get()
            && let Some(outcome) = waiting.remove(&visited)
        {
            is_over.set(visit(recipe.nth(visited), outcome).is_break());
            visited += 1;
        }
    })?;
    Ok(())
}
