//! The server of a coordinator: executes transactions at the participants, collects the votes and delivers decisions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::retry::{self, Retry};
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_base::{identity, requests};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::task::spawn;
use stormglass_sim::time::system_now;
use stormglass_sim::{reachable, select};

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Decide, Decision, Ending, Exec, Executed, Inquire, Op, Outcome, Prepare, Tid, Transact, Vote,
};
use crate::protocol::{Admission, Coordinator, CoordinatorRecord, participant_of};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Transact -> Outcome;
    Inquire -> Option<Decision>;
}

/// The configuration of a coordinator.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the coordinators.
    pub index: u32,
    /// The addresses of all participants, in the same order at every coordinator. A key belongs to one of them.
    pub participants: Vec<String>,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// The time for one step or one vote, after which the transaction is aborted.
    pub patience: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `twopc`, a compaction after 1 MiB, 5 s for a step.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            participants: Vec::new(),
            directory: "twopc".into(),
            compact_after: 1 << 20,
            patience: Duration::from_secs(5),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a coordinator until it fails. It never returns `Ok`. With an empty directory it starts as a new server, even if
/// it has lost its data. [`run_coordinator`](crate::admission::run_coordinator) guards against that.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        identity::answer(&mut server, &config.directory);
        let state = Rc::new(RefCell::new(Coordinator::new(config.index, config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        let coordinator = Rc::new(Running { config, state, journal });
        for (tid, participants) in coordinator.state.borrow().unacknowledged() {
            reachable!("twopc: a restarted coordinator delivers a commit");
            // It may have crashed before it could announce the decision.
            coordinator.config.probe.observe(|| Observation::Decided { tid, decision: Decision::Commit });
            coordinator.deliver(tid, participants);
        }
        let running = coordinator.clone();
        server.on_maybe(move |_, request| running.clone().transact(request));
        let running = coordinator.clone();
        server.on(move |_, Inquire { tid }| {
            let decision = running.inquire(tid);
            async move { decision }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
        }
    })
}

/// The participants that have executed steps of a transaction, each with its `boot`.
type Boots = BTreeMap<u32, u64>;

struct Running {
    config: Config,
    state: Rc<RefCell<Coordinator>>,
    journal: Journal<CoordinatorRecord>,
}

impl Running {
    async fn transact(self: Rc<Self>, request: Transact) -> Option<Outcome> {
        let now = system_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let now = u64::try_from(now.as_nanos()).unwrap_or_default();
        let admission = self.state.borrow_mut().admit(&request, now);
        let ending = match admission {
            Admission::Known(ending) => ending,
            Admission::Late => return None,
            Admission::Run(tid) => {
                let mut boots = Boots::new();
                let executed = self.execute(tid, &request.ops, &mut boots).await;
                let votes =
                    if executed.is_some() { self.prepare(tid, &boots).await } else { BTreeMap::new() };
                let can_commit = votes.len() == boots.len() && votes.values().all(|vote| *vote != Vote::No);
                match executed {
                    Some(reads) if can_commit => self.commit(tid, &votes, reads).await?,
                    _ => {
                        let may_wait =
                            |participant: &&u32| matches!(votes.get(participant), None | Some(Vote::Yes));
                        self.abort(tid, boots.keys().filter(may_wait))
                    }
                }
            }
        };
        Some(Outcome { epoch: self.state.borrow().epoch(), ending })
    }

    /// Executes the steps one after the other, and returns the lists that were read; `None` if one was refused, or not
    /// executed in time.
    async fn execute(&self, tid: Tid, ops: &[Op], boots: &mut Boots) -> Option<Vec<Vec<i64>>> {
        let mut reads = Vec::new();
        for (step, op) in (0..).zip(ops) {
            let participant = participant_of(op.key(), self.config.participants.len());
            let exec = Exec { tid, step, op: op.clone(), oldest: self.state.borrow().oldest() };
            // It may execute the step although no reply arrives.
            let first = *boots.entry(participant).or_insert(0);
            let update = |exec: &mut Exec| exec.oldest = self.state.borrow().oldest();
            let reply = retry::call(self.address(participant), exec, self.retry(), update).await;
            let Ok(Executed::Done { boot, found }) = reply else { return None };
            if first != 0 && first != boot {
                // It has lost the earlier steps.
                return None;
            }
            boots.insert(participant, boot);
            if !op.writes() {
                reads.push(found);
            }
        }
        Some(reads)
    }

    /// Collects the votes, until all have arrived or time is up.
    async fn prepare(&self, tid: Tid, boots: &Boots) -> BTreeMap<u32, Vote> {
        let vote = async |(participant, boot): (&u32, &u64)| {
            let prepare = Prepare { tid, boot: *boot };
            let vote = retry::call(self.address(*participant), prepare, self.retry(), |_| ()).await;
            let silence = self.config.bugs.has(Bug::CountsSilenceAsYes).then_some(Vote::Yes);
            Some((*participant, vote.ok().or(silence)?))
        };
        join_all(boots.iter().map(vote)).await.into_iter().flatten().collect()
    }

    /// Commits a transaction: this is the case as soon as the record is durable. Returns `None` if the log has failed.
    async fn commit(
        self: &Rc<Self>,
        tid: Tid,
        votes: &BTreeMap<u32, Vote>,
        reads: Vec<Vec<i64>>,
    ) -> Option<Ending> {
        let promised = votes.iter().filter(|(_, vote)| **vote == Vote::Yes);
        let participants: BTreeSet<u32> = promised.map(|(participant, _)| *participant).collect();
        let decided = || Observation::Decided { tid, decision: Decision::Commit };
        let record = self.state.borrow_mut().commit(tid, participants.clone());
        if let Some(record) = record {
            let durable = self.journal.force(vec![record]);
            if self.config.bugs.has(Bug::CommitsBeforeForce) {
                self.config.probe.observe(decided);
                self.deliver(tid, participants.clone());
            }
            durable.await?;
        } else if self.journal.has_ended() {
            // The server may run again already, and have told a participant that the transaction is aborted.
            return None;
        }
        self.config.probe.observe(decided);
        let ending = self.state.borrow_mut().committed(tid, reads);
        self.deliver(tid, participants);
        Some(ending)
    }

    /// Aborts a transaction, and says so once to the participants that may wait for it. One that does not hear of it
    /// will ask.
    fn abort<'a>(&self, tid: Tid, participants: impl Iterator<Item = &'a u32>) -> Ending {
        let decision = Decision::Abort;
        self.config.probe.observe(|| Observation::Decided { tid, decision });
        for participant in participants {
            let (address, limit) = (self.address(*participant).to_owned(), Retry::default().reply);
            // There is no reply: the call ends with the time limit.
            drop(spawn(async move { rpc::call(address, &Decide { tid, decision }, limit).await }));
        }
        self.state.borrow_mut().abort(tid)
    }

    /// Sends a commit to each participant until it is acknowledged, then forgets it.
    fn deliver(self: &Rc<Self>, tid: Tid, participants: BTreeSet<u32>) {
        for participant in participants {
            let running = self.clone();
            drop(spawn(async move {
                let decide = Decide { tid, decision: Decision::Commit };
                let reply = retry::call(running.address(participant), decide, Retry::default(), |_| ()).await;
                if reply.is_ok() {
                    let record = running.state.borrow_mut().acknowledged(tid, participant);
                    running.journal.append(record.into_iter().collect());
                }
            }));
        }
    }

    fn inquire(&self, tid: Tid) -> Option<Decision> {
        let decision = self.state.borrow().inquire(tid);
        if decision == Some(Decision::Abort) {
            self.config.probe.observe(|| Observation::Presumed { tid });
        }
        decision
    }

    fn address(&self, participant: u32) -> &str {
        &self.config.participants[participant as usize]
    }

    fn retry(&self) -> Retry {
        Retry { patience: Some(self.config.patience), ..Retry::default() }
    }
}
