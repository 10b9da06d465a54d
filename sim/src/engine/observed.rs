//! Records how each node's program exited and whether it reached other nodes, so that a harness can
//! tell whether the program worked. Recording has no effect on a run.

use std::cell::Cell;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::{WorldState, with_world};
use crate::NodeId;
use crate::model::exit::Exit;

/// Whether linked processes share all static variables, because those of the allocator cannot be told from the others.
pub(crate) static SHARES_STATICS: AtomicBool = AtomicBool::new(false);

/// An exit of a node's program, or the return of its main function. Crashes are not included.
#[derive(Clone, Debug)]
pub struct Ending {
    /// The virtual time at which the program exited.
    pub at: Duration,
    /// The virtual time at which the program was started.
    pub started_at: Duration,
    /// How many times the node had been started when the program exited.
    pub start: u64,
    /// The exit status. An error from the main function is code 1.
    pub exit: Exit,
    /// The error message, or `None` if the program succeeded.
    pub error: Option<String>,
    /// Whether the program received SIGTERM before it exited.
    pub was_terminated: bool,
    /// Whether the program hit an injected disk fault or a full disk since it last started.
    pub had_disk_fault: bool,
    /// Whether the disk of the node had ever been wiped or damaged.
    pub was_damaged: bool,
}

/// Counts of the messages that a node has exchanged with other nodes.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    /// The number of messages from this node that arrived at an open port.
    pub accepted: u64,
    /// The number of data messages that this node received.
    pub received: u64,
}

/// A node's attempt to reach a closed port, an unknown address or an unknown host name.
#[derive(Clone, Debug)]
pub struct FailedAttempt {
    /// The node that refused the attempt, if the address exists.
    pub server: Option<NodeId>,
    /// The description of the attempt, as a sentence without a full stop.
    pub text: String,
}

/// The exits, network activity and disk faults that have been recorded for one node.
#[derive(Default)]
pub(crate) struct Observed {
    pub(crate) is_linked: bool,
    /// The words that the main function of a linked process has captured.
    pub(crate) captured: Vec<usize>,
    /// The start in which its async main function has begun a wait that nothing can end, as that of `pending`.
    pub(crate) start_without_waker: Option<u64>,
    pub(crate) endings: Vec<Ending>,
    pub(crate) lines: super::repeated_lines::LineCounts,
    pub(crate) was_damaged: bool,
    pub(crate) write_log: Option<crate::model::disk::WriteLog>,
    /// The number of times that it has synced a file.
    pub(crate) syncs: u64,
    /// Whether the node has ever opened a TCP listener, even on the loopback address.
    pub(crate) has_ever_listened: bool,
    /// Whether the node has ever served calls at a port of its choice.
    pub(crate) has_served_calls: bool,
    /// Whether the test has started a task on the node.
    pub(crate) has_task_of_test: bool,
    /// The number of TCP writes and datagrams sent to other nodes, indexed by how many times the node
    /// had been started at the time.
    pub(crate) sends: Vec<u64>,
    pub(crate) last_change: Option<super::events::LastChange>,
    /// The virtual time at which the node last started. Starting also resets the four flags below.
    pub(crate) started_at: u64,
    pub(crate) has_listened: bool,
    /// Whether the node had no open TCP listener for other nodes when a fault began to stop it.
    pub(crate) was_stopped_without_port: bool,
    pub(crate) was_terminated: bool,
    pub(crate) had_disk_fault: bool,
    /// The number of received messages without data: acknowledgements, resets and refusals.
    /// Subtracting this from the links' message totals gives the number of data messages.
    pub(crate) control_messages: u64,
    /// For the index of each sender, the number of its messages that gave this node's program no data.
    pub(crate) empty_messages: Vec<u64>,
    /// The number of messages from this node that arrived at a closed port.
    pub(crate) refusals: u64,
    last_refusal: Option<ClosedPort>,
    pub(crate) unknown_address: Cell<Option<IpAddr>>,
}

#[derive(Clone, Copy)]
struct ClosedPort {
    server: NodeId,
    port: u16,
    /// Whether the server had bound the port, but only at another of its addresses.
    is_bound_elsewhere: bool,
}

impl WorldState {
    /// Returns whether a node has an open TCP listener that other nodes can reach.
    pub(crate) fn accepts_connections(&mut self, node: NodeId) -> bool {
        let net = &mut self.net;
        net.streams.listeners.indices(|listener| listener.node == node).into_iter().any(|index| {
            let binding = net.streams.listeners.get(index).and_then(|it| net.bindings.get(it.binding));
            binding.is_some_and(|binding| !binding.scope.ip.is_loopback())
        })
    }

    /// Records a fault that stops a node, before the node has reacted to it.
    pub(crate) fn record_stop(&mut self, node: NodeId, kind: &'static str) {
        self.activity.add_stop(node, kind);
        self.log_fault(kind, node, None);
        let observed = &self.nodes[node.index()].observed;
        if observed.has_listened && !observed.was_terminated {
            self.nodes[node.index()].observed.was_stopped_without_port = !self.accepts_connections(node);
        }
    }

    /// Records that a message of `client` has arrived at a closed port.
    #[cold]
    pub(crate) fn count_refusal(&mut self, client: NodeId, server: NodeId, port: u16) {
        use crate::model::network::Protocol::{Call, Datagram, Stream};
        let is_bound =
            [Call, Datagram, Stream].iter().any(|kind| self.net.bindings.is_bound(kind.port(server, port)));
        let observed = &mut self.nodes[client.index()].observed;
        observed.refusals += u64::from(client != server);
        // Do not overwrite a refusal that shows that the server bound the wrong address, such as
        // 127.0.0.1. It is a more useful diagnosis than any later refusal.
        if observed.last_refusal.is_none_or(|last| !last.is_bound_elsewhere) {
            observed.last_refusal = Some(ClosedPort { server, port, is_bound_elsewhere: is_bound });
        }
    }

    /// Records that a message without data has arrived.
    pub(crate) fn count_control_message(&mut self, from: NodeId, to: NodeId) {
        self.nodes[to.index()].observed.control_messages += u64::from(from != to);
        self.count_empty_message(from, to);
    }

    /// Records that a message has arrived that has no data, or that no socket takes.
    pub(crate) fn count_empty_message(&mut self, from: NodeId, to: NodeId) {
        let counts = &mut self.nodes[to.index()].observed.empty_messages;
        if counts.len() <= from.index() {
            counts.resize(from.index() + 1, 0);
        }
        counts[from.index()] += 1;
    }

    pub(crate) fn failed_attempt(&self, node: NodeId) -> Option<FailedAttempt> {
        let observed = &self.nodes[node.index()].observed;
        let client = self.node_name(node);
        if let Some(ClosedPort { server, port, is_bound_elsewhere }) = observed.last_refusal {
            let why = if is_bound_elsewhere {
                "the port is bound to another address, such as 127.0.0.1, instead of 0.0.0.0"
            } else {
                "nothing listens on the port"
            };
            let text = format!("{client} was refused at {}:{port}: {why}", self.node_name(server));
            return Some(FailedAttempt { server: Some(server), text });
        }
        let address = || observed.unknown_address.get().map(|address| address.to_string());
        let host = self.misses.name_sought_by(node).or_else(address)?;
        Some(FailedAttempt {
            server: None,
            text: format!("{client} looked for '{host}', which is not a node"),
        })
    }
}

/// Records that a node's program has exited. This copies the node's `error`, so set that first.
pub(crate) fn record_ending(node: NodeId, exit: Exit) {
    with_world(|world| {
        let state = &mut world.nodes[node.index()];
        state.observed.endings.push(Ending {
            at: Duration::from_nanos(world.now),
            started_at: Duration::from_nanos(state.observed.started_at),
            start: state.starts,
            exit,
            error: state.error.as_ref().map(|(_, message)| message.clone()),
            was_terminated: state.observed.was_terminated,
            had_disk_fault: state.observed.had_disk_fault,
            was_damaged: state.observed.was_damaged,
        });
    });
}
