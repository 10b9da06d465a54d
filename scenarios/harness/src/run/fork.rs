//! Makes a run in a fork of this program, so that the threads and static variables of linked processes or mutants do
//! not leak into the next run. The fork returns its result as JSON. `mode.rs` describes the modes.

use std::fs::File;
use std::time::Duration;

use stormglass_sim::guard::{self, ForkError};

use super::mode::{self, ExecutionMode, ForkMode, RunAttempt};
use crate::outcome::{RunResult, Verdict, Violation, ViolationKind};
use crate::support::{from_bytes, os};

/// How long code may run without blocking or yielding.
pub(crate) const STEP: Duration = Duration::from_secs(20);

impl ForkMode {
    /// Makes the run in this fork, and returns its [`RunAttempt`] as JSON.
    pub(crate) fn perform(self, run: &dyn Fn(ExecutionMode) -> RunAttempt) -> Vec<u8> {
        let mode = match self {
            Self::Tasks => ExecutionMode::Tasks,
            Self::Trial => ExecutionMode::Trial,
            Self::Threads => ExecutionMode::Threads,
            Self::FirstStep => {
                silence();
                ExecutionMode::FirstStep
            }
            Self::Probe { events, has_runtime } => {
                silence();
                // Build the runtime even if it is not used, so that both runs of `examine` start alike: building it
                // changes static variables, which linked processes inherit.
                let built = tokio::runtime::Builder::new_current_thread().enable_all().build();
                let handle = built.ok().map(|runtime| Box::leak(Box::new(runtime)).handle().clone());
                ExecutionMode::Probe { events, runtime: if has_runtime { handle } else { None } }
            }
        };
        serde_json::to_vec(&run(mode)).expect("an outcome can be written as JSON")
    }

    /// Calls `perform` in a new fork of this process.
    pub(crate) fn launch(self, run: &dyn Fn(ExecutionMode) -> RunAttempt) -> Result<Vec<u8>, ForkError> {
        guard::in_fork(STEP, || self.perform(run))
    }
}

/// The attempts at one seed, each in a fork. The caller supplies the way to fork.
#[derive(Clone, Copy)]
pub(crate) struct ForkedRuns<'a> {
    /// Has a fork [perform](ForkMode::perform) a run.
    pub(crate) launch: &'a dyn Fn(ForkMode) -> Result<Vec<u8>, ForkError>,
    /// Builds the outcome of a run whose fork hangs or dies without a result.
    pub(crate) lost: &'a dyn Fn(Verdict, Violation) -> RunResult,
}

impl ForkedRuns<'_> {
    /// Runs the seed on threads if `on_threads` is set, or if it turns out to need them.
    pub(crate) fn as_needed(self, on_threads: &mut bool) -> RunResult {
        if !*on_threads {
            let outcome = self.on_tasks();
            if !mode::needs_threads(&outcome) {
                return outcome;
            }
            *on_threads = true;
        }
        self.once(ForkMode::Threads).outcome
    }

    pub(crate) fn on_tasks(self) -> RunResult {
        self.examine(self.once(ForkMode::Tasks))
    }

    /// Returns the outcome of an attempt, changed to `NeedsThreads` if it panicked because it had no tokio runtime.
    ///
    /// Only its text sets such a panic apart, so an experiment decides. The run is repeated once within an idle runtime
    /// and once without one. If only the latter has the panic, the code needs a runtime.
    pub(crate) fn examine(self, RunAttempt { outcome, may_need_runtime, .. }: RunAttempt) -> RunResult {
        if !may_need_runtime {
            return outcome;
        }
        // Continue until well after the panic.
        let events = 2 * outcome.events + 1000;
        let panic_of = |probe| PanicSite::of(&self.once(probe).outcome);
        let with_runtime = panic_of(ForkMode::Probe { events, has_runtime: true });
        if with_runtime == PanicSite::of(&outcome) {
            return outcome;
        }
        let without_runtime = panic_of(ForkMode::Probe { events, has_runtime: false });
        let needs_runtime = without_runtime.is_some() && without_runtime != with_runtime;
        if needs_runtime { mode::ask_for_threads(outcome) } else { outcome }
    }

    /// Makes one attempt. A fork that hangs or dies gives a failed outcome.
    pub(crate) fn once(self, fork: ForkMode) -> RunAttempt {
        let outcome = match (self.launch)(fork).map(|json| from_bytes(&json)) {
            Ok(Ok(attempt)) => return attempt,
            Ok(Err(bad_json)) => (self.lost)(Verdict::Broken, unfinished("process", bad_json)),
            // A zero duration means that a native node has blocked the world's thread.
            Err(ForkError::Hangs(step, Duration::ZERO)) => (self.lost)(Verdict::Liveness, hang(step)),
            Err(error @ ForkError::Hangs(..)) => (self.lost)(Verdict::Liveness, unfinished("process", error)),
            // A native node has called `exit`, or the fork has given up running all tasks on one thread.
            Err(ForkError::Ended(how)) if how == guard::EXIT => {
                mode::ask_for_threads((self.lost)(Verdict::Broken, unfinished("refused", how)))
            }
            Err(error) => (self.lost)(Verdict::Broken, unfinished("process", error)),
        };
        outcome.into()
    }
}

fn unfinished(check: &'static str, why: impl ToString) -> Violation {
    Violation::new(check, "the world runs to its end", why.to_string())
}

fn hang(why: impl ToString) -> Violation {
    Violation::new("hang", "every step returns", why.to_string())
}

/// Where and when a run has panicked.
#[derive(PartialEq)]
struct PanicSite {
    place: Option<String>,
    events: u64,
}

impl PanicSite {
    fn of(outcome: &RunResult) -> Option<Self> {
        let violation = outcome.violation().filter(|violation| violation.kind() == ViolationKind::Panic)?;
        Some(Self { place: violation.place.clone(), events: outcome.events })
    }
}

/// Discards what this fork prints.
pub(crate) fn silence() {
    if let Ok(nowhere) = os::null_device() {
        redirect_output(&nowhere);
    }
}

/// Redirects this fork's stdout and stderr to a file. On error, the inherited streams stay in use.
pub(crate) fn redirect_output(file: &File) {
    // Without the guard there are no forks, and this process needs its streams for the result.
    if guard::COVERED {
        _ = os::redirect_stdout(file).and(os::redirect_stderr(file));
    }
}

const DEFAULT_CPU_SECONDS: u64 = 60;
const SIGXCPU: i32 = 24;

/// Calls `run` in a fork that is killed after `seconds` of CPU time. If it crashes or hangs, `lost` builds the outcome.
pub(crate) fn run_alone(
    seconds: Option<u64>,
    run: impl FnOnce() -> RunResult,
    lost: impl Fn(Verdict, Violation) -> RunResult,
) -> RunResult {
    let seconds = seconds.unwrap_or(DEFAULT_CPU_SECONDS);
    let limited = || {
        // If the limit cannot be set, the campaign's limit on real time ends the run.
        _ = os::limit_cpu_time(seconds);
        serde_json::to_vec(&run()).expect("an outcome can be written as JSON")
    };
    match guard::in_fork(STEP, limited) {
        Ok(json) => {
            from_bytes(&json).unwrap_or_else(|error| lost(Verdict::Broken, unfinished("process", error)))
        }
        Err(error) if error.signal() == Some(SIGXCPU) => {
            lost(Verdict::Liveness, hang(format!("the run had not ended after {seconds} s of CPU time")))
        }
        Err(ForkError::Ended(how)) => {
            let abort = Violation::new("abort", "the process survives", format!("it ended with {how}"));
            lost(Verdict::Safety, abort)
        }
        Err(error @ ForkError::Hangs(..)) => lost(Verdict::Liveness, hang(error)),
        Err(error) => lost(Verdict::Broken, unfinished("process", error)),
    }
}
