//! [`Recipe`], which determines a run. A finding stores it, shrinking edits it, and the runner takes it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;
use stormglass_sim::chance::Overrides;

use crate::faults::{AppliedFault, Script};
use crate::outcome::{Controls, RehearsalPlan, RunOptions, RunOrigin, RunResult, pinning_options};
use crate::support::inputs::hash_text;
use crate::support::{FaultName, RandomStream, planned_fault_stream};
use crate::weather::conditions::Condition;

/// All that determines a run. It has no default, since a forgotten field would silently give another run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Recipe {
    pub story: String,
    /// The settings from which the front end makes the story, for `stormglass exec`.
    pub command: Option<serde_json::Value>,
    pub seed: u64,
    pub schedule: Schedule,
    /// The name of the planted bug.
    pub bug: Option<String>,
    /// The number of the mutant that is in effect, in a program that `stormglass mutants` has built.
    pub mutant: Option<u32>,
    /// Changes to the seed's random decisions: `points` fix single ones, `calm_streams` give whole streams their
    /// fault-free values, and a *redraw* keeps the first n decisions and draws all later ones again.
    pub overrides: Overrides,
    /// The known failures, the settings, the fault strategy, and any recorded faults that replace it.
    pub rules: RunOptions,
    /// Virtual time, in nanoseconds, at which the run is cut off. What happened until then is checked.
    pub until_ns: Option<u64>,
    /// The rehearsal that takes the place of the storm.
    pub rehearsal: Option<RehearsalPlan>,
    /// What the rehearsals have shown. If a cluster test lacks this, the runner rehearses first.
    pub controls: Option<Controls>,
    /// If this repeats a finding, whether that finding is the run of a seed, or was shrunk or altered.
    pub inherited: RunOrigin,
    /// The ids of the failures that the result lists first, if it has them. These are the ones that a finding stands for.
    pub focus: Vec<String>,
}

impl Recipe {
    /// Returns the unchanged run of a seed, under the default schedule and without known failures.
    pub fn of_seed(story: &str, seed: u64, bug: Option<&str>) -> Self {
        Self {
            story: story.into(),
            command: None,
            seed,
            schedule: Schedule::default(),
            bug: bug.map(str::to_owned),
            mutant: None,
            overrides: Overrides::default(),
            rules: RunOptions::default(),
            until_ns: None,
            rehearsal: None,
            controls: None,
            inherited: RunOrigin::Seed,
            focus: Vec::new(),
        }
    }

    /// Returns the recipe that repeats `run`, which was made from this one. The runner may have added controls and
    /// conditions, and a batch gives other seeds, so whatever the result states is taken from there.
    pub fn repeating(&self, run: &RunResult) -> Self {
        Self {
            seed: run.seed,
            schedule: run.schedule,
            rules: run.rules.clone(),
            controls: run.known_controls(),
            inherited: run.lineage,
            ..self.clone()
        }
    }

    /// Returns the recipe of a run that had no overrides.
    pub fn of(run: &RunResult) -> Self {
        Self::of_seed(&run.story, run.seed, run.bug.as_deref()).repeating(run)
    }

    /// Returns the rehearsal of this run, which has no faults.
    pub fn into_rehearsal(self) -> Self {
        Self { rehearsal: Some(RehearsalPlan::default()), ..self }
    }

    /// Gives the run this condition, whatever its seed would draw.
    pub fn keep(&mut self, condition: Condition) {
        self.rules.settings.kept.insert(condition.dimension().setting(), condition.name().into());
    }

    pub fn under(self, schedule: Schedule) -> Self {
        Self { schedule, ..self }
    }

    /// Makes the run follow `scripts`, the recorded decisions of the fault planners, if there are any.
    pub fn with_scripts(mut self, scripts: &[Script]) -> Self {
        // A scripted run makes fewer decisions, which would move the point of a redraw.
        if !scripts.is_empty() && self.overrides.redraws.is_empty() {
            self.drop_fault_overrides();
            self.rules.scripts = scripts.to_vec();
            self.rules.steps = None;
        }
        self
    }

    /// Makes the story's settings take these values, even if their lists of choices have been reordered.
    pub fn with_settings(mut self, values: BTreeMap<String, String>) -> Self {
        // The position of a redraw is a count of decisions, so the decisions that draw the settings must remain.
        if !self.overrides.redraws.is_empty() {
            self.rules.settings.kept.extend(values);
            return self;
        }
        // Use `recalled`, which `shrink` can still change. Unlike `kept`, it yields to overrides, so remove those.
        self.rules.settings.kept.clear();
        for name in values.keys() {
            let stream = RandomStream::Setting(name).to_string();
            self.overrides.points.remove(&stream);
            self.overrides.calm_streams.remove(&stream);
        }
        self.rules.settings.recalled.extend(values);
        self
    }

    /// Makes the run inject these recorded faults in place of those that its fault strategy would plan.
    pub fn with_steps(mut self, steps: Vec<AppliedFault>) -> Self {
        self.drop_fault_overrides();
        self.rules.steps = Some(steps);
        self
    }

    /// Drops the overrides that remove or lengthen faults, since recorded faults already reflect them.
    fn drop_fault_overrides(&mut self) {
        self.rules.stretch = None;
        for stream in FaultName::all().map(planned_fault_stream) {
            self.overrides.points.remove(&stream);
            self.overrides.calm_streams.remove(&stream);
        }
    }

    /// Returns the inherited origin, or `Altered` if this recipe changes the plain run of a seed.
    pub fn lineage(&self) -> RunOrigin {
        let is_altered =
            !self.overrides.is_empty() || self.until_ns.is_some() || self.rules.stretch.is_some();
        if self.inherited == RunOrigin::Seed && is_altered { RunOrigin::Altered } else { self.inherited }
    }

    /// Returns whether story, seed, bug and schedule determine the run.
    pub fn is_plain(&self) -> bool {
        self.overrides.is_empty() && self.until_ns.is_none() && self.rules.is_default()
    }

    /// Returns the name for files about this run: story, seed, bug, schedule.
    pub fn name(&self) -> String {
        // The name of a story may be a path.
        let story =
            self.story.replace('/', ".").replace(|c: char| !c.is_alphanumeric() && c != '.' && c != '-', "_");
        let mut name = format!("{}-{}", story.trim_start_matches(['.', '-']), self.seed);
        if let Some(bug) = &self.bug {
            name.push_str(&format!("-{bug}"));
        }
        if self.schedule != Schedule::default() {
            name.push_str(&format!("-{}", self.schedule));
        }
        if self.rules.strategy != Default::default() {
            name.push_str(&format!("-{}", self.rules.strategy).replace([',', '='], "-"));
        }
        if !self.rules.settings.pinned.is_empty() {
            let hash = hash_text(pinning_options(&self.rules.settings.pinned).as_bytes());
            name.push_str(&format!("-{hash:.6}"));
        }
        name
    }
}
