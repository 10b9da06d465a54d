//! Records what works in a rehearsal, or what no longer works after a storm. `run/passes.rs` compares the two.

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

    /// Runs `step` and transcribes its output. If the run ends first, the transcript says so.
    pub(crate) async fn transcribe_step(&self, request: &str, step: impl Future<Output = String>) {
        self.transcribe(request, "the run ended here", false);
        let output = step.await;
        self.examination().transcript.pop();
        self.transcribe(request, &output, true);
    }

    /// Records why the rehearsed test would pass without testing what it should.
    pub(crate) fn set_obstacle(&self, gap: &MissingEvidence) {
        self.examination().obstacle = Some(format!("{}; {}", gap.text().what, gap.text().advice));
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

    /// Drops the steps and warnings so far, which an experiment shares with the rehearsal.
    pub(crate) fn begin_experiment(&self) {
        self.examination().transcript.clear();
        self.examination().warnings.clear();
    }

    pub(crate) fn request_experiment(&self, experiment: Experiment) {
        let experiments = &mut self.examination().experiments;
        if !experiments.contains(&experiment) {
            experiments.push(experiment);
        }
    }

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
