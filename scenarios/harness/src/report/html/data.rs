//! Selects the steps, messages and events of a run that an HTML report shows.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use stormglass_checker::Sort;

use super::drawn::{EventColumns, MessageData, RunData, StepData};
use super::steps::{ReportStep, StepKind};
use super::words::{cut, time};
use super::{CausalPast, EventKind, Messages, Trace, TracedMessage};

/// The maximum number of events in a report. A larger run is reduced to its most important and its latest ones.
pub(super) const MAX_EVENTS: usize = 60_000;

/// The maximum number of events of the comparison run.
pub(super) const MAX_COMPARED_EVENTS: usize = 10_000;

/// A truncated report keeps this many of the most important steps, however early they happened.
const MOST_IMPORTANT: usize = 500;

/// The most characters of a payload.
const LONGEST: usize = 400;

/// Builds the data that the report draws for one run. Keeps at most about `most` events, and
/// renumbers them.
pub(super) fn run_data(
    name: &str,
    trace: &Trace<'_>,
    messages: &Messages,
    past: &CausalPast,
    steps: Vec<ReportStep>,
    most: usize,
) -> RunData {
    let chosen = choose(&steps, past, most);
    let mut kept: BTreeSet<usize> =
        past.chain.iter().copied().chain([past.end]).chain(past.known.values().copied()).collect();
    for step in chosen.iter().map(|index| &steps[*index]) {
        kept.extend([step.first, step.last]);
        kept.extend(step.place.map(|(_, event)| event));
        for message in step.messages.iter().map(|msg| &messages.all[*msg]) {
            kept.extend(
                [Some(message.sent), message.arrived, message.lost.as_ref().map(|loss| loss.at)]
                    .into_iter()
                    .flatten(),
            );
        }
    }
    let waits = keep_waits(trace, &mut kept, messages.usual_delay);
    let is_named = |index: usize| is_cause(trace.events[index].kind) || waits.contains(&index);
    // Maps the index of an event in the trace to its index in the report.
    let places: FxHashMap<usize, usize> =
        kept.iter().enumerate().map(|(place, index)| (*index, place)).collect();
    let total_steps = steps.len();
    let mut before = 0;
    let mut data = Vec::with_capacity(chosen.len());
    for (index, step) in steps.into_iter().enumerate() {
        if chosen.contains(&index) {
            data.push(step_data(step, trace, messages, &places, index - before));
            before = index + 1;
        }
    }
    let clients =
        trace.events.iter().filter(|event| event.kind == EventKind::Client).map(|event| event.node).collect();
    RunData {
        name: name.into(),
        nodes: trace.nodes.clone(),
        clients,
        kinds: messages.kinds.clone(),
        events: events(trace, &kept, &places, &is_named),
        left_out: total_steps - data.len(),
        steps: data,
        chain: past.chain.iter().filter(|index| is_named(**index)).map(|index| places[index]).collect(),
        end: places[&past.end],
        node: past.node,
        decided_by: past.decided_by,
        known: past.known.iter().map(|(node, index)| (*node, places[index])).collect(),
        total: trace.count(),
        ends_at: trace.events.last().map_or(0, |event| event.at),
        cycle: Vec::new(),
    }
}

/// Returns the indices of the steps that fit into a budget of `most` events. The highest-scoring
/// steps are taken first, then those nearest to the failure or the end of the run.
fn choose(steps: &[ReportStep], past: &CausalPast, most: usize) -> BTreeSet<usize> {
    let mut order: Vec<usize> = (0..steps.len()).collect();
    order.sort_by(|a, b| steps[*b].score.total_cmp(&steps[*a].score));
    let mut rest = order.split_off(order.len().min(MOST_IMPORTANT));
    rest.order_by_key(|index| past.end.abs_diff(steps[*index].first));
    let mut room = most;
    let fits = |index: &usize| {
        // A step needs its first and last event. Each message adds a send, a delivery and perhaps a wait.
        let needs = 2 + 3 * steps[*index].messages.len();
        room = room.saturating_sub(needs);
        room > 0
    };
    order.into_iter().chain(rest).take_while(fits).collect()
}

/// Returns whether an event is shown in a chain of causes. Task steps and short timers only connect others.
pub(super) fn is_cause(kind: EventKind) -> bool {
    use EventKind::{Disk, Exit, Other, Run, Spawn, Timer};
    !matches!(kind, Run | Spawn | Exit | Timer | Disk | Other)
}

/// Finds the long waits and the direct calls between nodes that led to the `kept` events, adds them to `kept`, and
/// returns them. A wait is long compared with `usual_delay`, the median latency of a message.
fn keep_waits(trace: &Trace<'_>, kept: &mut BTreeSet<usize>, usual_delay: u64) -> BTreeSet<usize> {
    let mut is_followed = vec![false; trace.events.len()];
    let mut waits = BTreeSet::new();
    for index in kept.iter() {
        for cause in trace.causes(*index) {
            if std::mem::replace(&mut is_followed[cause], true) {
                break;
            }
            let event = &trace.events[cause];
            if is_cause(event.kind) && !kept.contains(&cause) {
                // It belongs to a step that was left out, and so do its causes.
                break;
            }
            let Some(by) = event.cause.map(|by| &trace.events[by]) else { continue };
            let is_wait = event.kind == EventKind::Timer && event.at.saturating_sub(by.at) > 8 * usual_delay;
            let is_call = (event.kind, by.kind) == (EventKind::Run, EventKind::Run) && event.node != by.node;
            if is_wait || is_call {
                waits.insert(cause);
            }
        }
    }
    kept.extend(&waits);
    waits
}

fn events(
    trace: &Trace<'_>,
    kept: &BTreeSet<usize>,
    places: &FxHashMap<usize, usize>,
    is_named: &dyn Fn(usize) -> bool,
) -> EventColumns {
    let mut events = EventColumns::default();
    let mut texts: FxHashMap<String, usize> = FxHashMap::default();
    // For each event, this holds the nearest cause that the report includes.
    let mut closest: Vec<i64> = Vec::with_capacity(trace.events.len());
    for event in &trace.events {
        let cause = event.cause.map_or(-1, |cause| match places.get(&cause) {
            Some(place) if is_named(cause) => *place as i64,
            _ => closest[cause],
        });
        closest.push(cause);
    }
    for (place, &index) in kept.iter().enumerate() {
        let event = &trace.events[index];
        let text = describe(trace, index);
        let next = texts.len();
        events.id.push(event.id);
        events.at.push(event.at);
        events.node.push(event.node);
        events.cause.push(closest[index]);
        events.text.push(*texts.entry(text).or_insert(next));
        if event.kind == EventKind::Send {
            let payload = trace.detail(index).payload;
            if !payload.is_empty() {
                events.payload.insert(place, cut(&payload, LONGEST));
            }
        }
    }
    events.texts = vec![String::new(); texts.len()];
    for (text, index) in texts {
        events.texts[index] = text;
    }
    events
}

fn describe(trace: &Trace<'_>, index: usize) -> String {
    let event = &trace.events[index];
    if let (EventKind::Timer, Some(cause)) = (event.kind, event.cause) {
        let by = &trace.events[cause];
        return format!("{} had waited for {}", trace.called(by.node), time(event.at.saturating_sub(by.at)));
    }
    if let (EventKind::Run, Some(cause)) = (event.kind, event.cause)
        && trace.events[cause].node != event.node
    {
        return format!("{} woke {}", trace.called(trace.events[cause].node), trace.called(event.node));
    }
    serde_json::from_str(trace.line(index))
        .map_or_else(|_| String::new(), |line| cut(&crate::report::event(&line), 5 * LONGEST))
}

fn step_data(
    step: ReportStep,
    trace: &Trace<'_>,
    messages: &Messages,
    places: &FxHashMap<usize, usize>,
    gap: usize,
) -> StepData {
    let message = |message: &TracedMessage| MessageData {
        kind: message.kind,
        from: message.from,
        to: message.to,
        sent: places[&message.sent],
        arrived: message.arrived.map(|index| places[&index]),
        lost: message.lost.as_ref().map(|loss| places[&loss.at]),
        answer: message.is_answer,
        odd: message.is_copy || messages.is_late(trace, message),
    };
    StepData {
        first: places[&step.first],
        last: places[&step.last],
        node: step.node,
        other_nodes: step.other_nodes,
        text: step.text,
        said: step.said,
        // JSON has no infinity.
        score: step.score.min(1e9) as f32,
        look: match step.look {
            StepKind::Message => "message",
            StepKind::Fault => "fault",
            StepKind::Loss => "loss",
            StepKind::Disk => "disk",
            StepKind::State => "state",
            StepKind::Operation => "operation",
            StepKind::Note => "note",
            StepKind::Call => "call",
            StepKind::Difference => "difference",
            StepKind::Violation => "violation",
        },
        short: step.short,
        lane: step.lane,
        messages: step.messages.iter().map(|index| message(&messages.all[*index])).collect(),
        alike: step.alike,
        place: step.place.map(|(number, event)| (number, places[&event])),
        wrong: step.is_wrong,
        facts: Vec::new(),
        gap,
    }
}
