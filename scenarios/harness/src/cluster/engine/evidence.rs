//! Records the facts from which the verdict decides whether a cluster test has tested enough.

use stormglass_sim::activity::Phase;

use super::{ClusterFrontEnd, OpSource, Participants, Phases};
use crate::outcome::MissingEvidence;

impl Phases {
    /// Records when the clients finished, and whether that was before any expected fault was
    /// injected. Used for tests without a final phase.
    pub(super) fn record_end_of_clients(&self) {
        // An unnoticed partition has blocked no message. `faults` omits it, but it counts as a fault here.
        let gap = self.world.activity(|activity| match activity.phase {
            _ if !activity.faults.is_empty()
                || activity.has_unnoticed_partition()
                || !self.plan.expects_faults =>
            {
                None
            }
            Phase::Before => Some(MissingEvidence::ClientsEndedBeforeStorm),
            Phase::Storm => Some(MissingEvidence::ClientsEndedBeforeFault),
            Phase::Calm => None,
        });
        self.evidence.note_clients_finished();
        if let Some(gap) = gap {
            self.evidence.add_gap(gap);
        }
    }

    /// Requires a rare operation to succeed once per campaign rather than once per run, because all of its few attempts
    /// in one run may time out.
    pub fn record_rare_operation(&self, name: &str, is_answered: bool) {
        self.evidence.note_operation_kind(name, is_answered);
        let event = format!("the operation `{name}` is answered");
        self.require_once(event, (!is_answered).then(|| format!("no `{name}` of the workload was answered")));
    }

    /// Records an event that some run of a campaign must have. If this run lacks it, `note` says so.
    pub(super) fn require_once(&self, event: String, note: Option<String>) {
        // A count of 0 declares the event, and `sometimes` records that it has happened.
        self.evidence.count_event(&event, 0);
        let Some(note) = note else { return self.stage.sometimes(&event) };
        self.evidence.note_missed(event);
        self.evidence.note(note);
    }

    pub(super) fn record_end(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        front_end.record_end();
        self.record_actions();
        // Some servers only have work after a fault.
        if !self.stage.context().is_rehearsal() {
            self.record_idle_servers(participants);
        }
        let mut gaps = Vec::new();
        // Without generated operations there were no probes, so the clients' own operations must show the recovery.
        if participants.driver.is_none() {
            self.record_unprobed_outages(participants);
            gaps.extend(
                self.have_last_writes_failed(participants).then_some(MissingEvidence::LastWritesFailed),
            );
        }
        if let Some(answers) = self.answers.as_ref().map(|answers| answers.borrow()) {
            let rare = answers.was_answered.iter().filter(|(name, _)| answers.rare.contains(&name.as_str()));
            rare.for_each(|(name, is_answered)| self.record_rare_operation(name, *is_answered));
        }
        let is_generated = participants.driver.is_some()
            && participants.clients.iter().all(|it| it.work == OpSource::Generated);
        if let Some(answers) = self.answers.as_ref().filter(|_| is_generated) {
            gaps.extend(
                answers.borrow().unanswered_operation().map(|name| MissingEvidence::OperationFailed { name }),
            );
        }
        for gap in gaps {
            self.evidence.add_gap(gap);
        }
        self.evidence.expect_faults(self.plan.expects_faults);
    }
}
