//! A whole run as lines for `--logs`: what the nodes print, their states and operations, and the faults.

use stormglass_checker::Sort;

use super::cause::{line, step_line};
use super::steps::exchanges::exchange_steps;
use super::steps::until;
use super::words::{cut, join_lines};
use super::{EventKind, ParsedRun, Span, SpanEnd, SpanKind};
use crate::support::value_text::sentence;

/// The most characters of an operation.
const LONGEST: usize = 160;

struct TimedLine {
    event: usize,
    text: String,
}

/// Returns the lines in the order of time.
pub(super) fn log(run: &ParsedRun<'_>, has_messages: bool) -> Vec<String> {
    let mut lines: Vec<_> = (0..run.trace.events.len()).filter_map(|event| of_event(run, event)).collect();
    lines.extend(run.spans.iter().filter_map(|span| of_span(run, span)));
    if has_messages {
        let steps = exchange_steps(run);
        lines.extend(
            steps.iter().map(|step| TimedLine { event: step.first, text: step_line(run.trace, step) }),
        );
    }
    lines.order_by_key(|line| line.event);
    lines.into_iter().map(|line| line.text).collect()
}

fn of_event(ParsedRun { trace, .. }: &ParsedRun<'_>, event: usize) -> Option<TimedLine> {
    let text = match trace.events[event].kind {
        EventKind::Log | EventKind::SdkMessage => trace.detail(event).logged(),
        EventKind::Progress => trace.detail(event).value.into_owned(),
        EventKind::Error => format!("ends with an error: {}", join_lines(&trace.detail(event).message)),
        EventKind::Node if trace.detail(event).what == "restart" => "restarts".to_owned(),
        _ => return None,
    };
    Some(TimedLine { event, text: line(trace, event, trace.events[event].node, &text) })
}

/// Describes a fault or a state at its beginning, and an operation at its end.
fn of_span(ParsedRun { trace, .. }: &ParsedRun<'_>, span: &Span) -> Option<TimedLine> {
    let operation = || cut(&sentence(&span.text), LONGEST);
    let text = match (span.what, span.answer) {
        (SpanKind::Exit, _) => return None,
        (SpanKind::Fault, _) => format!("{}{}", span.text, until(trace, span)),
        (SpanKind::State, _) => span.text.clone(),
        (SpanKind::Operation, SpanEnd::Returned) => operation(),
        (SpanKind::Operation, SpanEnd::Failed) => format!("{}, without effect", operation()),
        (SpanKind::Operation, SpanEnd::Unknown) => format!("{}, without an answer", operation()),
    };
    let event = span.known_end().unwrap_or(span.first);
    Some(TimedLine { event, text: line(trace, event, span.node, &text) })
}
