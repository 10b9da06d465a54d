//! Decides the verdict for a run that reached a simulator limit, such as CPU time or memory.

use stormglass_sim::process::{Report, Resource};
use stormglass_sim::{Finding, FindingKind};

use super::MAX_EVENTS;
use crate::outcome::{StoryKind, Verdict, Violation, ViolationKind};

/// If the run reached a limit, removes the simulator's report of it from `findings`, and returns what to report instead.
pub(super) fn take_violation(
    story_kind: StoryKind,
    report: &Report,
    events: u64,
    findings: &mut Vec<Finding>,
) -> Option<(Verdict, Violation)> {
    let mut take = |kind| findings.extract_if(.., |finding| finding.kind == kind).last();
    if let Some(resource) = report.exceeded {
        let message = take(FindingKind::Limit).map(|finding| finding.message).unwrap_or_default();
        return Some(out_of_resource(story_kind, resource, &message));
    }
    let limit = |claim: &str, witness: String| Violation::new(ViolationKind::Limit.name(), claim, witness);
    if report.has_busy_thread {
        let advice = "the simulator cannot tell a long computation from an endless loop: shorten it, or let it sleep or yield";
        let Finding { message, node, .. } = take(FindingKind::Livelock)?;
        let violation = limit("threads make system calls", format!("{message}\n{advice}"));
        return Some((Verdict::Undecided, Violation { node, ..violation }));
    }
    // For a story whose code is all linked into the test, too many events remain a liveness violation.
    if story_kind == StoryKind::Linked || events <= MAX_EVENTS {
        return None;
    }
    take(FindingKind::Limit)?;
    let witness =
        format!("the simulator ends a run after {MAX_EVENTS} events: make it shorter, or lower its load");
    Some((Verdict::Undecided, limit("the events suffice", witness)))
}

fn out_of_resource(story_kind: StoryKind, resource: Resource, message: &str) -> (Verdict, Violation) {
    let (kind, option) = if resource == Resource::Time {
        (ViolationKind::OutOfTime, "cpu-limit")
    } else {
        (ViolationKind::OutOfMemory, "memory")
    };
    // Without executables, this limit only covers the memory that the simulator retains from crashed linked processes.
    // The system under test is not to blame for that.
    let is_retained = story_kind == StoryKind::Linked && resource == Resource::Memory;
    let is_failure = story_kind.fails_at_resource_limit() && !is_retained;
    let verdict = if is_failure { Verdict::Liveness } else { Verdict::Undecided };
    let advice = match story_kind {
        StoryKind::StoryFile => format!("--{option}, or with `{option}` in the story file"),
        _ => format!("--{option}"),
    };
    let witness = format!("{message}\nraise the limit with {advice}");
    (verdict, Violation::new(kind.name(), format!("the {option} suffices"), witness))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_the_simulator_leave_executables_undecided() {
        let verdict = |story_kind, kind, has_busy_thread| {
            let mut report = Report::default();
            report.has_busy_thread = has_busy_thread;
            let finding =
                Finding { kind, node: None, at: Default::default(), message: String::new(), backtrace: None };
            take_violation(story_kind, &report, MAX_EVENTS + 1, &mut vec![finding])
                .map(|(verdict, _)| verdict)
        };
        assert_eq!(verdict(StoryKind::Command, FindingKind::Livelock, true), Some(Verdict::Undecided));
        assert_eq!(verdict(StoryKind::StoryFile, FindingKind::Limit, false), Some(Verdict::Undecided));
        assert_eq!(verdict(StoryKind::Executables, FindingKind::Livelock, false), None);
        assert_eq!(verdict(StoryKind::Linked, FindingKind::Limit, false), None);
    }
}
