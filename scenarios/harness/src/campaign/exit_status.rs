//! Finds out why a worker process has died, and turns that into the result of the seed that it was running.
//! Throughout, `output` is the end of the worker's stderr.

use std::process::ExitStatus;
use std::time::Duration;

use super::RunRequest;
use crate::outcome::{RunResult, StoryKind, Verdict, Violation, ViolationKind};
use crate::support::os;

/// What Rust's runtime prints before it aborts for lack of memory.
const ALLOCATION_FAILED: &str = "memory allocation of ";

/// The text that marks the first line of the simulator's report on a node that blocks the thread of its world.
const IS_BLOCKED: &str = " is blocked: ";

const SIGABRT: i32 = 6;

/// The cause of the end of a worker process.
pub(super) enum ExitCause {
    /// The run in progress, which has this outcome.
    Run(Box<RunResult>),
    /// A signal from outside, for example from the kernel when memory ran out. It says nothing about the run.
    Outside(ExitStatus),
}

/// Returns whether the process was killed by an external signal: SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGTERM,
/// or SIGXCPU, whose limit counts all runs of the process together.
pub(super) fn is_from_outside(status: ExitStatus) -> bool {
    matches!(os::fatal_signal(status), Some(1 | 2 | 3 | 9 | 15 | 24))
}

/// Returns the outcome of a run whose worker has died. Executables run in separate processes, so if the story tests
/// only those, the death is attributed to a limit or a bug of the simulator.
pub(super) fn outcome(
    request: &RunRequest,
    verdict: Verdict,
    violation: Violation,
    output: &str,
) -> RunResult {
    if StoryKind::of_stored_name(&request.recipe.story).has_code_in_worker() {
        return request.lost(verdict, violation);
    }
    let limit = |kind: ViolationKind, claim: &str, witness: &str| {
        request.lost(Verdict::Undecided, Violation::new(kind.name(), claim, witness))
    };
    match violation.kind() {
        ViolationKind::Hang => limit(ViolationKind::OutOfTime, "the timeout suffices", &violation.witness),
        ViolationKind::Killed => request.lost(Verdict::Undecided, violation),
        _ if output.contains(ALLOCATION_FAILED) => limit(
            ViolationKind::OutOfMemory,
            "the simulator's memory suffices",
            "the simulator ran out of memory, in which it keeps the disks of all nodes\nraise the limit with --memory",
        ),
        _ => request.lost(Verdict::Broken, violation),
    }
}

/// The limit that a hanging run exceeded.
#[derive(Clone, Copy)]
pub(super) enum HangLimit {
    Cpu(Duration),
    /// Usually the run was blocked.
    RealTime(Duration),
}

/// Returns how a run has failed whose process has ended. `hang` is set if the parent has killed it.
pub(super) fn classify(hang: Option<HangLimit>, status: ExitStatus, output: &str) -> (Verdict, Violation) {
    let witness = if let Some(hang) = hang {
        describe_hang(hang, output)
    } else if status.code() == Some(stormglass_sim::guard::BLOCKED) && output.contains(IS_BLOCKED) {
        output.lines().skip_while(|line| !line.contains(IS_BLOCKED)).collect::<Vec<_>>().join("\n")
    } else {
        return (Verdict::Safety, ended_by_run(status, output));
    };
    (Verdict::Liveness, Violation::new("hang", "every step returns", witness))
}

fn describe_hang(hang: HangLimit, output: &str) -> String {
    let (limit, clock, cause) = match hang {
        HangLimit::Cpu(limit) => (limit, "CPU", "never yields"),
        HangLimit::RealTime(limit) => (limit, "real", "waits for something outside the run"),
    };
    let mut witness = format!(
        "the run had not ended after {} s of {clock} time: it is slow (raise the limit with --cpu-limit), or a task {cause}; killed",
        limit.as_secs_f64()
    );
    append_last_line(&mut witness, output);
    witness
}

/// Returns the violation of a run whose process was killed from outside, also when it was repeated alone.
pub(super) fn killed_twice(status: ExitStatus) -> Violation {
    let witness = format!(
        "the process was ended by {status}, and so was a second one that repeated this run while no other was in progress. \
         Either the run does it, or the kernel because memory ran out (then lower --memory), or someone kills the workers"
    );
    Violation::new("killed", "the process survives", witness)
}

fn ended_by_run(status: ExitStatus, output: &str) -> Violation {
    let (oracle, claim, mut witness) = if output.contains("overflowed its stack") {
        let witness = "a thread overflowed its stack, which ended the process".to_owned();
        ("stack overflow", "the stack suffices", witness)
    } else if let Some(signal) = os::fatal_signal(status) {
        let oracle = if signal == SIGABRT { "abort" } else { "signal" };
        (oracle, "the process survives", format!("the process was ended by {status}"))
    } else {
        let code = status.code().unwrap_or_default();
        let witness = format!("the code under test ended the process with exit code {code}");
        ("exit", "the process survives", witness)
    };
    if output.contains(ALLOCATION_FAILED) {
        witness.push_str(", because it ran out of memory (raise the limit with --memory)");
    }
    append_last_line(&mut witness, output);
    Violation::new(oracle, claim, witness)
}

/// Appends the last line of the process's output, skipping the notes of Rust's runtime.
fn append_last_line(witness: &mut String, output: &str) {
    let is_own = |line: &&str| {
        !line.trim().is_empty() && !line.starts_with("note:") && !line.starts_with("fatal runtime")
    };
    if let Some(line) = output.lines().rev().find(is_own) {
        witness.push_str("; its last output: ");
        witness.push_str(line.trim());
    }
}
