//! Runs the rehearsal of a cluster test, which replaces the storm by a trial of each part of the test without faults.
//!
//! ```text
//! workload ► examination ► state, writes, state ► actions ► examination ► leave, join ► restart
//! ```
//! An *examination* tries each kind of operation through each client and server. Each step adds a line to the
//! *transcript* that `stormglass rehearse` prints. The usual ending follows, so the history of all this is checked too.
//! An [`Experiment`] ends after the examination.

use std::future::pending;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::retry::{Backoff, Retry};
use super::{ClusterFrontEnd, Driver, Participants, Phases, ProbeLog, RETRY};
use crate::outcome::{
    Baseline, Capability, DiskUse, Experiment, LoadSample, MissingEvidence, RehearsalPlan, Remark,
    RequestKind, Verdict, WorkingShare, excerpt,
};
use crate::recovery::{PROBE_TIMEOUT, Probe, ProbeOp};
use crate::support::span;
use crate::weather::{Kind, Strike, Target};

/// The time for which the ordinary workload runs first.
const WORKLOAD: Duration = Duration::from_secs(2);

const DOWNTIME: Duration = Duration::from_millis(100);

/// A server keeps its data on its disk if it has this many syncs, and at least one for that many writes.
const MIN_SYNCS: u64 = 5;
const WRITES_PER_SYNC: u64 = 4;

impl Phases {
    /// Performs the steps above.
    pub(super) async fn rehearse(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
        plan: &RehearsalPlan,
    ) {
        let answer = format!("ready after {}", span(self.world.now()));
        self.evidence.transcribe("the servers start", &answer, true);
        let servers = [Kind::PowerLosses, Kind::Crashes].map(|kind| front_end.targets_of(kind));
        let servers = servers.into_iter().max_by_key(Vec::len).unwrap_or_default();
        let earlier_syncs = Vec::from_iter(servers.iter().map(|node| self.world.syncs(*node)));
        sleep(WORKLOAD).await;
        self.await_surveys().await;
        match &participants.driver {
            Some(driver) => self.rehearse_operations(driver, front_end, plan).await,
            None => self.evidence.rehearsal().baseline = Some(Baseline::default()),
        }
        let disk_use = self.disk_use(participants, &servers, &earlier_syncs);
        self.evidence.rehearsal().baseline.iter_mut().for_each(|baseline| baseline.disk_use = disk_use);
        if plan.crashes_all {
            return self.crash_all(participants, &servers).await;
        }
        if let Some(driver) = &participants.driver
            && let Some(experiment) = &plan.experiment
        {
            self.experiment(experiment, participants, driver, front_end).await;
        }
        for group in participants.groups_with_state() {
            self.rehearse_state(group, participants.driver.as_deref()).await;
        }
        // `Commands` is the kind of fault that starts actions.
        if !front_end.targets_of(Kind::Commands).is_empty() {
            self.rehearse_actions(participants, front_end, plan.actions).await;
        }
        let member_list = self.faults.member_list();
        let mut members = front_end.targets_of(Kind::Membership);
        members.retain(|node| member_list.has(*node) && member_list.is_member(*node));
        // A member can leave only if another remains.
        if let [_, .., last] = members[..] {
            self.rehearse_membership(participants, last).await;
        }
        let targets = front_end.targets_of(Kind::Restarts);
        for group in Participants::groups(&participants.servers) {
            let mut nodes = group.iter().map(|server| server.id());
            if let Some(node) = nodes.rfind(|node| targets.contains(node) && self.world.is_up(*node)) {
                self.rehearse_restart(participants, node).await;
            }
        }
    }

    /// Waits until the jobs have finished, since the seeds take their faults from the sites that these reach now.
    async fn await_surveys(&self) {
        let retry = Retry::new(self.world, self.plan.deadline, WORKLOAD, Backoff::Constant);
        let is_complete = |surveys: &usize| *surveys >= self.faults.log().swept.len();
        retry.run(async |_| self.evidence.rehearsal().surveys.len(), is_complete).await;
    }

    /// Tells from the syncs of the `servers` since the workload began how they use their disks.
    fn disk_use(&self, participants: &Participants, servers: &[NodeId], earlier_syncs: &[u64]) -> DiskUse {
        let needed = MIN_SYNCS.max(self.faults.write_count() / WRITES_PER_SYNC);
        let mut syncing = servers.iter().zip(earlier_syncs);
        let is_syncing = |(node, earlier): (&NodeId, &u64)| self.world.syncs(*node) - earlier >= needed;
        let has_written = |node: &NodeId| !self.world.write_log(*node).is_empty();
        if servers.len() < 2 || !servers.iter().any(has_written) {
            DiskUse::None
        } else if participants.driver.is_some() && syncing.all(is_syncing) {
            DiskUse::Syncs
        } else {
            DiskUse::Writes
        }
    }

    /// Crashes all servers at once. Their disks keep all that they have written, so the final reads show whether that
    /// includes their data.
    async fn crash_all(&self, participants: &Participants, servers: &[NodeId]) {
        let running = servers.iter().copied().filter(|node| self.world.is_up(*node));
        let strike = Strike::new(Kind::Crashes, Duration::ZERO, DOWNTIME, running.map(Target::Node));
        self.faults.strike_now(vec![strike], servers).await;
        self.wait_until_ready(&participants.servers, "the nodes are ready again after all have crashed")
            .await;
    }

    /// Ends the rehearsal early.
    async fn give_up(&self, missing: MissingEvidence) {
        let failure = self.evidence.failure_of_gap(&missing);
        self.evidence.end(Verdict::Undecided, failure.violation);
        pending().await
    }

    /// Ends the ordinary operations, and records as the baseline what works in an examination.
    async fn rehearse_operations(
        &self,
        driver: &Driver,
        front_end: &dyn ClusterFrontEnd,
        plan: &RehearsalPlan,
    ) {
        // Servers that are ready may still have to elect a leader.
        if let Some(answers) = &self.answers {
            let retry =
                Retry::new(self.world, self.plan.deadline.min(PROBE_TIMEOUT), RETRY, Backoff::Constant);
            retry.run(async |_| answers.borrow().awaits_first_success(), |is_waiting| !is_waiting).await;
        }
        driver.pause();
        for (name, successes) in &plan.operations {
            // Repeat the operation to see whether it stops working even without faults. Use twice the successes of the
            // run with faults, since attempts with unknown outcomes may have taken effect too.
            for client in driver.names().into_iter().cycle().take(2 * *successes as usize) {
                driver.probe(Probe::new(client, ProbeOp::Operation(name.clone())), ProbeLog::InHistory).await;
            }
        }
        let examiner = self.examiner(driver, self.scope(front_end, ProbeLog::InHistory), ProbeLog::InHistory);
        examiner.rehearse().await;
        // If no client can read, or none can write, the test cannot work. Other operations only cause a warning.
        for found in self.meter.with(|availability| availability.baseline.measurements.clone()) {
            let has_never_worked = found.share == WorkingShare::Only(0);
            if !has_never_worked {
                continue;
            }
            match &found.capability {
                Capability::Clients(RequestKind::Read) => self.give_up(MissingEvidence::NoRead).await,
                Capability::Clients(RequestKind::Write) => self.give_up(MissingEvidence::NoWrite).await,
                Capability::Clients(RequestKind::Operation(name)) => {
                    let error = self.meter.with(|availability| availability.last_error_of(&found.capability));
                    let error = excerpt(&error.unwrap_or_default());
                    self.evidence
                        .warn(Remark::NeverSucceeds { request: &format!("`{name}`"), error: &error });
                }
                _ => {}
            }
        }
        let has_failed_large = |sample: &LoadSample| !sample.class.is_small() && sample.failures > 0;
        if self.meter.with(|it| it.scope.has_large_values || it.load.observed.iter().any(has_failed_large)) {
            self.evidence.request_experiment(Experiment::LargeRequests);
        }
    }

    /// Performs an experiment, and ends the run. An experiment would disturb a rehearsal, so it gets a run of its own,
    /// whose verdict does not count.
    async fn experiment(
        &self,
        experiment: &Experiment,
        participants: &Participants,
        driver: &Driver,
        front_end: &dyn ClusterFrontEnd,
    ) {
        // The steps and warnings so far repeat those of the rehearsal.
        self.evidence.rehearsal().transcript.clear();
        self.evidence.rehearsal().warnings.clear();
        let examiner = self.examiner(driver, self.scope(front_end, ProbeLog::InHistory), ProbeLog::InTrace);
        match experiment {
            Experiment::CutOff => self.cut_off_replicas(participants, driver).await,
            Experiment::LargeRequests => examiner.rehearse_classes().await,
            Experiment::Load { classes, warm_up } => {
                let samples = examiner.samples_without_faults(classes, *warm_up).await;
                self.evidence.rehearsal().baseline.get_or_insert_default().load = samples;
            }
        }
        self.give_up(MissingEvidence::StoryUnfinished).await;
    }

    async fn rehearse_membership(&self, participants: &Participants, member: NodeId) {
        let (administrator, name) = (self.faults.administrator(), self.world.name(member));
        let end = async || {
            self.await_actions(participants).await;
            self.faults.take_action_output()
        };
        administrator.remove(member, DOWNTIME, None);
        self.evidence.transcribe_step(&format!("{name} leaves"), end()).await;
        administrator.add(member, None);
        self.evidence.transcribe_step(&format!("{name} joins"), end()).await;
    }

    async fn rehearse_restart(&self, participants: &Participants, server: NodeId) {
        let restart = async {
            let strike = Strike::new(Kind::Restarts, Duration::ZERO, DOWNTIME, [Target::Node(server)]);
            self.faults.strike_now(vec![strike], &[server]).await;
            self.wait_until_ready(&participants.servers, "the nodes are ready again after a restart").await;
            "ready".to_owned()
        };
        let step = format!("{} restarts gracefully", self.world.name(server));
        self.evidence.transcribe_step(&step, restart).await;
    }
}
