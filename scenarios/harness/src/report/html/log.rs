//! A whole run as lines for `--logs`: what the nodes print, their states and operations, and the faults.

use stormglass_checker::Sort;

use super::cause::{line, step_line};
use super::spans::{Answer, Span, What};
use super::steps::exchanges::exchange_steps;
use super::steps::{Run, until};
use super::trace::Kind;
use super::words::{cut, join_lines};
use crate::support::value_text::sentence;

/// The most characters of an operation.
const LONGEST: usize = 160;

struct Line {
    event: usize,
    text: String,
}

/// Returns the lines in the order of time.
pub(super) fn log(run: &Run<'_, '_>, has_messages: bool) -> Vec<String> {
    let mut lines = Vec::from_iter((0..run.trace.events.len()).filter_map(|event| of_event(run, event)));
    lines.extend(run.spans.iter().filter_map(|span| of_span(run, span)));
    if has_messages {
        let steps = exchange_steps(run);
        lines.extend(steps.iter().map(|step| Line { event: step.first, text: step_line(run.trace, step) }));
    }
    lines.order_by_key(|line| line.event);
    lines.into_iter().map(|line| line.text).collect()
}

fn of_event(Run { trace, .. }: &Run<'_, '_>, event: usize) -> Option<Line> {
    let text = match trace.events[event].kind {
        Kind::Log | Kind::SdkMessage => trace.detail(event).logged(),
        Kind::Progress => trace.detail(event).value.into_owned(),
        Kind::Error => format!("ends with an error: {}", join_lines(&trace.detail(event).message)),
        Kind::Node if trace.detail(event).what == "restart" => "restarts".to_owned(),
        _ => return None,
    };
    Some(Line { event, text: line(trace, event, trace.events[event].node, &text) })
}

/// Describes a fault or a state at its beginning, and an operation at its end.
fn of_span(Run { trace, .. }: &Run<'_, '_>, span: &Span) -> Option<Line> {
    let operation = || cut(&sentence(&span.text), LONGEST);
    let text = match (span.what, span.answer) {
        (What::Exit, _) => return None,
        (What::Fault, _) => format!("{}{}", span.text, until(trace, span)),
        (What::State, _) => span.text.clone(),
        (What::Operation, Answer::Returned) => operation(),
        (What::Operation, Answer::Failed) => format!("{}, without effect", operation()),
        (What::Operation, Answer::Unknown) => format!("{}, without an answer", operation()),
    };
    let event = span.last.filter(|_| span.answer != Answer::Unknown).unwrap_or(span.first);
    Some(Line { event, text: line(trace, event, span.node, &text) })
}
