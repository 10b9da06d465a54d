//! The step after the final reads that probes the clients and servers, and reports what worked without faults but no
//! longer does. [`recovery`](crate::recovery) has the rule.
//!
//! What worked before is the *baseline*. A run starts it from its *survey*, a request to each server before the storm,
//! and adds the rehearsal from its controls. A probe may be *redirected* to another server than its client would choose.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::driver::ProbeLog;
use super::read_back::Ending;
use super::retry::{Backoff, Retry};
use super::{ClusterFrontEnd, Driver, Examiner, Participants, Phases, Server, StartedClient};
use crate::outcome::{
    Baseline, Capability, Doubt, Health, MissingEvidence, Remark, RequestKind, WorkingShare,
};
use crate::recovery::{
    OpCategory, Outage, PROBE_TIMEOUT, PartialOutages, Participant, ProbeDepth, ProbeScope,
};

const POLL: Duration = Duration::from_millis(250);

impl Ending<'_> {
    /// Probes until everything works again, compares the errors of the load, and records what stays broken.
    pub(super) async fn probe(&self, log: ProbeLog, is_watched: bool) -> Health {
        let Self { phases, participants, front_end, .. } = *self;
        // An outage is less certain if members may have left on purpose, or a failed disk explains refused writes.
        let are_actions_harmless =
            phases.setup.controls.baseline.as_ref().is_some_and(|it| it.survives_actions);
        let may_have_shrunk = front_end.may_change_members()
            || !are_actions_harmless && phases.faults.actions().may_have_removed_member;
        phases.meter.with(|availability| {
            availability.may_have_shrunk = may_have_shrunk;
            availability.may_refuse_writes = phases.may_refuse_writes(participants);
        });
        let scope = phases.scope(front_end, log);
        phases.evidence.set_seen_health(false);
        phases
            .evidence
            .raise(scope.servers.iter().any(Participant::is_redirected).then_some(Doubt::Redirection));
        let examiner = phases.examiner(self.driver, scope, log);
        let mut health = examiner.check_recovery(phases.plan.strictness, phases.recovery_timeout()).await;
        if health == Health::Broken {
            return health;
        }
        let of_server =
            phases.await_pending_calls(front_end).await.or_else(|| phases.silent_server(participants));
        if phases.report_outages(of_server) == Health::Broken {
            return Health::Broken;
        }
        if health == Health::Healthy {
            let has_shortfalls = !phases.meter.with(|availability| availability.shortfalls()).is_empty();
            phases.evidence.set_seen_health(!has_shortfalls);
            health = phases.compare_load(participants, &examiner, is_watched).await;
        }
        health
    }

    /// Waits until as many servers answer as before. This is the readiness test of servers that have no other.
    pub(super) async fn wait_for_answers(&self) {
        let phases = self.phases;
        let mut servers = phases.scope(self.front_end, ProbeLog::InTrace).servers;
        servers.retain(|server| server.depth == ProbeDepth::Everything);
        phases.expect_recovery();
        let scope = ProbeScope { servers, is_read_only: true, ..ProbeScope::default() };
        let timeout = phases.recovery_timeout() - phases.plan.recovery;
        phases.examiner(self.driver, scope, ProbeLog::InTrace).probe(timeout).await;
    }
}

impl Phases {
    /// Notes that everything must work from now on.
    pub(super) fn expect_recovery(&self) {
        self.meter.with(|availability| availability.begin_recovered(self.world.now()));
    }

    /// Returns how long something that fails after the recovery time may take to work again.
    pub(super) fn recovery_timeout(&self) -> Duration {
        self.plan.recovery + self.plan.deadline.max(PROBE_TIMEOUT)
    }

    /// Starts the baseline from what this run shows before its first fault. The rehearsal supplies the rest.
    pub(super) fn prepare_baseline(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        let mut availability = self.meter.availability.borrow_mut();
        availability.role_counts = self.setup.roles();
        let own_client = |client: &StartedClient| Participant::new(&client.name, &client.name);
        availability.scope = if participants.driver.is_some() {
            self.scope(front_end, ProbeLog::InHistory)
        } else {
            let clients = participants.clients.iter().map(own_client).collect();
            ProbeScope { clients, ..ProbeScope::default() }
        };
        if front_end.has_surveyed() {
            // The survey has sent each server a read and a write. Trust it only if all participants work, or exactly
            // one. Other counts may stem from a server that was still starting, or from a change of the leader.
            let mut found = availability.measure_survey();
            found.retain(|found| matches!(found.share, WorkingShare::All | WorkingShare::Only(1)));
            availability.baseline.extend(&found);
        } else {
            // Without probes or without a rehearsal, the baseline is what works just before the first fault.
            self.meter.awaits_first_fault.set(participants.driver.is_none() || self.setup.lacks_baseline());
        }
    }

    /// Returns the servers, clients and kinds of operations that can be probed now, by probes that `log` records.
    pub(super) fn scope(&self, front_end: &dyn ClusterFrontEnd, log: ProbeLog) -> ProbeScope {
        let (mut scope, member_list) = (front_end.scope(log), self.faults.member_list());
        let is_member = |name: &str| self.world.id(name).is_some_and(|node| member_list.is_member(node));
        scope.servers.retain(|server| is_member(&server.name));
        if !self.setup.may_redirect() {
            scope.servers.retain(|server| !server.is_redirected());
        }
        let may_fail = |name: &String| {
            self.world.id(name).is_some_and(|node| self.stage.is_damaged(node) || member_list.was_spare(node))
        };
        for participant in scope.servers.iter_mut().chain(&mut scope.clients) {
            participant.is_optional = participant.servers.iter().all(may_fail);
        }
        // Final reads follow these probes, and could not reveal a lost write if a probe had erased all data.
        if log == ProbeLog::InHistory && !self.stage.context().is_rehearsal() {
            scope.kinds.retain(|kind| kind.category != OpCategory::ErasesAll);
        }
        scope
    }

    /// Returns an examiner whose probes cover `scope`, and are performed by the clients of `driver`.
    pub(super) fn examiner<'a>(
        &'a self,
        driver: &'a Driver,
        scope: ProbeScope,
        log: ProbeLog,
    ) -> Examiner<'a> {
        self.meter.with(|availability| availability.scope = scope);
        let perform = Box::new(move |probe| Box::pin(driver.probe(probe, log)) as _);
        Examiner { stage: &self.stage, availability: &self.meter.availability, perform }
    }

    /// Returns whether each client must complete its final reads, because each can read without faults.
    pub(super) fn must_all_read(&self) -> bool {
        let reads = Capability::Clients(RequestKind::Read);
        let can_all_read = |baseline: &Baseline| baseline.share_of(&reads) == Some(WorkingShare::All);
        let is_expected = self.setup.lacks_baseline()
            || self.setup.controls.baseline.as_ref().is_some_and(can_all_read)
            || self.meter.with(|availability| can_all_read(&availability.baseline));
        is_expected && self.plan.strictness.policy() != PartialOutages::Warn
    }

    /// Records the partial outages of the test's own clients. These may have given up early, so none is certain.
    pub(super) fn record_unprobed_outages(&self, participants: &Participants) {
        let mut outages = self.meter.with(|availability| {
            availability.may_refuse_writes = true;
            let writes = Capability::Clients(RequestKind::Write);
            availability.baseline.measurements.retain(|found| found.capability == writes);
            availability.outages()
        });
        // `have_last_writes_failed` covers the failure of all writes.
        outages.retain(|outage| outage.gap != MissingEvidence::NoWriteAfterRecovery);
        // A silent server counts only in a test that records a history.
        if self.answers.is_some() {
            outages.extend(self.silent_server(participants));
        }
        self.report_outages(outages);
    }

    pub(super) fn report_outages(&self, outages: impl IntoIterator<Item = Outage>) -> Health {
        self.plan.strictness.report_outages(&self.stage, outages)
    }

    /// Returns an outage. Unless it `is_certain`, a correct system could show it too, and by default it only warns.
    pub(super) fn outage(&self, missing: MissingEvidence, is_certain: bool, error: Option<String>) -> Outage {
        self.meter.with(|availability| availability.partial_outage(missing, is_certain, error))
    }

    /// Waits for the calls that still run in a living process, although their clients have given up.
    async fn await_pending_calls(&self, front_end: &dyn ClusterFrontEnd) -> Option<Outage> {
        let call = Retry::new(self.world, self.recovery_timeout(), POLL, Backoff::Constant)
            .run(async |_| front_end.pending_call(), |call| call.as_ref().is_none_or(|call| call.may_wait))
            .await?;
        let missing = MissingEvidence::CallNeverReturns { name: self.world.name(call.node) };
        if call.may_wait {
            self.evidence.note_outage(Remark::DeclaredOutage { what: &missing.warning() });
            return None;
        }
        // The call has nothing to wait for.
        let is_certain = true;
        Some(self.outage(missing, is_certain, None))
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
        let (name, is_certain) = (self.world.name(server.id()), false);
        Some(self.outage(MissingEvidence::SilentSinceRestart { name }, is_certain, None))
    }

    /// Returns the number of messages with data that a node has received from others.
    pub(super) fn received(&self, node: NodeId) -> u64 {
        let others = self.world.all_nodes().filter(|other| *other != node);
        others.map(|other| self.world.data_messages(other, node)).sum()
    }
}
