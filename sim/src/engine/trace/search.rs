//! Writes a line `found` for each message that contains given bytes, and for each change of the files that do.

use std::collections::BTreeMap;

use crate::NodeId;
use crate::engine::WorldState;
use crate::model::disk::{Disk, DiskSearch};
use crate::model::network::{Content, Message, tcp};
use crate::model::patterns::Patterns;

pub(crate) struct Search {
    patterns: Patterns,
    disks: BTreeMap<NodeId, DiskSearch>,
    streams: BTreeMap<Direction, Tail>,
}

/// One direction of a TCP connection.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Direction {
    nodes: [NodeId; 2],
    ports: [u16; 2],
}

/// The bytes that were sent last, and the sequence number after them.
#[derive(Default)]
struct Tail {
    bytes: Vec<u8>,
    next: u64,
}

impl Search {
    pub(crate) fn new(patterns: &[Vec<u8>]) -> Search {
        Search { patterns: Patterns::new(patterns), disks: BTreeMap::new(), streams: BTreeMap::new() }
    }

    fn is_in(&mut self, Message { header, payload }: &Message) -> bool {
        let (Content::Segment(_), Some(segment)) = (header.content, tcp::Header::decode(payload)) else {
            return self.patterns.end_in(&[], payload).is_some();
        };
        let data = &payload[tcp::HEADER..];
        if data.is_empty() {
            return false;
        }
        let direction =
            Direction { nodes: [header.from, header.to], ports: [segment.source, segment.target] };
        let tail = self.streams.entry(direction).or_default();
        if tail.next != segment.seq {
            tail.bytes.clear();
        }
        let is_found = self.patterns.end_in(&tail.bytes, data).is_some();
        let kept = self.patterns.longest();
        tail.bytes.extend_from_slice(&data[data.len().saturating_sub(kept)..]);
        tail.bytes.drain(..tail.bytes.len().saturating_sub(kept));
        tail.next = segment.seq + data.len() as u64;
        is_found
    }
}

impl WorldState {
    /// Searches the message whose `send` is the last line of the trace.
    pub(crate) fn search_message(&mut self, index: u32) {
        let Some(trace) = &mut self.trace else { return };
        let (text, Some(search)) = (trace.memory.stands_for.take(), &mut trace.search) else { return };
        let message = self.net.messages.get(index);
        let is_found = match text {
            Some(text) => search.patterns.end_in(&[], text.as_bytes()).is_some(),
            None => search.is_in(message),
        };
        if is_found {
            self.annotate("found", message.header.from, |line| _ = line.text("what", "message"));
        }
    }

    #[cold]
    pub(crate) fn search_disk(&mut self, node: NodeId, disk: &Disk) {
        let Some(search) = self.trace.as_mut().and_then(|trace| trace.search.as_mut()) else { return };
        for file in search.disks.entry(node).or_default().changes(disk, &search.patterns) {
            self.annotate("found", node, |line| {
                line.text("what", "file").text("path", &file.path).field("inode", file.inode);
                line.field("readable", file.presence.is_readable.into());
                line.field("synced", file.presence.is_synced.into());
                line.field("durable", file.presence.is_durable.into());
                line.field("unlinked", file.presence.is_unlinked.into());
                line.field("copies", file.presence.copies);
            });
        }
    }
}
