//! Decides the verdict for a run that reached a simulator limit, such as CPU time or memory.

use stormglass_sim::process::{Report, Resource};
use stormglass_sim::{Finding, FindingKind};

use super::MAX_EVENTS;
use crate::outcome::{StoryKind, Verdict, Violation, ViolationKind};

/// Returns the note that tells the user that the simulator throttled a busy node.
pub(super) fn throttle_note(node: &str) -> String {
    format!(
        "the simulator slowed {node} because it was busy, which can cause timeouts (see docs/reference/executables.md)"
    )
}

/// If the run reached a simulator limit, removes the corresponding entry from `findings` and
/// returns the verdict and violation to report instead.
pub(super) fn take_violation(
    profile: StoryKind,
    report: &Report,
    events: u64,
    findings: &mut Vec<Finding>,
) -> Option<(Verdict, Violation)> {
    let mut take = |kind| findings.extract_if(.., |finding| finding.kind == kind).last();
    if let Some(resource) = report.exceeded {
        return Some(exceeded(
            profile,
            resource,
            &take(FindingKind::Limit).map(|it| it.message).unwrap_or_default(),
        ));
    }
    let limit = |claim: &str, witness: String| Violation::new(ViolationKind::Limit.name(), claim, witness);
    // For a story whose code is all linked into the test, too many events remain a liveness violation.
    let violation = if report.has_busy_thread {
        let advice = "the simulator cannot tell a long computation from an endless loop: shorten it, or let it sleep or yield";
        let Finding { message, node, .. } = take(FindingKind::Livelock)?;
        Violation { node, ..limit("threads make system calls", format!("{message}\n{advice}")) }
    } else if profile != StoryKind::Linked && events > MAX_EVENTS {
        take(FindingKind::Limit)?;
        limit(
            "the events suffice",
            format!("the simulator ends a run after {MAX_EVENTS} events: make it shorter, or lower its load"),
        )
    } else {
        return None;
    };
    Some((Verdict::Undecided, violation))
}

fn exceeded(profile: StoryKind, resource: Resource, message: &str) -> (Verdict, Violation) {
    let (kind, option) = if resource == Resource::Time {
        (ViolationKind::OutOfTime, "cpu-limit")
    } else {
        (ViolationKind::OutOfMemory, "memory")
    };
    // Without executables, this limit only covers the memory that the simulator retains from crashed linked processes.
    // The system under test is not to blame for that.
    let is_retained = profile == StoryKind::Linked && resource == Resource::Memory;
    let verdict = if profile.fails_at_resource_limit() && !is_retained {
        Verdict::Liveness
    } else {
        Verdict::Undecided
    };
    let advice = match profile {
        StoryKind::StoryFile => format!("--{option}, or with `{option}` in the story file"),
        _ => format!("--{option}"),
    };
    (
        verdict,
        Violation::new(
            kind.name(),
            format!("the {option} suffices"),
            format!("{message}\nraise the limit with {advice}"),
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_the_simulator_leave_executables_undecided() {
        let verdict = |profile, kind, has_busy_thread| {
            let mut report = Report::default();
            report.has_busy_thread = has_busy_thread;
            let finding =
                Finding { kind, node: None, at: Default::default(), message: String::new(), backtrace: None };
            take_violation(profile, &report, MAX_EVENTS + 1, &mut vec![finding]).map(|(verdict, _)| verdict)
        };
        assert_eq!(verdict(StoryKind::Command, FindingKind::Livelock, true), Some(Verdict::Undecided));
        assert_eq!(verdict(StoryKind::StoryFile, FindingKind::Limit, false), Some(Verdict::Undecided));
        assert_eq!(verdict(StoryKind::Executables, FindingKind::Livelock, false), None);
        assert_eq!(verdict(StoryKind::Linked, FindingKind::Limit, false), None);
    }
}
