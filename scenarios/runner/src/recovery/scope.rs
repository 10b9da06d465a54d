//! The clients, servers and kinds of operations that the check of the recovery probes. Each front end lists its own.

use crate::outcome::{Capability, RequestKind};

/// The clients, servers and kinds of operations of a test.
#[derive(Clone, Debug, Default)]
pub struct ProbeScope {
    /// The clients.
    pub clients: Vec<Participant>,
    /// The servers to which a request can be directed.
    pub servers: Vec<Participant>,
    /// The operations besides plain reads and writes.
    pub kinds: Vec<OperationKind>,
    /// Whether the workload may write large values.
    pub has_large_values: bool,
    /// Whether nothing may be written.
    pub is_read_only: bool,
}

/// A client or a server.
#[derive(Clone, Debug)]
pub struct Participant {
    /// Its name.
    pub name: String,
    /// The client that makes its requests.
    pub client: String,
    /// The servers that it uses, or else its own name. Working participants with equal lists are counted as one.
    pub servers: Vec<String>,
    /// Which kinds of requests it is probed with.
    pub depth: ProbeDepth,
    /// Whether it may fail although all work without faults, because it has joined later or has lost its data.
    pub is_optional: bool,
}

/// The kinds of requests with which a participant is probed. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd)]
pub enum ProbeDepth {
    /// Any reply is enough. Reads and writes are probed through a client that uses only this server.
    Replies,
    /// A read.
    Reads,
    /// A write.
    Writes,
    /// Each kind of operation.
    Everything,
}

/// A kind of operation that a workload has besides its plain reads and writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationKind {
    /// Its name in the history.
    pub name: String,
    /// What is known about it.
    pub category: OpCategory,
}

/// What is known about a kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpCategory {
    /// It belongs to a built-in workload, and must work whatever data is stored.
    BuiltIn,
    /// It is built in and erases all data, so it could hide a lost write.
    ErasesAll,
    /// It belongs to a user's model, so it may fail in some states.
    Custom,
}

impl Participant {
    /// Returns whether this server is probed by redirecting a client that normally uses other servers.
    pub(crate) fn is_redirected(&self) -> bool {
        matches!(self.depth, ProbeDepth::Reads | ProbeDepth::Writes)
    }

    /// Creates a participant that `client` probes with every kind of operation.
    pub fn new(name: &str, client: &str) -> Participant {
        Participant {
            name: name.into(),
            client: client.into(),
            servers: vec![name.into()],
            depth: ProbeDepth::Everything,
            is_optional: false,
        }
    }
}

impl ProbeScope {
    /// Returns the capabilities in the order in which they are examined.
    pub(super) fn capabilities(&self) -> Vec<Capability> {
        let mut requests = vec![RequestKind::Read];
        if !self.is_read_only {
            requests.push(RequestKind::Write);
            requests.extend(self.kinds.iter().map(|kind| RequestKind::Operation(kind.name.clone())));
        }
        let of_both = requests
            .into_iter()
            .flat_map(|kind| [Capability::Clients(kind.clone()), Capability::Servers(kind)]);
        of_both.chain([Capability::Replies]).collect()
    }

    /// Returns the participants that are probed for a capability.
    pub(super) fn asked_for(&self, capability: &Capability) -> Vec<&Participant> {
        let depth = match capability {
            Capability::Clients(_) => return self.clients.iter().collect(),
            Capability::Action(_) => return Vec::new(),
            Capability::Replies => ProbeDepth::Replies,
            Capability::Servers(RequestKind::Read) => ProbeDepth::Reads,
            Capability::Servers(RequestKind::Write) => ProbeDepth::Writes,
            Capability::Servers(RequestKind::Operation(_)) => ProbeDepth::Everything,
        };
        self.servers.iter().filter(|server| server.depth >= depth).collect()
    }

    pub(super) fn category_of(&self, name: &str) -> Option<OpCategory> {
        self.kinds.iter().find(|kind| kind.name == name).map(|kind| kind.category)
    }
}
