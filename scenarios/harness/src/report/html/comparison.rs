//! Finds where a failed run departs from a passing one, for the HTML report that shows both.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::data::{MAX_COMPARED_EVENTS, is_meaningful, run_data};
use super::drawn::RunData;
use super::steps::{ReportStep, StepKind, steps};
use super::words::time;
use super::{Messages, ParsedRun, Trace, TracedFailure, spans};

/// The passing run is shown for at least this many median message latencies after the first difference.
const MIN_LATENCIES: u64 = 50;

/// Returns the index of the first event in which two runs differ.
pub(super) fn first_difference(one: &Trace<'_>, other: &Trace<'_>) -> usize {
    let events = one.events.len().min(other.events.len());
    (0..events).find(|index| one.line(*index) != other.line(*index)).unwrap_or(events.saturating_sub(1))
}

/// Describes the first event from `difference` on that is meaningful to a reader, and returns its time.
fn different_event(trace: &Trace<'_>, difference: usize) -> (String, u64) {
    let is_shown = |index: &usize| is_meaningful(trace.events[*index].kind);
    let index = (difference..trace.events.len()).find(is_shown).unwrap_or(difference);
    let line = serde_json::from_str(trace.line(index)).unwrap_or_default();
    (crate::report::event(&line), trace.at(index))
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

/// Returns the data of a passing run, up to the time at which the run `failed` went wrong. `difference` is the first
/// event in which the two differ.
pub(super) fn passing_run_data(
    name: &str,
    trace: &Trace<'_>,
    failed: &ParsedRun<'_>,
    difference: usize,
) -> RunData {
    let messages = Messages::of(trace);
    // The passing run comes with no result. Its `failure` only marks the last event of interest.
    let spans = spans(trace);
    let until = failed
        .trace
        .at(failed.failure.event)
        .max(trace.at(difference) + MIN_LATENCIES * messages.usual_delay);
    let event = trace.events.partition_point(|event| event.at <= until).saturating_sub(1);
    let run = ParsedRun {
        trace,
        messages: &messages,
        spans: &spans,
        failure: &TracedFailure { event, ..TracedFailure::default() },
        violation: None,
        witness: &[],
        is_shrunk: true,
    };
    let mut steps = steps(&run);
    for step in steps.iter_mut().filter(|step| step.first < difference) {
        step.score = 0.0;
    }
    mark_difference(&mut steps, trace, failed.trace, difference);
    run_data(name, &run, steps, &BTreeMap::new(), MAX_COMPARED_EVENTS)
}
