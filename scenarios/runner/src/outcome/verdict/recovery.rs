//! Decides whether the servers are up and the jobs have finished at the end of a run.
//!
//! A process fails the run only if it violates an expectation that the story declared. If it merely looks like a server
//! that has died, that is missing evidence (a *gap*), and the run is undecided. `problem` decides for each process.

use std::time::Duration;

use super::exits;
use super::process::Execution;
use super::{Evidence, Expectation, MissingEvidence, PriorFault, Process, ProcessEnd, ProcessKind};
use crate::faults::state::OverdueStop;
use crate::outcome::{Failure, Verdict, Violation};
use crate::support::span;

/// The uptime after which a process counts as having started successfully, even if it fails later.
const STAYED_UP: Duration = Duration::from_secs(5);

/// The least uptime with which an execution that a fault has stopped shows that the process can stay up.
const BARELY_STARTED: Duration = Duration::from_millis(100);

/// The lower and upper bounds on how long a process must run to count as out of a crash loop.
const MIN_STABLE_UPTIME: Duration = Duration::from_secs(1);
const MAX_STABLE_UPTIME: Duration = Duration::from_secs(30);

/// If a server exits with 0 at most this long before its clients finish, they are assumed to have shut it down.
const SHUTDOWN_WINDOW: Duration = Duration::from_secs(2);

/// The uptime after which a [companion](Expectation::Companion) counts as a server.
pub const COMPANION_STAYS: Duration = Duration::from_secs(2);

/// A problem with a process at the end of a run: a definite failure, or missing evidence.
enum ProcessProblem {
    Failure(Vec<Failure>),
    Gap(MissingEvidence),
}

/// Checks each process at the end of a run, and adds its problems to `failures` or `gaps`.
pub(super) fn check(evidence: &Evidence, failures: &mut Vec<Failure>, gaps: &mut Vec<MissingEvidence>) {
    for problem in evidence.processes.iter().filter_map(|process| problem(evidence, process)) {
        match problem {
            ProcessProblem::Failure(found) => failures.extend(found),
            ProcessProblem::Gap(gap) => gaps.push(gap),
        }
    }
    gaps.extend(no_server_stayed_up(evidence));
}

/// Returns whether some node has a problem from which it may recover with more time.
pub(crate) fn is_recovering(evidence: &Evidence) -> bool {
    evidence.processes.iter().filter(|process| process.subject != ProcessKind::Client).any(|process| {
        // The process still runs, or will be started again.
        let is_alive = process.expectation == Expectation::Companion
            || process.last_end().is_none_or(|end| end.is_supervised);
        is_alive
            && server_quit(evidence, process).is_none()
            && periodic_exits(evidence, process).is_none()
            && problem(evidence, process).is_some()
    })
}

/// Returns whether ending the run now would report a failed node.
pub(crate) fn has_failed_node(evidence: &Evidence) -> bool {
    let mut nodes = evidence.processes.iter().filter(|process| process.subject != ProcessKind::Client);
    nodes.any(|process| matches!(problem(evidence, process), Some(ProcessProblem::Failure(_))))
}

/// Returns whether a node's program has ended with an error, and has not stayed up since.
pub(crate) fn keeps_failing(process: &Process) -> bool {
    process.subject != ProcessKind::Client
        && unrecovered_start(process).and_then(Execution::own_end).is_some_and(|end| !end.exit.is_success())
}

/// Finds a group of replicas in which at least half the nodes are down because faults destroyed their data.
pub(super) fn group_without_quorum_by_data_loss(evidence: &Evidence) -> Option<&str> {
    let is_lost = |process: &Process| is_down_by_damage(evidence, process);
    let lacks_quorum = |process: &&Process| {
        let lost = replicas(evidence, process).filter(|replica| is_lost(replica)).count();
        2 * lost >= replicas(evidence, process).count()
    };
    let mut lost = evidence.processes.iter().filter(|process| process.may_be_server() && is_lost(process));
    Some(&lost.find(lacks_quorum)?.role)
}

fn replicas<'a>(evidence: &'a Evidence, process: &'a Process) -> impl Iterator<Item = &'a Process> {
    let is_alike = |other: &&Process| other.role == process.role && other.subject == process.subject;
    evidence.processes.iter().filter(is_alike).filter(|other| !other.is_unused())
}

/// Returns whether the program or setup command of this process's node has exited after a fault damaged its data.
fn is_down_by_damage(evidence: &Evidence, process: &Process) -> bool {
    // The exit of a `started` command says nothing about the other processes of its node.
    let is_relevant =
        |other: &&Process| other.subject != ProcessKind::Started || process.subject == ProcessKind::Started;
    evidence.processes.iter().filter(|other| other.name == process.name).filter(is_relevant).any(|other| {
        unrecovered_start(other).is_some_and(|start| {
            let has_failed = start.own_end().is_some_and(|end| !end.exit.is_success());
            start.prior_fault == Some(PriorFault::Damage)
                && (has_failed || other.expectation == Expectation::Server)
        })
    })
}

/// Returns the latest execution that exited by itself, unless the process has since stayed up long enough.
fn unrecovered_start(process: &Process) -> Option<&Execution> {
    let index = process.starts.iter().rposition(|start| start.own_end().is_some())?;
    let start = &process.starts[index];
    // If a fault caused the exit, require only the minimum uptime afterwards, since the failed
    // execution's uptime says nothing about when the process would fail again.
    let is_explained = matches!(start.prior_fault, Some(PriorFault::DiskError | PriorFault::Removal))
        || start.own_end()?.stop_signal.is_some();
    let needed = if is_explained { MIN_STABLE_UPTIME } else { stable_uptime(start) };
    process.starts[index + 1..].iter().all(|later| later.lasted < needed).then_some(start)
}

/// Returns how long a restarted process must run to count as recovered: well beyond the uptime at which it failed.
fn stable_uptime(failed: &Execution) -> Duration {
    (2 * failed.lasted + MIN_STABLE_UPTIME).min(MAX_STABLE_UPTIME)
}

/// Returns what is wrong with a process at the end. A job must have succeeded. A server must not have quit, must not
/// keep crashing, and must look alive.
fn problem(evidence: &Evidence, process: &Process) -> Option<ProcessProblem> {
    match process.expectation {
        Expectation::Workload => None,
        _ if process.is_unused() => None,
        // An exit that fails the run has already been reported, so do not add a second failure.
        _ if unrecovered_start(process).is_some_and(|start| exits::has_failed(process, start)) => None,
        _ if process.subject != ProcessKind::Client && is_down_by_damage(evidence, process) => None,
        Expectation::Job | Expectation::Prerequisite => unfinished_job(evidence, process),
        Expectation::Companion => failed_companion(process),
        _ => server_quit(evidence, process)
            .or_else(|| crash_loop(process))
            .or_else(|| periodic_exits(evidence, process))
            .or_else(|| seems_down(evidence, process).map(ProcessProblem::Gap)),
    }
}

/// Returns a liveness failure, whose signature has the role of the process and its last error.
fn stalled(process: &Process, claim: String, witness: String) -> ProcessProblem {
    let failure = Failure::new(Verdict::Liveness, Violation::new("claim", claim, witness))
        .stuck(&process.identity_role, process.last_exit_message())
        .after_line(process.last_exit_line());
    ProcessProblem::Failure(vec![failure])
}

fn unfinished_job(evidence: &Evidence, process: &Process) -> Option<ProcessProblem> {
    if process.has_succeeded() {
        return None;
    }
    let name = process.title(&process.name);
    if process.starts.last().is_some_and(|start| start.prior_fault == Some(PriorFault::Damage)) {
        // A job that lost its data to a fault need not finish, as long as one of its replicas has.
        let is_covered = replicas(evidence, process).any(Process::has_succeeded);
        return (!is_covered).then_some(ProcessProblem::Gap(MissingEvidence::CheckSkipped { check: name }));
    }
    let how = process.last_end().map(|end| format!(": it ended with {}", end.exit)).unwrap_or_default();
    let claim = format!("{} finishes", process.title(&process.role));
    Some(stalled(process, claim, format!("{name} has not finished{how}{}", evidence.last_output)))
}

/// Checks a node's `started` command. If it never exited with 0, it is treated as a server: an
/// unsupervised exit after `COMPANION_STAYS` is a failure, while earlier exits count as retries.
fn failed_companion(process: &Process) -> Option<ProcessProblem> {
    let was_server = |start: &&Execution| {
        start.lasted >= COMPANION_STAYS
            && start.prior_fault != Some(PriorFault::Damage)
            && !process.has_succeeded()
    };
    let mut ends = process.starts.iter().filter(was_server).filter_map(Execution::own_end);
    let Some(end) = ends.find(|end| !end.is_supervised) else { return crash_loop(process) };
    Some(ProcessProblem::Failure(exits::failures(process, end, exits::violation(process, end))))
}

/// Returns whether the process served its clients and exited with 0 when they had finished.
fn was_shut_down(evidence: &Evidence, start: &Execution) -> bool {
    (start.was_ready || start.has_listened)
        && start.own_end().is_some_and(|end| end.exit.is_success())
        && evidence.clients_finished_at.is_some_and(|at| start.at + start.lasted + SHUTDOWN_WINDOW >= at)
}

/// Reports a failure if a server exited with 0 unprompted. In production it would stay down.
fn server_quit(evidence: &Evidence, process: &Process) -> Option<ProcessProblem> {
    if process.expectation != Expectation::Server {
        return None;
    }
    let is_unexplained = |start: &&Execution| {
        start.prior_fault.is_none() && !exits::has_failed(process, start) && !was_shut_down(evidence, start)
    };
    let mut ends = process.starts.iter().filter(is_unexplained).filter_map(Execution::own_end);
    let end = ends.find(|end| !end.is_supervised)?;
    let advice = "a node that has been ready is a server; if it is meant to finish, give it `job = true`";
    let witness = format!("{} ended by itself with {}\n{advice}{}", process.name, end.exit, end.output);
    Some(stalled(process, format!("the node {} stays up", process.role), witness))
}

fn crash_loop(process: &Process) -> Option<ProcessProblem> {
    let start = unrecovered_start(process)?;
    let end = start.own_end().filter(|end| !end.exit.is_success())?;
    let has_worked =
        |other: &Execution| other.was_ready || other.lasted >= STAYED_UP.min(stable_uptime(start));
    if !process.starts.iter().any(has_worked) {
        let (name, exit) = (process.title(&process.name), end.exit.to_string());
        return Some(ProcessProblem::Gap(MissingEvidence::NeverStayedUp { name, exit }));
    }
    Some(repeated_failure(process, start, end, ""))
}

/// Returns the executions that had long seemed stable, and then ended with an error while the servers were watched.
fn exits_in_watch<'a>(evidence: &'a Evidence, process: &'a Process) -> impl Iterator<Item = &'a Execution> {
    process.starts.iter().filter(|start| {
        process.may_be_server()
            && start.prior_fault.is_none_or(|fault| fault == PriorFault::Command)
            && start.lasted >= STAYED_UP
            && start.own_end().is_some_and(|end| !end.exit.is_success())
            && evidence.watched_from.is_some_and(|from| start.at + start.lasted >= from)
    })
}

pub(crate) fn has_exit_in_watch(evidence: &Evidence) -> bool {
    evidence.processes.iter().any(|process| exits_in_watch(evidence, process).next().is_some())
}

/// Reports a server that keeps failing, but too rarely for a crash loop. One exit may be a late effect of a fault.
fn periodic_exits(evidence: &Evidence, process: &Process) -> Option<ProcessProblem> {
    let start = exits_in_watch(evidence, process).skip(1).last()?;
    let advice = "\nif it does so by design, let it exit with 0, or set the condition `watch` to `brief`";
    Some(repeated_failure(process, start, start.own_end()?, advice))
}

fn repeated_failure(process: &Process, start: &Execution, end: &ProcessEnd, advice: &str) -> ProcessProblem {
    let name = process.title(&process.name);
    let witness = format!(
        "{name} keeps failing\n{} of its {} starts ended by themselves, the latest after {} with {}{advice}{}",
        process.starts.iter().filter_map(Execution::own_end).count(),
        process.starts.len(),
        span(start.lasted),
        end.exit,
        end.output
    );
    stalled(process, format!("the node {} recovers", process.role), witness)
}

/// Returns whether a server may have quit because one of the story's commands removed it from the cluster. At least one
/// peer must remain. If more than half are gone, at least one command must have run for each of them.
fn may_be_removed(evidence: &Evidence, process: &Process) -> bool {
    let mut peers: Vec<_> = replicas(evidence, process).collect();
    if peers.len() == 1 {
        peers = evidence.processes.iter().filter(|process| process.may_be_server()).collect();
    }
    let gone = peers.iter().filter(|peer| unrecovered_start(peer).is_some()).count();
    let commands: u64 =
        evidence.actions.values().map(|counts| counts.ok + counts.failed + counts.unknown).sum();
    gone < peers.len() && (2 * gone <= peers.len() || gone as u64 <= commands)
}

/// Checks whether a process that looks like a server is not running or has stopped listening.
fn seems_down(evidence: &Evidence, process: &Process) -> Option<MissingEvidence> {
    let name = process.name.clone();
    let is_down_by_fault = |start: &Execution| start.end.as_ref().is_some_and(ProcessEnd::is_injected);
    let Some(last) = process.starts.last().filter(|start| !is_down_by_fault(start)) else {
        return Some(MissingEvidence::NotRunning { name });
    };
    if let Some(start) = unrecovered_start(process)
        && !(start.prior_fault == Some(PriorFault::Command) && may_be_removed(evidence, process))
    {
        return is_suspicious_exit(evidence, process, start)
            .then_some(MissingEvidence::SeemsToHaveQuit { name });
    }
    let has_listened = process.starts.iter().any(|start| start.has_listened);
    // In some systems only the leader listens, so one replica is enough unless all used to listen.
    let did_all_listen = process.starts.iter().any(|start| start.has_listened && start.had_listening_peers);
    let is_served = last.has_listened
        || !did_all_listen
            && replicas(evidence, process)
                .any(|process| process.starts.last().is_some_and(|start| start.has_listened));
    // It need not listen if it has ended, has lost data to a fault, or has passed a readiness probe.
    let is_excepted = last.end.is_some() || last.prior_fault == Some(PriorFault::Damage) || last.was_probed;
    (has_listened && !is_served && !is_excepted).then_some(MissingEvidence::StoppedListening { name })
}

/// Returns whether the exit that has ended `start` looks like that of a server, rather than that of a job.
fn is_suspicious_exit(evidence: &Evidence, process: &Process, start: &Execution) -> bool {
    let exited = process.starts.iter().filter(|other| other.own_end().is_some());
    let longest = exited.max_by_key(|other| other.lasted).unwrap_or(start);
    // A crash loop is likely if the process was stable until a fault, and every later start was much shorter.
    let mut earlier = process.starts.iter().take_while(|other| other.own_end().is_none());
    let ran_longer = earlier.any(|other| other.lasted >= stable_uptime(longest));
    match process.expectation {
        _ if start.own_end().is_some_and(|end| end.is_supervised) => ran_longer,
        Expectation::Starting => true,
        Expectation::Server => !was_shut_down(evidence, start),
        _ if process.starts.iter().any(|other| other.has_listened) => !was_shut_down(evidence, start),
        expectation => expectation == Expectation::Service && ran_longer,
    }
}

/// Detects that every possible server exited soon after its start, as one does that daemonises or has wrong options.
fn no_server_stayed_up(evidence: &Evidence) -> Option<MissingEvidence> {
    let has_run_long = |start: &Execution| {
        let was_interrupted = start.end.as_ref().is_some_and(ProcessEnd::is_injected);
        let needed = if was_interrupted { BARELY_STARTED } else { STAYED_UP.min(evidence.ended_at / 2) };
        start.lasted >= needed || was_shut_down(evidence, start)
    };
    let has_stayed =
        |process: &Process| unrecovered_start(process).is_none() || process.starts.iter().any(has_run_long);
    let mut servers =
        evidence.processes.iter().filter(|process| process.may_be_server() && !process.is_unused());
    let first = servers.clone().next()?;
    if servers.any(has_stayed) {
        return None;
    }
    let exit = unrecovered_start(first)?.own_end()?.exit.to_string();
    Some(MissingEvidence::NeverStayedUp { name: first.name.clone(), exit })
}

/// Returns the failures of the latest exit of a process, if it fails the run regardless of what happens later.
pub(crate) fn failures_of_last_exit(evidence: &Evidence, process: &Process) -> Option<Vec<Failure>> {
    let start = process.starts.last()?;
    if let (Some(OverdueStop::Hung(waited)), Some(end)) = (start.overdue, &start.end) {
        let advice = format!(
            "if it needs longer, give its [[node]] a `stop-timeout`; if it is not meant to stop, add \
             `except = [\"restarts\"]` to [faults]{}",
            end.output
        );
        return Some(vec![exits::hang_in_stop(&process.name, &process.identity_role, waited, &advice)]);
    }
    // Ignore a failed client if faults destroyed its servers' data. Such a run is undecided.
    let lacks_servers =
        || process.subject == ProcessKind::Client && group_without_quorum_by_data_loss(evidence).is_some();
    let end = start.own_end().filter(|end| exits::is_failure(process, start, end) && !lacks_servers())?;
    Some(exits::failures(process, end, exits::violation(process, end)))
}
