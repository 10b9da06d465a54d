//! Decides which exits are failures, and describes the others that a user should know about.

use std::time::Duration;

use stormglass_sim::process::Exit;

use super::process::{ChildRecord, Execution};
use super::{ChildExit, Expectation, PriorFault, Process, ProcessEnd, ProcessKind};
use crate::faults::state::OverdueStop;
use crate::outcome::{Failure, FailureSignature, Remark, Tested, Verdict, Violation, without_values};
use crate::support::span;

/// SIGILL, SIGBUS, SIGFPE and SIGSEGV. A program may exit or abort on purpose so that its
/// supervisor restarts it, but these signals indicate a bug.
const CRASH_SIGNALS: [i32; 4] = [4, 7, 8, 11];

/// SIGFPE and SIGSEGV, which no disk error explains. A failed read of a memory-mapped file raises SIGBUS, and some
/// programs stop on a fatal error by trapping deliberately, which raises SIGILL.
const BUG_SIGNALS: [i32; 2] = [8, 11];

const SIGABRT: i32 = 6;
const SIGKILL: i32 = 9;

/// SIGHUP, SIGINT, SIGPIPE and SIGTERM, with which programs routinely end their children.
const ROUTINE_SIGNALS: [i32; 4] = [1, 2, 13, 15];

/// Returns whether the story can continue after the latest exit of a process has failed the run. A
/// node must be restarted for that, and must not have failed in its previous start too.
pub(crate) fn survives_last_exit(process: &Process) -> bool {
    let is_restarted = |end: &ProcessEnd| {
        let previous = process.starts.iter().nth_back(1);
        end.stop_signal.is_some()
            || end.is_supervised && previous.is_none_or(|start| !has_failed(process, start))
    };
    match process.subject {
        ProcessKind::Client => process.expectation != Expectation::Prerequisite,
        _ => process.last_end().is_some_and(is_restarted),
    }
}

/// Returns whether the process, after this start, ended by itself in a way that fails the run.
pub(super) fn has_failed(process: &Process, start: &Execution) -> bool {
    start.own_end().is_some_and(|end| is_failure(process, start, end))
}

/// Decides whether `end`, with which the execution `start` has ended by itself, fails the run at once. A *supervised*
/// process is one that the story restarts after an exit, as systemd would.
pub(super) fn is_failure(process: &Process, start: &Execution, end: &ProcessEnd) -> bool {
    let is_crash = CRASH_SIGNALS.iter().any(|signal| is_by_signal(end.exit, *signal));
    match process.expectation {
        Expectation::Resident => true,
        _ if end.exit.is_success() => false,
        _ if process.subject != ProcessKind::Client && start.prior_fault == Some(PriorFault::Damage) => {
            !is_excused(start.prior_fault, end.exit, end.symptoms.is_bug)
        }
        // A supervised process fails only by a crash or a programming error, and a disk error excuses most of those.
        _ if end.is_supervised => {
            (is_crash || end.is_programming_error || is_defect_of_node(process, end))
                && !(start.prior_fault == Some(PriorFault::DiskError)
                    && is_excused(start.prior_fault, end.exit, end.symptoms.is_bug))
        }
        // A node may exit with 1 when it is removed from its cluster. Any other error status suggests a panic.
        _ if process.subject == ProcessKind::Node && start.prior_fault == Some(PriorFault::Removal) => {
            end.exit != Exit::Code(1) || end.is_programming_error
        }
        // A non-zero exit code is not an immediate failure. Only the rest of the run shows whether
        // the process is a job that needs a retry or a server that died.
        Expectation::Companion => is_crash || matches!(end.exit, Exit::Signal(_)),
        _ => true,
    }
}

/// Returns whether a fault of the disk excuses an exit. It excuses only a deliberate one: an exit code, an abort, a panic,
/// an assertion or an exception that is no programming error.
fn is_excused(fault: Option<PriorFault>, exit: Exit, is_bug: bool) -> bool {
    matches!(fault, Some(PriorFault::Damage | PriorFault::DiskError))
        && !is_bug
        && !BUG_SIGNALS.iter().any(|signal| is_by_signal(exit, *signal))
}

/// Returns whether this signal has caused an exit. A shell that wraps the program reports it as 128 plus its number.
fn is_by_signal(exit: Exit, signal: i32) -> bool {
    exit == Exit::Signal(signal) || exit == Exit::Code(128 + signal)
}

/// Returns whether a node's program has aborted, or has ended by a failed assertion or another defect.
fn is_defect_of_node(process: &Process, end: &ProcessEnd) -> bool {
    process.is_of_node() && (end.symptoms.is_defect || is_by_signal(end.exit, SIGABRT))
}

/// Builds the violation that reports this exit as a failure.
pub(super) fn violation(process: &Process, end: &ProcessEnd) -> Violation {
    let claim = match process.subject {
        _ if process.expectation == Expectation::Resident => "a node keeps running".to_owned(),
        ProcessKind::Command => super::command::claim(end),
        ProcessKind::Client => format!("the client {} exits with 0", process.role),
        _ => format!("the node {} does not fail", process.role),
    };
    let how = match process.subject {
        _ if end.stop_signal.is_some() => "was asked to stop, and ended",
        _ if process.expectation == Expectation::Resident => "has ended",
        ProcessKind::Node => "ended by itself",
        _ => "ended",
    };
    let advice = match end.exit {
        // The code of a panic must not be accepted.
        Exit::Code(code)
            if end.stop_signal.is_some()
                && !end.symptoms.is_defect
                && process.expectation == Expectation::Server =>
        {
            format!("\nif it always stops with this code, give its [[node]] `stop-code = {code}`")
        }
        _ if end.symptoms.is_bug && end.is_supervised && end.symptoms.origin.is_programming_error() => {
            let class = end.symptoms.origin.class();
            if class.ends_with("Error") || class.ends_with("Exception") {
                process.how_to_expect(class)
            } else {
                String::new()
            }
        }
        _ => String::new(),
    };
    let witness = format!("{} {how} with {}{}{advice}", process.title(&process.name), end.exit, end.output);
    Violation::new("claim", claim, witness)
}

/// Returns the failures of an exit, which `violation` describes.
pub(crate) fn failures(process: &Process, end: &ProcessEnd, violation: Violation) -> Vec<Failure> {
    let mut symptoms = end.symptoms.clone();
    // Ignore failed tests in a server's output: they may be log lines that resemble a test report.
    if matches!(process.expectation, Expectation::Server | Expectation::Resident) {
        symptoms.forget_tests();
    }
    // The children of a server fail for many reasons that it survives.
    if process.may_be_server() {
        symptoms.last_children.clear();
    }
    let failure = Failure::new(Verdict::Safety, violation);
    symptoms.failures(failure, &process.identity_role, &process.project, end.exit)
}

/// Returns the failure of a server that has got its stop signal, and has not ended within this time.
pub(crate) fn hang_in_stop(name: &str, role: &str, waited: Duration, advice: &str) -> Failure {
    let witness = format!(
        "{name} handles its stop signal, but still ran {} later, and was killed\n{advice}",
        span(waited)
    );
    let violation = Violation::new("claim", format!("the node {role} stops when it is asked to"), witness);
    Failure::new(Verdict::Liveness, violation).stuck(role, None)
}

/// Returns whether a child's end fails the run. A test program may crash its own children on purpose, but a shell only
/// hides the crash of a test, as in `./test | tee log`.
fn is_failure_of_child(process: &Process, record: &ChildRecord) -> bool {
    let is_crash = matches!(record.child.exit, Exit::Signal(signal) if CRASH_SIGNALS.contains(&signal));
    let is_of_test = matches!(process.subject, ProcessKind::Client | ProcessKind::Command);
    // A client may abort when its server is unavailable.
    let has_aborted = record.child.exit == Exit::Signal(SIGABRT)
        && (record.child.is_bug || process.subject == ProcessKind::Command);
    let is_hidden =
        (is_crash || has_aborted) && record.child.is_of_shell && !process.expects(&record.child.name);
    (if is_of_test { is_hidden } else { is_crash })
        && !is_excused(record.prior_fault, record.child.exit, record.child.is_bug)
        || is_defect_of_child(process, record)
        || is_of_test && is_defect_behind_pipe(process, record)
}

/// Returns whether a descendant of a test has shown a defect, and a pipeline has discarded its exit code. A script that
/// gets the code may handle it, for example by trying again.
fn is_defect_behind_pipe(process: &Process, ChildRecord { child, prior_fault, .. }: &ChildRecord) -> bool {
    // A client may panic when its server is unavailable.
    let is_defect = child.is_defect
        && (child.is_bug || child.origin.is_assertion() || process.subject == ProcessKind::Command);
    let has_tests = |end: &ProcessEnd| !end.symptoms.tests.is_empty() || end.symptoms.report.has_unnamed;
    // Failed tests that have reached the output are reported by their names.
    let is_reported =
        || child.has_failed_tests && process.starts.iter().filter_map(Execution::own_end).any(has_tests);
    // A wrapper, such as `make` or a script with `set -e`, passes the failure on.
    let failed_parent = |child: &&ChildExit| {
        let all = process.starts.iter().flat_map(|start| &start.children);
        all.map(|record| &record.child).find(|other| other.pid == child.parent_pid)
    };
    let with_wrappers = || std::iter::successors(Some(child), failed_parent);
    is_defect
        && !process.expects(&child.name)
        && !is_excused(*prior_fault, child.exit, child.is_bug)
        && !is_reported()
        && with_wrappers().any(|it| it.is_stage && it.is_of_shell)
        && !with_wrappers().any(|it| it.is_handled || it.is_tested)
}

/// Returns whether a descendant of a node's program has aborted or shown a defect, and no fault explains that.
fn is_defect_of_child(process: &Process, record: &ChildRecord) -> bool {
    let is_defect =
        record.child.is_defect && !record.child.is_handled || record.child.exit == Exit::Signal(SIGABRT);
    is_defect
        && process.is_of_node()
        && !is_excused(record.prior_fault, record.child.exit, record.child.is_bug)
}

/// Returns the failed children of a process, except one whose status it passed on, as a wrapper script does.
fn children(process: &Process) -> impl Iterator<Item = &ChildRecord> {
    let is_passed_on = |child: Exit, own: Exit| match child {
        Exit::Signal(signal) => is_by_signal(own, signal),
        _ => own == child,
    };
    process.starts.iter().flat_map(move |start| match (start.children.split_last(), start.own_end()) {
        (Some((last, earlier)), Some(end)) if is_passed_on(last.child.exit, end.exit) => earlier,
        _ => &start.children[..],
    })
}

/// Returns a failure for each crashed descendant of a node's program, such as a worker under a supervisor.
pub(super) fn crashes_of_children(process: &Process) -> impl Iterator<Item = Failure> {
    children(process).filter(|record| is_failure_of_child(process, record)).filter_map(|record| {
        let ChildExit { name, exit, origin, .. } = record.child.clone();
        let advice = if process.is_of_node() { String::new() } else { process.how_to_expect(&name) };
        let witness = format!(
            "the process `{name}` of {} ended with {exit}{}\nit crashed at {}, and the run continued{advice}",
            process.title(&process.name),
            origin.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default(),
            span(record.at)
        );
        let violation = Violation::new("claim", format!("no process of {} crashes", process.role), witness);
        // Strip the version from a name such as `python3.12`, so that the signature does not depend on it.
        let program = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        let role = format!("{}/{program}", process.identity_role);
        let identity = match exit {
            Exit::Signal(signal) => FailureSignature::Signal { role, signal, origin },
            Exit::Code(code) => FailureSignature::Exit { role, code, origin },
            _ => return None,
        };
        Some(Failure::new(Verdict::Safety, violation).identified_as(identity).within(&process.project))
    })
}

/// An exit that does not fail the run.
pub(super) struct ToleratedExit {
    pub(super) text: String,
    /// The fault or the action that has caused it.
    pub(super) cause: ToleranceReason,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum ToleranceReason {
    /// Nothing explains the exit, so it gets a warning.
    Unknown,
    /// A failing or damaged disk excuses it. The result lists it, since a bug may look the same.
    Disk,
    /// The story has stopped or removed the node.
    Story,
}

impl ToleranceReason {
    pub(super) fn after(fault: Option<PriorFault>) -> Self {
        match fault {
            Some(PriorFault::Damage | PriorFault::DiskError) => Self::Disk,
            Some(PriorFault::Removal) => Self::Story,
            Some(PriorFault::Command) | None => Self::Unknown,
        }
    }
}

impl ToleratedExit {
    /// Describes an exit by the fault before it, or else by `why`.
    pub(super) fn new(process: &str, end: &ProcessEnd, fault: Option<PriorFault>, why: &str) -> Self {
        let (exit, message) = (&end.exit.to_string(), &quoted(end.symptoms.origin.message.as_deref()));
        let why = if fault == Some(PriorFault::Removal) { "while it was being removed" } else { why };
        let remark = match fault.and_then(PriorFault::of_disk) {
            Some(fault) => Remark::ExitAfterDiskFault { process, exit, fault, message },
            None => Remark::ToleratedExit { process, exit, why, message },
        };
        Self { text: remark.to_string(), cause: ToleranceReason::after(fault) }
    }

    pub(super) fn add_to(self, tested: &mut Tested) {
        match self.cause {
            ToleranceReason::Unknown => *tested.unexplained_exits.entry(self.text.clone()).or_default() += 1,
            ToleranceReason::Disk => *tested.excused_exits.entry(self.text.clone()).or_default() += 1,
            ToleranceReason::Story => {}
        }
        *tested.exits.entry(self.text).or_default() += 1;
    }
}

/// Describes each abnormal end of a child that does not fail the run.
pub(super) fn tolerated_children(process: &Process) -> impl Iterator<Item = ToleratedExit> {
    children(process).filter(|record| !is_failure_of_child(process, record)).filter_map(|record| {
        let ChildExit { name, exit, origin, .. } = &record.child;
        // The scripts of a sweep ask programs for their answers, and its faults make programs give up.
        let is_in_sweep =
            process.subject == ProcessKind::Command && process.expectation == Expectation::Workload;
        let is_routine = match exit {
            // Only the command's own processes can send this signal, and a test stops its servers with it. For the
            // child of a shell it more often means that `timeout` has expired.
            Exit::Signal(SIGKILL) => process.subject == ProcessKind::Command && !record.child.is_of_shell,
            Exit::Signal(signal) => ROUTINE_SIGNALS.contains(signal),
            _ => is_in_sweep,
        };
        let (title, message) = (process.title(&process.role), quoted(origin.message.as_deref()));
        let fault = record.prior_fault.filter(|fault| *fault != PriorFault::Removal);
        let (exit, message) = (&exit.to_string(), &message);
        let text = match fault.and_then(PriorFault::of_disk) {
            Some(fault) => {
                let process = &format!("the process `{name}` of {title}");
                Remark::ExitAfterDiskFault { process, exit, fault, message }.to_string()
            }
            None => Remark::ChildEnded { child: name, process: &title, exit, message }.to_string(),
        };
        (!is_routine).then_some(ToleratedExit { text, cause: ToleranceReason::after(fault) })
    })
}

/// Quotes a program at the end of a description. Values are left out, so that equal ends are counted together.
fn quoted(message: Option<&str>) -> String {
    message.map(|message| format!(": {}", without_values(message))).unwrap_or_default()
}

/// Describes each exit of a process that was tolerated, with the reason.
pub(super) fn tolerated(process: &Process) -> impl Iterator<Item = ToleratedExit> {
    process.starts.iter().filter_map(|start| {
        let (end, title) = (start.end.as_ref()?, process.title(&process.role));
        if start.overdue == Some(OverdueStop::Ignored) {
            let text = Remark::IgnoredStop { process: &title }.to_string();
            return Some(ToleratedExit { text, cause: ToleranceReason::Unknown });
        }
        if end.is_injected() {
            let text = Remark::DownWithNode { process: &title }.to_string();
            return (process.subject == ProcessKind::Client)
                .then_some(ToleratedExit { text, cause: ToleranceReason::Story });
        }
        if is_failure(process, start, end) || end.exit.is_success() && !process.may_be_server() {
            return None;
        }
        let why = match process.expectation {
            _ if end.is_supervised => "and was restarted",
            _ if start.prior_fault == Some(PriorFault::Command) => "after one of the story's commands",
            Expectation::Unknown | Expectation::Service => "and was taken for a job",
            _ if process.may_be_server() => "by itself",
            _ => "and was run again",
        };
        Some(ToleratedExit::new(&title, end, start.prior_fault, why))
    })
}
