//! Lets a test harness query what the nodes have done: their exits, listeners and network traffic.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::World;
use crate::NodeId;
use crate::engine::net::connections::{ConnectionEnd, FaultMark, Served, ThreadHistory};
use crate::engine::observed::{Ending, FailedAttempt, SHARES_STATICS, Traffic};
use crate::engine::with_world;
use crate::model::disk::WriteLog;

#[doc(hidden)]
impl World {
    /// Returns all nodes in the order of their creation, without the test itself.
    pub fn all_nodes(self) -> impl Iterator<Item = NodeId> {
        (1..with_world(|world| world.nodes.len())).map(NodeId::at)
    }

    /// Makes each reading of the clock by an executable take at least this long.
    pub fn slow_down_clock_reads(self, time: Duration) {
        with_world(|world| world.executables.min_clock_read_ns = time.as_nanos() as u64);
    }

    /// Makes seeds draw their workers as for a test of one process, although there are more nodes.
    pub fn count_as_one_process(self) {
        with_world(|world| world.workers.has_one_process = true);
    }

    /// Allows every panic that the program catches.
    pub fn supervise_all_panics(self) {
        with_world(|world| world.caught.supervised.push(""));
    }

    /// Lets the stream with this name delay one preempted thread, by at most `longest`.
    pub fn allow_delay(self, stream: &'static str, longest: Duration) {
        with_world(|world| world.stalls.delay = Some((stream, longest.as_nanos().min(1 << 60) as u64)));
    }

    /// Returns whether this node was created by [`process`](World::process).
    pub fn is_linked(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.is_linked)
    }

    /// Returns whether a node has opened a TCP listener for other nodes since it last started.
    pub fn has_listened(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_listened)
    }

    /// Returns whether a node has an open TCP listener for other nodes.
    pub fn accepts_connections(self, node: NodeId) -> bool {
        with_world(|world| world.accepts_connections(node))
    }

    /// Returns whether a node had closed its TCP listeners again before a fault stopped it.
    pub fn was_stopped_without_port(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.was_stopped_without_port)
    }

    /// Returns whether a node has ever opened a TCP listener.
    pub fn has_ever_listened(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_ever_listened)
    }

    /// Returns whether a node has ever served calls at a port of its choice.
    #[doc(hidden)]
    pub fn has_served_calls(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_served_calls)
    }

    /// Returns whether [`spawn_on`](World::spawn_on) has started a task on a node.
    #[doc(hidden)]
    pub fn has_task_of_test(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.has_task_of_test)
    }

    /// Returns whether a node has hit an injected disk fault or a full disk since it last started.
    pub fn had_disk_fault(self, node: NodeId) -> bool {
        with_world(|world| world.nodes[node.index()].observed.had_disk_fault)
    }

    /// Returns how many TCP writes and datagrams a node sent to other nodes after it was started
    /// for the `start`-th time, and before it was restarted.
    pub fn sends(self, node: NodeId, start: u64) -> u64 {
        with_world(|world| world.nodes[node.index()].observed.sends.get(start as usize).copied().unwrap_or(0))
    }

    /// Returns whether [`hold`](World::hold) is holding back the messages from one node to another.
    pub fn is_held(self, from: NodeId, to: NodeId) -> bool {
        with_world(|world| world.net.link(from, to).held)
    }

    /// Returns a record of each time that the node's program exited, oldest first.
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

    /// Returns how many messages a node has exchanged with other nodes, summed across restarts.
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

    /// Returns the number of messages with data that one node has delivered to an open port of another.
    pub fn data_messages(self, from: NodeId, to: NodeId) -> u64 {
        with_world(|world| {
            let empty = world.nodes[to.index()].observed.empty_messages.get(from.index());
            world.sent(from, to).delivered.saturating_sub(empty.copied().unwrap_or(0))
        })
    }

    /// Returns the log of the writes to a node's disk. It begins with the first call.
    pub fn write_log(self, node: NodeId) -> WriteLog {
        with_world(|world| world.nodes[node.index()].observed.write_log.get_or_insert_default().clone())
    }

    /// Returns how often a node has synced a file.
    pub fn syncs(self, node: NodeId) -> u64 {
        with_world(|world| world.nodes[node.index()].observed.syncs)
    }

    /// Returns whether the world has executables or linked processes, and the test has set no file system for them.
    pub fn has_default_file_system(self) -> bool {
        with_world(|world| world.file_systems.has_default())
    }

    /// Returns whether the world has linked processes that share all their static variables.
    pub fn shares_statics(self) -> bool {
        SHARES_STATICS.load(Relaxed) && self.all_nodes().any(|node| self.is_linked(node))
    }

    /// Returns the time of a node's latest start.
    pub fn started_at(self, node: NodeId) -> Duration {
        Duration::from_nanos(with_world(|world| world.nodes[node.index()].observed.started_at))
    }

    /// Returns the ends of the executables' connections. Of those that have ended, it has only the
    /// last for each kind of request.
    pub fn connection_ends(self) -> Vec<ConnectionEnd> {
        with_world(|world| world.connection_ends())
    }

    /// Returns how the current start of an executable has treated requests.
    pub fn served(self, node: NodeId) -> Served {
        let start = self.starts(node);
        with_world(|world| world.executables.connections.served(node, start).clone())
    }

    /// Returns the thread of an executable that has printed the line which is being delivered.
    pub fn printing_thread(self) -> ThreadHistory {
        with_world(|world| world.executables.connections.printer.unwrap_or_default())
    }

    /// Returns the faults of executables so far, oldest first.
    pub fn fault_marks(self) -> Vec<FaultMark> {
        with_world(|world| world.executables.connections.faults.clone())
    }

    /// Counts a fault that is no event of the world, and adds it to the [`fault_marks`](World::fault_marks).
    pub fn mark_fault(self, kind: &'static str, node: NodeId) {
        with_world(|world| {
            world.activity.add_fault(kind);
            world.log_fault(kind, node, None);
        });
    }

    /// Returns one of the node's failed attempts to reach another, if it has made any.
    pub fn failed_attempt(self, node: NodeId) -> Option<FailedAttempt> {
        with_world(|world| world.failed_attempt(node))
    }
}
