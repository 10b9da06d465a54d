//! Reading, writing and releasing a stream, and its description in reports.

use crate::NodeId;
use crate::engine::WorldState;
use crate::model::network::tcp::StreamWait;
use crate::model::random::{DecisionKind, StreamId, StreamName, mix};

impl WorldState {
    /// Returns the number of bytes, out of `count`, that one read or write transfers. It is sometimes less
    /// than `count`.
    pub(super) fn shorten(&mut self, from: NodeId, to: NodeId, count: usize) -> usize {
        if count < 2 || self.short_io.is_zero() {
            return count;
        }
        let stream = self.stream_chance(from, to);
        if !self.chance.chance(stream, DecisionKind::ShortIo, self.short_io) {
            return count;
        }
        count - self.chance.below(stream, DecisionKind::BytesWithheld, count as u64) as usize
    }

    fn stream_chance(&mut self, from: NodeId, to: NodeId) -> StreamId {
        let (a, b) = (&self.nodes[from.index()], &self.nodes[to.index()]);
        let chance = &mut self.chance;
        *self.net.streams.chance.entry((from, to)).or_insert_with(|| {
            let id = mix(a.key ^ mix(b.key ^ 0x0074_6370));
            chance.open(id, || StreamName::Tcp { from: &a.name, to: &b.name })
        })
    }

    /// Reads the first unread bytes. Returns `None` if there are none.
    pub(super) fn read_stream(
        &mut self,
        index: u32,
        room: usize,
        out: impl FnOnce(&[u8], &[u8]),
    ) -> Option<usize> {
        let endpoint = self.net.streams.endpoints.get(index)?;
        let (node, peer, ends) = (endpoint.ends.node, endpoint.ends.peer, endpoint.ends);
        let count = endpoint.connection.receiving.available().min(room);
        if count == 0 {
            return None;
        }
        let count = self.shorten(peer, node, count);
        let endpoint = self.net.streams.endpoints.get(index)?;
        let (one, two) = endpoint.connection.receiving.unread();
        let split = count.min(one.len());
        out(&one[..split], &two[..count - split]);
        if endpoint.connection.consume(count) {
            self.nudge(ends);
            self.settle(index);
        }
        Some(count)
    }

    /// Writes as much as fits. Returns `None` if nothing fits.
    pub(super) fn write_stream(&mut self, index: u32, bytes: &[u8]) -> Option<usize> {
        let endpoint = self.net.streams.endpoints.get(index)?;
        let (node, peer) = (endpoint.ends.node, endpoint.ends.peer);
        let count = endpoint.connection.sending.room().min(bytes.len());
        if count == 0 {
            return None;
        }
        let count = self.shorten(node, peer, count);
        self.net.streams.endpoints.get(index)?.connection.sending.push(&bytes[..count]);
        self.announce_native_send(node, peer, count);
        self.settle(index);
        Some(count)
    }

    /// Releases a handle. The endpoint is closed with its last handle.
    pub(crate) fn release_stream(&mut self, index: u32) {
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return };
        endpoint.handles -= 1;
        if endpoint.handles == 0 {
            endpoint.connection.abandon();
            self.settle(index);
        }
    }

    /// Describes what a task waits for on a stream.
    pub(crate) fn describe_stream(&self, index: u32, wait_for: StreamWait) -> String {
        let Some(endpoint) = self.net.streams.endpoints.peek(index) else {
            return "on a stream that has ended".to_owned();
        };
        let (peer, port) = (self.node_name(endpoint.ends.peer), endpoint.remote.port());
        match wait_for {
            StreamWait::Connecting => format!("to connect to node '{peer}', port {port}"),
            StreamWait::Reading => format!("for bytes of the stream from node '{peer}', port {port}"),
            StreamWait::Writing => format!("for room on the stream to node '{peer}', port {port}"),
        }
    }
}
