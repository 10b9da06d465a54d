//! [`RunRequest`], with which campaigns and commands ask for a run: its [`Recipe`], its outputs and its limits.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::activity::PrivateStatics;
use stormglass_sim::{Schedule, process};

use super::Recipe;
use crate::faults::state::LiveRestarts;
use crate::outcome::{RehearsalPlan, RunOptions, RunResult, Verdict, Violation, is_default};

/// One run that a worker is to do. Fields with `serde(skip)` are not sent; the receiver sets them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RunRequest {
    pub recipe: Recipe,
    #[serde(default, skip_serializing_if = "is_default")]
    pub outputs: RunOutputs,
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: RunLimits,
    #[serde(default, skip_serializing_if = "is_default")]
    pub attempt: AttemptOptions,
    /// The further seeds of a *batch*, each with its schedule. A worker runs them while they pass, and sends their sum.
    pub batch: Vec<(u64, Schedule)>,
    /// Whether the run may continue from a snapshot, which saves time if similar requests follow.
    pub may_branch: bool,
    /// The function that reads the debug information of executables.
    #[serde(skip)]
    pub line_reader: Option<super::source_coverage::LineReader>,
    /// A number by which the sender recognizes the request.
    #[serde(skip)]
    pub tag: usize,
}

/// What a run writes and prints. None of it changes the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RunOutputs {
    /// The file for the run's trace. Without it the run has only a digest.
    pub trace: Option<PathBuf>,
    /// Whether the trace has the bytes of all packets.
    pub traces_packets: bool,
    /// Whether the trace leaves out where in its source a thread of an executable is preempted. Looking that up takes
    /// longer than the run itself.
    pub omits_places: bool,
    /// A value to search for in messages and files. The trace shows where it occurs.
    pub follows: Option<String>,
    /// The file for the history that the run checks, if it has one.
    pub history: Option<PathBuf>,
    /// The file for the run's decisions: JSON lines, each written when the decision is made.
    pub decisions: Option<PathBuf>,
    /// The folder for the core files of executables.
    pub cores: Option<PathBuf>,
    /// The folder in which executables record their coverage.
    pub coverage: Option<PathBuf>,
    /// The file to which the run writes its CPU time, in milliseconds, and the mutants whose code
    /// it reached. If this is set, no mutant is active.
    pub reached: Option<PathBuf>,
    /// Whether a story of executables prints their output.
    pub shows_logs: bool,
    /// Whether what the nodes print is discarded, as in a rehearsal that the user has not asked for.
    pub is_silent: bool,
}

/// The limits of a run. They change it only by ending it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RunLimits {
    /// The number of events after which the run is a liveness violation; `MAX_EVENTS` by default.
    pub max_events: Option<u64>,
    /// The CPU time, in seconds, after which a run of a mutation test counts as hanging. Such a run gets a fork.
    pub cpu_limit: Option<u64>,
    /// The run's maximum CPU time, set by the worker.
    pub timeout: Option<Duration>,
    /// The memory limit for each node, set by the worker.
    pub memory: Option<u64>,
}

/// What the runner chooses for one attempt. It finds the same choices again from the recipe, so no finding stores them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AttemptOptions {
    /// When the simulated operator restarts a server that still runs after a disk error.
    pub live_restarts: LiveRestarts,
    /// The endless loops that earlier attempts at this run have found.
    pub loops: Vec<process::EndlessLoop>,
    /// Whether this attempt repeats one that may have a deadlock, to record where its futures wait. It prints nothing.
    pub locates_futures: bool,
    /// The static variables of which each native node has its own copy: see `runner/statics.rs`.
    pub private_statics: Option<PrivateStatics>,
    /// Whether only the verdict of this attempt matters. Its output is discarded.
    pub is_experiment: bool,
    /// Whether this run must capture stack traces, because it will not be repeated if it fails.
    pub captures_stacks: bool,
    /// Whether the run is on the thread of a test, whose output the test runner may capture.
    pub runs_in_test: bool,
}

impl AttemptOptions {
    /// Returns whether this is the experiment that shows what the reset of one static variable does.
    pub fn resets_one_static(&self) -> bool {
        self.is_experiment && self.private_statics.as_ref().is_some_and(|it| it.resets && it.names.len() == 1)
    }
}

impl From<Recipe> for RunRequest {
    fn from(recipe: Recipe) -> Self {
        let (outputs, limits, attempt, batch) = Default::default();
        Self { recipe, outputs, limits, attempt, batch, may_branch: false, line_reader: None, tag: 0 }
    }
}

impl Recipe {
    /// Returns the request for this run, without outputs and within the limits of the worker.
    pub fn request(self) -> RunRequest {
        self.into()
    }
}

impl RunRequest {
    pub fn tagged(self, tag: usize) -> Self {
        Self { tag, ..self }
    }

    pub fn branching(self, may_branch: bool) -> Self {
        Self { may_branch, ..self }
    }

    pub fn traced_to(mut self, file: PathBuf) -> Self {
        self.outputs.trace = Some(file);
        self
    }

    pub fn following(mut self, value: Option<String>) -> Self {
        self.outputs.follows = value;
        self
    }

    pub fn with_logs(mut self, shows_logs: bool) -> Self {
        self.outputs.shows_logs = shows_logs;
        self
    }

    pub fn within_events(mut self, max_events: Option<u64>) -> Self {
        self.limits.max_events = max_events;
        self
    }

    /// Returns the request for a control of this run: its story and limits, without its faults, settings and outputs.
    pub fn rehearsed(&self, seed: u64, plan: RehearsalPlan) -> Self {
        let Recipe { story, command, bug, mutant, rules, .. } = &self.recipe;
        let recipe = Recipe {
            rehearsal: Some(plan),
            command: command.clone(),
            mutant: *mutant,
            rules: RunOptions { known: rules.known.clone(), ..RunOptions::default() },
            ..Recipe::of_seed(story, seed, bug.as_deref())
        };
        let outputs = RunOutputs { is_silent: true, ..RunOutputs::default() };
        Self { outputs, limits: self.limits, ..recipe.into() }.within_events(None)
    }

    /// Returns the request for a run that cannot wait for controls. If it has none, everything about them is unknown.
    pub fn with_any_controls(&self) -> Self {
        let mut request = self.clone();
        request.recipe.controls.get_or_insert_default();
        request
    }

    /// Takes the further seeds of a batch, as requests of their own. Their tags continue this one's.
    pub fn split_batch(&mut self) -> Vec<Self> {
        let seeds = std::mem::take(&mut self.batch).into_iter().zip(self.tag + 1..);
        let recipe = |(seed, schedule)| Recipe { seed, schedule, ..self.recipe.clone() };
        seeds.map(|(seed, tag)| Self { recipe: recipe(seed), tag, ..self.clone() }).collect()
    }

    /// Drops the first `count` seeds of a batch, which must have more.
    pub fn skip_seeds(&mut self, count: usize) {
        if let Some(next) = self.batch.drain(..count).next_back() {
            (self.recipe.seed, self.recipe.schedule) = next;
            self.tag += count;
        }
    }

    /// Returns the paths of the files that each execution writes again.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.outputs.trace, &self.outputs.decisions, &self.outputs.history].into_iter().flatten()
    }

    pub fn without_files(&self) -> Self {
        let outputs =
            RunOutputs { trace: None, decisions: None, history: None, cores: None, ..self.outputs.clone() };
        Self { outputs, ..self.clone() }
    }

    /// Explains to a user who reads the logs why they begin again.
    pub fn announce(&self, text: &str) {
        if self.outputs.shows_logs {
            eprintln!("stormglass: {text}");
        }
    }

    /// Returns the outcome if the worker's process ended before it answered.
    pub fn lost(&self, verdict: Verdict, violation: Violation) -> RunResult {
        let Recipe { story, seed, bug, schedule, rules, .. } = &self.recipe;
        RunResult {
            lineage: self.recipe.lineage(),
            schedule: *schedule,
            has_explicit_schedule: *schedule != super::portfolio::schedule_of(*seed),
            rules: rules.clone(),
            ..RunResult::lost(story, *seed, bug.as_deref(), verdict, violation)
        }
    }
}
