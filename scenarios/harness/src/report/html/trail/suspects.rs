//! Selects the faults that most likely disrupted the processing of a value named in a failure, such as an order id.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_checker::Sort;

use super::actions::NodeOutput;
use super::values::has_sibling;
use crate::report::html::{EventKind, OutageKind, ParsedRun, SegmentRole, Span, SpanKind, TracedMessage};

/// The maximum number of faults in a trail.
const MAX_FAULTS: usize = 3;

/// How long a node is assumed to keep processing a value after mentioning it, in nanoseconds.
const MAX_WORK: u64 = 5_000_000_000;

/// The scores that rank a fault by how much it interfered with the processing of a value.
const ENDS_WORK: f64 = 3.0;
const BLOCKS_WORK: f64 = 2.0;
const DISTURBS_WORK: f64 = 1.0;
const COINCIDES: f64 = 0.2;

pub(super) struct SuspectedFault<'a> {
    pub(super) fault: &'a Span,
    /// The affected node. The trail shows the last thing that it did before the fault.
    pub(super) node: usize,
    score: f64,
}

/// The period in which a node is assumed to process a value. It begins when the node mentions the
/// value, and ends when it mentions a similar one, goes down, or `MAX_WORK` has passed.
struct ProcessingPeriod {
    node: usize,
    events: Range<usize>,
}

/// A message that was not delivered because of a partition or because its receiver was down.
struct BlockedMessage {
    ends: [usize; 2],
    event: usize,
    outage: OutageKind,
}

fn blocked_messages(run: &ParsedRun<'_>) -> Vec<BlockedMessage> {
    let blocked = |message: &TracedMessage| {
        let ends = [message.from, message.to];
        match &message.lost {
            Some(loss) if matches!(&*loss.why, "Partition" | "CutInFlight") => {
                Some(BlockedMessage { ends, event: loss.at, outage: OutageKind::CutOff })
            }
            Some(loss) if !message.is_accident() => {
                Some(BlockedMessage { ends, event: loss.at, outage: OutageKind::Down })
            }
            _ => matches!(message.role, SegmentRole::Refusal | SegmentRole::Reset)
                .then_some(BlockedMessage { ends, event: message.sent, outage: OutageKind::Down }),
        }
    };
    run.messages.all.iter().filter_map(blocked).collect()
}

fn faults<'a>(run: &ParsedRun<'a>) -> impl Iterator<Item = &'a Span> {
    let end = run.past.end;
    run.spans.iter().filter(move |span| span.what == SpanKind::Fault && span.first <= end)
}

/// Returns the last faults before the failure, preferring those that took a node down.
pub(super) fn latest<'a>(run: &ParsedRun<'a>) -> Vec<SuspectedFault<'a>> {
    let score = |fault: &Span| if fault.outage == Some(OutageKind::Down) { ENDS_WORK } else { BLOCKS_WORK };
    best(faults(run).map(|fault| SuspectedFault { fault, node: fault.node, score: score(fault) }).collect())
}

/// Returns the faults that most likely disrupted the processing of `value`, judging by how soon
/// they followed a mention of it.
pub(super) fn of_value<'a>(
    run: &ParsedRun<'a>,
    actions: &[NodeOutput],
    mentions: &[&NodeOutput],
    value: &str,
) -> Vec<SuspectedFault<'a>> {
    let work = work(run, actions, mentions, value);
    let at = |event: usize| run.trace.events[event].at;
    // Closeness is 1 right after the node mentions the value, and 0.5 one second later.
    let closeness = |node: usize, event: usize| {
        let current = work.iter().filter(|period| period.node == node && period.events.contains(&event));
        let start = current.map(|work| work.events.start).max();
        start.map_or(0.0, |start| 1.0 / (1.0 + at(event).saturating_sub(at(start)) as f64 / 1e9))
    };
    let blocked = blocked_messages(run);
    let suspect = |fault: &'a Span| {
        let during = fault.first..=fault.last.unwrap_or(run.past.end);
        let weight = match fault.outage {
            Some(OutageKind::Down) => ENDS_WORK,
            None if run.trace.events[fault.first].kind != EventKind::Clock => DISTURBS_WORK,
            _ => COINCIDES,
        };
        let mut suspect =
            SuspectedFault { fault, node: fault.node, score: weight * closeness(fault.node, fault.first) };
        let is_its = |msg: &&BlockedMessage| {
            fault.outage == Some(msg.outage) && msg.ends.contains(&fault.node) && during.contains(&msg.event)
        };
        for &BlockedMessage { ends, event, .. } in blocked.iter().filter(is_its) {
            for node in ends {
                let score = BLOCKS_WORK * closeness(node, event);
                if score > suspect.score {
                    let node = if fault.outage == Some(OutageKind::CutOff) { node } else { fault.node };
                    suspect = SuspectedFault { fault, node, score };
                }
            }
        }
        let coincides = mentions.iter().any(|action| action.event <= *during.end())
            && mentions.iter().any(|action| action.event >= fault.first);
        // Also suspect any later crash of a node that handled the value, since a crash can lose
        // data that was stored long before.
        let may_lose = fault.outage == Some(OutageKind::Down)
            && work.iter().any(|period| period.node == fault.node && period.events.start < fault.first);
        suspect.score += COINCIDES * f64::from(coincides || may_lose);
        // In a shrunk run, raise every fault's score, since the failure probably needs all that
        // remain.
        suspect.score += ENDS_WORK * f64::from(run.is_reduced);
        suspect
    };
    best(faults(run).map(suspect).collect())
}

/// Keeps up to `MAX_FAULTS` suspects with more than a quarter of the top score. The later fault wins a tie.
fn best(mut suspects: Vec<SuspectedFault<'_>>) -> Vec<SuspectedFault<'_>> {
    suspects.order_by_key(|suspect| Reverse(suspect.fault.first));
    suspects.sort_by(|a, b| b.score.total_cmp(&a.score));
    let least = suspects.first().map_or(0.0, |best| best.score / 4.0);
    // Keep one suspect per starting event, because a single partition has a span for each node that
    // it cuts off.
    let mut seen = BTreeSet::new();
    suspects.retain(|suspect| suspect.score > least && seen.insert(suspect.fault.first));
    suspects.truncate(MAX_FAULTS);
    suspects
}

fn work(
    run: &ParsedRun<'_>,
    actions: &[NodeOutput],
    mentions: &[&NodeOutput],
    value: &str,
) -> Vec<ProcessingPeriod> {
    let events = &run.trace.events;
    // A sibling is another id of the same form, such as `order-107` for `order-106`.
    let siblings: Vec<_> = actions.iter().filter(|action| has_sibling(&action.text, value)).collect();
    let mut all = Vec::new();
    for node in 0..run.trace.nodes.len() {
        let stops = faults(run).filter(|span| span.node == node && span.outage == Some(OutageKind::Down));
        let turns = siblings.iter().filter_map(|action| action.event_on(node));
        let ends: BTreeSet<_> = turns.chain(stops.map(|fault| fault.first + 1)).collect();
        for start in mentions.iter().filter_map(|mention| mention.event_on(node)) {
            let expiry =
                events.partition_point(|event| event.at.saturating_sub(events[start].at) <= MAX_WORK);
            let end = ends.range(start + 1..).next().map_or(expiry, |end| expiry.min(*end));
            all.push(ProcessingPeriod { node, events: start..end });
        }
    }
    all
}
