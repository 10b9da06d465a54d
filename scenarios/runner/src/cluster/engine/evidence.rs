//! The last step of a cluster test: records the facts from which the verdict decides whether it has tested enough.

use stormglass_sim::activity::Phase;

use super::recovery::has_struck;
use super::{ClusterFrontEnd, Participants, Phases};
use crate::outcome::{MissingEvidence, Remark};
use crate::story::context::RunEvidence;

impl Phases {
    /// Records the end of the clients in a test without a final phase, and whether it came before the first fault.
    pub(super) fn record_end_of_clients(&self) {
        let (phase, had_fault) = self.world.activity(|activity| (activity.phase, has_struck(activity)));
        self.evidence.note_clients_finished();
        if self.plan.expects_faults && !had_fault {
            match phase {
                Phase::Before => self.evidence.add_gap(MissingEvidence::ClientsEndedBeforeStorm),
                Phase::Storm => self.evidence.add_gap(MissingEvidence::ClientsEndedBeforeFault),
                Phase::Calm => {}
            }
        }
    }

    /// Requires a rare operation to succeed once per campaign, since all of its few attempts in one run may time out.
    pub fn record_rare_operation(&self, name: &str, is_answered: bool) {
        self.evidence.note_operation_kind(name, is_answered);
        let event = RunEvidence::event_of_answer(name);
        self.require_once(event, (!is_answered).then_some(Remark::RareOperationUnanswered { name }));
    }

    /// Declares an event that some run of a campaign must have. This run has had it, unless there is a `note_of_miss`.
    pub(super) fn require_once(&self, event: String, note_of_miss: Option<Remark<'_>>) {
        // A count of 0 declares the event, and `sometimes` records that it has happened.
        self.evidence.count_event(&event, 0);
        let Some(note) = note_of_miss else { return self.stage.sometimes(&event) };
        self.evidence.note_missed(event);
        self.evidence.note(note);
    }

    /// Records which actions and operations have succeeded, the idle servers, and the outages that clients have met.
    pub(super) fn record_end(&self, participants: &Participants, front_end: &dyn ClusterFrontEnd) {
        front_end.record_end();
        self.record_actions();
        // Some servers only have work after a fault.
        if !self.stage.context().is_rehearsal() {
            self.record_idle_servers(participants);
        }
        // Without generated operations there were no probes, so the clients' own operations must show the recovery.
        if participants.driver.is_none() {
            self.record_unprobed_outages(participants);
            if self.have_last_writes_failed(participants) {
                self.evidence.add_gap(MissingEvidence::LastWritesFailed);
            }
        }
        if let Some(answers) = self.answers.as_ref().map(|answers| answers.borrow()) {
            for (name, is_answered) in &answers.was_answered {
                if answers.rare.contains(&name.as_str()) {
                    self.record_rare_operation(name, *is_answered);
                }
            }
            let is_generated = participants.driver.is_some() && participants.are_all_generated();
            if is_generated && let Some(name) = answers.unanswered_operation() {
                self.evidence.add_gap(MissingEvidence::OperationFailed { name });
            }
        }
        self.evidence.expect_faults(self.plan.expects_faults);
    }
}
