//! A whole run as lines for `--logs`: what the nodes print, their states and operations, and the faults.

use stormglass_checker::Sort;

use super::cause::{line, step_line};
use super::steps::exchanges::exchange_steps;
use super::steps::{describe_duration, describe_operation};
use super::words::join_lines;
use super::{EventKind, ParsedRun, Span, SpanKind};

struct TimedLine {
    event: usize,
    text: String,
}

/// Returns the lines in the order of time.
pub(super) fn log(run: &ParsedRun<'_>, has_messages: bool) -> Vec<String> {
    let mut lines: Vec<_> = (0..run.trace.events.len()).filter_map(|event| of_event(run, event)).collect();
    lines.extend(run.spans.iter().filter_map(|span| of_span(run, span)));
    if has_messages {
        for step in exchange_steps(run) {
            lines.push(TimedLine { event: step.first, text: step_line(run.trace, &step) });
        }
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
    let text = match span.kind {
        SpanKind::Exit => return None,
        SpanKind::Fault => format!("{}{}", span.text, describe_duration(trace, span)),
        SpanKind::State => span.text.clone(),
        SpanKind::Operation => describe_operation(span),
    };
    let event = span.listed_at();
    Some(TimedLine { event, text: line(trace, event, span.node, &text) })
}
