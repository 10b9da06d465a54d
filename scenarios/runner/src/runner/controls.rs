//! Makes the rehearsals from which a seed gets its [`Controls`].
//!
//! All seeds of a story file share them if they have the same settings. A story in Rust may draw any setting at any time,
//! so all its seeds begin with the same ones. A seed that they do not fit gets controls of its own in `inquiry.rs`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Host, Runner, SeedRun, attempts};
use crate::outcome::{
    Answer, Controls, DiskUse, Experiment, Failure, FailureSignature, RehearsalPlan, RehearsalStep,
    RunResult, StoryKind, excerpt,
};
use crate::run::{RunRequest, start};
use crate::story::StoryDefinition;
use crate::story::starts::SetupFaults;
use crate::weather::conditions::Condition;

/// The seed of the rehearsal that all seeds share.
pub const REHEARSAL_SEED: u64 = 1;

const MAX_CACHED: usize = 1000;

/// What a rehearsal has shown.
#[derive(Clone)]
pub(super) struct Rehearsed {
    pub(super) controls: Controls,
    /// The keys of its failures, whether they are known or not.
    failures: BTreeSet<String>,
    is_complete: bool,
    is_cut_short: bool,
    /// Whether a server has died of what can only be a bug.
    has_crashed: bool,
}

impl Rehearsed {
    fn of(run: &RunResult) -> Self {
        Self {
            controls: run.as_controls(),
            failures: run.failures.iter().map(|failure| failure.key()).collect(),
            is_complete: run.is_complete(),
            is_cut_short: run.is_cut_short() || run.digest.is_none(),
            has_crashed: run.failures.iter().any(|failure| match &failure.identity {
                FailureSignature::Signal { .. } | FailureSignature::Sanitizer { .. } => true,
                FailureSignature::Exit { origin, .. } => origin.is_bug(),
                _ => false,
            }),
        }
    }
}

impl<H: Host> Runner<H> {
    /// Gives a request the shared controls that it lacks. They come from the story without a planted bug or mutant.
    pub(super) fn add_controls(&mut self, story: &StoryDefinition, request: &mut RunRequest) {
        let shared = |settings: &BTreeMap<String, String>, plan| {
            let mut shared = request.rehearsed(REHEARSAL_SEED, plan);
            shared.recipe.rules.settings.pinned.clone_from(&request.recipe.rules.settings.pinned);
            shared.recipe.rules.settings.recalled.clone_from(settings);
            (shared.recipe.bug, shared.recipe.mutant) = (None, None);
            shared
        };
        let mut controls =
            request.recipe.controls.clone().unwrap_or_else(|| {
                self.rehearse(shared(&BTreeMap::new(), RehearsalPlan::default())).controls
            });
        if story.profile() == StoryKind::StoryFile && !controls.settings.is_empty() {
            let drawn = attempts::drawn_settings(&mut self.host, request);
            if !drawn.is_empty() && drawn != controls.settings {
                controls = self.rehearse(shared(&drawn, RehearsalPlan::default())).controls;
            }
        }
        let disturbs_setup = match story.setup_faults {
            SetupFaults::Never => false,
            SetupFaults::InSomeSeeds => start::may_have_early_faults(&request.recipe),
            SetupFaults::Always => true,
        };
        if disturbs_setup && controls.repeats_setup.is_none() {
            let twice = self.rehearse(shared(
                &controls.settings,
                RehearsalPlan { repeats_setup: true, ..Default::default() },
            ));
            let once = (!twice.failures.is_empty())
                .then(|| self.rehearse(shared(&controls.settings, RehearsalPlan::default())));
            controls.repeats_setup = Some(match once {
                Some(once) if once.is_cut_short || twice.is_cut_short => Answer::Unknown,
                Some(once) if !twice.failures.is_subset(&once.failures) => Answer::No,
                _ if twice.is_complete => Answer::Yes,
                _ => Answer::Unknown,
            });
        }
        if controls.disk_use() == DiskUse::Writes
            && controls.survives_outage.is_none()
            && start::may_draw(&request.recipe, Condition::AllDown)
        {
            let plan = RehearsalPlan { crashes_all: true, ..Default::default() };
            let outage = self.rehearse(shared(&controls.settings, plan));
            // A store that lives in memory may lose its data. A crash is no such sign, and the seeds must find it.
            controls.survives_outage =
                Some(if outage.has_crashed { Answer::Yes } else { outage.controls.passes });
        }
        request.recipe.controls = Some(controls);
    }

    /// Makes a rehearsal, unless an equal one has been made.
    pub(super) fn rehearse(&mut self, request: RunRequest) -> Rehearsed {
        let key = serde_json::to_string(&request).expect("a rehearsal has no paths");
        if !self.rehearsals.contains_key(&key) {
            let rehearsed = Rehearsed::of(&self.execute(request).result);
            if self.rehearsals.len() == MAX_CACHED {
                self.rehearsals.clear();
            }
            self.rehearsals.insert(key.clone(), rehearsed);
        }
        self.rehearsals[&key].clone()
    }

    /// Makes a rehearsal for the user, and adds to its report the findings of the experiments that it asks for.
    pub(super) fn rehearse_with_experiments(&mut self, request: RunRequest) -> SeedRun {
        use FailureSignature::{Assertion, Exit, Sanitizer, Signal};
        let mut rehearsal = self.execute(request.clone());
        let (report, mut first_crash) = (&mut rehearsal.result.examination.rehearsal, None);
        for experiment in std::mem::take(&mut report.experiments) {
            request.announce("the rehearsal starts again, for a step that could harm the system");
            let step = match experiment {
                Experiment::CutOff => "a replica is cut off",
                Experiment::LargeRequests => "large requests",
                Experiment::Load { .. } => "ordinary requests",
            };
            let mut trial = request.clone();
            trial.recipe.rehearsal =
                Some(RehearsalPlan { experiment: Some(experiment), ..Default::default() });
            let run = self.execute(trial).result;
            let found = run.examination.rehearsal;
            report.obstacle = report.obstacle.take().or(found.obstacle);
            report.warnings.extend(found.warnings);
            let is_crash = |it: &&Failure| {
                matches!(it.identity, Exit { .. } | Signal { .. } | Sanitizer { .. } | Assertion { .. })
            };
            if let Some(crash) = run.failures.iter().find(is_crash) {
                let answer =
                    excerpt(crash.violation.witness.lines().next().unwrap_or(&crash.violation.claim));
                // A correct server may quit when it is cut off, or gets too large a request, but it does not crash.
                if !matches!(crash.identity, Exit { .. }) {
                    first_crash.get_or_insert_with(|| crash.clone());
                }
                report.transcript.push(RehearsalStep { request: step.into(), answer, ok: false });
            }
            report.transcript.extend(found.transcript);
        }
        if first_crash.is_some() && rehearsal.result.failures.is_empty() {
            rehearsal.result.edit_failures(|all| all.extend(first_crash));
        }
        rehearsal
    }
}
