//! The runs that a worker makes in forks.
//!
//! A fork inherits all static variables and the heap. Each earlier run would change them, if only std's counter of threads,
//! from which `fastrand` and `tempfile` derive their numbers. So a server makes the forks, which is copied before the first run.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::guard::{ForkError, ForkServer};

use crate::outcome::{RunResult, Verdict, Violation};
use crate::run::catalog::Catalog;
use crate::run::fork::{Forks, STEP};
use crate::run::held_output::HeldOutput;
use crate::run::mode::{self, Attempt, ExecutionMode};
use crate::run::{Fork, STACK, Unit};
use crate::story::{Story, Threads};
use crate::support::json::from_bytes;

/// The number of consecutive trials that must pass before a fork is reused. Reuse does not pay where many fail, since
/// those run twice.
const PASSES_BEFORE_REUSE: u32 = 3;

/// What a fork is to do, with the fields that the JSON of a unit lacks.
#[derive(Serialize, Deserialize)]
struct Request<U> {
    unit: U,
    fork: Fork,
    timeout: Option<Duration>,
    memory: Option<u64>,
}

pub(super) struct WorkerForks {
    /// An error is reported by the runs that need a fork.
    server: io::Result<Arc<ForkServer>>,
    output: Option<HeldOutput>,
    /// Whether the first step of a story needs threads, by the story's name.
    begins_on_threads: BTreeMap<String, bool>,
    passes: u32,
}

impl WorkerForks {
    /// Starts the server, whose forks call `attempt`. No world may have run in this process.
    pub(super) fn start(
        stories: &Catalog,
        attempt: fn(&Story, &Unit, ExecutionMode) -> Attempt,
    ) -> WorkerForks {
        let has_trials = stories.iter().any(|story| story.threads() == Threads::AfterTrial);
        let output = has_trials.then(HeldOutput::new).and_then(Result::ok);
        let answer = |request: &[u8]| {
            let Request::<Unit> { unit, fork, timeout, memory } =
                from_bytes(request).expect("the worker writes valid requests");
            let unit = Unit { timeout, memory, line_reader: stories.line_reader(), ..unit };
            let story = stories.story_of(&unit).expect("the worker has found the story");
            if let (Fork::Trial, Some(output)) = (fork, &output) {
                output.capture();
            }
            fork.perform(&|mode| attempt(&story, &unit, mode))
        };
        let server = ForkServer::start(STACK, &answer).map(Arc::new);
        WorkerForks { server, output, begins_on_threads: BTreeMap::new(), passes: 0 }
    }

    pub(super) fn server(&self) -> Option<Arc<ForkServer>> {
        self.server.as_ref().ok().cloned()
    }

    /// Runs a unit in a fork of this kind, and again on threads if it needs them.
    pub(super) fn run(&mut self, unit: &Unit, fork: Fork) -> RunResult {
        let outcome = match fork {
            Fork::Trial => self.trial(unit),
            _ => self.examine(unit, self.attempt(unit, fork)),
        };
        if mode::needs_threads(&outcome) && !unit.is_first_attempt {
            return self.attempt(unit, Fork::Threads).outcome;
        }
        outcome
    }

    /// See [`Forks::examine`].
    pub(super) fn examine(&self, unit: &Unit, attempt: Attempt) -> RunResult {
        self.with_forks(unit, ForkServer::in_new_fork, |forks| forks.examine(attempt))
    }

    fn attempt(&self, unit: &Unit, fork: Fork) -> Attempt {
        self.with_forks(unit, ForkServer::in_new_fork, |forks| forks.once(fork))
    }

    /// Makes a [trial](ExecutionMode::Trial). Its output is dropped if it needs threads, since the next run repeats it.
    fn trial(&mut self, unit: &Unit) -> RunResult {
        if unit.rules.switches().skips_futile_trials && self.begins_on_threads(&unit.story) {
            let violation =
                Violation::new("refused", "the trial begins", "the story's first step needs threads");
            return mode::ask_for_threads(unit.lost(Verdict::Broken, violation));
        }
        let attempt = self.reusing_fork(unit).unwrap_or_else(|| self.attempt(unit, Fork::Trial));
        let outcome = self.examine(unit, attempt);
        self.passes = if outcome.verdict == Verdict::Holds { self.passes.saturating_add(1) } else { 0 };
        self.end_output(!mode::needs_threads(&outcome));
        outcome
    }

    /// Returns whether seed 0 of a story needs threads in its first step, as it does if that creates a process. All
    /// seeds then skip their trials. The seed is fixed, so that the answer does not depend on the order of the runs.
    fn begins_on_threads(&mut self, story: &str) -> bool {
        if !self.begins_on_threads.contains_key(story) {
            let outcome = self.attempt(&Unit::new(story, 0, None), Fork::FirstStep).outcome;
            self.begins_on_threads.insert(story.to_owned(), mode::needs_threads(&outcome));
        }
        self.begins_on_threads[story]
    }

    /// Makes a trial in a fork that serves many. Returns `None` if a new fork must make it, as it must for any failure.
    fn reusing_fork(&mut self, unit: &Unit) -> Option<Attempt> {
        let server = self.server().filter(|_| self.passes >= PASSES_BEFORE_REUSE)?;
        let is_new = !server.has_waiting_fork();
        let attempt = self.with_forks(unit, ForkServer::in_reused_fork, |forks| forks.once(Fork::Trial));
        if is_new && !server.has_waiting_fork() {
            // Its snapshot was in vain.
            self.passes = 0;
        }
        let has_passed = attempt.outcome.verdict == Verdict::Holds && attempt.outcome.failures.is_empty();
        if is_new || has_passed {
            return Some(attempt);
        }
        self.end_output(false);
        None
    }

    fn end_output(&self, is_shown: bool) {
        // The streams may be closed.
        _ = self.output.as_ref().map(|output| output.end(is_shown));
    }

    fn with_forks<R>(&self, unit: &Unit, ask: Ask, act: impl FnOnce(Forks<'_>) -> R) -> R {
        let launch = |fork| {
            let server = self.server.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
            let request = Request { unit, fork, timeout: unit.timeout, memory: unit.memory };
            ask(server, STEP, &serde_json::to_vec(&request).map_err(io::Error::from)?)
        };
        act(Forks { launch: &launch, lost: &|verdict, violation| unit.lost(verdict, violation) })
    }
}

/// One of the ways to have the server answer a request.
type Ask = fn(&ForkServer, Duration, &[u8]) -> Result<Vec<u8>, ForkError>;
