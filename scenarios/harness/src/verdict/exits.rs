//! Decides which exits are failures, and describes the others that a user should know about.

use stormglass_sim::process::Exit;

use super::process::Start;
use super::{End, Evidence, Expectation, Process, Subject, Touch, recovery};
use crate::outcome::{Identity, Violation};

/// SIGILL, SIGBUS, SIGFPE and SIGSEGV. A program may exit or abort on purpose so that its
/// supervisor restarts it, but these signals indicate a bug.
const CRASH_SIGNALS: [i32; 4] = [4, 7, 8, 11];

/// Returns a failure if the latest exit of a process fails the run regardless of what happens later.
pub(crate) fn failure_of_last_exit(evidence: &Evidence, process: &Process) -> Option<Violation> {
    let start = process.starts.last()?;
    // Ignore a failed client if faults destroyed its servers' data. Such a run is undecided.
    let lacks_servers =
        || process.subject == Subject::Client && recovery::role_lost_to_damage(evidence).is_some();
    let end = start.own_end().filter(|end| is_failure(process, start, end) && !lacks_servers())?;
    Some(violation(process, end))
}

pub(super) fn is_failure(process: &Process, start: &Start, end: &End) -> bool {
    // A shell that wraps the program reports its signal as 128 plus the number.
    let is_crash = CRASH_SIGNALS
        .iter()
        .any(|signal| [Exit::Signal(*signal), Exit::Code(128 + signal)].contains(&end.exit));
    match process.expectation {
        Expectation::Resident => true,
        _ if end.exit.is_success() => false,
        _ if process.subject != Subject::Client && start.touch == Some(Touch::Damage) => false,
        // A supervised process fails only by crashing. Even a crash is allowed after an injected
        // disk error: a failed read of a memory-mapped file raises SIGBUS, and some programs stop
        // on a fatal error by trapping deliberately.
        _ if end.is_supervised => is_crash && start.touch != Some(Touch::DiskError),
        // A non-zero exit code is not an immediate failure. Only the rest of the run shows whether
        // the process is a job that needs a retry or a server that died.
        Expectation::Companion => is_crash || matches!(end.exit, Exit::Signal(_)),
        _ => true,
    }
}

/// Builds the violation that reports this exit as a failure.
pub(super) fn violation(process: &Process, end: &End) -> Violation {
    let claim = match process.subject {
        _ if process.expectation == Expectation::Resident => "a node keeps running".to_owned(),
        Subject::Command => super::command::claim(end),
        Subject::Client => format!("the client {} exits with 0", process.role),
        _ => format!("the node {} does not fail", process.role),
    };
    let how = match process.subject {
        _ if end.stop_signal.is_some() => "was asked to stop, and ended",
        _ if process.expectation == Expectation::Resident => "has ended",
        Subject::Node => "ended by itself",
        _ => "ended",
    };
    Violation::new(
        "claim",
        claim,
        format!("{} {how} with {}{}", process.title(&process.name), end.exit, end.output),
    )
}

/// Returns the identities of a violation, if it is about an exit of this process.
pub(super) fn identities(process: &Process, reported: &Violation) -> Option<Vec<Identity>> {
    let end = process
        .starts
        .iter()
        .rev()
        .filter_map(Start::own_end)
        .find(|end| violation(process, end) == *reported)?;
    let mut symptoms = end.symptoms.clone();
    // Ignore failed tests in a server's output: they may be log lines that resemble a test report.
    if matches!(process.expectation, Expectation::Server | Expectation::Resident) {
        symptoms.forget_tests();
    }
    Some(symptoms.identities(&process.identity_role, end.exit).into_iter().map(|it| it.identity).collect())
}

/// Describes each exit of a process that was tolerated, with the reason.
pub(super) fn tolerated(process: &Process) -> impl Iterator<Item = String> {
    process.starts.iter().filter_map(|start| {
        let (end, title) = (start.end.as_ref()?, process.title(&process.role));
        if end.is_injected() {
            return (process.subject == Subject::Client).then(|| format!("{title} went down with its node"));
        }
        let reason = match start.touch {
            _ if is_failure(process, start, end) => return None,
            _ if end.exit.is_success() && !process.may_be_server() => return None,
            Some(Touch::Damage) => "after a fault had destroyed its data",
            Some(Touch::DiskError) => "after an injected disk error",
            _ if end.is_supervised => "and was restarted",
            Some(Touch::Command) => "after one of the story's commands",
            None if matches!(process.expectation, Expectation::Unknown | Expectation::Service) => {
                "and was taken for a job"
            }
            None if process.may_be_server() => "by itself",
            None => return None,
        };
        Some(format!("{title} ended with {} {reason}", end.exit))
    })
}

/// Describes a process that reported a failed test and still exited with 0. That is no failure,
/// because the test may have been retried, or may be expected to fail.
pub(super) fn hidden_failure(process: &Process) -> Option<String> {
    let test = process.last_end().filter(|end| end.exit.is_success())?.symptoms.tests.first()?;
    Some(format!(
        "{} exited with 0 although it reported that {test} failed: a pipe or a wrapper may hide the exit code",
        process.title(&process.role)
    ))
}
