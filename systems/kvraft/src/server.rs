//! The server: Raft with the store as its state machine, and the handlers of client requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_base::requests;
use stormglass_base::rsm::{Log, RequestHandler, Route, decode, encode};
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol::{self, ReadProof};
use stormglass_raft::server::{self, ProposalQueue, SnapshotPolicy, StateMachine};
use stormglass_raft::spec::digest_bytes;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::Instant;

use crate::bugs::{self, Bugs};
use crate::message::{
    Answer, Command, Get, Open, Page, ReadPath, Reply, Scan, Versioned, Write, WriteStatus,
};
use crate::protocol::{Effects, Outcome, Store};
use crate::spec::{self, Executed, Observation, Probe};

requests! {
    Get -> Reply<Option<Versioned>>;
    Scan -> Reply<Page>;
    Write -> Reply<WriteStatus<Answer>>;
}

/// The settings of the store. The settings of Raft are in [`server::Config`].
#[derive(Debug, Clone)]
pub struct Config {
    /// When a server takes a snapshot.
    pub snapshots: SnapshotPolicy,
    /// The maximum number of client sessions while this server is the leader.
    pub sessions: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            snapshots: SnapshotPolicy::default(),
            sessions: 1024,
            bugs: Bugs::NONE,
            probe: Probe::default(),
        }
    }
}

/// Returns the configuration of server `protocol.id` of a new cluster in which all `peers` vote.
pub fn config(
    config: Config,
    protocol: protocol::Config,
    peers: BTreeMap<ServerId, String>,
) -> server::Config<StoreMachine> {
    let (id, room, bugs) = (protocol.id, config.sessions, config.bugs);
    let snapshots = bugs::snapshot_policy(bugs, config.snapshots).unwrap_or(config.snapshots);
    // The state machine of the running incarnation. Only handlers with planted bugs use it.
    let current: Rc<RefCell<Option<StoreMachine>>> = Rc::default();
    let created = current.clone();
    let machine = move || {
        let machine = StoreMachine::new(id, config.clone());
        created.replace(Some(machine.clone()));
        machine
    };
    let addresses = Rc::new(peers.clone());
    let serve = move |server: &mut Server, raft: &ProposalQueue| {
        let handler = serve(server, raft, &addresses, room);
        bugs::replace_handlers(bugs, server, handler, raft, &current.borrow());
    };
    server::Config { snapshots, serve: Rc::new(serve), ..server::Config::new(protocol, peers, machine) }
}

/// Serves the requests of the store's clients at a server that has this end of the log. `peers` has the addresses to which
/// clients are redirected, `room` is the maximum number of sessions.
pub fn serve<L: Log>(
    server: &mut Server,
    log: &L,
    peers: &Rc<BTreeMap<ServerId, String>>,
    room: usize,
) -> RequestHandler<L> {
    let handler = RequestHandler::new(log, peers);
    handler.serve(server, move |_: Open| Route::Log(encode(&Command::Open { room })));
    handler.serve(server, |write: Write| Route::Log(encode(&Command::Write(write))));
    handler.serve(server, |Get { key, path }: Get| read(&Command::Get(key), path));
    handler.serve(server, |Scan { range, path }: Scan| read(&Command::Scan(range), path));
    handler
}

/// Chooses the route of a read. The command in the log and the query have the same encoding.
pub(super) fn read(command: &Command, path: ReadPath) -> Route {
    let command = encode(command);
    match path {
        ReadPath::Log => Route::Log(command),
        ReadPath::Quorum => Route::Read(command, ReadProof::Quorum),
        ReadPath::Lease => Route::Read(command, ReadProof::Lease),
    }
}

/// The store as the state machine of one incarnation of a server. Clones share their state.
#[derive(Debug, Clone)]
pub struct StoreMachine {
    pub(super) store: Rc<RefCell<Store>>,
    server: ServerId,
    bugs: Bugs,
    probe: Probe,
    /// The time at which the last command was applied.
    active: Instant,
}

impl StoreMachine {
    /// Creates the empty store of a server that starts.
    pub fn new(server: ServerId, Config { bugs, probe, .. }: Config) -> Self {
        probe.observe(|| Observation::Started { server });
        let store = Rc::new(RefCell::new(Store::new(bugs)));
        StoreMachine { store, server, bugs, probe, active: Instant::now() }
    }
}

impl StateMachine for StoreMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let store = &mut *self.store.borrow_mut();
        bugs::expire_sessions(self.bugs, store, self.active);
        self.active = Instant::now();
        // The handlers write no other commands. If there is one, all servers skip it.
        let Ok(command) = decode::<Command>(command) else { return Vec::new() };
        let write = if let Command::Write(write) = &command { Some(write.clone()) } else { None };
        let Effects { opened, ended, executed, reply } = store.apply(index, command);
        self.probe.observe(|| {
            let (by, what) = write.as_ref().map_or((None, 0), |write| (Some(write.by), spec::digest(write)));
            let changed = write
                .as_ref()
                .and_then(|write| Some((write.key.clone(), spec::fingerprint(store.get(&write.key)?))));
            Observation::Applied {
                server: self.server,
                index,
                digest: digest_bytes(&encode(&(&reply, &changed, store.sessions().0))),
                changed,
                opened,
                ended,
                used: by,
                executed: executed.map(|answer| Executed { what, answer }),
                sessions: store.sessions(),
            }
        });
        match reply {
            Outcome::Opened(session) => encode(&session),
            Outcome::Written(status) => encode(&status),
            Outcome::Found(found) => encode(&found),
            Outcome::Scanned(page) => encode(&page),
        }
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        let store = self.store.borrow();
        match decode(query) {
            Ok(Command::Get(key)) => encode(&store.get(&key)),
            Ok(Command::Scan(range)) => encode(&store.scan(&range)),
            // The handlers send no other query.
            _ => Vec::new(),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        let store = self.store.borrow();
        let snapshot = store.snapshot();
        self.probe.observe(|| {
            let (digest, bytes) = (digest_bytes(&store.whole()), snapshot.len());
            Observation::Snapshot { server: self.server, index: store.applied(), digest, bytes }
        });
        snapshot
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let store = &mut *self.store.borrow_mut();
        store.restore(snapshot)?;
        self.probe.observe(|| {
            let digest = digest_bytes(&store.whole());
            Observation::Restored { server: self.server, index: store.applied(), digest }
        });
        Ok(())
    }
}
