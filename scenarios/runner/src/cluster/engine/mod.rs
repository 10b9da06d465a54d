//! The phases of a cluster test, which Rust tests and story files share.
//!
//! ```text
//! servers are ready ► clients and storm ► recovery ► final reads ► probes ► final checks ► actions again
//! ```
//!
//! A front end starts the servers and clients, and hands them to [`Phases::run`]. `run_phases` has their order,
//! and most files of this folder add one step. `retry.rs` has the loop of the checks of the recovery. The storm of a
//! *rehearsal* is replaced by a trial of each part of the test without faults.

mod administration;
mod answers;
mod cancellation;
mod catch_up;
mod comparison;
mod convergence;
mod driver;
mod evidence;
mod examiner;
mod fault_advice;
mod first_answer;
mod idle;
mod load;
mod meter;
mod pacer;
mod participants;
mod peaks;
mod probing;
mod progress;
mod read_back;
mod recovery;
mod rehearsal;
mod repetition;
mod retry;
mod second_leader;
mod state_trials;
mod strictness;
mod turns;
mod watch;

use std::cell::{Cell, OnceCell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Either, join, join_all, select};
use stormglass_sim::time::timeout;
use stormglass_sim::{World, activity, task};

pub use self::answers::{ReplyEffect, ReplyTally};
pub use self::catch_up::CatchUp;
pub use self::convergence::reads_like_error;
pub use self::driver::{Adapter, Driver, FINAL_TIMEOUT, FinalTasks, ProbeEnd, ProbeLog, Purpose, RETRY};
pub use self::examiner::Examiner;
pub use self::load::OpWeights;
pub use self::meter::OpMeter;
pub use self::pacer::{Pace, RESTART};
pub use self::participants::{ClusterFrontEnd, OpSource, Participants, PendingCall, Server, StartedClient};
pub use self::peaks::SpikeLimits;
use self::read_back::Ending;
use self::recovery::NodeFailed;
pub use self::strictness::Strictness;
pub use super::invariant::{CompiledInvariant, InvariantError, InvariantMonitor};
use crate::Stage;
pub use crate::faults::actions::{Action, ActionEnd, MemberChange, MembershipHooks, PerformAction};
pub use crate::outcome::{ErrorCounts, ErrorSource, Health, Operations, QuotedError, RehearsalStep};
pub use crate::recovery::OpEnding;
use crate::story::context::{FaultControl, RunEvidence, RunSetup};
use crate::support::span;

/// The default for [`PhasePlan::deadline`].
pub const DEADLINE: Duration = Duration::from_secs(120);

/// The times and demands of a cluster test.
#[derive(Clone, Copy, Debug)]
pub struct PhasePlan {
    /// The time from the start of the clients to the end of the storm.
    pub storm: Duration,
    /// Whether a run without any fault has tested nothing.
    pub expects_faults: bool,
    /// The time between the storm and the final reads.
    pub recovery: Duration,
    /// The timeout of each phase.
    pub deadline: Duration,
    /// The time in which a connected majority must acknowledge a write.
    pub progress: Option<Duration>,
    /// The mix of generated operations.
    pub weights: OpWeights,
    /// The limits of spikes, in which clients do not pause. `None` also keeps them from racing on one key.
    pub spikes: Option<SpikeLimits>,
    /// Whether one client's final reads are enough for each server, because clients have no state of their own.
    pub reads_once_per_server: bool,
    /// How the test treats what may or may not be a bug.
    pub strictness: Strictness,
}

/// A function that quotes the latest output of the named clients and of the servers, for the message of a failure. Each
/// line begins with a line break.
pub type LastLines = Box<dyn Fn(&[String]) -> String>;

/// The state of one run of a cluster test.
pub struct Phases {
    stage: Stage,
    world: World,
    faults: Rc<FaultControl>,
    evidence: Rc<RunEvidence>,
    /// The controls of this execution, or how it rehearses.
    setup: Rc<RunSetup>,
    plan: PhasePlan,
    /// The summary of the history, or `None` if the test records none.
    answers: Option<Rc<RefCell<ReplyTally>>>,
    meter: Rc<OpMeter>,
    last_lines: LastLines,
    storm_ended_at: Cell<Option<Duration>>,
    /// For each server, the number of messages that it had received when the storm ended.
    received_in_storm: RefCell<Vec<u64>>,
    idle_cost: OnceCell<watch::IdleCost>,
}

impl Phases {
    /// Creates the state of a run. The front end records each operation in `answers` and `meter`.
    pub fn new(
        stage: &Stage,
        mut plan: PhasePlan,
        answers: Option<Rc<RefCell<ReplyTally>>>,
        meter: Rc<OpMeter>,
        last_lines: LastLines,
    ) -> Rc<Phases> {
        stage.context().begin_rehearsal(plan.strictness.is_strict);
        if stage.context().is_rehearsal() {
            plan.expects_faults = false;
            plan.progress = None;
            plan.weights.is_steady = true;
        }
        if let Some(answers) = &answers {
            ReplyTally::record_kinds_at_end(answers.clone(), stage);
        }
        let meter_at_end = meter.clone();
        stage.context().evidence.add_final_check(move || {
            meter_at_end.record_action_outcomes();
            Vec::new()
        });
        Rc::new(Phases {
            stage: stage.clone(),
            world: stage.world(),
            faults: stage.context().faults.clone(),
            evidence: stage.context().evidence.clone(),
            setup: stage.context().setup.clone(),
            plan,
            answers,
            meter,
            last_lines,
            storm_ended_at: Cell::default(),
            received_in_storm: RefCell::default(),
            idle_cost: OnceCell::new(),
        })
    }

    /// Runs all phases from the storm on. The servers are ready, and the clients have started.
    pub async fn run(self: &Rc<Self>, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        self.describe_cluster_to_injector(participants);
        self.meter.servers.replace(participants.server_nodes().collect());
        self.prepare_baseline(participants, front_end);
        // This fails if a node has, which the evidence already says.
        _ = self.run_phases(participants, front_end).await;
        self.record_end(participants, front_end);
    }

    async fn run_phases(
        self: &Rc<Self>,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) -> Result<(), NodeFailed> {
        self.work_through_storm(participants, front_end).await;
        self.examine(participants, front_end).await?;
        self.run_final_checks(participants, front_end).await;
        self.settle(participants).await;
        // The actions come last, because they may change anything.
        if !self.faults.actions().durations.is_empty() {
            self.repeat_actions(participants, front_end).await;
            self.settle(participants).await;
        }
        Ok(())
    }

    /// Runs the storm, and ends the ordinary work of clients and actions.
    async fn work_through_storm(
        self: &Rc<Self>,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) {
        if front_end.has_final_phase() {
            self.storm(participants, front_end).await;
            self.end_ordinary_operations(participants, front_end).await;
        } else if participants.clients.is_empty() {
            self.storm(participants, front_end).await;
            self.finish_actions(participants).await;
            self.recover_without_clients(participants).await;
        } else {
            self.storm_until_clients_finish(participants, front_end).await;
            self.set_history_complete(true);
            self.finish_actions(participants).await;
            self.recover_after_clients(participants).await;
        }
    }

    /// Lets the servers recover, and compares the replicas. Generated operations add the final reads and the probes.
    async fn examine(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) -> Result<(), NodeFailed> {
        if front_end.has_final_phase() {
            if let Some(driver) = &participants.driver {
                return Ending { phases: self, participants, driver, front_end }.run().await;
            }
            self.recover(participants).await?;
        }
        self.converge(participants, async || Health::Healthy).await;
        Ok(())
    }

    /// Runs the checks of the test itself. The history has its final reads even if one of them ends the run.
    async fn run_final_checks(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        let driver = participants.driver.as_deref().filter(|_| front_end.has_final_phase());
        if front_end.has_final_phase() {
            self.evidence.note_clients_finished();
            self.set_history_complete(driver.is_some_and(Driver::has_any_read));
            front_end.final_checks().await;
        }
        self.set_history_complete(driver.is_none_or(Driver::has_any_read));
    }

    /// Tells the storm the groups of replicas, how to wait for a server, and which clients it may tell to rest.
    fn describe_cluster_to_injector(&self, participants: &Participants) {
        let nodes = |group: Vec<Rc<dyn Server>>| group.iter().map(|server| server.id()).collect();
        let groups: Vec<_> = Participants::groups(&participants.servers).map(nodes).collect();
        self.evidence.watch_disks(&groups);
        self.faults.set_cluster(groups, participants.driver.is_some(), self.plan.progress.is_some());
        let servers = participants.servers.clone();
        self.faults.await_ready_by(Rc::new(move |node| {
            let server = servers.iter().find(|server| server.id() == node).cloned();
            Box::pin(async move { _ = join_all(server.iter().map(|server| server.ready())).await })
        }));
        if !self.plan.weights.is_steady && participants.are_all_generated() {
            self.faults.add_paced_clients(participants.clients.iter().map(|client| client.host));
        }
    }

    /// Ends the actions and the work of all clients after the storm, so that the final reads can begin.
    async fn end_ordinary_operations(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        self.outlast_actions(participants).await;
        front_end.end_storm().await;
        let end_generated = async {
            if let Some(driver) = &participants.driver {
                self.wait_for_write(participants, driver).await;
                driver.pause();
            }
        };
        // Writes may fail until an action that was cancelled has been repeated.
        join(end_generated, self.finish_actions(participants)).await;
        let own = participants.clients.iter().filter(|client| client.work == OpSource::Own);
        self.clients_finish(&own.cloned().collect::<Vec<_>>()).await;
    }

    /// Returns whether the storm is over.
    pub fn is_calm(&self) -> bool {
        self.storm_ended_at.get().is_some()
    }

    /// Sets whether the history has all its final reads, which some checks require.
    fn set_history_complete(&self, is_complete: bool) {
        self.answers.iter().for_each(|answers| answers.borrow_mut().is_complete = is_complete);
    }

    /// Runs the storm of a test without a final phase. It ends early if the clients finish first.
    async fn storm_until_clients_finish(
        self: &Rc<Self>,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) {
        let awaited = participants.clients.clone();
        let finished = async move { participants::all_end(&awaited).await }.boxed_local().shared();
        self.faults.end_storm_at(finished.clone().boxed_local());
        let storm = pin!(self.storm(participants, front_end));
        let Either::Left((_, rest_of_storm)) = select(finished, storm).await else {
            self.clients_finish(&participants.clients).await;
            return self.record_end_of_clients();
        };
        self.record_end_of_clients();
        if self.world.activity(|activity| activity.phase) == activity::Phase::Storm
            || self.stage.context().is_rehearsal()
        {
            // Keep finished servers down permanently, or the end of the storm would restart them.
            for server in participants.servers.iter().filter(|server| server.has_finished()) {
                self.world.retire(server.id());
            }
            rest_of_storm.await;
        }
    }

    /// Injects the faults, or rehearses instead, and notes from when on everything must work again.
    async fn storm(self: &Rc<Self>, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        if let Some(limit) = self.plan.progress {
            // Other schedules may delay any message for longer than the limit.
            self.stage.use_fair_schedule();
            drop(task::spawn(progress::watch(self.clone(), participants.clone(), limit)));
        }
        if let Some(rehearsal) = &self.setup.rehearsal {
            self.rehearse(participants, front_end, rehearsal).await;
            self.advise_on_faults(participants, front_end).await;
        } else {
            front_end.inject_faults().await;
        }
        self.blame_unready_servers(participants);
        // The list is empty unless the test declares changes of members.
        if self.faults.member_list().initial_size() > 0 {
            // The recovery begins when the members are back.
            self.finish_actions(participants).await;
        }
        self.storm_ended_at.set(Some(self.world.now()));
        self.received_in_storm.replace(participants.server_nodes().map(|node| self.received(node)).collect());
        self.meter.with(|availability| availability.begin_recovered(self.world.now() + self.plan.recovery));
    }

    /// Returns the members, without those whose data the storm has destroyed.
    fn expected_to_be_ready(&self, servers: &[Rc<dyn Server>]) -> Vec<Rc<dyn Server>> {
        let members = self.faults.member_list();
        let mut servers = servers.to_vec();
        servers.retain(|server| !self.stage.is_damaged(server.id()) && members.is_member(server.id()));
        servers
    }

    /// Waits for all members but those whose data the storm has destroyed.
    pub async fn wait_until_ready(&self, servers: &[Rc<dyn Server>], claim: &str) {
        let servers = self.expected_to_be_ready(servers);
        let describe = || {
            let obstacles = participants::describe_obstacles(self.world, &servers);
            format!("{obstacles} (`deadline` gives more time){}", (self.last_lines)(&[]))
        };
        let ready = join_all(servers.iter().map(|server| server.ready()));
        self.within_deadline(claim, ready, describe, || participants::unready(self.world, &servers)).await;
    }

    /// Waits for `work`. If the deadline passes under a fair schedule, the run ends with a violation of `claim`, for
    /// which `describe` gives the witness and `stuck` the names of the nodes that were awaited.
    pub async fn within_deadline(
        &self,
        claim: &str,
        work: impl Future,
        describe: impl Fn() -> String,
        stuck: impl Fn() -> Vec<String>,
    ) {
        let mut work = pin!(work);
        while timeout(self.plan.deadline, &mut work).await.is_err() {
            // If this replaces an unfair schedule, the work gets the whole time again.
            if !self.stage.use_fair_schedule() {
                let witness = format!("after {}: {}", span(self.plan.deadline), describe());
                self.evidence.stall(claim, witness, &stuck()).await;
            }
        }
    }

    /// Waits for clients that prepare the cluster before the storm.
    pub async fn setup_finishes(&self, clients: &[StartedClient]) {
        let describe = || self.describe_unfinished(clients);
        let stuck = || participants::unfinished(clients);
        self.within_deadline("the setup clients finish", participants::all_end(clients), describe, stuck)
            .await;
    }

    /// Waits for clients that work during or after the storm.
    pub async fn clients_finish(&self, clients: &[StartedClient]) {
        self.wait_for_clients(&|| clients.to_vec(), &|| clients.iter().all(StartedClient::has_ended)).await;
    }

    /// Waits until `condition` holds. At the deadline, the unfinished clients fail the run.
    async fn wait_for_clients(&self, clients: &dyn Fn() -> Vec<StartedClient>, condition: &dyn Fn() -> bool) {
        let describe = || self.describe_unfinished(&clients());
        let stuck = || participants::unfinished(&clients());
        let tracker = &self.stage.context().clients;
        tracker.wait_until(self.plan.deadline, "every client finishes", condition, &describe, &stuck).await;
    }

    fn describe_unfinished(&self, clients: &[StartedClient]) -> String {
        let names = participants::unfinished(clients);
        let waits = self.stage.context().clients.describe_waits(&names);
        format!("{waits} (`deadline` gives more time){}", (self.last_lines)(&names))
    }
}
