//! Decides whether another run has the same failure as the run that is being shrunk or explained.

use crate::outcome::result::run_name;
use crate::outcome::{Failure, RunResult, Tolerance, Verdict};
use crate::support::CommandError;

/// The failures that every smaller run must have, too.
#[derive(Clone)]
pub(crate) struct ShrinkGoal {
    pub(super) verdict: Verdict,
    failures: Vec<Failure>,
    /// Whether the failures include the run's first violation. It must then stay the first, which reports explain.
    comes_first: bool,
}

impl ShrinkGoal {
    /// Returns the main failures of a run, or an error if it did not fail.
    pub(crate) fn of(outcome: &RunResult) -> Result<Self, CommandError> {
        Self::among(outcome, &[])
    }

    /// Like `of`, but takes the run's failures whose id is in `ids`, unless that is empty.
    pub(super) fn among(outcome: &RunResult, ids: &[String]) -> Result<Self, CommandError> {
        let is_chosen = |failure: &&Failure| ids.contains(&failure.id());
        let chosen: Vec<_> = outcome.failures.iter().filter(is_chosen).collect();
        if chosen.is_empty() && !ids.is_empty() && !outcome.failures.is_empty() {
            let text =
                format!("{}: the run fails, but lacks the failure {}", run_name(outcome), ids.join(", "));
            return Err(CommandError::usage(text));
        }
        let failures = if chosen.is_empty() { outcome.main_failures() } else { chosen };
        // A stall of the system under test can be shrunk too, even if its verdict is no failure.
        let can_shrink = |failure: &&Failure| failure.verdict.is_failure() || failure.is_of_system();
        let Some(first) = failures.first().copied().filter(can_shrink) else {
            let verdict = failures.first().map_or(outcome.verdict, |failure| failure.verdict);
            let text =
                format!("{}: {verdict}, there is no failure to explain or to shrink", run_name(outcome));
            return Err(CommandError::usage(text));
        };
        Ok(Self {
            verdict: first.verdict,
            comes_first: outcome.violation() == Some(&first.violation),
            failures: failures.into_iter().cloned().collect(),
        })
    }

    pub(super) fn includes(&self, failure: &Failure) -> bool {
        self.failures.iter().any(|own| own.recurs_as(failure, Tolerance::SameBuild))
    }

    /// Returns whether a run had this failure before its event limit. A history that was cut off at the limit
    /// does not count, since it could fail differently if the run continued.
    pub(super) fn matches_within(&self, outcome: &RunResult, max_events: Option<u64>) -> bool {
        let is_complete =
            outcome.verdict != Verdict::Safety || max_events.is_none_or(|max| outcome.events <= max);
        is_complete && self.matches(outcome)
    }

    /// Returns whether a run had this failure.
    pub(crate) fn matches(&self, outcome: &RunResult) -> bool {
        let is_first =
            |failure: &Failure| outcome.violation() == Some(&failure.violation) && self.includes(failure);
        self.failures.iter().all(|failure| outcome.has(failure, Tolerance::SameBuild))
            && (!self.comes_first || outcome.failures.iter().any(is_first))
    }
}
