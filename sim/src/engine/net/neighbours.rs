//! Models the visible effect of address resolution (ARP): connecting to a powered-off node fails
//! with `EHOSTUNREACH`. A partition causes timeouts instead, because it drops only IP packets.

use crate::engine::WorldState;
use crate::engine::lifecycle::NodeStatus;
use crate::model::network::tcp::{Endpoint, Ends};

const SECOND: u64 = 1_000_000_000;
/// Address resolution fails after this long, the time for three unanswered ARP requests.
const RESOLUTION_TIME: u64 = 3 * SECOND;
/// A resolved address stays cached for this long: Linux's `base_reachable_time` plus
/// `delay_first_probe_time`.
const CACHE_TIME: u64 = 35 * SECOND;

impl WorldState {
    /// Adds the two nodes to each other's ARP caches, unless the peer is powered off.
    pub(super) fn resolve_neighbour(&mut self, Ends { node, peer, .. }: Ends) {
        if self.nodes[peer.index()].life != NodeStatus::Off {
            self.net.streams.neighbours.extend([(node, peer), (peer, node)]);
        }
    }

    /// Returns whether a pending `connect` must fail with `EHOSTUNREACH`, because the peer is
    /// powered off and the ARP requests for it have timed out.
    pub(super) fn is_unreachable(&self, Endpoint { ends, connection, .. }: &Endpoint) -> bool {
        let peer = &self.nodes[ends.peer.index()];
        if !connection.is_socket_connecting() || peer.life != NodeStatus::Off {
            return false;
        }
        let is_known = self.net.streams.neighbours.contains(&(ends.node, ends.peer));
        let unknown_since = peer.stopped_at + if is_known { CACHE_TIME } else { 0 };
        self.now >= unknown_since.max(connection.began) + RESOLUTION_TIME
    }
}
