//! A server: carries out what [`Paxos`] decides. [`PaxosLog`] is its interface for a service.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use stormglass_base::admission;
use stormglass_base::requests;
use stormglass_base::retry::Backoff;
use stormglass_base::rsm::{Log, ReadProof, Refusal, StateMachine, SubmitError};
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::{LogError, Place};
use stormglass_base::storage::records::WalError;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::sync::mpsc;
use stormglass_sim::task::{JoinSet, spawn};
use stormglass_sim::time::{Instant, sleep, timeout};
use stormglass_sim::{select, sometimes};

use crate::bugs::Bug;
use crate::message::{Accept, Accepted, Ballot, Prepare, Promise, ServerId, Slot, Value};
use crate::protocol::{self, BATCH, Campaign, Paxos, Record};
use crate::replica::Replica;
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Prepare -> Promise;
    Accept -> Accepted;
}

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The addresses of all servers. The server's own is not used.
    pub peers: BTreeMap<ServerId, String>,
    /// The settings of the protocol.
    pub protocol: protocol::Config,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// How often a leader sends heartbeats: several times during a lease.
    pub heartbeat: Duration,
    /// How long a server waits before it tries to lead. The limit doubles with each attempt without success.
    pub backoff: Backoff,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings of server `id`: port 7000, directory `paxos`, a compaction after
    /// 1 MiB, a heartbeat every 100 ms, a back-off of 50 ms up to 1 s.
    pub fn new(id: ServerId, peers: BTreeMap<ServerId, String>) -> Config {
        Config {
            address: ":7000".into(),
            protocol: protocol::Config::new(id, peers.keys().copied().collect()),
            peers,
            directory: "paxos".into(),
            compact_after: 1 << 20,
            heartbeat: Duration::from_millis(100),
            backoff: Backoff { first: Duration::from_millis(50), most: Duration::from_secs(1) },
            probe: Probe::disabled(),
        }
    }
}

/// Runs a server until it fails. It never returns `Ok`. `machine` is the service's state machine in its initial state, and
/// `serve` registers the handlers of the service's requests.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run<'a>(
    config: Config,
    machine: Box<dyn StateMachine>,
    serve: impl FnOnce(&mut Server, &PaxosLog) + 'a,
) -> LocalBoxFuture<'a, Result<(), ServerError>> {
    run_boxed(config, machine, Box::new(serve))
}

/// Registers the request handlers of a service.
type Serve<'a> = Box<dyn FnOnce(&mut Server, &PaxosLog) + 'a>;

/// Not generic, so that the server is compiled once, in this crate.
fn run_boxed(
    config: Config,
    machine: Box<dyn StateMachine>,
    serve: Serve<'_>,
) -> LocalBoxFuture<'_, Result<(), ServerError>> {
    Box::pin(replicate(config, machine, serve))
}

async fn replicate(
    config: Config,
    machine: Box<dyn StateMachine>,
    serve: Serve<'_>,
) -> Result<(), ServerError> {
    let (address, started) = (config.address.clone(), Instant::now());
    let mut server = Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
    admission::answer(&mut server, &config.directory);
    let state = Rc::new(RefCell::new(Paxos::new(config.protocol.clone())));
    let (journal, writer) =
        journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
    config.probe.observe(|| {
        let memory = state.borrow().acceptor.memory().clone();
        let (protocol, servers) = (&config.protocol, config.peers.len());
        Observation::Started { server: protocol.id, servers, lease: protocol.lease, memory }
    });
    let replica = Replica::new(config.protocol.id, machine, config.compact_after, config.probe.clone());
    let (failures, mut failure) = mpsc::unbounded_channel();
    let replica = RefCell::new(replica);
    let running = Rc::new(Running { config, started, state, journal, replica, failures });

    let acceptor = running.clone();
    server.on_maybe(move |_, prepare| acceptor.clone().prepare(prepare));
    let acceptor = running.clone();
    server.on_maybe(move |_, accept| acceptor.clone().accept(accept));
    serve(&mut server, &PaxosLog(running.clone()));
    let mut tasks = JoinSet::new();
    for to in &running.config.protocol.servers {
        tasks.spawn(running.clone().update(*to));
    }
    tasks.spawn(running.clone().lead());
    select! {
        failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
        closed = server.serve() => Err(ServerError::port(&address, closed)),
        Some(error) = failure.recv() => Err(error),
    }
}

/// One server's end of the replicated log. Clones are the same end.
#[derive(Clone)]
pub struct PaxosLog(Rc<Running>);

impl fmt::Debug for PaxosLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PaxosLog(server {})", self.0.config.protocol.id)
    }
}

impl Log for PaxosLog {
    async fn submit(&self, command: Vec<u8>) -> Result<Vec<u8>, SubmitError> {
        let (running, command) = (&self.0, Value::Command(command.into()));
        let Some((slot, accept)) = running.propose(&command) else { return Err(running.not_leading()) };
        let result = running.replica.borrow_mut().result(slot, command);
        running.broadcast(&accept);
        result.await.map_err(|_| match running.has(Bug::RefusesWhenReplaced) {
            true => running.not_leading(),
            // The next leader may still decide on the command.
            false => SubmitError::Unknown,
        })
    }

    async fn read(&self, query: Vec<u8>, proof: ReadProof) -> Result<Vec<u8>, SubmitError> {
        let running = &self.0;
        let by_lease = proof == ReadProof::Lease;
        let answer = running.replica.borrow_mut().read(query, running.now(), by_lease);
        running.proceed();
        let heartbeat = running.state.borrow().heartbeat();
        if let Some(heartbeat) = heartbeat.filter(|_| running.replica.borrow().has_reads()) {
            running.broadcast(&heartbeat);
        }
        answer.await.map_err(|_| running.not_leading())
    }
}

struct Running {
    config: Config,
    started: Instant,
    state: Rc<RefCell<Paxos>>,
    journal: Journal<Record>,
    replica: RefCell<Replica>,
    failures: mpsc::UnboundedSender<ServerError>,
}

impl Running {
    fn id(&self) -> ServerId {
        self.config.protocol.id
    }

    fn has(&self, bug: Bug) -> bool {
        self.config.protocol.bugs.has(bug)
    }

    /// Returns the time by the own clock since the server started.
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Shows the observer something, unless the server has ended: it may run again already.
    fn observe(&self, seen: impl FnOnce() -> Observation) {
        if !self.journal.has_ended() {
            self.config.probe.observe(seen);
        }
    }

    /// Returns the refusal of a request, with the leader if the server knows one.
    fn not_leading(&self) -> SubmitError {
        let (server, at) = (self.id(), self.now());
        let leader = self.state.borrow().acceptor.leased_to(at).filter(|leader| *leader != server);
        self.observe(|| Observation::Redirected { server, at, leader });
        SubmitError::Refused(Refusal::NotLeader(leader))
    }

    /// Does what a change of the state leads to. Every change is followed by this, without waiting in between.
    fn proceed(&self) {
        let (mut state, mut replica) = (self.state.borrow_mut(), self.replica.borrow_mut());
        let has_ended = self.journal.has_ended();
        if has_ended || !state.leads() {
            replica.dismiss_reads();
            if !self.has(Bug::AnswersBySlot) {
                replica.dismiss_callers();
            }
        }
        if has_ended {
            // The server may run again already.
            return;
        }
        if let Err(reason) = replica.execute(&mut state.acceptor) {
            let index = state.acceptor.memory().snapshot.slot_out as usize;
            let source = WalError::Foreign { index, reason };
            let error = LogError::Content { path: self.config.directory.clone(), source };
            // Fails if the server has ended.
            _ = self.failures.send(error.into());
        }
        replica.answer_reads(|since, by_lease| {
            self.has(Bug::ReadsAtOnce) || state.may_read(self.now(), since, by_lease)
        });
        let records = state.acceptor.take_records();
        if !records.is_empty() {
            self.config.probe.observe(|| {
                let (memory, slot_out) = (state.acceptor.memory().clone(), state.acceptor.slot_out());
                Observation::Changed { server: self.id(), memory, slot_out }
            });
            self.journal.append(records);
        }
    }

    /// Answers a server that wants to lead, once the promise is durable.
    async fn prepare(self: Rc<Self>, prepare: Prepare) -> Option<Promise> {
        let (server, at, ballot) = (self.id(), self.now(), prepare.ballot);
        let promise = self.state.borrow_mut().acceptor.prepare(at, &prepare);
        self.proceed();
        let is_granted = matches!(promise, Promise::Granted { .. });
        self.observe(|| Observation::Asked { server, at, ballot, is_granted });
        let durable = self.journal.force(Vec::new());
        let bug = if prepare.ballot.leader == self.id() {
            Bug::PreparesBeforeForce
        } else {
            Bug::AnswersBeforeForce
        };
        if !self.has(bug) {
            durable.await?;
        }
        self.config.probe.observe(|| {
            let promise = promise.clone();
            Observation::Promised { server: self.id(), prepare, promise }
        });
        Some(promise)
    }

    /// Answers a leader, once what it proposes is durable.
    async fn accept(self: Rc<Self>, accept: Accept) -> Option<Accepted> {
        let (ballot, slots) = (accept.ballot, accept.proposals.iter().map(|(slot, _)| *slot).collect());
        let at = self.now();
        let accepted = self.state.borrow_mut().acceptor.accept(at, accept);
        self.proceed();
        if accepted.promised == ballot {
            self.observe(|| Observation::Followed { server: self.id(), at, leader: ballot.leader });
        }
        let durable = self.journal.force(Vec::new());
        if !self.has(Bug::AnswersBeforeForce) {
            durable.await?;
        }
        if accepted.promised == ballot {
            self.config.probe.observe(|| Observation::Accepted { server: self.id(), ballot, slots });
        }
        Some(accepted)
    }

    /// Proposes a command, if this server leads and runs.
    fn propose(&self, command: &Value) -> Option<(Slot, Accept)> {
        let proposal = self.state.borrow_mut().propose(command.clone())?;
        self.config.probe.observe(|| Observation::Submitted { command: command.clone() });
        (!self.journal.has_ended()).then_some(proposal)
    }

    /// Sends the same message to all servers, this one included.
    fn broadcast(self: &Rc<Self>, accept: &Accept) {
        for to in &self.config.protocol.servers {
            drop(spawn(self.clone().send(*to, accept.clone())));
        }
    }

    /// Sends a message to a server, and counts the answer. Returns whether there was one.
    async fn send(self: Rc<Self>, to: ServerId, accept: Accept) -> bool {
        let sent = self.now();
        self.config.probe.observe(|| Observation::Proposed { accept: accept.clone() });
        // One second more for each megabyte of a snapshot, so that no second copy follows too soon.
        let transfer = accept.snapshot.as_ref().map_or(0, |snapshot| snapshot.state.len() as u64);
        let limit = self.config.protocol.lease + Duration::from_micros(transfer);
        let accepted = if to == self.id() {
            self.clone().accept(accept.clone()).await
        } else {
            rpc::call(self.config.peers[&to].as_str(), &accept, limit).await.ok()
        };
        let Some(accepted) = accepted else { return false };
        self.observe(|| Observation::Heard { server: self.id(), ballot: accepted.promised });
        let since = if self.has(Bug::LeasesFromReply) { self.now() } else { sent };
        self.state.borrow_mut().accepted(to, since, &accept, accepted);
        self.proceed();
        true
    }

    /// Sends a server what it lacks, and heartbeats, while this one leads.
    async fn update(self: Rc<Self>, to: ServerId) -> Infallible {
        loop {
            let update = self.state.borrow().update(to);
            let has_more = update.as_ref().is_some_and(|accept| accept.proposals.len() == BATCH);
            let is_answered = match update {
                Some(accept) => self.send_once(to, accept).await,
                None => false,
            };
            let pause = if has_more && is_answered { Duration::ZERO } else { self.config.heartbeat };
            sleep(pause).await;
        }
    }

    /// Sends a message that may be long. Until it is answered or lost, only heartbeats follow.
    async fn send_once(self: &Rc<Self>, to: ServerId, accept: Accept) -> bool {
        let mut sent = spawn(self.clone().send(to, accept));
        loop {
            if let Ok(answered) = timeout(self.config.heartbeat, &mut sent).await {
                return answered.unwrap_or(false);
            }
            let heartbeat = self.state.borrow().heartbeat();
            if let Some(heartbeat) = heartbeat {
                drop(spawn(self.clone().send(to, heartbeat)));
            }
        }
    }

    /// Tries to lead whenever no other server does.
    async fn lead(self: Rc<Self>) -> Infallible {
        let mut known = self.promised();
        loop {
            self.state.borrow_mut().resign_if_alone(self.now());
            self.proceed();
            self.compete(known).await;
            known = self.promised();
            sleep(self.config.heartbeat).await;
        }
    }

    /// Tries to lead until this or another server does. The back-off lets one of several servers finish its attempt; so does a
    /// pause if another one has begun a ballot that is higher than `known`.
    async fn compete(self: &Rc<Self>, mut known: Ballot) {
        let may_campaign = || self.state.borrow().may_campaign(self.now());
        let mut tries = 0;
        while may_campaign() {
            tries += 1;
            if !self.has(Bug::RetriesAtOnce) {
                sleep(self.config.backoff.draw(tries)).await;
                while self.promised() != known && self.promised().leader != self.id() {
                    known = self.promised();
                    sleep(self.config.heartbeat).await;
                }
            }
            if may_campaign() {
                self.campaign().await;
            }
        }
    }

    /// Returns the ballot that the own acceptor has promised.
    fn promised(&self) -> Ballot {
        self.state.borrow().acceptor.memory().promised
    }

    /// Asks all servers for promises until a majority has given them, or another server has a higher ballot.
    async fn campaign(self: &Rc<Self>) {
        let prepare = self.state.borrow_mut().campaign();
        let Some(own) = self.clone().prepare(prepare).await else { return };
        self.config.probe.observe(|| Observation::Prepared { ballot: prepare.ballot });
        let others = self.config.peers.iter().filter(|(to, _)| **to != self.id());
        let mut answers: FuturesUnordered<_> = others
            .map(|(to, address)| async move {
                (*to, rpc::call(address.as_str(), &prepare, self.config.protocol.lease).await.ok())
            })
            .collect();
        let mut answer = Some((self.id(), Some(own)));
        while let Some((from, promise)) = answer {
            if let Some(promise) = promise {
                if let Promise::Refused(ballot) = promise {
                    self.observe(|| Observation::Heard { server: self.id(), ballot });
                }
                let campaign = self.state.borrow_mut().promised(self.now(), from, prepare.ballot, promise);
                self.proceed();
                match campaign {
                    Campaign::Open => {}
                    Campaign::Lost => return,
                    Campaign::Won(accept) => {
                        sometimes!(
                            accept.proposals.iter().any(|(_, value)| *value == Value::Noop),
                            "paxos: a new leader fills a gap"
                        );
                        return self.broadcast(&accept);
                    }
                }
            }
            answer = answers.next().await;
        }
    }
}
