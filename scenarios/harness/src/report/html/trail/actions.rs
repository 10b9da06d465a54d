//! Collects the texts in which a value is searched for: the nodes' log entries and network messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::html::segments::TcpFlow;
use crate::report::html::trace::EventDetail;
use crate::report::html::{LogEntry, MessageRole, ParsedRun};
use crate::support::LogLevel;

/// TCP segments are joined into one message if they are at most this many nanoseconds apart.
const SEGMENT_GAP: u64 = 1_000_000;

/// An HTTP body is joined to its headers if it follows within this many nanoseconds.
const BODY_GAP: u64 = 100_000_000;

/// Once a message reaches this length, no more segments are appended to it.
const MAX_LENGTH: usize = 4000;

/// Something that a node wrote: a log entry, or a network message reassembled from its segments.
pub(super) struct NodeOutput {
    pub(super) event: usize,
    pub(super) node: usize,
    pub(super) text: String,
    pub(super) level: LogLevel,
    pub(super) transfer: Option<MessageTransfer>,
}

#[derive(Clone, Copy)]
pub(super) struct MessageTransfer {
    pub(super) to: usize,
    /// The event at which the message's last segment arrived, perhaps after retransmissions.
    pub(super) arrived: Option<usize>,
    /// Whether the receiver reset the connection when the message arrived.
    pub(super) is_rejected: bool,
    /// The index of the request that this message answers.
    pub(super) request: Option<usize>,
}

impl NodeOutput {
    /// Returns the event at which `node` logged this entry, or sent or received this message.
    pub(super) fn event_on(&self, node: usize) -> Option<usize> {
        if self.node == node {
            Some(self.event)
        } else {
            self.transfer.filter(|transfer| transfer.to == node)?.arrived
        }
    }
}

/// Returns all output of the nodes up to the failure: first the network messages, then the log entries.
pub(super) fn node_outputs(run: &ParsedRun<'_>, logs: &[LogEntry]) -> Vec<NodeOutput> {
    let mut outputs = reassemble_messages(run);
    for entry in logs.iter().filter(|entry| entry.event <= run.failure.event) {
        let mut text = entry.message.clone();
        // For a JSON log entry, include the raw line, because ids may be in fields other than the message.
        if entry.lines[0].starts_with('{') && !text.starts_with('{') {
            text += &format!(" {}", entry.lines[0]);
        }
        outputs.push(NodeOutput {
            event: entry.event,
            node: entry.node,
            text,
            level: entry.level,
            transfer: None,
        });
    }
    outputs
}

/// Joins consecutive TCP segments into messages, and records whether each arrived and which request it answers.
fn reassemble_messages(run: &ParsedRun<'_>) -> Vec<NodeOutput> {
    let at = |event: usize| run.trace.at(event);
    let mut outputs: Vec<NodeOutput> = Vec::new();
    // Indices into `outputs`: the latest of each flow, and the one of each lost segment by its sequence number.
    let mut latest: BTreeMap<TcpFlow, usize> = BTreeMap::new();
    let mut lost: BTreeMap<(TcpFlow, u64), usize> = BTreeMap::new();
    // The side of a connection that sends data first is assumed to be the client.
    let mut client_flows = BTreeSet::new();
    for segment in run.messages.all.iter().filter(|msg| msg.sent <= run.failure.event && !msg.is_copy) {
        if !matches!(segment.role, MessageRole::Data | MessageRole::Resent | MessageRole::Reset) {
            continue;
        }
        let detail = run.trace.detail(segment.sent);
        let flow = TcpFlow { from: (segment.from, detail.from_port), to: (segment.to, detail.to_port) };
        let back = TcpFlow { from: flow.to, to: flow.from };
        let (previous, opposite) = (latest.get(&flow).copied(), latest.get(&back).copied());
        if segment.role == MessageRole::Resent {
            // A retransmission adds no text, but may deliver the lost segments that it covers.
            let first = detail.seq.unwrap_or(0);
            for (_, index) in lost.range((flow, first)..(flow, first.saturating_add(segment.bytes))) {
                if let Some(transfer) = &mut outputs[*index].transfer {
                    transfer.arrived = transfer.arrived.or(segment.arrived);
                }
            }
            continue;
        }
        if segment.role == MessageRole::Reset {
            if let Some(transfer) = opposite.and_then(|index| outputs[index].transfer.as_mut()) {
                transfer.is_rejected |= transfer.arrived.map(at) == Some(at(segment.sent));
            }
            continue;
        }
        if opposite.is_none() {
            client_flows.insert(flow);
        }
        let has_room = |output: &NodeOutput| {
            output.text.len() < MAX_LENGTH
                && at(segment.sent).saturating_sub(at(output.event)) <= max_gap(&output.text)
        };
        let index = match previous {
            // A TCP segment (it has `seq`) extends the last message, unless the other side has sent one since.
            Some(index) if detail.seq.is_some() && opposite < previous && has_room(&outputs[index]) => index,
            _ => {
                // A server's message answers the client's latest one, unless that already has an answer.
                let request =
                    if opposite > previous && !client_flows.contains(&flow) { opposite } else { None };
                let transfer =
                    Some(MessageTransfer { to: segment.to, arrived: None, is_rejected: false, request });
                let (event, level) = (segment.sent, LogLevel::Info);
                outputs.push(NodeOutput { event, node: segment.from, text: String::new(), level, transfer });
                outputs.len() - 1
            }
        };
        let output = &mut outputs[index];
        output.text = format!("{} {}", output.text, readable_text(&detail)).trim().to_owned();
        if let Some(transfer) = &mut output.transfer {
            transfer.arrived = segment.arrived;
        }
        latest.insert(flow, index);
        if let (Some(seq), None) = (detail.seq, segment.arrived) {
            lost.insert((flow, seq), index);
        }
    }
    outputs
}

fn max_gap(text: &str) -> u64 {
    let is_http =
        text.starts_with("HTTP/1.") || text.split(' ').nth(1).is_some_and(|word| word.starts_with('/'));
    if is_http { BODY_GAP } else { SEGMENT_GAP }
}

fn readable_text<'a>(detail: &'a EventDetail<'_>) -> &'a str {
    let is_byte = |word: &str| word.len() == 2 && u8::from_str_radix(word, 16).is_ok();
    let is_dump = detail.payload.split(' ').next().is_some_and(is_byte);
    if is_dump || !detail.text.is_empty() { &detail.text } else { detail.payload.trim_matches('"') }
}
