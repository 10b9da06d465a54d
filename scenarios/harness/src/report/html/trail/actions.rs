//! Collects the texts in which a value is searched for: the nodes' log entries and network messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::html::trace::EventDetail;
use crate::report::html::{LogEntry, ParsedRun, SegmentRole};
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

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NodePort {
    node: usize,
    port: u64,
}

/// Returns all output of the nodes up to the failure: first the network messages, then the log entries. An *action*
/// here is one such output, not the administrative work of a storm.
pub(super) fn actions(run: &ParsedRun<'_>, logs: &[LogEntry]) -> Vec<NodeOutput> {
    let mut actions = messages(run);
    actions.extend(logs.iter().filter(|entry| entry.event <= run.past.end).map(|entry| NodeOutput {
        event: entry.event,
        node: entry.node,
        // For a JSON log entry, include the raw line, because ids may be in fields other than the
        // message.
        text: match entry.lines[0].starts_with('{') && !entry.message.starts_with('{') {
            true => format!("{} {}", entry.message, entry.lines[0]),
            false => entry.message.clone(),
        },
        level: entry.level,
        transfer: None,
    }));
    actions
}

fn messages(run: &ParsedRun<'_>) -> Vec<NodeOutput> {
    let at = |event: usize| run.trace.events[event].at;
    let mut actions: Vec<NodeOutput> = Vec::new();
    // `latest` maps each direction of a connection to its most recent action. `lost` maps each lost
    // segment to the action that contains it.
    let mut latest: BTreeMap<[NodePort; 2], usize> = BTreeMap::new();
    let mut lost = BTreeMap::new();
    // The `[client, server]` sockets of each connection. The side that sends data first is assumed
    // to be the client.
    let mut clients = BTreeSet::new();
    let all = run.messages.all.iter().filter(|msg| msg.sent <= run.past.end && !msg.is_copy);
    for message in
        all.filter(|msg| matches!(msg.role, SegmentRole::Data | SegmentRole::Resent | SegmentRole::Reset))
    {
        let detail = run.trace.detail(message.sent);
        let from = NodePort { node: message.from, port: detail.from_port };
        let to = NodePort { node: message.to, port: detail.to_port };
        // A retransmission adds no text, but may deliver the lost segments that it covers.
        if message.role == SegmentRole::Resent {
            let first = detail.seq.unwrap_or(0);
            for (_, index) in
                lost.range(([from, to], first)..([from, to], first.saturating_add(message.bytes)))
            {
                let action: &mut NodeOutput = &mut actions[*index];
                if let Some(transfer) = &mut action.transfer {
                    transfer.arrived = transfer.arrived.or(message.arrived);
                }
            }
            continue;
        }
        let opposite = latest.get(&[to, from]).copied();
        if message.role == SegmentRole::Reset {
            if let Some(transfer) = opposite.and_then(|index| actions[index].transfer.as_mut()) {
                transfer.is_rejected |= transfer.arrived.map(at) == Some(at(message.sent));
            }
            continue;
        }
        // A TCP segment (it has `seq`) extends the last message, unless the other side has sent one since.
        let is_continued = |index: &usize| {
            detail.seq.is_some()
                && opposite < Some(*index)
                && actions[*index].text.len() < MAX_LENGTH
                && at(message.sent).saturating_sub(at(actions[*index].event))
                    <= max_gap(&actions[*index].text)
        };
        let index = latest.get(&[from, to]).copied().filter(is_continued).unwrap_or(actions.len());
        clients.extend(opposite.is_none().then_some([from, to]));
        if index == actions.len() {
            // A server's message answers the client's latest one, unless that already has an answer.
            let request = opposite
                .filter(|index| !clients.contains(&[from, to]) && Some(index) > latest.get(&[from, to]));
            let transfer =
                Some(MessageTransfer { to: message.to, arrived: None, is_rejected: false, request });
            let text = String::new();
            actions.push(NodeOutput {
                event: message.sent,
                node: message.from,
                text,
                level: LogLevel::Info,
                transfer,
            });
        }
        let action = &mut actions[index];
        action.text = format!("{} {}", action.text, text(&detail)).trim().to_owned();
        if let Some(transfer) = &mut action.transfer {
            transfer.arrived = message.arrived;
        }
        latest.insert([from, to], index);
        if let (Some(seq), None) = (detail.seq, message.arrived) {
            lost.insert(([from, to], seq), index);
        }
    }
    actions
}

fn max_gap(text: &str) -> u64 {
    let is_http =
        text.starts_with("HTTP/1.") || text.split(' ').nth(1).is_some_and(|word| word.starts_with('/'));
    if is_http { BODY_GAP } else { SEGMENT_GAP }
}

fn text<'a>(detail: &'a EventDetail<'_>) -> &'a str {
    let is_byte = |word: &str| word.len() == 2 && u8::from_str_radix(word, 16).is_ok();
    let is_dump = detail.payload.split(' ').next().is_some_and(is_byte);
    if is_dump || !detail.text.is_empty() { &detail.text } else { detail.payload.trim_matches('"') }
}
