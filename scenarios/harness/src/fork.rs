//! Runs in a fork of this program: those of worlds with processes, and those with mutants.

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use stormglass_sim::guard::{self, ForkError};
use stormglass_sim::process;

use crate::outcome::{Outcome, Verdict, Violation};

/// How long code may run without blocking or yielding.
pub(crate) const STEP: Duration = Duration::from_secs(20);

/// Returns whether a run ended because it needs a fork.
pub(crate) fn is_needed(outcome: &Outcome) -> bool {
    let needs_fork = |violation: &Violation| violation.witness.contains(process::NEEDS_FORK);
    outcome.fall.as_ref().is_some_and(needs_fork) || needs_threads(outcome)
}

/// Returns whether a run ended because an ordinary node blocked, or called tokio or std.
pub(crate) fn needs_threads(outcome: &Outcome) -> bool {
    let is_such_call = |violation: &Violation| match violation.oracle.as_str() {
        "refused" => process::needs_threads(&violation.witness),
        // Only tokio says so by a panic. Any other one is a failure, whatever its message mentions.
        "panic" => violation.witness.contains("Tokio") && process::needs_threads(&violation.witness),
        _ => false,
    };
    outcome.fall.as_ref().is_some_and(is_such_call)
}

/// Runs a world in a fork; on threads if `on_threads` is set, and once more if the world turns out to need them. `lost`
/// returns the outcome of a run that does not end.
pub(crate) fn run(
    on_threads: &mut bool,
    run: impl Fn(bool) -> Outcome,
    lost: impl Fn(Verdict, Violation) -> Outcome,
) -> Outcome {
    let outcome = run_once(|| run(*on_threads), &lost);
    if *on_threads || !needs_threads(&outcome) {
        return outcome;
    }
    *on_threads = true;
    run_once(|| run(true), lost)
}

fn run_once(run: impl FnOnce() -> Outcome, lost: impl Fn(Verdict, Violation) -> Outcome) -> Outcome {
    let failed = |verdict, error: &dyn std::fmt::Display| {
        lost(verdict, Violation::new("process", "the world runs to its end", error.to_string()))
    };
    match guard::in_fork(STEP, || serde_json::to_vec(&run()).expect("an outcome can be written as JSON")) {
        Ok(json) => serde_json::from_slice(&json).unwrap_or_else(|error| failed(Verdict::Broken, &error)),
        Err(ForkError::Hangs(step, Duration::ZERO)) => {
            lost(Verdict::Liveness, Violation::new("hang", "every step returns", step))
        }
        Err(error @ ForkError::Hangs(..)) => failed(Verdict::Liveness, &error),
        Err(ForkError::Ended(how)) if how.starts_with("std::process::exit") => {
            lost(Verdict::Broken, Violation::new("refused", "the world runs to its end", how))
        }
        Err(error) => failed(Verdict::Broken, &error),
    }
}

/// The processor time of a run without a limit of its own, in seconds.
const CPU_LIMIT: u64 = 60;

/// Makes a run in a fork that is killed after `seconds` of processor time, so that no statics or threads leak
/// into the next run. `lost` returns the outcome of a run that does not end.
pub(crate) fn run_alone(
    seconds: Option<u64>,
    run: impl FnOnce() -> Outcome,
    lost: impl Fn(Verdict, Violation) -> Outcome,
) -> Outcome {
    let seconds = seconds.unwrap_or(CPU_LIMIT);
    let limited = || {
        let maximum = getrlimit(Resource::Cpu).maximum;
        // If the limit cannot be set, the campaign's limit on real time ends the run.
        _ = setrlimit(Resource::Cpu, Rlimit { current: Some(seconds), maximum });
        serde_json::to_vec(&run()).expect("an outcome can be written as JSON")
    };
    match guard::in_fork(STEP, limited) {
        Ok(json) => serde_json::from_slice(&json).unwrap_or_else(|error| {
            lost(Verdict::Broken, Violation::new("process", "the world runs to its end", error.to_string()))
        }),
        Err(ForkError::Ended(how)) if how == SIGXCPU => {
            let witness = format!("the run had not ended after {seconds} s of processor time");
            lost(Verdict::Liveness, Violation::new("hang", "every step returns", witness))
        }
        Err(ForkError::Ended(how)) => lost(
            Verdict::Safety,
            Violation::new("abort", "the process survives", format!("it ended with {how}")),
        ),
        Err(error @ ForkError::Hangs(..)) => {
            lost(Verdict::Liveness, Violation::new("hang", "every step returns", error.to_string()))
        }
        Err(error) => {
            lost(Verdict::Broken, Violation::new("process", "the world runs to its end", error.to_string()))
        }
    }
}

/// The status text of a process that exceeded its processor time.
const SIGXCPU: &str = "signal 24";
