//! Turns the record of a run into its verdict.
//!
//! Front ends only record what they expect of each process and what happened, as [`Evidence`]. [`conclude`] turns
//! that into failures, and [`verdict_of`] is the only function that lets a run pass. What learns more about a run later
//! can only change its failures. A *gap* is one piece of [`MissingEvidence`], such as "no read was answered".

mod answers;
mod caller;
mod command;
mod evidence;
mod exits;
mod findings;
mod hidden_tests;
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
use super::{
    Failure, FailureSignature, MissingEvidence, RunOptions, Severity, Tested, UNTESTED, Verdict, Violation,
    ViolationKind, excerpt,
};
use crate::support::printable;
pub use command::{COMMAND_CLAIM, Hang, HangCause};
pub(crate) use evidence::Evidence;
pub(crate) use exits::{failures as failures_of_exit, hang_in_stop, survives_last_exit};
pub(crate) use findings::failure_of;
pub use process::{ChildExit, Expectation, PriorFault, Process, ProcessEnd, ProcessKind};
pub(crate) use process::{ChildRecord, Execution};
pub use recovery::COMPANION_STAYS;
pub(crate) use recovery::{has_exit_in_watch, has_failed_node, is_recovering, keeps_failing};
pub(crate) use rust_story::{NodeRecord, ProgramState};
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
    /// The story's reason, if it has declared that the faults exceeded what its protocol tolerates.
    pub(crate) inconclusive: Option<String>,
}

/// The reasons for the verdict on a run, and what the run has tested.
pub(crate) struct Conclusion {
    pub(crate) failures: Vec<Failure>,
    pub(crate) gaps: Vec<MissingEvidence>,
    pub(crate) inconclusive: Option<String>,
    pub(crate) tested: Tested,
}

impl Conclusion {
    pub(crate) fn verdict(&self) -> Verdict {
        verdict_of(&self.failures, self.inconclusive.is_some())
    }
}

/// Returns the verdict of a run, which follows from its failures alone. Verdicts are ordered from `Holds` up to `Broken`.
pub(crate) fn verdict_of(failures: &[Failure], is_inconclusive: bool) -> Verdict {
    let without_failures = if is_inconclusive { Verdict::Excused } else { Verdict::Holds };
    failures.iter().map(|failure| failure.verdict).max().unwrap_or(without_failures)
}

/// Decides the verdict: collects the failures and gaps, and then takes the first of these cases that applies.
///
/// | case | verdict |
/// | --- | --- |
/// | the story has declared itself `inconclusive`, and nothing is unsafe or broken | `Excused`, which is no failure |
/// | there are failures, or `Suspicious` gaps, which become `Undecided` failures | that of the worst failure |
/// | the worst gap is `Untested`: a check had nothing to examine | `Undecided` |
/// | the worst gap is `Unchallenged`: the checks ran, but no fault put them to the test | `Holds` |
/// | there is no gap | `Holds` |
///
/// The third and fourth case count in `tested.nothing`. A campaign does not pass if most of its runs do.
pub(crate) fn conclude(record: RunRecord) -> Conclusion {
    let RunRecord { extent, evidence, activity, mut failures, rules: options, inconclusive } = record;
    let mut tested = Tested::of(&activity);
    evidence.summarize(&mut tested);
    let reported: Vec<_> = failures.iter().map(Failure::key).collect();
    let gaps = check_end_of_run(extent, &evidence, &activity, &mut failures, &mut tested);
    for failure in failures.iter_mut().filter(|failure| !reported.contains(&failure.key())) {
        failure.add_fault(evidence.swept_fault.as_ref());
    }
    if inconclusive.is_some() {
        failures.retain(|failure| matches!(failure.verdict, Verdict::Safety | Verdict::Broken));
        if failures.is_empty() {
            return Conclusion { failures, gaps, inconclusive, tested };
        }
    }
    // Replicas that have lost a write need no further cause to differ.
    if failures.iter().any(|failure| failure.identity.is_loss()) {
        failures.retain(|failure| {
            failure.violation.kind() != ViolationKind::Converges
                || !matches!(failure.identity, FailureSignature::Check { .. })
        });
    }
    let suspicious = gaps.iter().filter(|gap| gap.weight() == Severity::Suspicious);
    failures.extend(suspicious.map(|gap| failure_of_gap(gap, &evidence)));
    if failures.is_empty()
        && let Some(gap) = MissingEvidence::worst(&gaps)
    {
        tested.nothing.insert(gap.summary(), 1);
        if gap.weight() == Severity::Untested {
            failures.push(failure_of_gap(gap, &evidence));
        }
    }
    // Known failures go last. Equally severe failures keep their order, since the first often causes the later ones.
    failures.sort_by_cached_key(|failure| {
        (options.knows(failure), options.continues_after(failure), Reverse(failure.verdict))
    });
    let mut keys = BTreeSet::new();
    failures.retain(|failure| keys.insert(failure.key()));
    Conclusion { failures, gaps, inconclusive: None, tested }
}

/// Adds the failures that only the end of a run shows, such as a server that stays down, and returns the gaps.
fn check_end_of_run(
    extent: RunExtent,
    evidence: &Evidence,
    activity: &Activity,
    failures: &mut Vec<Failure>,
    tested: &mut Tested,
) -> Vec<MissingEvidence> {
    let (mut gaps, mut is_node_down) = (Vec::new(), false);
    if let Some(group) = recovery::group_without_quorum_by_data_loss(evidence) {
        // A system cannot make progress without its data, but its wrong answers still count.
        let before = failures.len();
        failures.retain(|failure| failure.verdict != Verdict::Liveness);
        if failures.len() < before || extent == RunExtent::Complete {
            gaps.push(MissingEvidence::LostToDamage { role: group.to_owned() });
        }
    } else if extent == RunExtent::Complete {
        recovery::check(evidence, failures, &mut gaps);
        is_node_down = has_failed_node(evidence);
    }
    failures.extend(evidence.processes.iter().flat_map(exits::crashes_of_children));
    for process in &evidence.processes {
        hidden_tests::check(process, failures, &mut gaps, tested);
    }
    evidence.sanitizers.check(failures);
    // The nodes and histories of a story in Rust have a record of their own, which is empty for other front ends.
    let rust_story = &evidence.rust;
    rust_story.check(extent, activity, failures, &mut gaps, tested);
    match extent {
        // A failure that leaves a program down explains the gaps so far, so the run counts as one that has ended early.
        RunExtent::Complete if is_node_down || rust_story.is_down() => return evidence.gaps_of_early_end(),
        RunExtent::Complete => gaps.extend(evidence.gaps(activity)),
        RunExtent::Aborted => gaps.extend(evidence.gaps_of_early_end()),
        RunExtent::CutOff => {}
    }
    gaps
}

/// Returns the `Undecided` failure that reports a gap of any severity. `UNTESTED` is the name of its check.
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
    let Some(role) = gap.stuck_role() else { return failure };
    failure.stuck(role, evidence.outage_error.as_deref().map(excerpt))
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
    /// The run was stopped early on purpose, for example by `shrink`. Only the part that ran is checked.
    CutOff,
    /// The run ended before the story returned, for example because of a failure.
    Aborted,
}
