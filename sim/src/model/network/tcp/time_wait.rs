//! What remains of connections whose sockets are closed and whose FIN is acknowledged: the states FIN-WAIT-2 and
//! TIME-WAIT. They answer late segments, which would otherwise get RST (`tcp_timewait_state_process` on Linux).
//!
//! They have no timers, so they cause no events and do not keep a world from ending.

use std::net::SocketAddr;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::segment::{ACK, FIN, Header, PROBE, RST, SYN};
use super::{BUFFER, Ends, SECOND};
use crate::NodeId;
use crate::model::network::Reuse;

/// How long each of the two states lasts (`tcp_fin_timeout` and `TCP_TIMEWAIT_LEN`).
const LIFETIME: u64 = 60 * SECOND;

#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeWait {
    /// The time at which the present state began.
    pub(super) since: u64,
    /// The next expected sequence number.
    pub(super) next: u64,
    /// The sequence number after this side's FIN.
    pub(super) top: u64,
    /// Whether the peer's FIN has arrived, which turns FIN-WAIT-2 into TIME-WAIT.
    pub(super) has_fin: bool,
}

/// What to do with a segment that belongs to no endpoint.
#[derive(Debug, PartialEq)]
pub(crate) enum Response {
    Ignore,
    Send(Header),
    /// There is no connection, or the segment has ended it. A SYN may open a new one, and other segments get RST.
    NoConnection,
}

impl TimeWait {
    pub(crate) fn has_expired(&self, now: u64) -> bool {
        now >= self.since + LIFETIME
    }

    fn receive(&mut self, header: &Header, length: u64, now: u64) -> Response {
        let is_ahead = header.seq + length > self.next;
        if header.has(RST) {
            return if header.seq == self.next { Response::NoConnection } else { Response::Ignore };
        }
        if header.has(SYN) && is_ahead {
            return Response::NoConnection;
        }
        if length == 0 && !header.has(FIN | SYN | PROBE) {
            return Response::Ignore;
        }
        if !self.has_fin && is_ahead {
            // Nothing will read this data, or the data that this FIN has overtaken.
            return Response::NoConnection;
        }
        if header.has(FIN) && header.seq == self.next && !self.has_fin {
            self.has_fin = true;
            self.next += 1;
        }
        if self.has_fin && header.has(ACK) {
            self.since = now;
        }
        let Header { source: target, target: source, .. } = *header;
        let window = BUFFER as u32;
        Response::Send(Header {
            source,
            target,
            flags: ACK,
            window,
            seq: self.top,
            ack: self.next,
            ..Header::default()
        })
    }
}

/// The address that the socket of a process keeps from new sockets. Native nodes bind as with `SO_REUSEADDR`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldAddress {
    pub(crate) local: SocketAddr,
    pub(crate) reuse: Reuse,
}

struct Entry {
    state: TimeWait,
    held: Option<HeldAddress>,
}

pub(crate) struct TimeWaits {
    /// Expired entries remain for a while. No result may depend on the order of this map.
    entries: FxHashMap<Ends, Entry>,
    /// The time at which expired entries were last removed.
    swept: u64,
}

impl TimeWaits {
    pub(super) const fn new() -> TimeWaits {
        TimeWaits { entries: FxHashMap::with_hasher(FxBuildHasher), swept: 0 }
    }

    pub(crate) fn insert(&mut self, ends: Ends, state: TimeWait, held: Option<HeldAddress>, now: u64) {
        if now >= self.swept + LIFETIME {
            self.entries.retain(|_, entry| !entry.state.has_expired(now));
            self.swept = now;
        }
        self.entries.insert(ends, Entry { state, held });
    }

    pub(crate) fn remove(&mut self, ends: Ends) {
        self.entries.remove(&ends);
    }

    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.entries.retain(|ends, _| ends.node != node);
    }

    /// Returns whether an address that is held on a node fulfils `pick`.
    pub(crate) fn holds(&self, node: NodeId, now: u64, pick: impl Fn(HeldAddress) -> bool) -> bool {
        self.entries.iter().any(|(ends, entry)| {
            ends.node == node && !entry.state.has_expired(now) && entry.held.is_some_and(&pick)
        })
    }

    /// Handles a segment with `length` bytes of data.
    pub(crate) fn receive(&mut self, ends: Ends, header: &Header, length: u64, now: u64) -> Response {
        let response = match self.entries.get_mut(&ends) {
            None => return Response::NoConnection,
            Some(entry) if entry.state.has_expired(now) => Response::NoConnection,
            Some(entry) => entry.state.receive(header, length, now),
        };
        if response == Response::NoConnection {
            self.remove(ends);
        }
        response
    }
}
