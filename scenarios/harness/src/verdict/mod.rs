//! Turns the record of a run into its verdict.
//!
//! Front ends only record what they expect of each process and what happened, as [`Evidence`].
//! [`conclude`] is the only function that lets a run pass, and it does so only if no check has
//! failed and no required evidence is missing.

mod caller;
mod command;
mod evidence;
mod exits;
mod findings;
mod gap;
mod process;
mod recovery;
mod rust_story;
#[cfg(test)]
mod tests;

pub use command::{COMMAND_CLAIM, Hang, HangCause};
pub(crate) use evidence::Extent;
pub use evidence::{Answers, Evidence};
pub(crate) use exits::failure_of_last_exit;
pub(crate) use findings::violation_of;
pub use gap::Gap;
use gap::Weight;
pub(crate) use process::Start;
pub use process::{End, Expectation, Process, Subject, Touch};
pub use recovery::COMPANION_STAYS;
pub(crate) use recovery::{has_failed_node, is_recovering};
pub(crate) use rust_story::{NodeRecord, Panic, State};

use stormglass_sim::activity::Activity;

use crate::outcome::{Identity, Tested, UNTESTED, Verdict, Violation};

/// A reason why a run does not pass.
pub(crate) struct Objection {
    pub(crate) verdict: Verdict,
    pub(crate) violation: Violation,
}

impl From<(Verdict, Violation)> for Objection {
    fn from((verdict, violation): (Verdict, Violation)) -> Objection {
        Objection { verdict, violation }
    }
}

/// Everything that is known about a run when it is over.
pub(crate) struct RunRecord {
    pub(crate) extent: Extent,
    pub(crate) evidence: Evidence,
    /// The faults that took effect, and the number of operations.
    pub(crate) activity: Activity,
    /// The failed assertions, exits and checks, in the order in which they were found.
    pub(crate) objections: Vec<Objection>,
    /// The reason given by the story, if it declared that the faults exceeded what its protocol
    /// tolerates.
    pub(crate) inconclusive: Option<String>,
}

/// The verdict on a run, with its reason and with what the run has tested.
pub(crate) struct Conclusion {
    pub(crate) verdict: Verdict,
    pub(crate) violation: Option<Violation>,
    pub(crate) identities: Vec<Identity>,
    pub(crate) inconclusive: Option<String>,
    pub(crate) tested: Tested,
}

/// Returns the verdict on a run.
pub(crate) fn conclude(record: RunRecord) -> Conclusion {
    let RunRecord { extent, evidence, activity, mut objections, inconclusive } = record;
    let mut tested = Tested::of(&activity);
    evidence.summarize(&mut tested);
    let mut gaps = Vec::new();
    if let Some(role) = recovery::role_lost_to_damage(&evidence) {
        // A system cannot make progress without its data, so liveness violations are dropped. Wrong answers
        // still count.
        let before = objections.len();
        objections.retain(|objection| objection.verdict != Verdict::Liveness);
        if objections.len() < before || extent == Extent::Complete {
            gaps.push(Gap::LostToDamage { role: role.to_owned() });
        }
    } else if extent == Extent::Complete {
        recovery::check(&evidence, &mut objections, &mut gaps);
    }
    evidence.rust.check(extent, &activity, &mut objections, &mut gaps, &mut tested);
    match extent {
        Extent::Complete => gaps.extend(evidence.gaps(&activity)),
        Extent::Aborted => gaps.push(Gap::StoryUnfinished),
        Extent::CutOff => {}
    }

    let mut conclusion = Conclusion {
        verdict: Verdict::Undecided,
        violation: None,
        identities: Vec::new(),
        inconclusive: None,
        tested,
    };
    // Among equally severe objections, report the first, since it often causes the later ones.
    let worst = objections.into_iter().rev().max_by_key(|objection| objection.verdict);
    let gap = gaps.into_iter().rev().max_by_key(Gap::weight);
    if inconclusive.is_some() && worst.as_ref().is_none_or(|it| it.verdict <= Verdict::Liveness) {
        return Conclusion { verdict: Verdict::Excused, inconclusive, ..conclusion };
    }
    if let Some(Objection { verdict, violation }) = worst {
        let identities = if verdict.is_failure() { evidence.identities_of(&violation) } else { Vec::new() };
        return Conclusion { verdict, identities, violation: Some(violation), ..conclusion };
    }
    if let Some(gap) = gap {
        let text = gap.text();
        if gap.weight() != Weight::Suspicious {
            conclusion.tested.nothing.insert(format!("{}: {}", text.what, text.advice), 1);
        }
        if gap.weight() != Weight::Unchallenged {
            let witness = format!("{}\n{}{}", text.what, text.advice, evidence.last_output);
            return Conclusion {
                violation: Some(Violation::new(UNTESTED, text.claim, witness)),
                ..conclusion
            };
        }
    }
    Conclusion { verdict: Verdict::Holds, ..conclusion }
}

/// Returns whether a campaign is undecided because most of its runs tested nothing. `tested` is the
/// sum over these runs.
pub fn is_mostly_untested(runs: u64, tested: &Tested) -> bool {
    tested.untested_runs() > runs / 2
}
