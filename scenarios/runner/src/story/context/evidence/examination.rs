//! Fills the run's `Examination`. A rehearsal, which has no faults, records what works (the *baseline*) and a
//! *transcript* of its requests and answers for the user. A run with a storm records its doubts.

use std::cell::RefMut;

use super::RunEvidence;
use crate::outcome::{
    Doubt, Examination, Experiment, MissingEvidence, RehearsalReport, RehearsalStep, Remark, excerpt,
};

impl RunEvidence {
    /// Records the hashes of the lines that a script has printed while it passed.
    pub fn add_usual_lines(&self, hashes: impl Iterator<Item = String>) {
        self.rehearsal().usual_lines.extend(hashes);
    }

    /// Returns whether `add_usual_lines` has got this hash.
    pub fn is_usual_line(&self, hash: &str) -> bool {
        self.rehearsal().usual_lines.contains(hash)
    }

    /// Returns the report of a rehearsal. Release the borrow before any other call.
    pub(crate) fn rehearsal(&self) -> RefMut<'_, RehearsalReport> {
        RefMut::map(self.state.borrow_mut(), |state| &mut state.collected.examination.rehearsal)
    }

    /// Returns what the execution tells the runner. Release the borrow before any other call.
    pub(crate) fn examination(&self) -> RefMut<'_, Examination> {
        RefMut::map(self.state.borrow_mut(), |state| &mut state.collected.examination)
    }

    /// Leaves something for the runner to decide.
    pub(crate) fn raise(&self, doubts: impl IntoIterator<Item = Doubt>) {
        self.examination().doubts.extend(doubts);
    }

    /// Adds a warning to the result of a rehearsal, unless it is already there.
    pub(crate) fn warn(&self, remark: Remark<'_>) {
        let text = remark.to_string();
        let warnings = &mut self.rehearsal().warnings;
        if !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Adds a request and its answer to the transcript of a rehearsal.
    pub(crate) fn transcribe(&self, request: &str, answer: &str, ok: bool) {
        let step = RehearsalStep { request: request.into(), answer: excerpt(answer), ok };
        self.rehearsal().transcript.push(step);
    }

    /// Runs `step` and adds its output to the transcript. If the run ends first, a placeholder remains there.
    pub(crate) async fn transcribe_step(&self, request: &str, step: impl Future<Output = String>) {
        let has_succeeded = false;
        self.transcribe(request, "the run ended here", has_succeeded);
        let output = step.await;
        self.rehearsal().transcript.pop();
        self.transcribe(request, &output, true);
    }

    /// Records why the rehearsed test would pass without testing what it should.
    pub(crate) fn set_obstacle(&self, missing: &MissingEvidence) {
        self.rehearsal().obstacle = Some(format!("{}; {}", missing.text().what, missing.text().advice));
    }

    /// Asks for a further run that tries something which must not disturb this one.
    pub(crate) fn request_experiment(&self, experiment: Experiment) {
        let experiments = &mut self.rehearsal().experiments;
        if !experiments.contains(&experiment) {
            experiments.push(experiment);
        }
    }

    /// Warns about an outage. Unlike other notes, the warning remains if the seed is executed again.
    pub(crate) fn note_outage(&self, remark: Remark<'_>) {
        self.examination().warnings.insert(remark.to_string());
        self.note(remark);
    }

    /// Notes that the setup has failed during faults, and again after them.
    pub fn note_failed_setup(&self) {
        self.raise([Doubt::FailedSetup]);
    }
}
