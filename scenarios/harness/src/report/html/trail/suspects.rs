//! Selects the faults that most likely disrupted the processing of a value named in a failure, such as an order id.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_checker::Sort;

use super::actions::NodeOutput;
use super::values::has_sibling;
use crate::report::html::{EventKind, MessageRole, OutageKind, ParsedRun, Span, TracedMessage};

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
        let (event, outage) = match &message.lost {
            Some(loss) if matches!(&*loss.why, "Partition" | "CutInFlight") => {
                (loss.event, OutageKind::CutOff)
            }
            Some(loss) if !message.is_lost_at_random() => (loss.event, OutageKind::Down),
            _ if matches!(message.role, MessageRole::Refusal | MessageRole::Reset) => {
                (message.sent, OutageKind::Down)
            }
            _ => return None,
        };
        Some(BlockedMessage { ends: [message.from, message.to], event, outage })
    };
    run.messages.all.iter().filter_map(blocked).collect()
}

/// Returns the last faults before the failure, preferring those that took a node down.
pub(super) fn latest<'a>(run: &ParsedRun<'a>) -> Vec<SuspectedFault<'a>> {
    let score = |fault: &Span| if fault.outage == Some(OutageKind::Down) { ENDS_WORK } else { BLOCKS_WORK };
    best(run.faults().map(|fault| SuspectedFault { fault, node: fault.node, score: score(fault) }).collect())
}

/// Returns the faults that most likely disrupted the processing of `value`. A fault scores by how soon after a mention
/// it hit the mentioning node, or blocked one of that node's messages.
pub(super) fn of_value<'a>(
    run: &ParsedRun<'a>,
    outputs: &[NodeOutput],
    mentions: &[&NodeOutput],
    value: &str,
) -> Vec<SuspectedFault<'a>> {
    let periods = processing_periods(run, outputs, mentions, value);
    // Closeness is 1 right after the node mentions the value, and 0.5 one second later.
    let closeness = |node: usize, event: usize| {
        let current = periods.iter().filter(|period| period.node == node && period.events.contains(&event));
        let Some(start) = current.map(|period| period.events.start).max() else { return 0.0 };
        1.0 / (1.0 + run.trace.at(event).saturating_sub(run.trace.at(start)) as f64 / 1e9)
    };
    let blocked = blocked_messages(run);
    let suspect = |fault: &'a Span| {
        let during = fault.first..=fault.last.unwrap_or(run.failure.event);
        let weight = match fault.outage {
            Some(OutageKind::Down) => ENDS_WORK,
            None if run.trace.events[fault.first].kind != EventKind::Clock => DISTURBS_WORK,
            _ => COINCIDES,
        };
        let mut suspect =
            SuspectedFault { fault, node: fault.node, score: weight * closeness(fault.node, fault.first) };
        let is_blocked_by_fault = |msg: &&BlockedMessage| {
            fault.outage == Some(msg.outage) && msg.ends.contains(&fault.node) && during.contains(&msg.event)
        };
        for &BlockedMessage { ends, event, .. } in blocked.iter().filter(is_blocked_by_fault) {
            for node in ends {
                let score = BLOCKS_WORK * closeness(node, event);
                if score > suspect.score {
                    let node = if fault.outage == Some(OutageKind::CutOff) { node } else { fault.node };
                    suspect = SuspectedFault { fault, node, score };
                }
            }
        }
        let coincides = mentions.iter().any(|output| output.event <= *during.end())
            && mentions.iter().any(|output| output.event >= fault.first);
        // A crash can also lose a value that the node stored long before.
        let may_lose = fault.outage == Some(OutageKind::Down)
            && periods.iter().any(|period| period.node == fault.node && period.events.start < fault.first);
        if coincides || may_lose {
            suspect.score += COINCIDES;
        }
        // The failure probably needs every fault that remains in a shrunk run.
        if run.is_shrunk {
            suspect.score += ENDS_WORK;
        }
        suspect
    };
    best(run.faults().map(suspect).collect())
}

/// Keeps up to `MAX_FAULTS` suspects with more than a quarter of the top score. The later fault wins a tie.
fn best(mut suspects: Vec<SuspectedFault<'_>>) -> Vec<SuspectedFault<'_>> {
    suspects.order_by_key(|suspect| Reverse(suspect.fault.first));
    suspects.sort_by(|a, b| b.score.total_cmp(&a.score));
    let least = suspects.first().map_or(0.0, |best| best.score / 4.0);
    // Keep one suspect per starting event, because a partition has a span for each node that it cuts off.
    let mut seen = BTreeSet::new();
    suspects.retain(|suspect| suspect.score > least && seen.insert(suspect.fault.first));
    suspects.truncate(MAX_FAULTS);
    suspects
}

fn processing_periods(
    run: &ParsedRun<'_>,
    outputs: &[NodeOutput],
    mentions: &[&NodeOutput],
    value: &str,
) -> Vec<ProcessingPeriod> {
    let events = &run.trace.events;
    // A sibling is another id of the same form, such as `order-107` for `order-106`.
    let siblings: Vec<_> = outputs.iter().filter(|output| has_sibling(&output.text, value)).collect();
    let mut all = Vec::new();
    for node in 0..run.trace.nodes.len() {
        let stops = run.faults().filter(|span| span.node == node && span.outage == Some(OutageKind::Down));
        let sibling_events = siblings.iter().filter_map(|output| output.event_on(node));
        let ends: BTreeSet<_> = sibling_events.chain(stops.map(|fault| fault.first + 1)).collect();
        for start in mentions.iter().filter_map(|mention| mention.event_on(node)) {
            let expiry =
                events.partition_point(|event| event.at.saturating_sub(events[start].at) <= MAX_WORK);
            let end = ends.range(start + 1..).next().map_or(expiry, |end| expiry.min(*end));
            all.push(ProcessingPeriod { node, events: start..end });
        }
    }
    all
}
