//! Selects whether a run's tasks share one thread or get one each, and detects when a run must be retried in a fork.
//!
//! Threads let a task block or call tokio, but are slower. The *guard* is the simulator's layer that intercepts libc, and
//! notices when code needs them.
//!
//! `#[stormglass::story]` begins each run with a *trial*: a run in a fork in which all tasks share one thread. If a
//! task needs its own thread, the run is repeated with a thread per task. A story that needs threads in its first step
//! skips the trials. The mode never depends on earlier runs.
//!
//! `check` and a plain `Story` first run all tasks on the world's thread, sharing memory with the caller. If that is
//! not enough, the attempt ends with `NeedsFork` or `NeedsThreads`, and the seed is retried in a [fork](super::fork).

use std::future::Future;

use serde::{Deserialize, Serialize};
use stormglass_sim::guard::{self, Needs};
use stormglass_sim::{Sim, World, process};
use tokio::runtime::Handle;

use crate::outcome::{Failure, RunResult, Verdict, Violation, ViolationKind};
use crate::story::{Story, ThreadPolicy};

/// Where tasks execute.
#[derive(Clone, Debug, Default)]
pub(crate) enum ExecutionMode {
    /// On the thread of the world.
    #[default]
    Tasks,
    /// On the world's thread, for at most `events` events and within `runtime` if it is set. This tests whether a panic
    /// is due to a missing tokio runtime.
    Probe { events: u64, runtime: Option<Handle> },
    /// On the world's thread, in a fork that ends as soon as a task needs a thread of its own.
    Trial,
    /// A trial that ends its fork after one step.
    FirstStep,
    /// Each on a thread of its own: see [`process::on_threads`].
    Threads,
}

/// The serializable form of `ExecutionMode`, which is sent to a fork.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum ForkMode {
    Tasks,
    Probe { events: u64, has_runtime: bool },
    Trial,
    FirstStep,
    Threads,
}

impl ExecutionMode {
    pub(crate) fn max_events(&self) -> Option<u64> {
        match self {
            ExecutionMode::Probe { events, .. } => Some(*events),
            _ => None,
        }
    }

    /// Runs `test` as the main task of the world.
    pub(crate) fn run<F>(&self, sim: &mut Sim, test: impl FnOnce(World) -> F) -> stormglass_sim::Outcome<()>
    where
        F: Future<Output = ()> + 'static,
    {
        match self {
            Self::Tasks | Self::Probe { runtime: None, .. } => sim.run(test),
            Self::Probe { runtime: Some(runtime), .. } => {
                let _entered = runtime.enter();
                sim.run(test)
            }
            Self::Threads => sim.run(|world| process::on_threads(test(world))),
            Self::Trial | Self::FirstStep => guard::as_trial(|end_if_thread_is_needed| {
                let has_one_step = matches!(self, Self::FirstStep);
                sim.run(|world| {
                    // A watcher is called after each step.
                    world.watch("tasks can share a thread", move || {
                        end_if_thread_is_needed();
                        if has_one_step {
                            guard::end_trial();
                        }
                        Ok(())
                    });
                    test(world)
                })
            }),
        }
    }
}

/// Returns the mode of the fork for a run's first attempt, or `None` if the worker makes that attempt itself.
pub(crate) fn first_fork(story: &Story) -> Option<ForkMode> {
    match story.threads() {
        ThreadPolicy::AfterTrial => Some(ForkMode::Trial),
        ThreadPolicy::AsNeeded | ThreadPolicy::Never => None,
    }
}

/// The result of one attempt at a run, which may have to be repeated in another mode.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RunAttempt {
    pub(crate) outcome: RunResult,
    /// Whether the run ended with a panic on the world's thread, which a missing tokio runtime may have caused.
    pub(crate) may_need_runtime: bool,
    pub(crate) costs: super::costs::CpuCosts,
}

impl RunAttempt {
    /// Wraps the outcome of the run that has just ended on this thread. If the run needed a fork or threads, the
    /// outcome becomes `NeedsFork` or `NeedsThreads`.
    pub(crate) fn new(outcome: RunResult, mode: &ExecutionMode) -> Self {
        let mut outcome = super::unsupported::explain(outcome);
        // What the code on this thread has asked for during the run, such as a fork or a simulated kernel.
        let needs = Needs::take();
        let is_refused = outcome.violation_kind() == Some(ViolationKind::Refused);
        let is_panic = outcome.violation_kind() == Some(ViolationKind::Panic);
        // No retry can help if the platform does not intercept libc, or if the run already had threads.
        if !guard::COVERED || matches!(mode, ExecutionMode::Threads) {
            return outcome.into();
        }
        if needs.fork {
            outcome.verdict = Verdict::Broken;
            outcome.failures = vec![Failure::new(Verdict::Broken, request_for_fork())];
            return outcome.into();
        }
        if needs.kernel && is_refused {
            return ask_for_threads(outcome).into();
        }
        // A trial has no other threads, and its code may have replaced the hook that records panics.
        let is_own_panic = needs.has_panicked || matches!(mode, ExecutionMode::Trial);
        Self { may_need_runtime: is_own_panic && is_panic, ..outcome.into() }
    }
}

impl From<RunResult> for RunAttempt {
    fn from(outcome: RunResult) -> Self {
        Self { outcome, may_need_runtime: false, costs: Default::default() }
    }
}

/// Returns the violation which signals that the run must be retried in a forked process.
pub(crate) fn request_for_fork() -> Violation {
    Violation::new(ViolationKind::NeedsFork.name(), "the world has no processes", process::NEEDS_FORK)
}

/// Replaces a run's failures by `NeedsThreads`, which signals that it must be retried with a thread per task.
pub(crate) fn ask_for_threads(outcome: RunResult) -> RunResult {
    let mut failures = Vec::new();
    if let Some(violation) = outcome.violation().cloned() {
        let oracle = ViolationKind::NeedsThreads.name().into();
        let claim = "all tasks can share the thread of the world".into();
        failures.push(Failure::new(Verdict::Broken, Violation { oracle, claim, ..violation }));
    }
    RunResult { verdict: Verdict::Broken, failures, ..outcome }
}

/// Returns whether a run ended because it needs a fork, with or without threads.
pub(crate) fn needs_fork(outcome: &RunResult) -> bool {
    outcome.violation_kind() == Some(ViolationKind::NeedsFork) || needs_threads(outcome)
}

/// Returns whether a run ended because a native node called tokio or the operating system.
pub(crate) fn needs_threads(outcome: &RunResult) -> bool {
    outcome.violation_kind() == Some(ViolationKind::NeedsThreads)
}
