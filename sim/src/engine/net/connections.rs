//! Records how executables use their TCP connections, and the faults that may have broken them, so
//! that a report can explain a service that has stopped. Recording has no effect on a run.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::NodeId;
use crate::engine::WorldState;
use crate::engine::trace::readable;
use crate::model::network::tcp::{Endpoint, Ends};

/// The number of leading bytes that are kept of a request.
const MAX_REQUEST: usize = 160;

/// The number of kinds of requests after which new kinds are no longer told apart.
const MAX_KINDS: usize = 2000;

/// A server's data after a pause of this length is no longer part of its answer.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// One end of a connection between two nodes.
#[derive(Clone, Debug)]
pub struct ConnectionEnd {
    /// The node of this end.
    pub node: NodeId,
    /// The node of the other end.
    pub peer: NodeId,
    /// The port of the side that listens.
    pub port: u16,
    /// Whether this end has opened the connection.
    pub is_outgoing: bool,
    /// The process that has used it last.
    pub owner: Option<SocketOwner>,
    /// The readable text of the last request, which is data from the side that opened the connection.
    pub request: String,
    /// The time of that request, or else of the opening.
    pub used_at: Duration,
    /// The requests of this node that began with the same word, on all its connections to the port.
    pub similar: Requests,
    /// The time of the server's last data since that request.
    pub answered_at: Option<Duration>,
    /// The number of requests on this connection.
    pub requests: u64,
    /// How often the server has sent more data long after an answer, as it does to a subscriber.
    pub pushes: u64,
    /// The time at which the first of the two ends ceased to exist.
    pub broken_at: Option<Duration>,
    /// Whether this end still takes the connection to be open.
    pub is_open: bool,
    /// Whether a thread or an event loop waits for input from it.
    pub is_awaited: bool,
    /// The number of bytes that have arrived and were not read.
    pub unread: usize,
}

impl ConnectionEnd {
    /// Returns whether the server has sent nothing since the last request.
    pub fn is_unanswered(&self) -> bool {
        self.requests > 0 && self.answered_at.is_none()
    }
}

/// A process that uses a socket.
#[derive(Clone, Debug)]
pub struct SocketOwner {
    /// The name of its main thread.
    pub name: String,
    /// Its pid on its node.
    pub pid: i32,
}

/// What tells the thread of one request from a worker.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadHistory {
    /// The time of its creation.
    pub began_at: Duration,
    /// Whether it has used a connection that another node opened.
    pub has_served: bool,
}

/// How one start of a node has treated the requests of other nodes.
#[derive(Clone, Debug, Default)]
pub struct Served {
    /// The time of the first request.
    pub first_request_at: Option<Duration>,
    /// The time of the last answer.
    pub last_answer_at: Duration,
    /// The times at which a connection ended with an unanswered request.
    pub dropped_at: Vec<Duration>,
}

/// A count of similar requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requests {
    /// Their number.
    pub count: u64,
    /// The time of the last one.
    pub last_at: Duration,
}

/// The beginning of a fault of an executable, or of one of its links.
#[derive(Clone, Copy, Debug)]
pub struct FaultMark {
    /// The virtual time.
    pub at: Duration,
    /// A noun such as "power loss".
    pub kind: &'static str,
    /// The node that it has struck.
    pub node: NodeId,
    /// The other end, for the fault of a link.
    pub peer: Option<NodeId>,
}

/// What makes requests similar. The server is left out, since another may replace it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RequestKind {
    node: NodeId,
    /// The number of the node's start.
    start: u64,
    port: u16,
    /// The first word, or empty if the request does not begin with one.
    verb: String,
}

struct Tracked {
    end: ConnectionEnd,
    kind: RequestKind,
    is_awaited: Option<Box<dyn Fn() -> bool>>,
}

pub(crate) struct ConnectionLog {
    /// The ends that exist, by the indices of their endpoints.
    live: BTreeMap<u32, Tracked>,
    /// For each kind of request, the last outgoing connection that has ended after one.
    ended: BTreeMap<RequestKind, ConnectionEnd>,
    requests: BTreeMap<RequestKind, Requests>,
    pub(crate) faults: Vec<FaultMark>,
    /// For each node, by the number of its start.
    served: BTreeMap<NodeId, BTreeMap<u64, Served>>,
    /// The thread whose output is being delivered.
    pub(crate) printer: Option<ThreadHistory>,
}

impl ConnectionLog {
    pub(crate) const fn new() -> ConnectionLog {
        ConnectionLog {
            live: BTreeMap::new(),
            ended: BTreeMap::new(),
            requests: BTreeMap::new(),
            faults: Vec::new(),
            served: BTreeMap::new(),
            printer: None,
        }
    }

    pub(crate) fn served(&mut self, node: NodeId, start: u64) -> &mut Served {
        self.served.entry(node).or_default().entry(start).or_default()
    }

    pub(crate) fn is_incoming(&self, index: u32) -> bool {
        self.live.get(&index).is_some_and(|it| !it.end.is_outgoing)
    }

    /// Returns whether an endpoint is recorded, and this process was not the last to use it.
    pub(crate) fn is_new_owner(&self, index: u32, pid: i32) -> bool {
        self.live.get(&index).is_some_and(|it| it.end.owner.as_ref().is_none_or(|owner| owner.pid != pid))
    }

    pub(crate) fn set_owner(&mut self, index: u32, owner: SocketOwner, is_awaited: Box<dyn Fn() -> bool>) {
        if let Some(tracked) = self.live.get_mut(&index) {
            tracked.end.owner = Some(owner);
            tracked.is_awaited = Some(is_awaited);
        }
    }
}

/// Returns the text at the beginning of a request. A TLS record has none.
fn text_of(bytes: &[u8]) -> String {
    match bytes {
        [20..=23, 3, ..] => String::new(),
        _ => readable(&bytes[..bytes.len().min(MAX_REQUEST)], "").unwrap_or_default(),
    }
}

impl WorldState {
    pub(crate) fn log_fault(&mut self, kind: &'static str, node: NodeId, peer: Option<NodeId>) {
        if self.nodes[node.index()].executable.is_some() {
            let at = Duration::from_nanos(self.now);
            self.executables.connections.faults.push(FaultMark { at, kind, node, peer });
        }
    }

    pub(super) fn log_opening(&mut self, index: u32, ends: Ends, is_outgoing: bool) {
        let Ends { node, peer, .. } = ends;
        if node == peer || self.nodes[node.index()].executable.is_none() {
            return;
        }
        let port = if is_outgoing { ends.peer_port } else { ends.port };
        let end = ConnectionEnd {
            node,
            peer,
            port,
            is_outgoing,
            owner: None,
            request: String::new(),
            used_at: Duration::from_nanos(self.now),
            similar: Requests::default(),
            answered_at: None,
            requests: 0,
            pushes: 0,
            broken_at: None,
            is_open: false,
            is_awaited: false,
            unread: 0,
        };
        let kind = RequestKind { node, start: self.nodes[node.index()].starts, port, verb: String::new() };
        self.executables.connections.live.insert(index, Tracked { end, kind, is_awaited: None });
    }

    pub(crate) fn log_send(&mut self, index: u32, ends: Ends, bytes: &[u8]) {
        let now = Duration::from_nanos(self.now);
        let log = &mut self.executables.connections;
        let Some(own) = log.live.get_mut(&index) else { return };
        if !own.end.is_outgoing {
            return self.log_answer(index, ends);
        }
        let text = text_of(bytes);
        let verb = text.split(' ').next().filter(|word| word.chars().all(|c| c.is_ascii_alphabetic()));
        verb.unwrap_or_default().clone_into(&mut own.kind.verb);
        if log.requests.len() >= MAX_KINDS && !log.requests.contains_key(&own.kind) {
            own.kind.verb.clear();
        }
        let similar = log.requests.entry(own.kind.clone()).or_default();
        *similar = Requests { count: similar.count + 1, last_at: now };
        for index in [&index].into_iter().chain(self.net.streams.ends.get(&ends.reversed())) {
            if let Some(Tracked { end, .. }) = log.live.get_mut(index) {
                end.request.clone_from(&text);
                end.used_at = now;
                end.answered_at = None;
                end.requests += 1;
            }
        }
        log.served(ends.peer, self.nodes[ends.peer.index()].starts).first_request_at.get_or_insert(now);
    }

    fn log_answer(&mut self, index: u32, ends: Ends) {
        let now = Duration::from_nanos(self.now);
        let log = &mut self.executables.connections;
        log.served(ends.node, self.nodes[ends.node.index()].starts).last_answer_at = now;
        for index in [&index].into_iter().chain(self.net.streams.ends.get(&ends.reversed())) {
            if let Some(Tracked { end, .. }) = log.live.get_mut(index) {
                end.pushes += u64::from(end.answered_at.replace(now).is_some_and(|at| at + MIN_PAUSE <= now));
            }
        }
    }

    pub(super) fn log_closing(&mut self, index: u32, ends: Ends) {
        let log = &mut self.executables.connections;
        let Some(Tracked { mut end, kind, .. }) = log.live.remove(&index) else { return };
        let now = Duration::from_nanos(self.now);
        if let Some(other) = self.net.streams.ends.get(&ends.reversed()).and_then(|it| log.live.get_mut(it)) {
            other.end.broken_at.get_or_insert(now);
        }
        if !end.is_outgoing && end.is_unanswered() {
            log.served(kind.node, kind.start).dropped_at.push(now);
        }
        if end.is_outgoing && log.requests.get(&kind).is_some_and(|it| it.last_at == end.used_at) {
            end.broken_at.get_or_insert(now);
            log.ended.insert(kind, end);
        }
    }

    /// Returns the recorded ends of the nodes' current starts.
    pub(crate) fn connection_ends(&self) -> Vec<ConnectionEnd> {
        let log = &self.executables.connections;
        let current = |kind: &RequestKind, end: &ConnectionEnd| {
            let similar = log.requests.get(kind).copied().unwrap_or_default();
            (kind.start == self.nodes[kind.node.index()].starts)
                .then(|| ConnectionEnd { similar, ..end.clone() })
        };
        let live = log.live.iter().filter_map(|(index, tracked)| {
            let Endpoint { connection, .. } = self.net.streams.endpoints.peek(*index)?;
            Some(ConnectionEnd {
                is_open: connection.is_open()
                    && !connection.is_abandoned()
                    && !connection.receiving.is_at_end(),
                is_awaited: tracked.is_awaited.as_ref().is_some_and(|is_awaited| is_awaited()),
                unread: connection.receiving.available(),
                ..current(&tracked.kind, &tracked.end)?
            })
        });
        live.chain(log.ended.iter().filter_map(|(kind, end)| current(kind, end))).collect()
    }
}
