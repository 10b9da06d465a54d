//! Describes preemptions as steps of a report: where a thread was interrupted, and where another one continued.

use super::{FAULT, NEEDED, ParsedRun, ReportStep, StepKind};
use crate::report::html::EventKind;

/// The number of last preemptions before the failure that score as high as faults, in a run without clients.
const RECENT: usize = 3;
/// If a shrunk run has at most this many preemptions, the failure probably needs them.
const FEW: usize = 6;

pub(super) fn preemption_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let mut steps: Vec<ReportStep> = Vec::new();
    for (index, event) in run.trace.of_kind(EventKind::Thread) {
        let detail = run.trace.detail(index);
        if detail.what == "preempted" {
            let text = format!("{}: {}", run.trace.name_of(event.node), detail.message);
            steps.push(ReportStep::new(StepKind::Note, index, event.node, text, 0.2));
        } else if let Some(step) = steps.iter_mut().rfind(|step| step.node == event.node) {
            // The event says where a thread continued, which completes the node's latest preemption.
            step.text = format!("{}; {}", step.text, detail.message);
        }
    }
    let are_needed = run.is_shrunk && steps.len() <= FEW;
    // The last preemptions can explain the crash of one program. With clients, the cause is usually much earlier.
    if !are_needed && run.spans.iter().any(|span| span.is_operation()) {
        return steps;
    }
    let before_end = steps.iter_mut().rev().filter(|step| step.first <= run.failure.event);
    let (count, score) = if are_needed { (FEW, NEEDED) } else { (RECENT, FAULT) };
    for step in before_end.take(count) {
        (step.score, step.is_needed) = (score, are_needed);
    }
    steps
}
