//! Fills the run's `Examination`. A rehearsal, which has no faults, records what works (the *baseline*) and a
//! *transcript* of its requests and answers for the user. A run with a storm records what no longer works, and
//! `run/passes.rs` compares the two.

use std::cell::RefMut;
use std::collections::BTreeMap;

use super::RunEvidence;
use crate::outcome::{
    Baseline, Examination, Experiment, LoadSample, Measurement, MissingEvidence, RehearsalStep, excerpt,
};

impl RunEvidence {
    pub(super) fn examination(&self) -> RefMut<'_, Examination> {
        RefMut::map(self.state.borrow_mut(), |state| &mut state.collected.examination)
    }

    pub(in crate::story) fn begin_rehearsal(&self, is_strict: bool) {
        self.examination().has_begun = true;
        self.examination().is_strict = is_strict;
    }

    /// Adds a warning to the result of a rehearsal, unless it is already there.
    pub(crate) fn warn(&self, text: String) {
        let warnings = &mut self.examination().warnings;
        if !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Adds a request and its answer to the transcript of a rehearsal.
    pub(crate) fn transcribe(&self, request: &str, answer: &str, ok: bool) {
        let step = RehearsalStep { request: request.into(), answer: excerpt(answer), ok };
        self.examination().transcript.push(step);
    }

    /// Runs `step` and adds its output to the transcript. If the run ends first, a placeholder remains there.
    pub(crate) async fn transcribe_step(&self, request: &str, step: impl Future<Output = String>) {
        let has_succeeded = false;
        self.transcribe(request, "the run ended here", has_succeeded);
        let output = step.await;
        self.examination().transcript.pop();
        self.transcribe(request, &output, true);
    }

    /// Records why the rehearsed test would pass without testing what it should.
    pub(crate) fn set_obstacle(&self, missing: &MissingEvidence) {
        self.examination().obstacle = Some(format!("{}; {}", missing.text().what, missing.text().advice));
    }

    /// Records what works in this rehearsal, and the requests that have shown it.
    pub(crate) fn set_baseline(&self, baseline: Baseline, transcript: Vec<RehearsalStep>) {
        self.examination().baseline = Some(baseline);
        self.examination().transcript.extend(transcript);
    }

    pub(crate) fn has_baseline(&self) -> bool {
        self.examination().baseline.is_some()
    }

    pub(crate) fn extend_baseline(&self, found: &[Measurement]) {
        self.examination().baseline.get_or_insert_default().extend(found);
    }

    /// Adds the repeatable actions to the baseline. `survives` says that the system works as well after them as before.
    pub(crate) fn add_actions_to_baseline(&self, found: &[Measurement], survives: bool) {
        self.examination().baseline.get_or_insert_default().survives_actions = survives;
        self.extend_baseline(found);
    }

    /// Records the capabilities that some servers or clients lack after the storm.
    pub(crate) fn add_shortfalls(&self, found: impl IntoIterator<Item = Measurement>) {
        self.examination().shortfalls.extend(found);
    }

    /// Records how often each failing operation succeeded earlier, since those calls may have exhausted a resource.
    pub(crate) fn add_earlier_successes(&self, counts: BTreeMap<String, u64>) {
        self.examination().successes.extend(counts);
    }

    pub(crate) fn add_load_samples(&self, samples: Vec<LoadSample>, only_warns: bool) {
        self.examination().load_only_warns = only_warns;
        self.examination().load.extend(samples);
    }

    /// Begins an *experiment*, a further run without faults. Drops the steps and warnings that repeat the rehearsal's.
    pub(crate) fn begin_experiment(&self) {
        self.examination().transcript.clear();
        self.examination().warnings.clear();
    }

    /// Asks for a further run that tries something which must not disturb this one.
    pub(crate) fn request_experiment(&self, experiment: Experiment) {
        let experiments = &mut self.examination().experiments;
        if !experiments.contains(&experiment) {
            experiments.push(experiment);
        }
    }

    /// Notes the actions that were repeated without knowing whether the system allows that.
    pub(crate) fn note_repeated_actions(&self, names: impl Iterator<Item = String>) {
        self.examination().repeated.extend(names);
    }

    /// Notes that a fault struck while a setup client ran.
    pub fn note_disturbed_setup(&self) {
        self.examination().has_disturbed_setup = true;
    }

    /// Notes that a request went to another server than its adapter would choose.
    pub(crate) fn note_redirection(&self) {
        self.examination().has_redirected = true;
    }
}
