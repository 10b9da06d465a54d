//! What a harness may ask about the programs of a world.

use super::World;
use crate::NodeId;
use crate::engine::observed::{Ending, FailedAttempt, Traffic};
use crate::engine::with_world;

#[doc(hidden)]
impl World {
    /// Returns all nodes in the order of their creation, without the test itself.
    pub fn all_nodes(self) -> impl Iterator<Item = NodeId> {
        (1..with_world(|world| world.nodes.len())).map(NodeId::at)
    }

    /// Returns whether this node was created by [`process`](World::process).
    pub fn is_linked(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.is_linked)
    }

    /// Returns whether a node has opened a TCP listener for other nodes since it last started.
    pub fn has_listened(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_listened)
    }

    /// Returns whether a node has ever opened a TCP listener.
    pub fn has_ever_listened(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_ever_listened)
    }

    /// Returns whether a node has hit an injected disk fault or a full disk since it last started.
    pub fn had_disk_fault(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.had_disk_fault)
    }

    /// Returns how many writes a node made to other nodes between start number `start` and its next
    /// start.
    pub fn sends(self, node: NodeId, start: u64) -> u64 {
        with_world(|world| world.nodes[node.index()].observed.sends.get(&start).copied().unwrap_or(0))
    }

    /// Returns whether the link from one node to another is held.
    pub fn is_held(self, from: NodeId, to: NodeId) -> bool {
        with_world(|world| world.net.link(from, to).held)
    }

    /// Returns the exits of a node, oldest first.
    pub fn endings(self, node: NodeId) -> Vec<Ending> {
        with_world(|world| world.nodes[node.index()].observed.endings.clone())
    }

    /// Returns whether a node has a socket for incoming connections, calls or datagrams.
    pub fn is_listening(self, node: NodeId) -> bool {
        with_world(|world| {
            !world.net.streams.listeners.indices(|listener| listener.node == node).is_empty()
                || world.net.ports.numbers_of(node).next().is_some()
        })
    }

    /// Returns what a node has exchanged so far, over all its starts.
    pub fn traffic_of(self, node: NodeId) -> Traffic {
        with_world(|world| {
            let peers = || (0..world.nodes.len()).map(NodeId::at).filter(|peer| *peer != node);
            let outgoing: u64 = peers().map(|peer| world.sent(node, peer).delivered).sum();
            let incoming: u64 = peers().map(|peer| world.sent(peer, node).delivered).sum();
            let observed = &world.nodes[node.index()].observed;
            Traffic {
                accepted: outgoing.saturating_sub(observed.refusals),
                received: incoming.saturating_sub(observed.control_messages),
            }
        })
    }

    /// Returns one of the node's failed attempts to reach another, if it has made any.
    pub fn failed_attempt(self, node: NodeId) -> Option<FailedAttempt> {
        with_world(|world| world.failed_attempt(node))
    }
}
