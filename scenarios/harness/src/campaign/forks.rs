//! Lets a worker make a run in a forked process, which isolates code under test that has global state.
//!
//! A fork inherits all static variables and the heap, and every run in the worker changes them: at least std's thread
//! counter, from which `fastrand` and `tempfile` derive random numbers. So the forks are made by a *fork server*, a
//! copy of the worker from before its first run.
//!
//! A *trial* is a run in which all tasks share one thread. It is abandoned if a task needs a thread of its own.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::guard::{ForkError, ForkServer};

use crate::outcome::{RunResult, Verdict, Violation};
use crate::run::fork::{ForkedRuns, STEP};
use crate::run::held_output::HeldOutput;
use crate::run::{Catalog, ExecutionMode, ForkMode, RunAttempt, RunRequest, STACK, mode};
use crate::story::{Story, ThreadPolicy};
use crate::support::from_bytes;

/// The number of consecutive trials that must pass before a fork is reused. A trial that fails in a reused fork is
/// repeated in a new one, so reuse saves time only if most pass.
const PASSES_BEFORE_REUSE: u32 = 3;

/// A request to a fork. `timeout` and `memory` are separate because `RunRequest` does not serialize them.
#[derive(Serialize, Deserialize)]
struct ForkRequest<U> {
    #[serde(rename = "unit")]
    request: U,
    fork: ForkMode,
    timeout: Option<Duration>,
    memory: Option<u64>,
}

pub(super) struct WorkerForks {
    /// The fork server. If it failed to start, only the runs that need a fork report the error.
    server: io::Result<Arc<ForkServer>>,
    /// Holds back what a trial prints, until it is known whether the trial is repeated.
    output: Option<HeldOutput>,
    /// Whether the first step of a story needs threads, by the story's name.
    begins_on_threads: BTreeMap<String, bool>,
    /// The number of consecutive trials that have passed.
    passes: u32,
}

impl WorkerForks {
    /// Starts the server, whose forks call `attempt`. No world may have run in this process.
    pub(super) fn start(
        stories: &Catalog,
        attempt: fn(&Story, &RunRequest, ExecutionMode) -> RunAttempt,
    ) -> WorkerForks {
        let has_trials = stories.iter().any(|story| story.threads() == ThreadPolicy::AfterTrial);
        let output = if has_trials { HeldOutput::new().ok() } else { None };
        // This closure runs in each fork.
        let answer = |request: &[u8]| {
            let ForkRequest::<RunRequest> { request, fork, timeout, memory } =
                from_bytes(request).expect("the worker writes valid requests");
            let request = RunRequest { timeout, memory, line_reader: stories.line_reader(), ..request };
            let story = stories.story_of(&request).expect("the worker has found the story");
            if let (ForkMode::Trial, Some(output)) = (fork, &output) {
                output.capture();
            }
            fork.perform(&|mode| attempt(&story, &request, mode))
        };
        let server = ForkServer::start(STACK, &answer).map(Arc::new);
        WorkerForks { server, output, begins_on_threads: BTreeMap::new(), passes: 0 }
    }

    pub(super) fn server(&self) -> Option<Arc<ForkServer>> {
        self.server.as_ref().ok().cloned()
    }

    /// Runs a request in a fork of this kind, and again on threads if it needs them.
    pub(super) fn run(&mut self, request: &RunRequest, fork: ForkMode) -> RunResult {
        let outcome = match fork {
            ForkMode::Trial => self.trial(request),
            _ => self.examine(request, self.attempt(request, fork)),
        };
        // With `is_first_attempt`, the caller has asked for no retry.
        if mode::needs_threads(&outcome) && !request.is_first_attempt {
            return self.attempt(request, ForkMode::Threads).outcome;
        }
        outcome
    }

    /// Returns the attempt's outcome, changed to `NeedsThreads` if it panicked for lack of a tokio runtime.
    pub(super) fn examine(&self, request: &RunRequest, attempt: RunAttempt) -> RunResult {
        self.with_forks(request, ForkServer::in_new_fork, |forks| forks.examine(attempt))
    }

    fn attempt(&self, request: &RunRequest, fork: ForkMode) -> RunAttempt {
        self.with_forks(request, ForkServer::in_new_fork, |forks| forks.once(fork))
    }

    /// Makes a [trial](ExecutionMode::Trial). Its output is dropped if it needs threads, since the next run repeats it.
    fn trial(&mut self, request: &RunRequest) -> RunResult {
        // Findings of earlier formats always make the trial.
        if request.rules.switches().skips_futile_trials && self.begins_on_threads(&request.story) {
            let violation =
                Violation::new("refused", "the trial begins", "the story's first step needs threads");
            return mode::ask_for_threads(request.lost(Verdict::Broken, violation));
        }
        let attempt =
            self.trial_in_reused_fork(request).unwrap_or_else(|| self.attempt(request, ForkMode::Trial));
        let outcome = self.examine(request, attempt);
        self.passes = if outcome.verdict == Verdict::Holds { self.passes.saturating_add(1) } else { 0 };
        self.release_output(!mode::needs_threads(&outcome));
        outcome
    }

    /// Returns whether seed 0 of a story needs threads in its first step, as it does if that creates a process. All
    /// seeds then skip their trials. The seed is fixed, so that the answer does not depend on the order of the runs.
    fn begins_on_threads(&mut self, story: &str) -> bool {
        if !self.begins_on_threads.contains_key(story) {
            let outcome = self.attempt(&RunRequest::new(story, 0, None), ForkMode::FirstStep).outcome;
            self.begins_on_threads.insert(story.to_owned(), mode::needs_threads(&outcome));
        }
        self.begins_on_threads[story]
    }

    /// Makes a trial in a reusable fork. Returns `None` if a new fork must make it instead: reuse has not begun yet, or
    /// the trial has failed in a fork that was used before.
    fn trial_in_reused_fork(&mut self, request: &RunRequest) -> Option<RunAttempt> {
        if self.passes < PASSES_BEFORE_REUSE {
            return None;
        }
        let server = self.server()?;
        let is_new = !server.has_waiting_fork();
        let attempt =
            self.with_forks(request, ForkServer::in_reused_fork, |forks| forks.once(ForkMode::Trial));
        if is_new && !server.has_waiting_fork() {
            // The fork could not be kept for reuse, so preparing it was wasted. Wait before trying again.
            self.passes = 0;
        }
        let has_passed = attempt.outcome.verdict == Verdict::Holds && attempt.outcome.failures.is_empty();
        if is_new || has_passed {
            return Some(attempt);
        }
        self.release_output(false);
        None
    }

    /// Prints what a trial has printed, or drops it if the trial is repeated.
    fn release_output(&self, is_shown: bool) {
        // The streams may be closed.
        _ = self.output.as_ref().map(|output| output.end(is_shown));
    }

    /// Calls `act` with a launcher that sends `request` to the fork server through `ask`, and waits for the answer.
    fn with_forks<R>(
        &self,
        request: &RunRequest,
        ask: AskServer,
        act: impl FnOnce(ForkedRuns<'_>) -> R,
    ) -> R {
        let launch = |fork| {
            let server = self.server.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
            let request = ForkRequest { request, fork, timeout: request.timeout, memory: request.memory };
            ask(server, STEP, &serde_json::to_vec(&request).map_err(io::Error::from)?)
        };
        act(ForkedRuns { launch: &launch, lost: &|verdict, violation| request.lost(verdict, violation) })
    }
}

/// `ForkServer::in_new_fork` or `ForkServer::in_reused_fork`.
type AskServer = fn(&ForkServer, Duration, &[u8]) -> Result<Vec<u8>, ForkError>;
