//! Settings of a server.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::admission::Registry;
use stormglass_sim::net::rpc;

use super::{ProposalQueue, StateMachine};
use crate::message::{Configuration, Index, ServerId, Term};
use crate::protocol;
use crate::spec::Probe;
use crate::storage;

/// When a server makes a snapshot automatically.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// After this many entries since the last snapshot.
    pub entries: Option<u64>,
    /// After this many bytes of commands since the last snapshot.
    pub bytes: Option<u64>,
}

/// Creates the state machine in its initial state, once per start of the server.
pub type MakeMachine<S> = Rc<dyn Fn() -> S>;

/// Registers the request handlers of a service at the server's port. They reach the server through the queue.
pub type Serve = Rc<dyn Fn(&mut rpc::Server, &ProposalQueue)>;

/// Settings of a server. Its ID and its planted bugs are in `protocol`.
pub struct Config<S> {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The addresses of the other servers, including those that may be added later. The server's own is
    /// ignored.
    pub peers: BTreeMap<ServerId, String>,
    /// The ID of the cluster, the same at all its servers. Messages of other clusters are refused. 0 if there
    /// is only one.
    pub cluster: u64,
    /// The initial configuration, the same at all founders of the cluster. Empty at a server that is added
    /// later.
    pub initial: Configuration,
    /// Whether the server starts at once with an empty directory, instead of waiting to be admitted, and never suspects a
    /// loss of data. This is only for tests in which no disk loses any, such as those with scripted peers.
    pub trusts_empty_directory: bool,
    /// A service that is asked before the cluster is founded, such as the controller of a group; by default none.
    pub registry: Option<Registry>,
    /// Settings of the protocol.
    pub protocol: protocol::Config,
    /// Where log and snapshots are stored.
    pub storage: storage::Config,
    /// When snapshots are made automatically.
    pub snapshots: SnapshotPolicy,
    /// The timeout for replies of other servers. Requests with many bytes of entries get
    /// [more](crate::message::AppendEntries::transfer).
    pub patience: Duration,
    /// The capacity of the event queue, at least 1. Further messages are dropped, further calls refused as
    /// busy.
    pub queue: usize,
    /// How many events may share an fsync, at least 1.
    pub group: usize,
    /// An extra delay before each batch of entries is applied, to simulate a slow state machine. Normally
    /// zero.
    pub apply_pause: Duration,
    /// Creates the replicated state machine.
    pub machine: MakeMachine<S>,
    /// Registers the service's request handlers; by default none.
    pub serve: Serve,
    /// The observer that checks the server.
    pub probe: Probe,
    /// The queue through which code in the same process uses the server.
    pub door: ProposalQueue,
}

/// A state machine of any type.
pub(super) struct BoxedMachine(Box<dyn StateMachine>);

impl StateMachine for BoxedMachine {
    fn apply(&mut self, index: Index, term: Term, command: &[u8]) -> Vec<u8> {
        self.0.apply(index, term, command)
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        self.0.read(query)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0.restore(snapshot)
    }
}

impl<S: StateMachine> Config<S> {
    /// Returns the same settings without the type of the state machine.
    pub(super) fn boxed(self) -> Config<BoxedMachine> {
        let machine = self.machine;
        Config {
            machine: Rc::new(move || BoxedMachine(Box::new(machine()))),
            address: self.address,
            peers: self.peers,
            cluster: self.cluster,
            initial: self.initial,
            registry: self.registry,
            trusts_empty_directory: self.trusts_empty_directory,
            protocol: self.protocol,
            storage: self.storage,
            snapshots: self.snapshots,
            patience: self.patience,
            queue: self.queue,
            group: self.group,
            apply_pause: self.apply_pause,
            serve: self.serve,
            probe: self.probe,
            door: self.door,
        }
    }

    /// Returns the default settings of server `protocol.id`, a founder of a cluster in which all `peers`
    /// vote.
    pub fn new(
        protocol: protocol::Config,
        peers: BTreeMap<ServerId, String>,
        machine: impl Fn() -> S + 'static,
    ) -> Self {
        let initial = Configuration { voters: peers.keys().copied().collect(), ..Configuration::default() };
        Config {
            address: ":7000".into(),
            peers,
            cluster: 0,
            initial,
            registry: None,
            trusts_empty_directory: false,
            patience: *protocol.election.start(),
            protocol,
            storage: storage::Config::default(),
            snapshots: SnapshotPolicy::default(),
            queue: 1024,
            group: 128,
            apply_pause: Duration::ZERO,
            machine: Rc::new(machine),
            serve: Rc::new(|_, _| {}),
            probe: Probe::disabled(),
            door: ProposalQueue::new(),
        }
    }
}

impl<S> Clone for Config<S> {
    fn clone(&self) -> Self {
        Config {
            address: self.address.clone(),
            peers: self.peers.clone(),
            cluster: self.cluster,
            initial: self.initial.clone(),
            registry: self.registry.clone(),
            trusts_empty_directory: self.trusts_empty_directory,
            protocol: self.protocol.clone(),
            storage: self.storage.clone(),
            snapshots: self.snapshots,
            patience: self.patience,
            queue: self.queue,
            group: self.group,
            apply_pause: self.apply_pause,
            machine: self.machine.clone(),
            serve: self.serve.clone(),
            probe: self.probe.clone(),
            door: self.door.clone(),
        }
    }
}

impl<S> fmt::Debug for Config<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Config { address, peers, initial, protocol, storage, snapshots, .. } = self;
        f.debug_struct("Config")
            .field("address", address)
            .field("peers", peers)
            .field("initial", initial)
            .field("protocol", protocol)
            .field("storage", storage)
            .field("snapshots", snapshots)
            .finish_non_exhaustive()
    }
}
