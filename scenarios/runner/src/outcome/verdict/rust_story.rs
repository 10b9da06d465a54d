//! Checks the recorded nodes and histories of a Rust story.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::activity::{Activity, FailedAttempt, Phase, Traffic};

use super::exits::{ToleranceReason, ToleratedExit};
use super::{
    AnswerSummary, Expectation, MissingEvidence, Process, ProcessEnd, ProcessKind, RunExtent, exits,
};
use crate::outcome::{Failure, Remark, Tested, Verdict, Violation, ViolationKind};

/// A program that fails within this time of starting is reported as having failed to start.
const STARTUP: Duration = Duration::from_secs(1);

/// Clients that fail for this long after the storm show an outage. Otherwise they may have given up too early.
const LASTING_OUTAGE: Duration = Duration::from_secs(10);

/// The maximum number of characters quoted from a program's error message.
const MAX_MESSAGE: usize = 200;

/// What a Rust story has recorded. It is empty for the other front ends.
#[derive(Debug, Default)]
pub(crate) struct RustStory {
    pub(crate) nodes: Vec<NodeRecord>,
    /// Whether the run has waited for its nodes after the story's function had returned.
    pub(crate) awaits_nodes: bool,
    pub(crate) histories: Vec<AnswerSummary>,
    /// Whether any history has a read that was answered after a fault, or after a storm.
    pub(crate) has_read_after_fault: bool,
    /// How long clients kept trying after the storm, if all reads or all writes went unanswered.
    pub(crate) outage: Option<Duration>,
    /// Whether the story has evaluated a claim of its own.
    pub(crate) has_claim: bool,
    /// Whether all clients run indefinitely, and none has had an answer since the storm.
    pub(crate) awaits_answer: bool,
}

/// The state of a node's program at the end of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProgramState {
    Running,
    /// The program has returned or exited.
    Ended,
    /// The program's node has crashed or lost power.
    Stopped,
}

#[derive(Debug)]
pub(crate) struct NodeRecord {
    /// The record of the node's program. It lists only the executions that returned or exited.
    pub(crate) process: Process,
    pub(crate) state: ProgramState,
    /// Whether a storm lists this node among its servers or clients.
    pub(crate) is_in_storm: bool,
    /// Whether a fault has destroyed data that the node had synced.
    pub(crate) is_damaged: bool,
    pub(crate) has_listened: bool,
    pub(crate) has_listened_since_start: bool,
    pub(crate) is_listening: bool,
    pub(crate) traffic: Traffic,
    /// An unsuccessful attempt of this node to reach a server.
    pub(crate) failed_attempt: Option<FailedAttempt>,
}

struct FailedExit<'a> {
    process: &'a Process,
    at: Duration,
    end: &'a ProcessEnd,
}

impl NodeRecord {
    /// Returns the program's first exit that counts as a failure.
    fn failure(&self) -> Option<FailedExit<'_>> {
        self.failures().next()
    }

    fn failures(&self) -> impl Iterator<Item = FailedExit<'_>> {
        self.process.starts.iter().filter_map(|start| {
            let end = start.own_end().filter(|end| exits::is_failure(&self.process, start, end))?;
            Some(FailedExit { process: &self.process, at: start.at + start.lasted, end })
        })
    }

    /// Describes the program's failure if it has never started successfully.
    fn failure_to_start(&self) -> Option<MissingEvidence> {
        let end = self.failure()?.end;
        let starts = &self.process.starts;
        let has_succeeded = self.process.has_succeeded();
        // The program never worked if it received nothing and never succeeded. A server must also have ended early.
        let is_early =
            starts.iter().all(|start| start.lasted < STARTUP) || self.process.subject == ProcessKind::Client;
        (is_early && !has_succeeded && self.traffic.received == 0)
            .then(|| MissingEvidence::FailedToStart { name: self.process.name.clone(), error: describe(end) })
    }

    /// Describes each unsuccessful exit that was tolerated, with the reason.
    fn tolerated_exits(&self) -> impl Iterator<Item = ToleratedExit> {
        self.process.starts.iter().filter_map(|start| {
            let is_tolerated =
                |end: &&ProcessEnd| !end.exit.is_success() && !exits::is_failure(&self.process, start, end);
            let end = start.own_end().filter(is_tolerated)?;
            let exit = ToleratedExit::new(&self.process.name, end, start.prior_fault, "as the story allows");
            let is_of_disk = exit.cause == ToleranceReason::Disk;
            Some(if is_of_disk { exit } else { ToleratedExit { cause: ToleranceReason::Story, ..exit } })
        })
    }

    fn is_stuck_in_restart(&self) -> bool {
        let has_reopened = self.has_listened_since_start || self.is_listening;
        self.state == ProgramState::Running && self.has_listened && !has_reopened && !self.is_damaged
    }

    /// Returns a warning if a program still runs at the end, and is known neither as a client nor as a server. Such a
    /// program need not finish, but it may not have reached its assertions.
    fn warning_of_unfinished(&self) -> Option<String> {
        let is_unfinished = self.state == ProgramState::Running
            && self.process.expectation == Expectation::Unknown
            && !self.has_listened;
        is_unfinished.then(|| Remark::StillRunning { node: &self.process.name }.to_string())
    }

    /// Returns whether the program exited with 0 without being asked to stop.
    fn has_quit(&self) -> bool {
        let undisturbed = self.process.starts.iter().filter(|start| start.prior_fault.is_none());
        let mut ends = undisturbed.filter_map(|start| start.own_end());
        ends.any(|end| end.exit.is_success() && !end.is_supervised)
    }
}

impl RustStory {
    /// Checks the story's programs and histories. Missing evidence goes to `gaps`, and warnings go to `tested`.
    pub(super) fn check(
        &self,
        extent: RunExtent,
        activity: &Activity,
        failures: &mut Vec<Failure>,
        gaps: &mut Vec<MissingEvidence>,
        tested: &mut Tested,
    ) {
        for exit in self.nodes.iter().flat_map(NodeRecord::tolerated_exits) {
            exit.add_to(tested);
        }
        if self.is_down() {
            // Drop the liveness violations, because the other nodes were waiting for the program that is down.
            failures.retain(|failure| failure.verdict != Verdict::Liveness);
        }
        // A failed exit comes first, since it may have caused the other failures.
        failures.splice(0..0, self.failed_exits().into_iter().chain(self.failure_of_quit()));
        if extent != RunExtent::Complete {
            return;
        }
        gaps.extend(self.nothing_worked());
        gaps.extend(self.nothing_observed(activity));
        gaps.extend(self.not_recovered());
        gaps.extend(self.unobserved_faults(activity));
        let is_deadlocked = |node: &NodeRecord| {
            let mut violations = failures.iter().map(|failure| &failure.violation);
            violations.any(|it| {
                it.kind() == ViolationKind::Deadlock && it.node.as_ref() == Some(&node.process.name)
            })
        };
        let unfinished = self.nodes.iter().filter(|node| self.awaits_nodes && !is_deadlocked(node));
        let unfinished = unfinished.filter_map(NodeRecord::warning_of_unfinished);
        let stuck = self.servers().filter(|server| server.is_stuck_in_restart());
        let stuck = stuck.map(|server| Remark::NotListening { node: &server.process.name }.to_string());
        tested.notes.extend(unfinished.chain(stuck).map(|warning| (warning, 1)));
    }

    fn clients(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.iter().filter(|node| node.process.subject == ProcessKind::Client)
    }

    fn servers(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.iter().filter(|node| node.process.expectation == Expectation::Server)
    }

    /// Returns whether a program has failed the run by its exit, and has not been started again.
    pub(super) fn is_down(&self) -> bool {
        let has_failed = |node: &NodeRecord| node.state != ProgramState::Running && node.failure().is_some();
        self.nodes.iter().any(has_failed) || self.quit_server().is_some()
    }

    /// Returns the failures of all exits, the earliest first.
    fn failed_exits(&self) -> Vec<Failure> {
        let mut all: Vec<_> = self.nodes.iter().flat_map(NodeRecord::failures).collect();
        all.order_by_key(|exit| exit.at);
        let failures = |FailedExit { process, end, .. }| {
            let mut violation = exits::violation(process, end);
            violation.witness.push_str("\nif the story expects this, call `stage.allow_exits` for the node");
            exits::failures(process, end, violation)
        };
        all.into_iter().flat_map(failures).collect()
    }

    /// Returns the name of a server that exited with 0 unprompted. Returns `None` if the story has
    /// no clients, because its "servers" may then be jobs that are meant to finish.
    fn quit_server(&self) -> Option<&str> {
        self.clients().next()?;
        self.servers().find(|server| server.has_quit()).map(|server| server.process.name.as_str())
    }

    fn failure_of_quit(&self) -> Option<Failure> {
        let name = self.quit_server()?;
        let witness = format!(
            "{name} ended by itself with exit code 0\nif the story expects this, call `stage.allow_exits` for the node"
        );
        let violation =
            Violation::new(ViolationKind::Claim.name(), format!("the node {name} stays up"), witness);
        Some(Failure::new(Verdict::Liveness, violation))
    }

    /// Detects a run in which the servers never started, or the clients never got through.
    fn nothing_worked(&self) -> Option<MissingEvidence> {
        let has_no_answer =
            !self.histories.is_empty() && self.histories.iter().all(|summary| summary.answered == 0);
        let failed_clients = || {
            let have_failed =
                self.clients().all(|node| node.is_in_storm && node.failure_to_start().is_some());
            if have_failed { self.clients().next()?.failure_to_start() } else { None }
        };
        self.servers()
            .find_map(NodeRecord::failure_to_start)
            .or_else(failed_clients)
            .or_else(|| self.unreachable())
            .or(has_no_answer.then_some(MissingEvidence::NoAnswer))
    }

    /// Detects a run in which clients tried to reach a server, but none ever succeeded.
    fn unreachable(&self) -> Option<MissingEvidence> {
        if self.clients().any(|client| client.traffic.accepted > 0) {
            return None;
        }
        self.clients().find_map(|client| {
            let attempt = client.failed_attempt.as_ref()?;
            let server = self.nodes.iter().find(|node| node.process.node == attempt.server);
            let failure = server.and_then(NodeRecord::failure_to_start);
            // Outside a storm, the story may be testing a refused connection on purpose.
            let is_unintended = client.is_in_storm && self.servers().next().is_some() || !self.has_claim;
            is_unintended.then(|| {
                failure.unwrap_or_else(|| MissingEvidence::Unreachable { attempt: attempt.text.clone() })
            })
        })
    }

    /// Detects a run whose clients saw too little, for example because they read no write back.
    fn nothing_observed(&self, activity: &Activity) -> Option<MissingEvidence> {
        // `false` skips the rules about phases, which these summaries do not record.
        if let Some(gap) = self.histories.iter().find_map(|answers| answers.gap(activity, false)) {
            return Some(gap);
        }
        if self.has_claim || !self.histories.is_empty() {
            return None;
        }
        let first_client = self.clients().next()?;
        if self.clients().all(|client| client.state == ProgramState::Stopped) {
            return Some(MissingEvidence::CheckSkipped { check: first_client.process.name.clone() });
        }
        // `accepted` shows that a client has reached a server, and `received` that it got a reply.
        let has_sent = self.clients().any(|client| client.is_in_storm && client.traffic.accepted > 0);
        (has_sent && self.clients().all(|client| client.traffic.received == 0))
            .then_some(MissingEvidence::NoReply)
    }

    /// Detects a storm whose effects no history can show. A story with a claim may check them itself.
    fn unobserved_faults(&self, activity: &Activity) -> Option<MissingEvidence> {
        let needs_read = activity.phase != Phase::Before && !self.histories.is_empty() && !self.has_claim;
        // Faults of messages and disks need traffic, so a storm without operations may count none.
        let has_missed_faults = activity.has_injected_fault() || activity.operations(Phase::Storm).ok == 0;
        (needs_read && has_missed_faults && !self.has_read_after_fault)
            .then_some(MissingEvidence::FaultsUnobserved)
    }

    /// Detects a system that did not resume listening or answering clients after the storm.
    fn not_recovered(&self) -> Option<MissingEvidence> {
        // A server that the story itself has left down is not expected back.
        let is_expected = |server: &&NodeRecord| {
            let was_shut_down = server.state == ProgramState::Ended
                && server.process.last_end().is_some_and(|end| end.is_injected() || end.exit.is_success());
            server.state != ProgramState::Stopped && !was_shut_down
        };
        let listening = self.servers().filter(|server| server.is_listening).count();
        let is_down = |server: &&NodeRecord| match listening {
            0 => server.has_listened,
            // A single listening server is accepted, since in some systems only the leader listens.
            1 => false,
            _ => server.is_stuck_in_restart(),
        };
        let was_answered = self.clients().any(|client| client.traffic.received > 0);
        let is_silent =
            self.awaits_answer && was_answered && self.servers().all(|server| is_expected(&server));
        let down = self.servers().filter(is_expected).find(is_down);
        if down.is_none() && !is_silent {
            let is_intact = self.servers().all(|server| is_expected(&server) && !server.is_damaged);
            return self.outage.map(|outage| MissingEvidence::NoAnswerInCalm {
                is_lasting: is_intact && outage >= LASTING_OUTAGE,
            });
        }
        Some(match (self.servers().find(|server| server.is_damaged), down) {
            (Some(damaged), _) => MissingEvidence::LostToDamage { role: damaged.process.name.clone() },
            (None, Some(server)) => MissingEvidence::NotServing { name: server.process.name.clone() },
            (None, None) => MissingEvidence::NoReplyAfterRecovery,
        })
    }
}

fn describe(end: &ProcessEnd) -> String {
    let separator = if end.output.is_empty() { "" } else { ": " };
    format!("{}{separator}{}", end.exit, one_line(&end.output))
}

fn one_line(message: &str) -> String {
    message.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(MAX_MESSAGE).collect()
}
