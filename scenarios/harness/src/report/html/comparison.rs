//! Finds where a failed run departs from a passing one, for the HTML report that shows both.

use std::cmp::Ordering;

use super::data::{MAX_COMPARED_EVENTS, is_cause, run_data};
use super::drawn::RunData;
use super::past::past;
use super::spans::spans;
use super::steps::{ReportStep, StepKind, steps};
use super::words::time;
use super::{Messages, ParsedRun, Trace};

/// Returns the index of the first event in which two runs differ.
pub(super) fn first_difference(one: &Trace<'_>, other: &Trace<'_>) -> usize {
    let events = one.events.len().min(other.events.len());
    (0..events).find(|index| one.line(*index) != other.line(*index)).unwrap_or(events.saturating_sub(1))
}

/// Returns the first event from `difference` on that is meaningful to a reader, with its time. Task steps are
/// skipped.
fn different_event(trace: &Trace<'_>, difference: usize) -> (String, u64) {
    let events = difference..trace.events.len();
    let index = events.clone().find(|index| is_cause(trace.events[*index].kind)).unwrap_or(difference);
    let line = serde_json::from_str(trace.line(index)).unwrap_or_default();
    (crate::report::event(&line), trace.events[index].at)
}

/// Adds a step where the run begins to differ from the other one.
pub(super) fn mark_difference(
    steps: &mut Vec<ReportStep>,
    trace: &Trace<'_>,
    other: &Trace<'_>,
    difference: usize,
) {
    let [(own, at), (others, others_at)] = [trace, other].map(|trace| different_event(trace, difference));
    let apart = time(at.abs_diff(others_at));
    let text = match at.cmp(&others_at) {
        _ if own != others => own,
        Ordering::Less => format!("{own}, {apart} earlier"),
        Ordering::Equal => format!("{own}, with different content"),
        Ordering::Greater => format!("{own}, {apart} later"),
    };
    let text = format!("the runs differ from here on: {text}");
    // The high score keeps this step visible.
    let step = ReportStep::new(StepKind::Difference, difference, trace.events[difference].node, text, 1e6);
    let place = steps.partition_point(|step| step.first < difference);
    steps.insert(place, step);
}

/// Returns the data of the passing run `trace`, up to the time `until` at which the run `first` failed. It covers at
/// least 50 median message latencies after `difference`, the first event in which the runs differ.
pub(super) fn second_run(
    name: &str,
    trace: &Trace<'_>,
    first: &Trace<'_>,
    difference: usize,
    until: u64,
) -> RunData {
    let messages = Messages::of(trace);
    // Only the trace of the passing run is given: it comes with no result and no violation.
    let spans = spans(trace, None);
    let mut past = past(trace, &spans, None, messages.usual_delay);
    let until = until.max(trace.events[difference].at + 50 * messages.usual_delay);
    past.end = trace.events.partition_point(|event| event.at <= until).saturating_sub(1);
    let run = ParsedRun {
        trace,
        messages: &messages,
        spans: &spans,
        past: &past,
        violation: None,
        witness: &[],
        is_reduced: true,
    };
    let mut steps = steps(&run);
    for step in steps.iter_mut().filter(|step| step.first < difference) {
        step.score = 0.0;
    }
    mark_difference(&mut steps, trace, first, difference);
    run_data(name, trace, &messages, &past, steps, MAX_COMPARED_EVENTS)
}
