//! The step of a cluster test that probes its clients and servers, and reports what worked without faults but no longer
//! does. [`recovery`](crate::recovery) has the rule.
//!
//! What worked before is the *baseline*. Where it comes from depends on the run's pass (see `run/passes.rs`):
//!
//! | pass | baseline | if something does not work |
//! | --- | --- | --- |
//! | `First` | the *survey*, a request to each server before the storm, if the front end makes one | the rehearsal decides later |
//! | `Second` | the rehearsal | the run waits for it, and then reports an outage |
//! | `Only` | what worked just before the first fault | the same |
//!
//! A probe may be *redirected* to another server than its adapter would choose. `ProbeLog` says whether it becomes a part
//! of the checked history.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::driver::ProbeLog;
use super::{ClusterFrontEnd, Driver, Examiner, Participants, Phases, Server};
use crate::outcome::{Baseline, Capability, MissingEvidence, RequestKind, RunPass, WorkingShare};
use crate::recovery::{
    OpCategory, Outage, PROBE_TIMEOUT, PartialOutages, Participant, ProbeDepth, ProbeScope,
};

const POLL: Duration = Duration::from_millis(250);

impl Phases {
    /// Notes that everything must work from now on.
    pub(super) fn expect_recovery(&self) {
        self.meter.with(|availability| availability.begin_recovered(self.world.now()));
    }

    /// Returns how long something that fails after the recovery time may take to work again.
    pub(super) fn recovery_timeout(&self) -> Duration {
        let has_deadline = self.stage.context().switches().recovers_until_deadline;
        self.plan.recovery + if has_deadline { self.plan.deadline.max(PROBE_TIMEOUT) } else { PROBE_TIMEOUT }
    }

    /// Starts the baseline from what this run shows before its first fault. The rehearsal supplies the rest.
    pub(super) fn prepare_baseline(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        let mut availability = self.meter.availability.borrow_mut();
        // Probes may stop early only in the first pass of a seed, whose results are later compared with the rehearsal.
        if self.pass == RunPass::First {
            availability.role_counts = self.stage.context().setup.role_counts.clone();
        }
        availability.scope = match participants.driver {
            Some(_) => self.scope(front_end, ProbeLog::InHistory),
            None => ProbeScope {
                clients: participants.clients.iter().map(|it| Participant::new(&it.name, &it.name)).collect(),
                ..ProbeScope::default()
            },
        };
        if front_end.has_surveyed() {
            // The survey has sent each server a read and a write. Trust it only if all participants work, or exactly
            // one. Other counts may stem from a server that was still starting, or from a change of the leader.
            let mut found = availability.measure_survey();
            found.retain(|it| matches!(it.share, WorkingShare::All | WorkingShare::Only(1)));
            availability.baseline.extend(&found);
        } else {
            // Without probes or without a rehearsal, the baseline is what works just before the first fault.
            self.meter.awaits_first_fault.set(participants.driver.is_none() || self.pass == RunPass::Only);
        }
    }

    /// Returns the servers, clients and kinds of operations that can be probed now.
    pub(super) fn scope(&self, front_end: &dyn ClusterFrontEnd, keep: ProbeLog) -> ProbeScope {
        let (mut scope, member_list) = (front_end.scope(keep), self.faults.member_list());
        scope.servers.retain(|it| self.world.id(&it.name).is_some_and(|node| member_list.is_member(node)));
        // Without a successful rehearsal, it is unknown whether servers tolerate requests that were meant for others.
        if matches!(&self.pass, RunPass::Only | RunPass::Second(Baseline { has_failed: true, .. })) {
            scope.servers.retain(|server| !server.is_redirected());
        }
        let may_fail = |name: &String| {
            self.world.id(name).is_some_and(|node| self.stage.is_damaged(node) || member_list.was_spare(node))
        };
        for participant in scope.servers.iter_mut().chain(&mut scope.clients) {
            participant.is_optional = participant.servers.iter().all(may_fail);
        }
        // Final reads follow these probes, and could not reveal a lost write if a probe had erased all data.
        if keep == ProbeLog::InHistory && !self.stage.context().is_rehearsal() {
            scope.kinds.retain(|kind| kind.category != OpCategory::ErasesAll);
        }
        scope
    }

    pub(super) fn examiner<'a>(
        &'a self,
        driver: &'a Driver,
        scope: ProbeScope,
        keep: ProbeLog,
    ) -> Examiner<'a> {
        self.meter.with(|availability| availability.scope = scope);
        let perform = Box::new(move |probe| Box::pin(driver.probe(probe, keep)) as _);
        Examiner { stage: &self.stage, availability: &self.meter.availability, perform }
    }

    /// Probes until everything works again, and records what does not. Returns whether the run can still pass.
    pub(super) async fn probe(
        &self,
        participants: &Participants,
        driver: &Driver,
        front_end: &dyn ClusterFrontEnd,
        keep: ProbeLog,
    ) -> bool {
        // An outage is less certain if members may have left on purpose, or a failed disk explains refused writes.
        let are_actions_harmless = matches!(&self.pass, RunPass::Second(it) if it.survives_actions);
        let may_have_shrunk = front_end.may_change_members()
            || !are_actions_harmless && self.faults.actions().may_have_removed_member;
        self.meter.with(|availability| {
            availability.may_have_shrunk = may_have_shrunk;
            availability.may_refuse = self.may_refuse_writes(participants);
        });
        let scope = self.scope(front_end, keep);
        if self.pass == RunPass::First && scope.servers.iter().any(Participant::is_redirected) {
            self.evidence.note_redirection();
        }
        let examiner = self.examiner(driver, scope, keep);
        if !examiner.check_recovery(self.plan.strictness, self.recovery_timeout()).await {
            return false;
        }
        let mut outages =
            Vec::from_iter(self.pending_call(front_end).await.or_else(|| self.silent_server(participants)));
        outages.extend(self.compare_load(participants, &examiner).await);
        let may_pass = outages.iter().all(|outage| !outage.prevents_pass);
        self.record(outages);
        may_pass
    }

    /// Waits until as many servers answer as before. This is the readiness test of servers that have no other.
    pub(super) async fn wait_for_answers(&self, driver: &Driver, front_end: &dyn ClusterFrontEnd) {
        let mut servers = self.scope(front_end, ProbeLog::InTrace).servers;
        servers.retain(|server| server.depth == ProbeDepth::Everything);
        self.expect_recovery();
        let scope = ProbeScope { servers, is_read_only: true, ..ProbeScope::default() };
        self.examiner(driver, scope, ProbeLog::InTrace)
            .probe(self.recovery_timeout() - self.plan.recovery)
            .await;
    }

    /// Returns whether each client must complete its final reads, because each can read without faults.
    pub(super) fn must_all_read(&self) -> bool {
        let reads = Capability::Clients(RequestKind::Read);
        match &self.pass {
            _ if self.plan.strictness.policy() == PartialOutages::Warn => false,
            // No rehearsal is available that could show otherwise.
            RunPass::Only => true,
            RunPass::Second(baseline) => baseline.share_of(&reads) == Some(WorkingShare::All),
            _ => self.meter.with(|it| it.baseline.share_of(&reads)) == Some(WorkingShare::All),
        }
    }

    /// Records the partial outages that the test's own clients have met. These may have given up early, so
    /// none is certain.
    pub(super) fn record_unprobed_outages(&self, participants: &Participants) {
        let mut outages = self.meter.with(|availability| {
            availability.may_refuse = true;
            availability
                .baseline
                .measurements
                .retain(|it| it.capability == Capability::Clients(RequestKind::Write));
            availability.outages()
        });
        // `have_last_writes_failed` covers the failure of all writes.
        outages.retain(|outage| outage.gap != MissingEvidence::NoWriteAfterRecovery);
        // A silent server counts only in a test that records a history.
        outages.extend(self.silent_server(participants).filter(|_| self.answers.is_some()));
        self.record(outages);
    }

    pub(super) fn record(&self, outages: Vec<Outage>) {
        outages.into_iter().for_each(|outage| self.plan.strictness.report_outage(&self.stage, outage));
    }

    /// Waits for the calls that still run in a living process, although their clients have given up.
    async fn pending_call(&self, front_end: &dyn ClusterFrontEnd) -> Option<Outage> {
        let give_up_at = self.world.now() + self.recovery_timeout();
        loop {
            let call = front_end.pending_call()?;
            let gap = MissingEvidence::CallNeverReturns { name: self.world.name(call.node) };
            if call.may_wait {
                self.evidence.note(gap.warning());
                return None;
            } else if self.world.now() >= give_up_at {
                // The outage is certain (`true`), since the call has nothing to wait for.
                return Some(self.meter.with(|availability| availability.partial_outage(gap, true, None)));
            }
            sleep(POLL).await;
        }
    }

    /// Finds a server that receives messages but has sent none since its restart, although it did before. It may hang,
    /// or be a replica that only receives.
    fn silent_server(&self, participants: &Participants) -> Option<Outage> {
        let is_silent = |server: &dyn Server, received_in_storm| {
            let (node, start) = (server.id(), self.world.starts(server.id()));
            self.world.sends(node, start) == 0
                && (1..start).any(|earlier| self.world.sends(node, earlier) > 0)
                && self.storm_ended_at.get() >= Some(self.world.started_at(node))
                && self.received(node) > received_in_storm
                && !(server.may_be_idle() || server.has_finished() || self.stage.is_damaged(node))
        };
        let mut servers = participants.servers.iter().zip(self.received_in_storm.borrow().clone());
        let (server, _) = servers.find(|(server, received)| is_silent(server.as_ref(), *received))?;
        let gap = MissingEvidence::SilentSinceRestart { name: self.world.name(server.id()) };
        // The outage is not certain (`false`), so by default it is only a warning.
        Some(self.meter.with(|availability| availability.partial_outage(gap, false, None)))
    }

    /// Returns the number of messages with data that a node has received from others.
    pub(super) fn received(&self, node: NodeId) -> u64 {
        self.world
            .all_nodes()
            .filter(|it| *it != node)
            .map(|other| self.world.data_messages(other, node))
            .sum()
    }
}
