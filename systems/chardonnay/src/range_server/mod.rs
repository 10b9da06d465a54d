//! A server of a range: keeps the lease while it leads the log, gives locks, and answers reads. `commit.rs` has two-phase commit.

mod commit;
mod config;
mod table;

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::rsm::{Log, Reply, StateMachine, SubmitError, decode, encode};
use stormglass_paxos as paxos;
use stormglass_paxos::PaxosLog;
use stormglass_sim::net::rpc;
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::{Notify, mpsc, oneshot};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{select, sometimes};

use crate::bugs::Bug;
use crate::epoch_service::Epochs;
use crate::message::{Epoch, Finish, Lock, Locked, Prepare, SnapshotRead};
use crate::protocol::{Command, Leader, Range};
use crate::spec::Observation;

pub use config::Config;
pub use stormglass_base::server_error::ServerError;

requests! {
    Lock -> Reply<Option<Locked>>;
    Prepare -> Reply<Option<Epoch>>, as "PrepareTransaction";
    Finish -> Reply<()>;
    SnapshotRead -> Reply<Vec<Vec<i64>>>;
}

/// How often a server tries to lead that does not.
const RETRY: Duration = Duration::from_millis(100);

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let (failures, mut failure) = mpsc::unbounded_channel();
        let replica = Rc::new(Replica::new(config, failures));
        let (ready, started) = oneshot::channel();
        let serving = replica.clone();
        let serve = move |server: &mut rpc::Server, log: &PaxosLog| {
            let running = Rc::new(Server { replica: serving, log: log.clone() });
            running.serve(server);
            // Received below, as long as the server runs.
            _ = ready.send(running);
        };
        let log = paxos::server::run(replica.config.paxos.clone(), Box::new(Machine(replica.clone())), serve);
        let lead = async {
            match started.await {
                Ok(server) => select! {
                    never = server.lead() => match never {},
                    failed = replica.evict() => failed,
                },
                Err(_) => pending().await,
            }
        };
        let ended = select! {
            ended = log => ended,
            failed = lead => Err(failed),
            Some(failed) = failure.recv() => Err(failed),
        };
        replica.resign();
        ended
    })
}

/// The state of a server.
struct Replica {
    config: Config,
    epochs: Epochs,
    state: RefCell<State>,
    /// Wakes all tasks that wait for a change of the state.
    changed: Notify,
    failures: mpsc::UnboundedSender<ServerError>,
}

struct State {
    range: Range,
    /// The random id with which the server asks for leases.
    holder: u64,
    /// The latest epoch that the server knows.
    epoch: Epoch,
    /// Set while the lease has this holder.
    leader: Option<Leader>,
}

impl Replica {
    fn new(config: Config, failures: mpsc::UnboundedSender<ServerError>) -> Replica {
        let state = State { range: Range::default(), holder: random_u64(), epoch: 0, leader: None };
        let epochs = Epochs::new(config.epochs.clone(), config.bugs, config.probe.clone());
        Replica { config, epochs, state: RefCell::new(state), changed: Notify::new(), failures }
    }

    /// Changes the replicated state, and follows that.
    fn change<T>(&self, change: impl FnOnce(&mut Range) -> T) -> T {
        let result = change(&mut self.state.borrow_mut().range);
        self.follow();
        result
    }

    /// Follows a change of the replicated state.
    fn follow(&self) {
        let state = &mut *self.state.borrow_mut();
        let lease = state.range.lease();
        // The server may have missed the lease of another one between two of its own.
        let is_same = |leader: &Leader| leader.term() == lease.term;
        if lease.holder != state.holder {
            state.leader = None;
        } else if !state.leader.as_ref().is_some_and(is_same) {
            let has_prepared = !state.range.prepared().is_empty();
            sometimes!(has_prepared, "chardonnay: a new leader finds prepared transactions");
            state.leader = Some(Leader::new(&state.range, state.epoch, self.config.bugs));
            self.config.probe.observe(|| Observation::Leads { range: self.config.range, term: lease.term });
        }
        if let Some(leader) = &state.leader {
            self.config.probe.observe(|| {
                let prepared = state.range.prepared().iter();
                let lost = prepared.filter(|(tid, part)| !leader.keeps(**tid, part)).map(|(tid, _)| *tid);
                Observation::Keeps { range: self.config.range, lost: lost.collect() }
            });
        }
        // Some wait for the beginning of the lease or for a later end, and some for a leader that was replaced.
        self.changed.notify_waiters();
    }

    /// Gives up the lease, if the server has it. It may get another one after the end of this one.
    fn resign(&self) {
        let state = &mut *self.state.borrow_mut();
        if state.leader.take().is_some() {
            state.holder = random_u64();
        }
        self.changed.notify_waiters();
    }

    /// Reports a command that was executed, and what it has changed.
    fn observe(&self, index: u64, command: Command, has_effect: bool) {
        let (range, probe, state) = (self.config.range, &self.config.probe, &self.state.borrow().range);
        let (lease, prepared) = (state.lease(), state.prepared().len());
        probe.observe(|| Observation::Executed { range, index, has_effect, lease, prepared });
        if has_effect {
            probe.observe(|| Observation::Applied { range, index, command });
        }
    }
}

/// The replicated state machine.
struct Machine(Rc<Replica>);

impl StateMachine for Machine {
    fn apply(&mut self, index: u64, _: u64, command: &[u8]) -> Vec<u8> {
        // Servers write no other commands. If there is one, all skip it.
        let Ok(command) = decode::<Command>(command) else { return Vec::new() };
        let has_effect = self.0.change(|range| range.apply(index, &command));
        self.0.observe(index, command, has_effect);
        encode(&has_effect)
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.0.state.borrow().range)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        decode(snapshot).map(|range| self.0.change(|state| state.restore(range)))
    }
}

/// A running server.
struct Server {
    replica: Rc<Replica>,
    log: PaxosLog,
}

impl Server {
    fn serve(self: &Rc<Self>, server: &mut rpc::Server) {
        macro_rules! handle {
            ($($request:ident => $method:ident,)+) => { $(
                let running = self.clone();
                server.on(move |_, request: $request| {
                    let running = running.clone();
                    async move {
                        let answer = running.$method(request).await;
                        answer.map_or_else(|| running.elsewhere(), Reply::Done)
                    }
                });
            )+ };
        }
        handle! {
            Lock => lock,
            Prepare => prepare,
            Finish => finish,
            SnapshotRead => read_snapshot,
        }
    }

    /// Returns the reply of a server that does not lead.
    fn elsewhere<T>(&self) -> Reply<T> {
        let leader = self.replica.state.borrow().range.lease().server;
        Reply::Elsewhere(self.replica.config.paxos.peers.get(&leader).cloned())
    }

    /// Returns the term in which this server has the lease, as far as it knows.
    fn term(&self) -> Option<u64> {
        self.replica.state.borrow().leader.as_ref().map(Leader::term)
    }

    /// Calls `step` after each change, until it returns a value, once the lease has begun. Returns `None` when the term is over.
    async fn during<T>(
        &self,
        term: u64,
        mut step: impl FnMut(&mut Leader, &Range) -> Option<T>,
    ) -> Option<T> {
        let Replica { config, state, changed, .. } = &*self.replica;
        loop {
            let change = changed.notified();
            let done = {
                let State { range, leader, .. } = &mut *state.borrow_mut();
                let leader = leader.as_mut().filter(|leader| leader.term() == term)?;
                let done = if leader.has_begun() { step(leader, range) } else { None };
                if leader.take_change() {
                    changed.notify_waiters();
                }
                done.map(|done| (done, range.lease().from))
            };
            if let Some((done, from)) = done {
                config.probe.observe(|| Observation::Acted { range: config.range, from });
                return Some(done);
            }
            change.await;
        }
    }

    /// Asks for the lease, and extends it, whenever this server leads the log.
    async fn lead(self: &Rc<Self>) -> Infallible {
        let Replica { config, epochs, state, .. } = &*self.replica;
        loop {
            let command = {
                let State { holder, epoch, .. } = &*state.borrow();
                let until = epoch + config.lease;
                Command::Lease { holder: *holder, server: config.paxos.protocol.id, until }
            };
            // Refused at once unless the server leads the log.
            let submitted = self.log.submit(encode(&command)).await;
            let next = state.borrow().leader.as_ref().map(|leader| leader.next_renewal(config.lease));
            let Some(next) = next.filter(|_| submitted.is_ok()) else {
                self.replica.resign();
                sleep(RETRY).await;
                if submitted == Err(SubmitError::Unknown) {
                    // It may have been granted. Another one until the same epoch would be of no use.
                    let epoch = epochs.read(0).await;
                    self.learn(epoch);
                }
                continue;
            };
            let epoch = epochs.read(next).await;
            self.learn(epoch);
        }
    }

    /// Learns that an epoch has begun, and ends transactions whose clients have failed.
    fn learn(self: &Rc<Self>, epoch: Epoch) {
        let Replica { config, state, .. } = &*self.replica;
        let state = &mut *state.borrow_mut();
        state.epoch = state.epoch.max(epoch);
        let Some(leader) = &mut state.leader else { return };
        leader.learn(epoch);
        for tid in leader.overdue(config.max_age) {
            drop(spawn(self.clone().resolve(tid)));
        }
    }

    /// Gives a transaction locks, and reads the keys. What is on disk is read while it has the locks, so the client should have
    /// read it before.
    async fn lock(self: &Rc<Self>, Lock { tid, keys, may_wait }: Lock) -> Option<Option<Locked>> {
        let term = self.term()?;
        if !self.during(term, |leader, _| leader.lock(tid, &keys, may_wait)).await? {
            return Some(None);
        }
        let keys: Vec<String> = keys.into_iter().map(|(key, _)| key).collect();
        let found = self.replica.read(&keys, Epoch::MAX).await?;
        Some(Some(Locked { term, found }))
    }

    /// Reads lists as they were before an epoch. Waits for the transactions that may still change that.
    async fn read_snapshot(
        self: &Rc<Self>,
        SnapshotRead { keys, before }: SnapshotRead,
    ) -> Option<Vec<Vec<i64>>> {
        let (term, mut writers) = (self.term()?, None);
        self.learn(before);
        self.during(term, |leader, range| {
            let writers = writers.get_or_insert_with(|| leader.writers(&keys));
            sometimes!(!writers.is_empty(), "chardonnay: a snapshot read waits for a writer");
            // Transactions of the next leader commit at the end of this lease, or later.
            (before <= range.lease().until && leader.have_ended(writers)).then_some(())
        })
        .await?;
        let end = if self.replica.config.bugs.has(Bug::ShowsThePresent) { before + 1 } else { before };
        let found = self.replica.read(&keys, end).await?;
        for (key, found) in keys.iter().zip(&found) {
            self.replica.config.probe.observe(|| Observation::Read {
                before,
                key: key.clone(),
                found: found.clone(),
            });
        }
        Some(found)
    }
}
