//! Decides whether a system has recovered: what works without faults must work after them. An *examination* tries each
//! kind of operation through each client and each server.
//!
//! A front end adds the outcome of each operation to an [`Availability`], and performs the operations that
//! [`ProbeRounds`] asks for. Without faults that gives a baseline, and after them the [`Outage`]s. This module has no
//! world and no clock, so simulated runs, Maelstrom tests and recordings all use it. Cluster tests also compare the
//! errors of ordinary load, for which `load.rs` keeps the record.
//!
//! A *participant* is a client or a server, and a *capability* is something it can do, such as serving a write. A
//! system has *roles* if only some participants have a capability without faults, as when only the leader writes.

mod attempts;
mod load;
mod outages;
mod probes;
mod scope;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_checker::Sort;

use self::attempts::AttemptCounts;
pub use self::attempts::{Attempt, DataAccess, OpEnding};
use self::load::LoadRecord;
pub use self::load::WantedOp;
pub use self::outages::{Outage, PartialOutages};
pub use self::probes::{Probe, ProbeOp, ProbeRounds, ProbeStep};
pub use self::scope::{OpCategory, OperationKind, Participant, ProbeDepth, ProbeScope};
pub use crate::outcome::RequestClass;
use crate::outcome::{Baseline, Capability, LoadSample, Measurement, RequestKind, RoleCounts, WorkingShare};

/// The least time that a simulated system gets to work again after its recovery time.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of keys that are written again after the recovery although their last write succeeded.
const SAMPLED_KEYS: usize = 8;

/// The attempts of each participant at one capability.
#[derive(Debug)]
struct CapabilityAttempts {
    capability: Capability,
    participants: BTreeMap<String, AttemptCounts>,
}

/// The attempts of each client, server and key, from which `outages.rs` and `probes.rs` decide what works.
#[derive(Debug, Default)]
pub struct Availability {
    policy: PartialOutages,
    /// What is examined.
    pub scope: ProbeScope,
    /// What works without faults, and so must work after them. A capability that is not listed causes no outage.
    pub(crate) baseline: Baseline,
    /// How many participants have each capability in the rehearsal. Once as many have recovered, the probes do not wait
    /// for the others, unless the baseline demands more.
    pub(crate) role_counts: RoleCounts,
    /// The capabilities that the baseline has from the rehearsal, and not from this run.
    adopted: Vec<Capability>,
    /// When each client or server last took part in an answered operation, if there are roles.
    answered_at: BTreeMap<String, Duration>,
    /// All writes, as if one client had made them.
    writes: AttemptCounts,
    keys: BTreeMap<String, AttemptCounts>,
    by_capability: Vec<CapabilityAttempts>,
    pub(crate) load: LoadRecord,
    /// The time from which operations show whether the system has recovered.
    recovered_from: Option<Duration>,
    /// The keys that must be written again, with those that were written most often first.
    due_keys: Vec<String>,
    /// Whether something may have removed a member from the cluster on purpose.
    pub may_have_shrunk: bool,
    /// Whether a disk has failed or lost data, after which many databases refuse work on purpose.
    pub may_refuse_writes: bool,
}

impl Availability {
    /// Creates the record of a run that has not had a fault yet.
    pub fn new(policy: PartialOutages) -> Availability {
        Availability { policy, ..Availability::default() }
    }

    /// Takes the latest attempts for the baseline. Call it before the first fault.
    pub fn take_baseline(&mut self) {
        let found =
            self.measure(AttemptCounts::works, |all| all.iter().any(|attempts| attempts.has_result()));
        self.baseline.extend(&found);
    }

    /// Returns what only some servers or clients can do now, where this run has not seen itself how many should.
    pub(crate) fn doubts(&self) -> Vec<Measurement> {
        let is_own =
            |capability| self.baseline.share_of(capability).is_some() && !self.adopted.contains(capability);
        // An outage that the run has shown by itself needs no rehearsal, and explains the rest.
        if self.adopted.is_empty() && self.outages().iter().any(|outage| outage.prevents_pass) {
            return Vec::new();
        }
        let all = [self.shortfalls(), self.filled_roles()].concat();
        all.iter().filter(|found| !is_own(&found.capability)).cloned().collect()
    }

    /// Adds a rehearsal to the baseline if it does better than this run, and has not been added. Returns whether it did.
    pub(crate) fn adopt_if_better(&mut self, rehearsed: &Baseline) -> bool {
        if !self.adopted.is_empty() || !rehearsed.exceeds(&self.doubts()) {
            return false;
        }
        let all = rehearsed.measurements.iter().map(|found| found.capability.clone());
        self.adopted = all.filter(|capability| self.baseline.share_of(capability).is_none()).collect();
        self.baseline.extend(&rehearsed.measurements);
        true
    }

    /// Measures, by the latest attempts, each capability for which every participant has a success or a failure.
    pub(crate) fn measure_survey(&self) -> Vec<Measurement> {
        self.measure(AttemptCounts::works, |all| {
            !all.is_empty() && all.iter().all(|attempts| attempts.has_result())
        })
    }

    /// Measures what has succeeded in the latest examination.
    pub(crate) fn measure_recovery(&self) -> Vec<Measurement> {
        let is_decided = |attempts: &&AttemptCounts| attempts.has_recovered || attempts.is_down();
        self.measure(|attempts| attempts.has_recovered, |all| all.iter().any(is_decided))
    }

    /// Counts the participants for which `works` holds, for each capability whose attempts satisfy `suffices`.
    fn measure(
        &self,
        works: fn(&AttemptCounts) -> bool,
        suffices: impl Fn(&[&AttemptCounts]) -> bool,
    ) -> Vec<Measurement> {
        let mut found = Vec::new();
        for capability in self.scope.capabilities() {
            let asked = self.scope.asked_for(&capability).into_iter();
            let attempts: Vec<_> = asked.map(|participant| self.attempts(&capability, participant)).collect();
            if suffices(&attempts) {
                found.push(Measurement { share: self.share(&capability, works), capability });
            }
        }
        found
    }

    /// Notes that operations that begin from the time `from` on must work. Call it again after further faults.
    pub fn begin_recovered(&mut self, from: Duration) {
        self.recovered_from = Some(from);
        self.load.observed.iter_mut().filter(|sample| sample.class.is_small()).for_each(LoadSample::clear);
        let participants = self.by_capability.iter_mut().flat_map(|row| row.participants.values_mut());
        for attempts in participants.chain(self.keys.values_mut()).chain([&mut self.writes]) {
            attempts.forget_recovery();
        }
        // Some keys that seem to work are probed too, since a fault may have broken them after their last write.
        let mut keys: Vec<_> = self.keys.iter().collect();
        keys.order_by_key(|(_, key)| std::cmp::Reverse(key.successes));
        let is_due = |rank, key: &AttemptCounts| !key.works() || rank < SAMPLED_KEYS && key.successes > 1;
        let due = keys.into_iter().enumerate().filter(|(rank, (_, key))| is_due(*rank, key));
        self.due_keys = due.map(|(_, (name, _))| name.clone()).collect();
    }

    /// Adds an operation of a client.
    pub fn add_operation(&mut self, client: &str, operation: &Attempt) {
        self.count_request(Capability::Clients, client, operation);
        self.note_answer(client, operation);
        let DataAccess::Write(keys) = &operation.access else { return };
        // That one kind of operation fails, or that a key can be deleted, says nothing about plain writes.
        if self.recovered_from.is_some() && !self.is_plain(operation) {
            return;
        }
        let was_down = self.writes.is_down();
        self.writes.add(operation, operation.ending, self.recovered_from);
        for key in keys {
            let attempts = self.keys.entry(key.clone()).or_default();
            let failures = attempts.failures;
            attempts.add(operation, operation.ending, self.recovered_from);
            if attempts.failures > failures {
                attempts.failed_clients.push(client.to_owned());
            }
        }
        if was_down && self.writes.has_recovered {
            // The outage of the whole system explains the failures so far.
            let participants = self.by_capability.iter_mut().flat_map(|row| row.participants.values_mut());
            for attempts in participants {
                attempts.failures = attempts.failures.min(1);
            }
            for key in self.keys.values_mut() {
                key.failed_clients.clear();
            }
        }
    }

    /// Adds a request that was directed to this server. An error message counts as a reply.
    pub fn add_request(&mut self, server: &str, request: &Attempt, has_replied: bool) {
        let reply =
            if has_replied || request.ending.is_answer() { OpEnding::Answered } else { OpEnding::Unknown };
        self.count(Capability::Replies, server, request, reply);
        self.count_request(Capability::Servers, server, request);
        self.note_answer(server, request);
    }

    /// Notes that a client or server has taken part in an operation. If that was answered, it probably has a role.
    pub(crate) fn note_answer(&mut self, name: &str, attempt: &Attempt) {
        if attempt.ending.is_answer() && self.role_counts != RoleCounts::default() {
            self.answered_at.insert(name.to_owned(), attempt.during.end);
        }
    }

    /// Returns whether a failing client may still be searching for the leader: the servers have roles, but all clients
    /// have this capability in the rehearsal.
    pub(crate) fn may_seek_leader(&self, capability: &Capability) -> bool {
        matches!(capability, Capability::Clients(_))
            && self.role_counts != RoleCounts::default()
            && self.role_counts.share_of(capability).is_none()
    }

    /// Returns whether as many participants have regained a capability as had it in the rehearsal, or in the baseline
    /// if that lists it. It is `false` for a capability without roles.
    fn are_roles_filled(&self, capability: &Capability) -> bool {
        let Some(expected) = self.role_counts.share_of(capability) else { return false };
        let expected = self.baseline.share_of(capability).unwrap_or(expected);
        self.share(capability, |attempts| attempts.has_recovered) >= expected
    }

    /// Notes that the workload has no operation for a probe, for example because it has moved on to other keys.
    pub(crate) fn skip(&mut self, probe: &Probe) {
        if let ProbeOp::WriteKey(key) = &probe.task
            && let Some(attempts) = self.keys.get_mut(key)
        {
            // Each client may fail once for a reason of its own, such as an expired session.
            let clients = &attempts.failed_clients;
            attempts.is_unconfirmed = clients.iter().collect::<BTreeSet<_>>().len() == clients.len();
        }
    }

    /// Returns whether an attempt counts as a plain read or write, as all do but built-in extras such as `cas`.
    fn is_plain(&self, attempt: &Attempt) -> bool {
        self.scope.category_of(&attempt.name).is_none_or(|category| category == OpCategory::Custom)
    }

    /// Counts an attempt as a plain read or write, under its own name, or both. `through` selects clients or servers.
    fn count_request(&mut self, through: fn(RequestKind) -> Capability, name: &str, attempt: &Attempt) {
        if self.is_plain(attempt) {
            let request =
                if attempt.access == DataAccess::Read { RequestKind::Read } else { RequestKind::Write };
            self.count(through(request), name, attempt, attempt.ending);
        }
        if self.scope.category_of(&attempt.name).is_some() {
            self.count(through(RequestKind::Operation(attempt.name.clone())), name, attempt, attempt.ending);
        }
    }

    fn count(&mut self, capability: Capability, name: &str, attempt: &Attempt, ending: OpEnding) {
        let rows = &mut self.by_capability;
        let index = rows.iter().position(|row| row.capability == capability).unwrap_or(rows.len());
        if index == rows.len() {
            rows.push(CapabilityAttempts { capability, participants: BTreeMap::new() });
        }
        let attempts = rows[index].participants.entry(name.to_owned()).or_default();
        attempts.add(attempt, ending, self.recovered_from);
    }

    fn attempts(&self, capability: &Capability, participant: &Participant) -> &AttemptCounts {
        let row = self.by_capability.iter().find(|row| row.capability == *capability);
        row.and_then(|row| row.participants.get(&participant.name)).unwrap_or(AttemptCounts::NONE)
    }

    /// Counts the participants that work. Those with the same servers count once, and `All` ignores optional ones.
    fn share(&self, capability: &Capability, works: fn(&AttemptCounts) -> bool) -> WorkingShare {
        let (mut working, mut is_all) = (Vec::new(), true);
        for participant in self.scope.asked_for(capability) {
            if !works(self.attempts(capability, participant)) {
                is_all &= participant.is_optional;
            } else if !working.contains(&&participant.servers) {
                working.push(&participant.servers);
            }
        }
        if is_all { WorkingShare::All } else { WorkingShare::Only(working.len()) }
    }

    /// Returns the keys that a client has tried to write.
    pub(super) fn written_keys(&self) -> Vec<String> {
        self.keys.keys().cloned().collect()
    }

    /// Returns whether a server has acknowledged a write since the recovery.
    pub(crate) fn has_written(&self, server: &Participant) -> bool {
        self.attempts(&Capability::Servers(RequestKind::Write), server).has_recovered
    }

    /// Returns whether the latest write has succeeded.
    pub fn is_writable(&self) -> bool {
        self.writes.works()
    }

    /// Returns whether writes have worked, and none has since the recovery.
    pub fn lacks_write(&self) -> bool {
        // Whether at least one client can write without faults.
        let in_baseline =
            self.baseline.share_of(&Capability::Clients(RequestKind::Write)) > Some(WorkingShare::Only(0));
        (self.writes.successes > 0 || in_baseline) && !self.writes.has_recovered
    }
}
