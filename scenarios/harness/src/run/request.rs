//! [`RunRequest`], with which campaigns and commands tell a worker what to run and which outputs to write.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::activity::PrivateStatics;
use stormglass_sim::chance::Overrides;
use stormglass_sim::{Schedule, process};

use crate::faults::state::LiveRestarts;
use crate::faults::{AppliedFault, Script};
use crate::outcome::{
    Controls, PinnedSettings, RehearsalPlan, RunOptions, RunOrigin, RunResult, Verdict, Violation, is_default,
};
use crate::support::inputs::hash_text;
use crate::support::{FaultName, RandomStream, planned_fault_stream};
use crate::weather::conditions::Condition;

/// One run that a worker is to do. Fields with `serde(skip)` are not sent; the receiver sets them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RunRequest {
    pub story: String,
    pub seed: u64,
    /// The further seeds of a *batch*, each with its schedule. A worker runs them while they pass, and sends their sum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batch: Vec<(u64, Schedule)>,
    /// If the request repeats a finding, whether that finding is the run of a seed, or was shrunk or altered.
    #[serde(default, skip_serializing_if = "is_default")]
    pub inherited: RunOrigin,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    #[serde(default)]
    pub schedule: Schedule,
    /// Changes to the seed's random decisions: `points` fix single ones, `calm_streams` give whole streams their
    /// fault-free values, and a *redraw* keeps the first n decisions and draws all later ones again.
    #[serde(default)]
    pub overrides: Overrides,
    /// The settings, the fault strategy, and any recorded faults that replace it.
    #[serde(default, skip_serializing_if = "RunOptions::is_default")]
    pub rules: RunOptions,
    /// Virtual time, in nanoseconds, at which the run is cut off. What happened until then is checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// The file for the run's trace. Without it the run has only a digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<PathBuf>,
    /// Whether the trace has the bytes of all packets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub traces_packets: bool,
    /// Whether the trace leaves out where in its source a thread of an executable is preempted. Looking that up takes
    /// longer than the run itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_places: bool,
    /// A value to search for in messages and files. The trace shows where it occurs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// The file for the history that the run checks, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<PathBuf>,
    /// The file for the run's decisions: JSON lines, each written when the decision is made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decisions: Option<PathBuf>,
    /// The folder for the core files of executables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cores: Option<PathBuf>,
    /// The folder in which executables record their coverage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<PathBuf>,
    /// The function that reads the debug information of executables, set by the worker.
    #[serde(skip)]
    pub line_reader: Option<super::source_coverage::LineReader>,
    /// The number of events after which the run is a liveness violation; `MAX_EVENTS` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_events: Option<u64>,
    /// The number of the mutant that is in effect, in a program that `stormglass mutants` has built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<u32>,
    /// The file to which the run writes its CPU time, in milliseconds, and the mutants whose code
    /// it reached. If this is set, no mutant is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<PathBuf>,
    /// Whether the run may continue from a snapshot, which saves time if similar requests follow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_branch: bool,
    /// The CPU time, in seconds, after which a run of a mutation test counts as hanging. Such a run gets a fork.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_limit: Option<u64>,
    /// The settings from which the front end makes the story, for `stormglass exec`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<serde_json::Value>,
    /// Whether a story of executables prints their output.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_logs: bool,
    /// Whether what the nodes print is discarded, as in a rehearsal that the user has not asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent: bool,
    /// The rehearsal that takes the place of the storm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<RehearsalPlan>,
    /// When the simulated operator restarts a server that still runs after a disk error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub live_restarts: LiveRestarts,
    /// What the rehearsals have shown. If a cluster test lacks this, the runner rehearses first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controls: Option<Controls>,
    /// The run's maximum CPU time, set by the worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
    /// The memory limit for each node, set by the worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    /// The endless loops that earlier attempts at this run have found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loops: Vec<process::EndlessLoop>,
    /// Whether this attempt repeats one that may have a deadlock, to record where its futures wait. It prints nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub locates_futures: bool,
    /// The static variables of which each native node has its own copy: see `runner/statics.rs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_statics: Option<PrivateStatics>,
    /// Whether only the verdict of this attempt matters. Its output is discarded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_experiment: bool,
    /// Whether this run must capture stack traces, because it will not be repeated if it fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub captures_stacks: bool,
    /// Whether the run is on the thread of a test, whose output the test runner may capture.
    #[serde(skip)]
    pub runs_in_test: bool,
    /// A number by which the sender recognizes the request. It is not sent.
    #[serde(skip)]
    pub tag: usize,
}

impl RunRequest {
    /// Returns whether this is the experiment that shows what the reset of one static variable does.
    pub(crate) fn resets_one_static(&self) -> bool {
        self.is_experiment && self.private_statics.as_ref().is_some_and(|it| it.resets && it.names.len() == 1)
    }

    #[doc(hidden)]
    pub fn new(story: &str, seed: u64, bug: Option<&str>) -> Self {
        Self { story: story.into(), seed, bug: bug.map(str::to_owned), ..Self::default() }
    }

    /// Returns the request of a run that had no overrides.
    pub(crate) fn of(run: &RunResult) -> Self {
        Self {
            schedule: run.schedule,
            rules: run.rules.clone(),
            controls: run.known_controls(),
            ..Self::new(&run.story, run.seed, run.bug.as_deref())
        }
    }

    /// Returns the request for the rehearsal of this run, which has no faults.
    pub(crate) fn into_rehearsal(self) -> Self {
        Self { rehearsal: Some(RehearsalPlan::default()), ..self }
    }

    /// Returns the request for a control of this run: its story and limits, without its faults, settings and outputs.
    pub(crate) fn rehearsed(&self, seed: u64, plan: RehearsalPlan) -> Self {
        let Self { mutant, cpu_limit, timeout, memory, .. } = *self;
        let rules = RunOptions { known: self.rules.known.clone(), ..RunOptions::default() };
        let (rehearsal, command, is_silent) = (Some(plan), self.command.clone(), true);
        let plain = Self::new(&self.story, seed, self.bug.as_deref());
        Self { rehearsal, command, is_silent, rules, mutant, cpu_limit, timeout, memory, ..plain }
    }

    /// Returns the request for a run that cannot wait for controls. If it has none, everything about them is unknown.
    pub(crate) fn with_any_controls(&self) -> Self {
        Self { controls: Some(self.controls.clone().unwrap_or_default()), ..self.clone() }
    }

    /// Takes the further seeds of a batch, as requests of their own. Their tags continue this one's.
    pub(crate) fn split_batch(&mut self) -> Vec<Self> {
        let seeds = std::mem::take(&mut self.batch).into_iter().zip(self.tag + 1..);
        seeds.map(|((seed, schedule), tag)| Self { seed, schedule, tag, ..self.clone() }).collect()
    }

    /// Drops the first `count` seeds of a batch, which must have more.
    pub(crate) fn skip_seeds(&mut self, count: usize) {
        if let Some(next) = self.batch.drain(..count).next_back() {
            (self.seed, self.schedule) = next;
            self.tag += count;
        }
    }

    /// Returns the paths of the files that each execution writes again.
    pub(crate) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.trace, &self.decisions, &self.history].into_iter().flatten()
    }

    pub(crate) fn without_files(&self) -> Self {
        Self { trace: None, decisions: None, history: None, cores: None, ..self.clone() }
    }

    /// Gives the run this condition, whatever its seed would draw.
    pub(crate) fn keep(&mut self, condition: Condition) {
        self.rules.settings.kept.insert(condition.dimension().setting(), condition.name().into());
    }

    /// Explains to a user who reads the logs why they begin again.
    pub(crate) fn announce(&self, text: &str) {
        if self.shows_logs {
            eprintln!("stormglass: {text}");
        }
    }

    pub(crate) fn under(self, schedule: Schedule) -> Self {
        Self { schedule, ..self }
    }

    /// Makes the request follow `scripts`, the recorded decisions of the fault planners, if there are any.
    pub(crate) fn with_scripts(mut self, scripts: &[Script]) -> Self {
        // A scripted run makes fewer decisions, which would move the point of a redraw.
        if !scripts.is_empty() && self.overrides.redraws.is_empty() {
            self.drop_fault_overrides();
            self.rules.scripts = scripts.to_vec();
            self.rules.steps = None;
        }
        self
    }

    /// Makes the story's settings take these values, even if their lists of choices have been reordered.
    pub(crate) fn with_settings(mut self, values: BTreeMap<String, String>) -> Self {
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

    /// Makes the request inject these recorded faults in place of those that its fault strategy would plan.
    pub(crate) fn with_steps(mut self, steps: Vec<AppliedFault>) -> Self {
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

    /// Returns the inherited origin, or `Altered` if this request changes the plain run of a seed.
    pub(crate) fn lineage(&self) -> RunOrigin {
        let is_altered =
            !self.overrides.is_empty() || self.until_ns.is_some() || self.rules.stretch.is_some();
        if self.inherited == RunOrigin::Seed && is_altered { RunOrigin::Altered } else { self.inherited }
    }

    /// Returns whether story, seed, bug and schedule determine the run.
    pub(crate) fn is_plain(&self) -> bool {
        self.overrides.is_empty() && self.until_ns.is_none() && self.rules.is_default()
    }

    /// Returns the name for files about this run: story, seed, bug, schedule.
    pub(crate) fn name(&self) -> String {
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
            let hash = hash_text(PinnedSettings::arguments(&self.rules.settings.pinned).as_bytes());
            name.push_str(&format!("-{hash:.6}"));
        }
        name
    }

    /// Returns the outcome if the worker's process ended before it answered.
    pub(crate) fn lost(&self, verdict: Verdict, violation: Violation) -> RunResult {
        let lost = RunResult::lost(&self.story, self.seed, self.bug.as_deref(), verdict, violation);
        let schedule = self.schedule;
        let has_explicit_schedule = schedule != super::portfolio::schedule_of(self.seed);
        RunResult {
            lineage: self.lineage(),
            schedule,
            has_explicit_schedule,
            rules: self.rules.clone(),
            ..lost
        }
    }
}
