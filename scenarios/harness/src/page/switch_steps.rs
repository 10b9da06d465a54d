//! The steps for preemptions: where a thread was interrupted, and where another one continued.

use super::steps::{Look, Run, Step};
use super::trace::Kind;

/// The number of preemptions before the end that rank like faults, in a run that is not reduced.
const RECENT: usize = 3;

pub(super) fn switch_steps(run: &Run<'_, '_>) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for (index, event) in run.trace.events.iter().enumerate().filter(|(_, event)| event.kind == Kind::Thread)
    {
        let detail = run.trace.detail(index);
        if detail.what == "preempted" {
            let text = format!("{}: {}", run.trace.called(event.node), detail.message);
            steps.push(Step::new(Look::Note, index, event.node, text, 0.2));
        } else if let Some(step) = steps.iter_mut().rfind(|step| step.node == event.node) {
            step.text = format!("{}; {}", step.text, detail.message);
        }
    }
    let before_end = steps.iter_mut().rev().filter(|step| step.first <= run.past.end);
    for step in before_end.take(if run.is_reduced { usize::MAX } else { RECENT }) {
        step.score = if run.is_reduced { 9.0 } else { 4.0 };
    }
    steps
}
