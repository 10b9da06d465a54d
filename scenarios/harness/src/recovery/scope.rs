//! Lists the clients, servers and kinds of operations that the check of the recovery probes. Each front end fills it
//! in.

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
    /// The servers that it uses, or else its own name. Clients with the same servers share their roles.
    pub servers: Vec<String>,
    /// How much it is asked.
    pub depth: ProbeDepth,
    /// Whether it may fail although all work without faults, because it has joined later or has lost its data.
    pub is_optional: bool,
}

/// How much a participant is asked. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd)]
pub enum ProbeDepth {
    /// Any reply. The rest is asked of a client that uses only this server.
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
    /// It does not depend on the state of the data.
    BuiltIn,
    /// The same, but it erases all data.
    ErasesAll,
    /// It belongs to a user's model, so it may fail in some states.
    Custom,
}

impl Participant {
    /// Returns whether its client is made to ask it in place of other servers.
    pub(crate) fn is_redirected(&self) -> bool {
        matches!(self.depth, ProbeDepth::Reads | ProbeDepth::Writes)
    }

    /// Describes one that is asked everything, through this client.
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

    /// Returns those that are asked for a capability.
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
