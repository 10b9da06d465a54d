//! Lets a worker make a run in a forked process, which isolates code under test that has global state.
//!
//! A fork inherits all static variables and the heap, and every run in the worker changes them: at least std's thread
//! counter, from which `fastrand` and `tempfile` derive random numbers. So the forks are made by a *fork server*, a
//! copy of the worker from before its first run.
//!
//! A *trial* is a run in which all tasks share one thread. It is abandoned if a task needs a thread of its own.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::guard::{ForkPurpose, ForkServer};
use stormglass_sim::process;

use crate::outcome::{RunResult, Verdict, Violation};
use crate::run::fork::{ForkedRuns, STEP};
use crate::run::held_output::HeldOutput;
use crate::run::{Catalog, ExecutionMode, ForkMode, RunAttempt, RunRequest, STACK, mode};
use crate::story::{Story, ThreadPolicy};
use crate::support::from_bytes;

/// The number of consecutive runs that must pass before a fork is reused. A run that fails in a reused fork is repeated in
/// a new one, so reuse saves time only if most pass.
const PASSES_BEFORE_REUSE: u32 = 3;

/// A request to a fork. `timeout` and `memory` are separate because `RunRequest` does not serialize them.
#[derive(Serialize, Deserialize)]
struct ForkRequest<U> {
    #[serde(rename = "unit")]
    request: U,
    fork: ForkMode,
    timeout: Option<Duration>,
    memory: Option<u64>,
    /// Whether the run may be repeated, so that its output must be held back.
    holds_output: bool,
}

/// A fork server, and how its latest runs have ended.
struct ServerState {
    /// If it failed to start, only the runs that need a fork report the error.
    process: io::Result<Arc<ForkServer>>,
    /// The number of consecutive runs that have passed. It begins so that one suffices, since nothing has failed yet.
    passes: Cell<u32>,
    /// Whether a run has failed in a reused fork and passed in a new one. No fork is reused after that.
    has_diverged: Cell<bool>,
}

impl ServerState {
    fn count(&self, outcome: &RunResult) {
        self.passes
            .update(|passes| if outcome.verdict == Verdict::Holds { passes.saturating_add(1) } else { 0 });
    }
}

/// The fork that makes a run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ForkAge {
    New,
    /// The fork that waits, or a new one that may wait afterwards.
    Reusable,
}

pub(super) struct WorkerForks {
    main: ServerState,
    /// The server for runs on threads, in a program with `#[story]` tests. It is apart because its spare threads would slow
    /// down the trials.
    for_threads: Option<ServerState>,
    /// Holds back what a run prints, until it is known whether the run is repeated.
    output: Option<HeldOutput>,
    /// Whether the first step of a story needs threads, by the story's name.
    begins_on_threads: BTreeMap<String, bool>,
}

impl WorkerForks {
    /// Starts the servers, whose forks call `attempt`. No world may have run in this process.
    pub(super) fn start(
        stories: &Catalog,
        attempt: fn(&Story, &RunRequest, ExecutionMode) -> RunAttempt,
    ) -> WorkerForks {
        let has_trials = stories.iter().any(|story| story.threads() == ThreadPolicy::AfterTrial);
        let output = if has_trials { HeldOutput::new().ok() } else { None };
        // This closure runs in each fork.
        let answer = |request: &[u8]| {
            let ForkRequest::<RunRequest> { request, fork, timeout, memory, holds_output } =
                from_bytes(request).expect("the worker writes valid requests");
            let request = RunRequest { timeout, memory, line_reader: stories.line_reader(), ..request };
            let story = stories.story_of(&request).expect("the worker has found the story");
            if let (true, Some(output)) = (holds_output, &output) {
                output.capture();
            }
            fork.perform(&|mode| attempt(&story, &request, mode))
        };
        let start = |purpose| ServerState {
            process: ForkServer::start(purpose, STACK, &answer).map(Arc::new),
            passes: Cell::new(PASSES_BEFORE_REUSE - 1),
            has_diverged: Cell::new(false),
        };
        let main = start(if has_trials { ForkPurpose::Trials } else { ForkPurpose::General });
        let for_threads = has_trials.then(|| start(ForkPurpose::Threads(process::prepare_fork_server)));
        WorkerForks { main, for_threads, output, begins_on_threads: BTreeMap::new() }
    }

    pub(super) fn servers(&self) -> Vec<Arc<ForkServer>> {
        let all = std::iter::once(&self.main).chain(&self.for_threads);
        all.filter_map(|server| server.process.as_ref().ok().cloned()).collect()
    }

    fn server(&self, fork: ForkMode) -> &ServerState {
        match (fork, &self.for_threads) {
            (ForkMode::Threads, Some(server)) => server,
            _ => &self.main,
        }
    }

    /// Runs a request in a fork of this kind, and again on threads if it needs them.
    pub(super) fn run(&mut self, request: &RunRequest, fork: ForkMode) -> RunResult {
        let outcome = match fork {
            ForkMode::Trial => self.trial(request),
            _ => self.examine(request, self.attempt(request, fork)),
        };
        // With `is_first_attempt`, the caller has asked for no retry.
        if mode::needs_threads(&outcome) && !request.is_first_attempt {
            return self.on_threads(request);
        }
        outcome
    }

    /// Returns the attempt's outcome, changed to `NeedsThreads` if it panicked for lack of a tokio runtime.
    pub(super) fn examine(&self, request: &RunRequest, attempt: RunAttempt) -> RunResult {
        self.with_forks(request, ForkAge::New, |forks| forks.examine(attempt))
    }

    fn attempt(&self, request: &RunRequest, fork: ForkMode) -> RunAttempt {
        self.with_forks(request, ForkAge::New, |forks| forks.once(fork))
    }

    /// Makes a [trial](ExecutionMode::Trial). Its output is dropped if it needs threads, since the next run repeats it.
    fn trial(&mut self, request: &RunRequest) -> RunResult {
        if self.begins_on_threads(&request.story) {
            let violation =
                Violation::new("refused", "the trial begins", "the story's first step needs threads");
            return mode::ask_for_threads(request.lost(Verdict::Broken, violation));
        }
        let outcome = self.examine(request, self.attempt_with_reuse(request, ForkMode::Trial));
        self.main.count(&outcome);
        self.release_output(!mode::needs_threads(&outcome));
        outcome
    }

    fn on_threads(&self, request: &RunRequest) -> RunResult {
        let Some(server) = &self.for_threads else { return self.attempt(request, ForkMode::Threads).outcome };
        let outcome = self.attempt_with_reuse(request, ForkMode::Threads).outcome;
        server.count(&outcome);
        self.release_output(true);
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

    /// Makes a run in a reusable fork if enough runs have passed. Repeats it in a new one if it fails in a fork that was
    /// used before.
    fn attempt_with_reuse(&self, request: &RunRequest, fork: ForkMode) -> RunAttempt {
        let server = self.server(fork);
        let process = match &server.process {
            Ok(process) if server.passes.get() >= PASSES_BEFORE_REUSE && !server.has_diverged.get() => {
                process
            }
            _ => return self.attempt(request, fork),
        };
        let is_new = !process.has_waiting_fork();
        let attempt = self.with_forks(request, ForkAge::Reusable, |forks| forks.once(fork));
        if is_new && !process.has_waiting_fork() {
            // The fork could not be kept for reuse, so preparing it was wasted. Wait before trying again.
            server.passes.set(0);
        }
        let has_passed =
            |outcome: &RunResult| outcome.verdict == Verdict::Holds && outcome.failures.is_empty();
        if is_new || has_passed(&attempt.outcome) {
            return attempt;
        }
        self.release_output(false);
        let mut repeated = self.attempt(request, fork);
        if attempt.outcome.verdict.is_failure() && has_passed(&repeated.outcome) {
            server.has_diverged.set(true);
            let note = format!(
                "seed {} failed after other seeds in one process, but passes alone, so the test depends on state outside of \
                 its run: {}",
                request.seed,
                attempt.outcome.signature().unwrap_or_default()
            );
            repeated.outcome.warn_of_outage(&note);
        }
        repeated
    }

    /// Prints the output that was held back, or drops it if the run is repeated.
    fn release_output(&self, is_shown: bool) {
        // The streams may be closed.
        _ = self.output.as_ref().map(|output| output.end(is_shown));
    }

    /// Calls `act` with a launcher that sends `request` to a fork server, and waits for the answer.
    fn with_forks<R>(&self, request: &RunRequest, age: ForkAge, act: impl FnOnce(ForkedRuns<'_>) -> R) -> R {
        let launch = |fork| {
            let server =
                self.server(fork).process.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
            let holds_output = age == ForkAge::Reusable || matches!(fork, ForkMode::Trial);
            let request =
                ForkRequest { request, fork, timeout: request.timeout, memory: request.memory, holds_output };
            let request = serde_json::to_vec(&request).map_err(io::Error::from)?;
            match age {
                ForkAge::New => server.in_new_fork(STEP, &request),
                ForkAge::Reusable => server.in_reused_fork(STEP, &request),
            }
        };
        act(ForkedRuns { launch: &launch, lost: &|verdict, violation| request.lost(verdict, violation) })
    }
}
