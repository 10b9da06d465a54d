//! The server of a participant: carries out what [`protocol::Participant`](crate::protocol::Participant) decides.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_base::{identity, requests};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::oneshot;
use stormglass_sim::time::sleep;
use stormglass_sim::{reachable, select};

use crate::bugs::{Bug, Bugs};
use crate::message::{Decide, Decision, Exec, Executed, Inquire, Prepare, Tid, Vote};
use crate::protocol::{Effects, Participant, ParticipantRecord};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Exec -> Executed;
    Prepare -> Vote;
    Decide -> ();
}

/// The configuration of a participant.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the participants, which the observer needs.
    pub index: u32,
    /// The addresses of all coordinators, in the order of their indices. Steps of others are refused.
    pub coordinators: Vec<String>,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// How often the coordinators of unfinished transactions are asked for their decision.
    pub inquire_every: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `twopc`, a compaction after 1 MiB, questions every second.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            coordinators: Vec::new(),
            directory: "twopc".into(),
            compact_after: 1 << 20,
            inquire_every: Duration::from_secs(1),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a participant until it fails. It never returns `Ok`. With an empty directory it starts as a new server, even if
/// it has lost its data. [`run_participant`](crate::admission::run_participant) guards against that.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        identity::answer(&mut server, &config.directory);
        let state = Rc::new(RefCell::new(Participant::new(random_u64(), config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        config.probe.observe(|| {
            let (state, participant) = (state.borrow(), config.index);
            Observation::Started {
                participant,
                lists: state.lists().clone(),
                in_doubt: state.in_doubt().collect(),
            }
        });
        let participant = Rc::new(Running {
            config,
            state,
            journal,
            waiting: RefCell::default(),
            has_ended: Cell::new(false),
        });
        let running = participant.clone();
        server.on_maybe(move |_, exec| running.clone().exec(exec));
        let running = participant.clone();
        server.on_maybe(move |_, prepare| running.clone().prepare(prepare));
        let running = participant.clone();
        server.on_maybe(move |_, Decide { tid, decision }| running.clone().decide(tid, decision));
        let ended = participant.clone();
        let result = select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = participant.inquire() => match never {},
        };
        ended.has_ended.set(true);
        result
    })
}

/// The first call with a step, and its resends.
type Waiting = Vec<oneshot::Sender<Executed>>;

struct Running {
    config: Config,
    state: Rc<RefCell<Participant>>,
    journal: Journal<ParticipantRecord>,
    /// The calls that wait for a lock, by transaction and step.
    waiting: RefCell<BTreeMap<(Tid, u32), Waiting>>,
    /// Whether this server has ended, because its log or its port has failed. What still waits to be handled must then change
    /// nothing: the server may have started again, with the data of its log.
    has_ended: Cell<bool>,
}

impl Running {
    /// Executes a step. The reply waits for the lock.
    fn exec(self: Rc<Self>, exec: Exec) -> impl Future<Output = Option<Executed>> {
        let (reply, replied) = oneshot::channel();
        if (exec.tid.coordinator as usize) < self.config.coordinators.len() {
            self.waiting.borrow_mut().entry((exec.tid, exec.step)).or_default().push(reply);
            let effects = self.state.borrow_mut().exec(exec);
            self.carry_out(effects);
        } else {
            // This coordinator could not be asked for its decision, and the lock might never become free.
            _ = reply.send(Executed::Refused);
        }
        async move { replied.await.ok() }
    }

    async fn prepare(self: Rc<Self>, prepare: Prepare) -> Option<Vote> {
        if self.has_ended.get() {
            return None;
        }
        let (participant, tid) = (self.config.index, prepare.tid);
        let promise = self.state.borrow_mut().prepare(prepare);
        let vote = promise.vote;
        self.config.probe.observe(|| Observation::Prepared { participant, tid, vote });
        let durable = (vote == Vote::Yes).then(|| self.journal.force(promise.record.into_iter().collect()));
        self.carry_out(promise.effects);
        if let Some(durable) = durable
            && !self.config.bugs.has(Bug::VotesBeforeForce)
        {
            durable.await?;
        }
        self.config.probe.observe(|| Observation::Voted { participant, tid, vote });
        Some(vote)
    }

    /// Ends a transaction. The acknowledgement of a commit waits until it is durable, also that of a resend.
    async fn decide(self: Rc<Self>, tid: Tid, decision: Decision) -> Option<()> {
        if self.has_ended.get() {
            return None;
        }
        let mut effects = self.state.borrow_mut().decide(tid, decision);
        let record = effects.record.take().into_iter().collect();
        if decision == Decision::Abort {
            self.journal.append(record);
            self.carry_out(effects);
            return None;
        }
        let durable = self.journal.force(record);
        self.carry_out(effects);
        if !self.config.bugs.has(Bug::AcknowledgesBeforeForce) {
            durable.await?;
        }
        Some(())
    }

    /// Sends the replies. Records are written before, by [`decide`](Running::decide).
    fn carry_out(&self, effects: Effects) {
        let (participant, probe) = (self.config.index, &self.config.probe);
        for (tid, decision) in effects.ended {
            probe.observe(|| Observation::Ended { participant, tid, decision });
        }
        for (tid, op) in effects.executed {
            probe.observe(|| Observation::Executed { participant, tid, op });
        }
        for (step, reply) in effects.replies {
            for waiting in self.waiting.borrow_mut().remove(&step).unwrap_or_default() {
                // Fails if the coordinator no longer waits.
                _ = waiting.send(reply.clone());
            }
        }
    }

    /// Asks the coordinators of unfinished transactions for their decisions, again and again (termination protocol).
    async fn inquire(self: Rc<Self>) -> Infallible {
        loop {
            sleep(self.config.inquire_every).await;
            let unresolved = self.state.borrow_mut().unresolved();
            if self.config.bugs.has(Bug::NeverInquires) {
                continue;
            }
            join_all(unresolved.into_iter().map(|tid| self.clone().resolve(tid))).await;
        }
    }

    /// Asks for one decision. If the coordinator is silent, a transaction is aborted here that has made no promise.
    async fn resolve(self: Rc<Self>, tid: Tid) {
        let Some(coordinator) = self.config.coordinators.get(tid.coordinator as usize) else { return };
        match rpc::call(coordinator.as_str(), &Inquire { tid }, self.config.inquire_every).await {
            Ok(None) => {}
            Ok(Some(decision)) => {
                reachable!("twopc: a participant asked for a decision");
                _ = self.decide(tid, decision).await;
            }
            Err(_) => {
                let effects = self.state.borrow_mut().give_up(tid);
                self.carry_out(effects);
            }
        }
    }
}
