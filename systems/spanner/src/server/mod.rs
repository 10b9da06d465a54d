//! A server of a group: keeps the lease while it leads the log, and answers reads. `commit.rs` has two-phase commit.

mod commit;
mod config;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::retry::Retry;
use stormglass_base::rsm::{self, Log, Reply, StateMachine, decode, encode};
use stormglass_paxos as paxos;
use stormglass_paxos::PaxosLog;
use stormglass_paxos::server::ServerError;
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::{Notify, oneshot};
use stormglass_sim::time::sleep;
use stormglass_sim::{select, sometimes};

use crate::bugs::Bug;
use crate::message::{
    Abort, Commit, Decision, Locked, OldestInDoubt, Op, Prepare, Prepared, Read, SnapshotRead, Timestamp,
};
use crate::protocol::{Command, Group, Interval, Leader, nanos};
use crate::spec::Observation;
use crate::truetime::TrueTime;

pub use config::Config;

requests! {
    Read -> Reply<Option<Locked>>;
    Prepare -> Reply<()>, as "PrepareTransaction";
    Commit -> Reply<Option<Decision>>;
    Prepared -> Reply<Decision>;
    Abort -> Reply<()>;
    OldestInDoubt -> Reply<Timestamp>;
    SnapshotRead -> Reply<Vec<Vec<i64>>>;
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let replica = Rc::new(Replica::new(config));
        let (ready, started) = oneshot::channel();
        let serving = replica.clone();
        let serve = move |server: &mut rpc::Server, log: &PaxosLog| {
            let running = Rc::new(Server { replica: serving, log: log.clone(), leaders: RefCell::default() });
            running.serve(server);
            // Received below, as long as the server runs.
            _ = ready.send(running);
        };
        let log = paxos::server::run(replica.config.paxos.clone(), Box::new(Machine(replica.clone())), serve);
        let lead = async {
            match started.await {
                Ok(server) => select! {
                    never = server.clone().lead() => never,
                    never = server.forget() => never,
                },
                Err(_) => pending().await,
            }
        };
        let ended = select! {
            ended = log => ended,
            never = lead => match never {},
        };
        replica.resign();
        ended
    })
}

/// The state of a server.
struct Replica {
    config: Config,
    truetime: TrueTime,
    state: RefCell<State>,
    /// Wakes all tasks that wait for a change of the state.
    changed: Notify,
}

struct State {
    group: Group,
    /// The random id with which the server asks for leases.
    holder: u64,
    /// Set while the lease has this holder.
    leader: Option<Leader>,
}

impl Replica {
    fn new(config: Config) -> Replica {
        let state = State { group: Group::new(config.bugs), holder: random_u64(), leader: None };
        let truetime = TrueTime { uncertainty: config.uncertainty };
        Replica { config, truetime, state: RefCell::new(state), changed: Notify::new() }
    }

    /// Changes the replicated state, and follows that.
    fn change<T>(&self, change: impl FnOnce(&mut Group) -> T) -> T {
        let result = change(&mut self.state.borrow_mut().group);
        self.follow();
        result
    }

    /// Follows a change of the replicated state.
    fn follow(&self) {
        let state = &mut *self.state.borrow_mut();
        let lease = state.group.lease();
        // The server may have missed the lease of another one between two of its own.
        let is_same = |leader: &Leader| leader.term() == lease.term;
        if lease.holder != state.holder {
            state.leader = None;
        } else if !state.leader.as_ref().is_some_and(is_same) {
            let has_prepared = !state.group.prepared().is_empty();
            sometimes!(has_prepared, "spanner: a new leader finds prepared transactions");
            state.leader = Some(Leader::new(&state.group, self.config.max_age, self.config.bugs));
        }
        if let Some(leader) = &state.leader {
            self.config.probe.observe(|| {
                let prepared = state.group.prepared().iter();
                let lost = prepared.filter(|(tid, in_doubt)| !leader.keeps(**tid, &in_doubt.part));
                Observation::Keeps { group: self.config.group, lost: lost.map(|(tid, _)| *tid).collect() }
            });
        }
        // Some wait for the beginning of the lease or for a later end, and some for a leader that was replaced.
        self.changed.notify_waiters();
    }

    /// Gives up the lease. The server may get another one after its end.
    fn resign(&self) {
        let state = &mut *self.state.borrow_mut();
        (state.holder, state.leader) = (random_u64(), None);
        self.changed.notify_waiters();
    }

    /// Reports a command that was executed, and what it has changed.
    fn observe(&self, index: u64, command: Command, has_effect: bool) {
        let (group, probe, state) = (self.config.group, &self.config.probe, &self.state.borrow().group);
        let (lease, prepared) = (state.lease(), state.prepared().len());
        probe.observe(|| Observation::Executed { group, index, has_effect, lease, prepared });
        if has_effect {
            probe.observe(|| Observation::Applied { group, index, lease, command });
        }
    }
}

/// The replicated state machine.
struct Machine(Rc<Replica>);

impl StateMachine for Machine {
    fn apply(&mut self, index: u64, _: u64, command: &[u8]) -> Vec<u8> {
        // Servers write no other commands. If there is one, all skip it.
        let Ok(command) = decode::<Command>(command) else { return Vec::new() };
        let has_effect = self.0.change(|group| group.apply(index, &command));
        self.0.observe(index, command, has_effect);
        encode(&has_effect)
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.0.state.borrow().group)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        decode(snapshot).map(|group| self.0.change(|state| state.restore(group)))
    }
}

/// A running server.
struct Server {
    replica: Rc<Replica>,
    log: PaxosLog,
    /// The addresses of the leaders of other groups, as far as they are known.
    leaders: RefCell<BTreeMap<u32, String>>,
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
            Read => read,
            Prepare => prepare,
            Commit => commit,
            Prepared => vote,
            Abort => abort,
            OldestInDoubt => oldest_in_doubt,
            SnapshotRead => read_snapshot,
        }
    }

    /// Returns the reply of a server that does not lead.
    fn elsewhere<T>(&self) -> Reply<T> {
        let leader = self.replica.state.borrow().group.lease().server;
        Reply::Elsewhere(self.replica.config.paxos.peers.get(&leader).cloned())
    }

    /// Returns the term in which this server has the lease, as far as it knows.
    fn term(&self) -> Option<u64> {
        self.replica.state.borrow().leader.as_ref().map(Leader::term)
    }

    /// Calls `step` after each change, until it returns a value: only while the lease certainly lasts. Returns `None` when the
    /// term is over.
    async fn during<T>(
        self: &Rc<Self>,
        term: u64,
        mut step: impl FnMut(Interval, &mut Leader, &Group) -> Option<T>,
    ) -> Option<T> {
        let Replica { config, truetime, state, changed } = &*self.replica;
        loop {
            let change = changed.notified();
            let done = {
                let State { group, leader, .. } = &mut *state.borrow_mut();
                let leader = leader.as_mut().filter(|leader| leader.term() == term)?;
                let now = truetime.now();
                let is_held = group.lease().is_held(now, config.bugs);
                let done = if is_held { step(now, leader, group) } else { None };
                let (wounded, has_changed) = leader.take_changes();
                wounded.into_iter().for_each(|(coordinator, tid)| self.wound(coordinator, tid));
                if has_changed {
                    changed.notify_waiters();
                }
                done
            };
            if done.is_some() {
                config.probe.observe(|| Observation::Acted { group: config.group, term });
                return done;
            }
            change.await;
        }
    }

    /// Asks for the lease, and extends it, whenever this server leads the log.
    async fn lead(self: Rc<Self>) -> Infallible {
        let Replica { config, truetime, .. } = &*self.replica;
        let mut recovered = None;
        loop {
            let command = self.renewal(truetime.now());
            // Refused at once unless the server leads the log.
            _ = self.log.submit(encode(&command)).await;
            let term = self.term();
            if term.is_some() && term != recovered {
                recovered = term;
                self.recover();
            }
            let (now, from) = (truetime.now(), self.replica.state.borrow().group.lease().from);
            select! {
                // A leader begins when the lease before its own has ended.
                () = truetime.passes(from), if term.is_some() && now.earliest <= from => {}
                () = sleep(config.lease / 4) => {}
            }
        }
    }

    /// Returns the command that extends the lease, or asks for one.
    fn renewal(&self, now: Interval) -> Command {
        let Replica { config, state, .. } = &*self.replica;
        let State { group, holder, leader } = &mut *state.borrow_mut();
        let is_held = group.lease().is_held(now, config.bugs);
        let mut leader = leader.as_mut().filter(|_| is_held);
        let closed = leader.as_mut().map_or(0, |leader| leader.tick(now));
        if let Some(leader) = leader {
            let (known, open) = leader.transactions();
            config.probe.observe(|| Observation::Works { group: config.group, known, open });
        }
        let until = now.latest.saturating_add(nanos(config.lease));
        Command::Lease { holder: *holder, server: config.paxos.protocol.id, until, closed }
    }

    /// Locks a key for a transaction, and reads it.
    async fn read(self: &Rc<Self>, Read { tid, term, key }: Read) -> Option<Option<Locked>> {
        let own = self.term()?;
        if term.is_some_and(|term| term != own) {
            // The leader before this one had its locks.
            return Some(None);
        }
        let op = [Op::Read { key }];
        self.during(own, |now, leader, group| {
            let may_read = group.decision(tid).is_none() && leader.lock(now, tid, &op)?;
            Some(may_read.then(|| Locked { term: own, found: group.read(op[0].key(), Timestamp::MAX).0 }))
        })
        .await
    }

    /// Reads lists as they were at a time: at once if this server knows that they will not change, otherwise at the leader.
    async fn read_snapshot(
        self: &Rc<Self>,
        SnapshotRead { keys, at }: SnapshotRead,
    ) -> Option<Vec<Vec<i64>>> {
        let Replica { config, truetime, state, .. } = &*self.replica;
        let is_safe = state.borrow().group.is_safe(&keys, at) || config.bugs.has(Bug::TrustsAnyReplica);
        let term = self.term();
        sometimes!(is_safe && term.is_none(), "spanner: a follower answers a read");
        if !is_safe {
            // The clock of the client may be ahead by this much.
            let ahead = 2 * nanos(config.uncertainty);
            if at > truetime.now().latest.saturating_add(ahead) {
                return None;
            }
            self.during(term?, |_, leader, group| leader.close(&keys, at, group.lease().until)).await?;
        }
        let read = |key: &String| state.borrow().group.read(key, at);
        let (found, timestamps): (Vec<_>, Vec<_>) = keys.iter().map(read).unzip();
        for (key, found) in keys.iter().zip(&found) {
            config.probe.observe(|| Observation::Read { at, key: key.clone(), found: found.clone() });
        }
        if !config.bugs.has(Bug::ShowsTheFuture) {
            // The commit wait of what it has found may not be over.
            for timestamp in timestamps {
                truetime.passes(timestamp).await;
            }
        }
        Some(found)
    }

    /// Sends a request to the leader of another group until it is answered, or `patience` ends.
    async fn ask<T, R: Request<Reply = Reply<T>>>(
        &self,
        group: u32,
        request: &R,
        patience: Option<Duration>,
    ) -> Option<T> {
        let servers = self.replica.config.groups.get(group as usize)?.clone();
        let known = self.leaders.borrow().get(&group).cloned();
        let mut client = rsm::Client::new(servers).starting_at(known);
        // The answer may have to wait for locks, and a silent leader is not replaced before the end of its lease.
        let reply = self.replica.config.lease.max(4 * self.replica.config.uncertainty);
        let answer = client.read(request, Retry { reply, patience, ..Retry::default() }).await;
        self.leaders.borrow_mut().insert(group, client.target().to_owned());
        answer
    }
}
