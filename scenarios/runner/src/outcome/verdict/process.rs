//! Records what a story expects of a process, and how each execution of that process ended.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::process::Exit;

use crate::faults::state::OverdueStop;
use crate::outcome::{ErrorOrigin, Project, Symptoms};

/// What a story expects of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The process must be running after recovery, and must not exit by itself.
    Server,
    /// The process must never exit, not even with code 0 at the end of the run.
    Resident,
    /// The process has not passed its readiness test yet. Once it passes, it counts as a server.
    Starting,
    /// The process is a service without a readiness test: probably a server, but perhaps a job.
    Service,
    /// The story does not say whether the process is a server or a job.
    Unknown,
    /// The process is rerun until it exits with 0. If it keeps running, it counts as a server.
    Companion,
    /// The process must finish with exit code 0.
    Job,
    /// The process must finish with exit code 0 before the story can continue.
    Prerequisite,
    /// The process may run until its node goes down or the run ends.
    Workload,
}

/// The purpose of a process in its story. Messages use this to describe the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessKind {
    /// The main program of a node.
    Node,
    /// The command that prepares a node.
    Setup,
    /// A node's `started` command, which runs alongside its main program.
    Started,
    /// A client.
    Client,
    /// The program that is run by `stormglass exec`.
    Command,
}

/// An injected fault that affected a node, and so may explain why its process exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PriorFault {
    /// A fault has destroyed data that the node had synced.
    Damage,
    /// An injected fault made a disk operation fail since the process last started.
    DiskError,
    /// One of the story's commands ran, which may have removed the node from its cluster.
    Command,
    /// The node was being removed from its cluster.
    Removal,
}

impl PriorFault {
    /// Returns the words for a fault of the disk.
    pub(super) fn of_disk(self) -> Option<&'static str> {
        match self {
            Self::Damage => Some("a fault had destroyed its data"),
            Self::DiskError => Some("an injected disk error"),
            Self::Removal | Self::Command => None,
        }
    }
}

/// How one execution of a process ended.
#[derive(Clone, Debug)]
pub struct ProcessEnd {
    /// The exit status.
    pub exit: Exit,
    /// The signal that a graceful restart sent to stop the process.
    pub stop_signal: Option<i32>,
    /// Whether a supervisor restarts the process after this exit.
    pub is_supervised: bool,
    /// Whether the process ended with an error that the story does not accept even under a supervisor.
    pub is_programming_error: bool,
    /// The last output lines of the process, each preceded by a newline.
    pub output: String,
    /// The failed tests, error message and stack, which tell apart exits with the same status.
    pub symptoms: Symptoms,
}

impl ProcessEnd {
    /// Creates the record of an exit that was not requested and that no supervisor handles.
    pub fn new(exit: Exit, output: String) -> Self {
        Self {
            exit,
            stop_signal: None,
            is_supervised: false,
            is_programming_error: false,
            output,
            symptoms: Symptoms::default(),
        }
    }

    /// Returns whether the simulator caused this exit: by a fault, or by a stop signal that the process obeyed cleanly.
    pub fn is_injected(&self) -> bool {
        // Shells and the JVM report a signal as 128 plus its number.
        let is_proper =
            |signal| [Exit::Code(0), Exit::Code(128 + signal), Exit::Signal(signal)].contains(&self.exit);
        self.exit == Exit::Stopped || self.stop_signal.is_some_and(is_proper)
    }
}

/// The unsuccessful end of a process that a story's program has started, directly or not.
#[derive(Clone, Debug)]
pub struct ChildExit {
    /// The name of the process.
    pub name: String,
    /// Its exit status.
    pub exit: Exit,
    /// Its error message and stack, as far as they are known.
    pub origin: ErrorOrigin,
    /// Whether that error is a failed assertion, a panic or a programming error.
    pub is_defect: bool,
    /// Whether it is a programming error or damaged memory.
    pub is_bug: bool,
    /// Whether its parent is a shell.
    pub is_of_shell: bool,
    /// Whether it is a stage of a pipeline, other than the last.
    pub is_stage: bool,
    /// Whether it wrote into a pipeline, and its script has tried it again with success, or has examined its output.
    pub is_handled: bool,
    /// Whether its script reads its exit code, as with `pipefail` and `||`. That does not excuse a defect of a server.
    pub is_tested: bool,
    /// Whether it has reported failed tests.
    pub has_failed_tests: bool,
    /// Its process id.
    pub pid: i32,
    /// The process id of its parent.
    pub parent_pid: i32,
}

/// A [`ChildExit`], and the circumstances of its end.
#[derive(Clone, Debug)]
pub(crate) struct ChildRecord {
    pub(crate) child: ChildExit,
    pub(crate) at: Duration,
    pub(crate) prior_fault: Option<PriorFault>,
}

/// One execution of a process, from a start or restart until its exit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Execution {
    pub(crate) at: Duration,
    /// How long the process had run when it ended or was last observed.
    pub(crate) lasted: Duration,
    /// Whether the process has listened on a TCP port that other nodes can reach.
    pub(crate) has_listened: bool,
    /// Whether the process and all other replicas were listening when it ended.
    pub(crate) had_listening_peers: bool,
    /// Whether the process has passed its readiness test.
    pub(crate) was_ready: bool,
    /// Whether the readiness test was a connection or a command, which is stronger evidence than a log line.
    pub(crate) was_probed: bool,
    pub(crate) prior_fault: Option<PriorFault>,
    pub(crate) children: Vec<ChildRecord>,
    /// Why the process was killed, if it did not end in time after a stop signal.
    pub(crate) overdue: Option<OverdueStop>,
    pub(crate) end: Option<ProcessEnd>,
}

impl Execution {
    /// Returns how the process ended, unless it is still running or an injected fault stopped it.
    pub(super) fn own_end(&self) -> Option<&ProcessEnd> {
        self.end.as_ref().filter(|end| !end.is_injected())
    }
}

/// The record of one process across all its restarts.
#[derive(Clone, Debug)]
pub struct Process {
    pub(crate) name: String,
    /// The name that the process shares with its replicas: `db` for `db2`.
    pub(crate) role: String,
    /// The role that appears in the signature of this process's failures. It defaults to `role`.
    pub(crate) identity_role: String,
    pub(crate) project: Project,
    pub(crate) subject: ProcessKind,
    pub(crate) expectation: Expectation,
    pub(crate) node: Option<NodeId>,
    pub(crate) starts: Vec<Execution>,
    pub(super) is_optional: bool,
    /// The parts of the errors that are intended, or `None` if the test has no way to declare them.
    pub(super) expected_errors: Option<Vec<String>>,
}

impl Process {
    /// Creates the record of a process that has not started yet.
    pub fn new(name: &str, role: &str, subject: ProcessKind, expectation: Expectation) -> Process {
        Process {
            name: name.into(),
            role: role.into(),
            project: Project::default(),
            identity_role: role.into(),
            subject,
            expectation,
            node: None,
            starts: Vec::new(),
            is_optional: false,
            expected_errors: None,
        }
    }

    /// Groups this process's failures with those of other processes that are given the same role.
    pub fn with_identity_role(self, role: &str) -> Process {
        Process { identity_role: role.into(), ..self }
    }

    /// Sets whether the run can pass although the process never starts, as with a spare server.
    pub fn optional(self, is_optional: bool) -> Process {
        Process { is_optional, ..self }
    }

    /// Sets the `expected-errors` of a table in a story file.
    pub fn expecting(self, errors: &[String]) -> Process {
        Process { expected_errors: Some(errors.to_vec()), ..self }
    }

    pub(crate) fn expects(&self, error: &str) -> bool {
        self.expected_errors.iter().flatten().any(|part| error.contains(part))
    }

    /// Returns the line that says how to declare an error, after a line break.
    pub(crate) fn how_to_expect(&self, error: &str) -> String {
        let table = if self.subject == ProcessKind::Client { "client" } else { "node" };
        match self.expected_errors {
            Some(_) if self.subject == ProcessKind::Command => {
                format!("\nif that is intended, add --expected-error {}", crate::support::shell_word(error))
            }
            Some(_) => format!("\nif that is intended, give its [[{table}]] `expected-errors = [{error:?}]`"),
            None => String::new(),
        }
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.is_optional && self.starts.is_empty()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.starts.last().is_some_and(|start| start.end.is_none())
    }

    /// Returns the record of the current execution, creating one if the process is not running.
    pub(crate) fn current_start(&mut self, now: Duration) -> &mut Execution {
        if !self.is_running() {
            self.starts.push(Execution { at: now, ..Execution::default() });
        }
        self.starts.last_mut().expect("a running process has a start")
    }

    /// Returns how the latest execution ended, or `None` if there is none or it is still running.
    pub(super) fn last_end(&self) -> Option<&ProcessEnd> {
        self.starts.last()?.end.as_ref()
    }

    /// Returns the symptoms with which the process last ended by itself.
    fn last_symptoms(&self) -> Option<&Symptoms> {
        Some(&self.starts.iter().rev().find_map(Execution::own_end)?.symptoms)
    }

    pub(crate) fn last_exit_message(&self) -> Option<String> {
        self.last_symptoms()?.origin.message.as_ref().and(self.last_exit_line())
    }

    /// Returns the reason for its last exit, which may be several lines.
    pub(crate) fn last_exit_line(&self) -> Option<String> {
        let Symptoms { origin, output, .. } = self.last_symptoms()?;
        let reason = origin.message.as_ref().or(origin.last_line.as_ref()).or(output.last());
        if output.len() > 1 { Some(output.join(" | ")) } else { reason.cloned() }
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.starts.iter().filter_map(Execution::own_end).any(|end| end.exit.is_success())
    }

    /// Returns whether this process is a node's main program and is not known to be a job.
    pub(crate) fn may_be_server(&self) -> bool {
        self.subject == ProcessKind::Node
            && !matches!(self.expectation, Expectation::Job | Expectation::Workload)
    }

    /// Returns whether this process belongs to a node of a story file.
    pub(super) fn is_of_node(&self) -> bool {
        !matches!(self.subject, ProcessKind::Client | ProcessKind::Command)
            && self.expectation != Expectation::Resident
    }

    /// Describes the process for a message. `name` is either the process name or the role name.
    pub(super) fn title(&self, name: &str) -> String {
        match self.subject {
            ProcessKind::Node | ProcessKind::Client | ProcessKind::Command => name.to_owned(),
            ProcessKind::Setup => format!("the setup of {name}"),
            ProcessKind::Started => format!("the `started` command of {name}"),
        }
    }
}
