//! Turns the record of a run into its verdict.
//!
//! Front ends only record what they expect of each process and what happened, as [`Evidence`].
//! [`conclude`] is the only function that lets a run pass, and it does so only if no check has
//! failed and no required evidence is missing.

mod answers;
mod caller;
mod command;
mod evidence;
mod exits;
mod findings;
mod process;
mod recovery;
mod rust_story;
mod sanitizers;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use stormglass_sim::activity::Activity;

pub use self::answers::AnswerSummary;
pub(crate) use self::recovery::failures_of_last_exit;
use super::{Failure, MissingEvidence, RunOptions, Severity, Tested, UNTESTED, Verdict, Violation, excerpt};
use crate::support::printable;
pub use command::{COMMAND_CLAIM, Hang, HangCause};
pub(crate) use evidence::Evidence;
pub(crate) use exits::survives_last_exit;
pub(crate) use findings::failure_of;
pub use process::{ChildExit, Expectation, PriorFault, Process, ProcessEnd, ProcessKind};
pub(crate) use process::{ChildRecord, Execution};
pub use recovery::COMPANION_STAYS;
pub(crate) use recovery::{has_failed_node, is_recovering, keeps_failing};
pub(crate) use rust_story::{NodePanic, NodeRecord, ProgramState};
pub use sanitizers::{SanitizerReport, SanitizerReports};

/// The maximum number of errors in the witness of missing evidence.
const MAX_QUOTED: usize = 5;

/// Everything that is known about a run when it is over.
pub(crate) struct RunRecord {
    pub(crate) extent: RunExtent,
    pub(crate) evidence: Evidence,
    /// The faults that took effect, and the number of operations.
    pub(crate) activity: Activity,
    /// The failed assertions, exits and checks, in the order in which they were found.
    pub(crate) failures: Vec<Failure>,
    pub(crate) rules: RunOptions,
    /// The reason given by the story, if it declared that the faults exceeded what its protocol
    /// tolerates.
    pub(crate) inconclusive: Option<String>,
}

/// The verdict on a run, with its reasons and with what the run has tested.
pub(crate) struct Conclusion {
    pub(crate) verdict: Verdict,
    pub(crate) failures: Vec<Failure>,
    pub(crate) gaps: Vec<MissingEvidence>,
    pub(crate) inconclusive: Option<String>,
    pub(crate) tested: Tested,
}

pub(crate) fn conclude(record: RunRecord) -> Conclusion {
    let RunRecord { extent, evidence, activity, mut failures, rules, inconclusive } = record;
    let mut tested = Tested::of(&activity);
    evidence.summarize(&mut tested);
    let mut gaps = Vec::new();
    let mut is_down = false;
    if let Some(role) = recovery::role_lost_to_damage(&evidence) {
        // A system cannot make progress without its data, so liveness violations are dropped. Wrong answers
        // still count.
        let before = failures.len();
        failures.retain(|failure| failure.verdict != Verdict::Liveness);
        if failures.len() < before || extent == RunExtent::Complete {
            gaps.push(MissingEvidence::LostToDamage { role: role.to_owned() });
        }
    } else if extent == RunExtent::Complete {
        recovery::check(&evidence, &mut failures, &mut gaps);
        is_down = has_failed_node(&evidence);
    }
    failures.extend(evidence.processes.iter().flat_map(exits::crashes_of_children));
    evidence.sanitizers.check(&mut failures);
    evidence.rust.check(extent, &activity, &mut failures, &mut gaps, &mut tested);
    match extent {
        // A failure that leaves a program down explains the evidence that is missing afterwards.
        RunExtent::Complete if is_down || evidence.rust.is_down() => gaps = evidence.gaps_of_early_end(),
        RunExtent::Complete => gaps.extend(evidence.gaps(&activity)),
        RunExtent::Aborted => gaps.extend(evidence.gaps_of_early_end()),
        RunExtent::CutOff => {}
    }

    if inconclusive.is_some() {
        // Verdicts are ordered by severity, so only `Safety` and `Broken` remain.
        failures.retain(|failure| failure.verdict > Verdict::Liveness);
        if failures.is_empty() {
            return Conclusion { verdict: Verdict::Excused, failures, gaps, inconclusive, tested };
        }
    }
    // A gap that suggests a broken system is always reported. Any other counts only if nothing has failed.
    let suspicious = gaps.iter().filter(|gap| gap.weight() == Severity::Suspicious);
    failures.extend(suspicious.map(|gap| failure_of_gap(gap, &evidence)));
    if let Some(gap) = MissingEvidence::worst(&gaps)
        && failures.is_empty()
    {
        tested.nothing.insert(gap.summary(), 1);
        failures.extend((gap.weight() == Severity::Untested).then(|| failure_of_gap(gap, &evidence)));
    }
    // Equally severe failures keep their order, since the first often causes the later ones.
    failures.sort_by_cached_key(|failure| (rules.knows(failure), Reverse(failure.verdict)));
    let mut keys = BTreeSet::new();
    failures.retain(|failure| keys.insert(failure.identity.key()));
    let verdict = failures.iter().map(|failure| failure.verdict).max().unwrap_or(Verdict::Holds);
    Conclusion { verdict, failures, gaps, inconclusive: None, tested }
}

pub(crate) fn failure_of_gap(gap: &MissingEvidence, evidence: &Evidence) -> Failure {
    let text = gap.text();
    let answers = match &evidence.outage_error {
        Some(error) => format!("\n| {}", excerpt(error)),
        None if gap.is_about_errors() => {
            let errors = evidence.errors.ranked().into_iter().take(MAX_QUOTED);
            errors.map(|error| format!("\n| {}: {}", error.subjects.join(", "), error.text)).collect()
        }
        None => String::new(),
    };
    let witness = format!("{}{}\n{}{}", text.what, printable(&answers), text.advice, evidence.last_output);
    let failure = Failure::new(Verdict::Undecided, Violation::new(UNTESTED, text.claim, witness));
    match gap.stuck_role() {
        Some(role) if matches!(gap, MissingEvidence::MoreErrors { .. }) => {
            failure.stuck(role, evidence.outage_error.as_deref().map(excerpt))
        }
        Some(role) => failure.stuck(role, None),
        None => failure,
    }
}

/// Returns whether a campaign is undecided because most of its runs tested nothing.
pub fn is_mostly_untested(runs: u64, untested: u64) -> bool {
    untested > runs / 2
}

/// Whether a story ran to completion or was stopped early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunExtent {
    /// The story has returned.
    Complete,
    /// The run was stopped early on purpose, for example by `shrink`. Only the part that ran is
    /// checked.
    CutOff,
    /// The run ended before the story returned, for example because of a failure.
    Aborted,
}
