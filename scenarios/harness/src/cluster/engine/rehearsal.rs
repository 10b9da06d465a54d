//! Runs the rehearsal of a cluster test: instead of a storm, it tries each part of the test once without faults.
//! `Phases::run` calls it.
//!
//! ```text
//! workload ► examination ► state, writes, state ► actions ► examination ► leave, join ► graceful restart
//! ```
//! The usual ending follows, so the history of all this is checked too.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::convergence::reads_like_error;
use super::{ClusterFrontEnd, Driver, Participants, Phases, ProbeLog, RETRY, Server};
use crate::outcome::{
    Baseline, Capability, MissingEvidence, RequestKind, RunPass, Verdict, WorkingShare, excerpt,
};
use crate::recovery::{PROBE_TIMEOUT, Probe, ProbeOp};
use crate::support::span;
use crate::weather::{Kind, Strike, Target};

/// The time for which the ordinary workload runs first.
const WORKLOAD: Duration = Duration::from_secs(2);

/// The maximum number of rounds of writes with which the rehearsal tries to change the replicas' `state` output.
const STATE_ROUNDS: usize = 6;

/// The most keys of the workload that one of these rounds overwrites.
const STATE_KEYS: usize = 16;

const DOWNTIME: Duration = Duration::from_millis(100);

impl Phases {
    pub(super) async fn rehearse(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
        repeats: u64,
    ) {
        let answer = format!("ready after {}", span(self.world.now()));
        self.evidence.transcribe("the servers start", &answer, true);
        sleep(WORKLOAD).await;
        match &participants.driver {
            Some(driver) => self.rehearse_operations(driver, front_end).await,
            None => self.evidence.set_baseline(Baseline::default(), Vec::new()),
        }
        for group in participants.groups_with_state() {
            self.rehearse_state(group, participants.driver.as_deref()).await;
        }
        // `Commands` is the kind of fault that starts actions.
        if !front_end.targets_of(Kind::Commands).is_empty() {
            self.rehearse_actions(participants, front_end, repeats).await;
        }
        let member_list = self.faults.member_list();
        let mut members = front_end.targets_of(Kind::Membership);
        members.retain(|it| member_list.has(*it) && member_list.is_member(*it));
        // A member can leave only if another remains.
        if let [_, .., last] = members[..] {
            self.rehearse_membership(participants, last).await;
        }
        let targets = front_end.targets_of(Kind::Restarts);
        for group in Participants::groups(&participants.servers) {
            if let Some(server) =
                group.iter().rfind(|it| targets.contains(&it.id()) && self.world.is_up(it.id()))
            {
                self.rehearse_restart(participants, server.id()).await;
            }
        }
    }

    /// Ends the rehearsal, because the test cannot work.
    async fn give_up(&self, gap: MissingEvidence) {
        let failure = self.evidence.failure_of_gap(&gap);
        self.evidence.end(Verdict::Undecided, failure.violation);
        pending().await
    }

    async fn rehearse_operations(&self, driver: &Driver, front_end: &dyn ClusterFrontEnd) {
        // Servers that are ready may still have to elect a leader.
        let give_up_at = self.world.now() + self.plan.deadline.min(PROBE_TIMEOUT);
        while self.answers.as_ref().is_some_and(|it| it.borrow().awaits_first_success())
            && self.world.now() < give_up_at
        {
            sleep(RETRY).await;
        }
        driver.pause();
        if let RunPass::Rehearsal { operations, .. } = self.pass.clone() {
            for (name, successes) in operations {
                // Repeat the operation to see whether it stops working even without faults. Use twice the successes of
                // the run with faults, since attempts with unknown outcomes may have taken effect too.
                for client in driver.names().into_iter().cycle().take(2 * successes as usize) {
                    driver
                        .probe(Probe::new(client, ProbeOp::Operation(name.clone())), ProbeLog::InHistory)
                        .await;
                }
            }
        }
        self.examiner(driver, self.scope(front_end, ProbeLog::InHistory), ProbeLog::InHistory)
            .rehearse()
            .await;
        // If no client can read, or none can write, the test cannot work. Other operations only cause a warning.
        for found in self.meter.with(|it| it.baseline.measurements.clone()) {
            match found.capability {
                _ if found.share != WorkingShare::Only(0) => {}
                Capability::Clients(RequestKind::Read) => self.give_up(MissingEvidence::NoRead).await,
                Capability::Clients(RequestKind::Write) => self.give_up(MissingEvidence::NoWrite).await,
                Capability::Clients(RequestKind::Operation(name)) => {
                    self.evidence.warn(format!("no `{name}` succeeded without faults"));
                }
                _ => {}
            }
        }
    }

    /// Checks that the state of some replica depends on the data. Otherwise equal states would show nothing.
    async fn rehearse_state(&self, mut group: Vec<Rc<dyn Server>>, driver: Option<&Driver>) {
        group.retain(|server| self.must_agree(server.as_ref()));
        let read = || join_all(group.iter().map(|server| server.state()));
        let show = |states: &[Result<String, String>], when: &str| {
            for (server, state) in group.iter().zip(states) {
                let (Ok(text) | Err(text)) = state;
                let request = format!("state of {}{when}", self.world.name(server.id()));
                self.evidence.transcribe(&request, text, state.is_ok());
            }
        };
        let before = read().await;
        show(&before, "");
        let Some(driver) = driver.filter(|_| !group.iter().all(|it| it.has_static_state())) else { return };
        let mut after = before.clone();
        for round in 0..STATE_ROUNDS {
            let mut tasks = vec![ProbeOp::Write];
            // A state may show only some keys, and a plain probe writes a new one.
            if round == 1 {
                let keys = self.meter.with(|availability| availability.written_keys());
                tasks.extend(keys.into_iter().take(STATE_KEYS).map(ProbeOp::WriteKey));
            }
            for task in tasks {
                for client in driver.names() {
                    driver.probe(Probe::new(client, task.clone()), ProbeLog::InHistory).await;
                }
            }
            sleep(RETRY).await;
            after = read().await;
            if after != before {
                break;
            }
        }
        // A correct state may describe something else than the data, such as the members.
        let must_change = self.plan.strictness.is_strict
            || before.iter().flatten().next().is_some_and(|it| reads_like_error(it));
        // Replication may be slow, so wait as long as the convergence check would.
        let (give_up_at, mut pause) = (self.world.now() + self.plan.deadline, RETRY);
        while must_change && after == before && self.world.now() < give_up_at {
            sleep(pause.min(give_up_at - self.world.now())).await;
            pause *= 2;
            after = read().await;
        }
        show(&after, " after writes");
        let Some(state) = after.iter().flatten().next().filter(|_| after == before) else { return };
        let gap =
            MissingEvidence::StateNeverChanges { group: group[0].group().into(), state: excerpt(state) };
        match must_change {
            // An obstacle says why the test would pass without testing what it should.
            true => self.evidence.set_obstacle(&gap),
            false => self.evidence.warn(self.plan.strictness.warning(&gap)),
        }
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
        self.evidence
            .transcribe_step(&format!("{} restarts gracefully", self.world.name(server)), restart)
            .await;
    }
}
