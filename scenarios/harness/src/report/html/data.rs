//! Selects the steps, messages and events of a run that an HTML report shows.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;
use stormglass_checker::Sort;

use super::drawn::{EventColumns, MessageData, RunData, StepData};
use super::steps::ReportStep;
use super::words::{cut, time};
use super::{EventKind, ParsedRun, Trace, TracedFailure, TracedMessage};

/// The maximum number of events in a report. A larger run is reduced to its most important and its latest ones.
pub(super) const MAX_EVENTS: usize = 60_000;

/// The maximum number of events of the comparison run.
pub(super) const MAX_COMPARED_EVENTS: usize = 10_000;

/// A truncated report keeps this many of the most important steps, however early they happened.
const MOST_IMPORTANT: usize = 500;

/// The most characters of a payload.
const LONGEST: usize = 400;

/// A timer that lasted this many median message latencies is shown among the causes of an event.
const LONG_WAIT_LATENCIES: u64 = 8;

/// Maps the index of an event in the trace to its index in the report.
type Renumbering = FxHashMap<usize, usize>;

/// Builds the data that the report draws for one run: chooses the steps that fit into about `max_events`, collects the
/// events that they need, and renumbers those. `silent_peers` maps nodes to events that the report marks.
pub(super) fn run_data(
    name: &str,
    run: &ParsedRun<'_>,
    steps: Vec<ReportStep>,
    silent_peers: &BTreeMap<usize, usize>,
    max_events: usize,
) -> RunData {
    let ParsedRun { trace, messages, failure, .. } = run;
    let chosen = choose_steps(&steps, failure, max_events);
    let mut kept = BTreeSet::from([failure.event]);
    kept.extend(failure.chain.iter().chain(silent_peers.values()));
    for step in chosen.iter().map(|index| &steps[*index]) {
        kept.extend([step.first, step.last]);
        kept.extend(step.linearized.map(|(_, event)| event));
        kept.extend(step.messages.iter().flat_map(|message| messages.all[*message].events()));
    }
    let waits = waits_and_calls(trace, &kept, messages.usual_delay);
    kept.extend(&waits);
    let is_shown_as_cause = |index: usize| is_meaningful(trace.events[index].kind) || waits.contains(&index);
    let new_index: Renumbering = kept.iter().enumerate().map(|(new, old)| (*old, new)).collect();
    let left_out = steps.len() - chosen.len();
    let mut shown_steps = Vec::with_capacity(chosen.len());
    let mut skipped = 0;
    for (index, step) in steps.into_iter().enumerate() {
        if chosen.contains(&index) {
            shown_steps.push(StepData { gap: skipped, ..step_data(step, run, &new_index) });
            skipped = 0;
        } else {
            skipped += 1;
        }
    }
    let chain = failure.chain.iter().filter(|index| is_shown_as_cause(**index));
    RunData {
        name: name.into(),
        nodes: trace.nodes.clone(),
        clients: trace.client_nodes(),
        kinds: messages.kinds.clone(),
        events: event_columns(trace, &kept, &new_index, &is_shown_as_cause),
        left_out,
        steps: shown_steps,
        chain: chain.map(|index| new_index[index]).collect(),
        end: new_index[&failure.event],
        node: failure.node,
        decided_by: failure.decided_by,
        known: silent_peers.iter().map(|(node, index)| (*node, new_index[index])).collect(),
        total: trace.count(),
        ends_at: trace.end_time(),
        cycle: Vec::new(),
    }
}

/// Returns the indices of the steps that fit into `max_events`: the highest-scoring, then those nearest to the failure.
fn choose_steps(steps: &[ReportStep], failure: &TracedFailure, max_events: usize) -> BTreeSet<usize> {
    let mut order: Vec<usize> = (0..steps.len()).collect();
    order.sort_by(|a, b| steps[*b].score.total_cmp(&steps[*a].score));
    order[steps.len().min(MOST_IMPORTANT)..]
        .order_by_key(|index| failure.event.abs_diff(steps[*index].first));
    let mut chosen = BTreeSet::new();
    let mut events = 0;
    for index in order {
        // A step needs its first and last event. Each message adds a send, a delivery and perhaps a wait.
        events += 2 + 3 * steps[index].messages.len();
        if events >= max_events {
            break;
        }
        chosen.insert(index);
    }
    chosen
}

/// Returns whether an event means something to a reader. Polls of tasks and short timers only connect others.
pub(super) fn is_meaningful(kind: EventKind) -> bool {
    use EventKind::{Disk, Exit, Other, Run, Spawn, Timer};
    !matches!(kind, Run | Spawn | Exit | Timer | Disk | Other)
}

/// Returns the long waits and the direct calls between nodes that led to the `kept` events.
fn waits_and_calls(trace: &Trace<'_>, kept: &BTreeSet<usize>, usual_delay: u64) -> BTreeSet<usize> {
    let mut is_visited = vec![false; trace.events.len()];
    let mut found = BTreeSet::new();
    for effect in kept {
        for index in trace.causes(*effect) {
            let event = &trace.events[index];
            // A meaningful event that is not kept belongs to a step that was left out, and so do its causes.
            if is_visited[index] || is_meaningful(event.kind) && !kept.contains(&index) {
                break;
            }
            is_visited[index] = true;
            let Some(cause) = event.cause.map(|cause| &trace.events[cause]) else { continue };
            let is_long = event.at.saturating_sub(cause.at) > LONG_WAIT_LATENCIES * usual_delay;
            let is_call = [event.kind, cause.kind] == [EventKind::Run; 2] && event.node != cause.node;
            if event.kind == EventKind::Timer && is_long || is_call {
                found.insert(index);
            }
        }
    }
    found
}

fn event_columns(
    trace: &Trace<'_>,
    kept: &BTreeSet<usize>,
    new_index: &Renumbering,
    is_shown_as_cause: &dyn Fn(usize) -> bool,
) -> EventColumns {
    // For each event of the trace, the new index of the nearest cause that is shown, or -1.
    let mut shown_cause: Vec<i64> = Vec::with_capacity(trace.events.len());
    for event in &trace.events {
        let cause = event.cause.map_or(-1, |cause| match new_index.get(&cause) {
            Some(index) if is_shown_as_cause(cause) => *index as i64,
            _ => shown_cause[cause],
        });
        shown_cause.push(cause);
    }
    let mut columns = EventColumns::default();
    let mut index_of_text: FxHashMap<String, usize> = FxHashMap::default();
    for &index in kept {
        let event = &trace.events[index];
        columns.id.push(event.id);
        columns.at.push(event.at);
        columns.node.push(event.node);
        columns.cause.push(shown_cause[index]);
        let text = index_of_text.entry(describe(trace, index)).or_insert_with_key(|text| {
            columns.texts.push(text.clone());
            columns.texts.len() - 1
        });
        columns.text.push(*text);
        if event.kind == EventKind::Send {
            let payload = trace.detail(index).payload;
            if !payload.is_empty() {
                columns.payload.insert(new_index[&index], cut(&payload, LONGEST));
            }
        }
    }
    columns
}

fn describe(trace: &Trace<'_>, index: usize) -> String {
    let event = &trace.events[index];
    match (event.kind, event.cause.map(|cause| &trace.events[cause])) {
        (EventKind::Timer, Some(cause)) => {
            format!(
                "{} had waited for {}",
                trace.name_of(cause.node),
                time(event.at.saturating_sub(cause.at))
            )
        }
        (EventKind::Run, Some(cause)) if cause.node != event.node => {
            format!("{} woke {}", trace.name_of(cause.node), trace.name_of(event.node))
        }
        _ => serde_json::from_str(trace.line(index))
            .map_or_else(|_| String::new(), |line| cut(&crate::report::event(&line), 5 * LONGEST)),
    }
}

fn step_data(step: ReportStep, run: &ParsedRun<'_>, new_index: &Renumbering) -> StepData {
    let message_data = |message: &TracedMessage| MessageData {
        kind: message.kind,
        from: message.from,
        to: message.to,
        sent: new_index[&message.sent],
        arrived: message.arrived.map(|index| new_index[&index]),
        lost: message.lost.as_ref().map(|loss| new_index[&loss.event]),
        answer: message.is_answer,
        odd: message.is_copy || run.messages.is_late(message),
    };
    StepData {
        first: new_index[&step.first],
        last: new_index[&step.last],
        node: step.node,
        other_nodes: step.other_nodes,
        text: step.text,
        said: step.payloads,
        // JSON has no infinity.
        score: step.score.min(1e9) as f32,
        look: step.kind,
        short: step.label,
        lane: step.lane,
        messages: step.messages.iter().map(|index| message_data(&run.messages.all[*index])).collect(),
        alike: step.alike,
        place: step.linearized.map(|(position, event)| (position, new_index[&event])),
        wrong: step.is_wrong,
        needed: step.is_needed,
        ..StepData::default()
    }
}
