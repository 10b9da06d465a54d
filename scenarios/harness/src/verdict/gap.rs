//! The kinds of missing evidence, and their texts.

use stormglass_sim::process::Exit;

/// Missing evidence that keeps a run from counting as a full pass.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the comment of each variant covers its fields")]
pub enum Gap {
    /// The story asks for faults, and none took effect.
    NoFault,
    /// The clients had finished before the storm began.
    ClientsEndedBeforeStorm,
    /// The clients had finished before the first fault.
    ClientsEndedBeforeFault,
    /// A command that the story uses as a fault failed every time.
    CommandFailed { name: String },
    /// The adapters never answered one kind of generated operation.
    OperationFailed { name: String },
    /// The faults struck a system that had not done anything yet.
    LateOperations,
    /// A test runner has reported that it ran no test.
    NoTests,
    /// The program has read its standard input, and did not get what was piped into the command.
    InputMissing,
    /// No operation was answered.
    NoAnswer,
    /// Reads or writes were called after the storm, perhaps for a long time, and none was answered.
    NoAnswerInCalm { is_lasting: bool },
    /// A program has done nothing but fail.
    FailedToStart { name: String, error: String },
    /// Clients have tried to reach a server, and none ever did.
    Unreachable { attempt: String },
    /// Clients have reached a server, which never sent them anything.
    NoReply,
    /// Clients that run indefinitely got replies at first, and none after the storm.
    NoReplyAfterRecovery,
    /// A server of a Rust story once listened on a port, but no server is listening at the end.
    NotServing { name: String },
    /// No answer depended on the state.
    NoRead,
    /// Every write failed, was refused or timed out.
    NoWrite,
    /// No read could have shown the loss of any write.
    NoWriteReadBack,
    /// All reads came before the faults.
    NoReadAfterFaults,
    /// The last writes of a hand-written client failed, long after the faults had ended.
    LastWritesFailed,
    /// Faults stopped all clients before they could finish their checks.
    ClientsStopped,
    /// A client has reported that it skips its tests, as the starter of `stormglass init` does.
    ClientSkipped { name: String, reason: String },
    /// A test command was killed, which rules out the only final check of its template.
    FinallySkipped,
    /// A check that the story has requested did not run.
    CheckSkipped { check: String },
    /// Too many nodes of a role stopped working after faults had destroyed their data.
    LostToDamage { role: String },
    /// A fault of a sequence waited for a log line that no node printed.
    TriggerUnmatched { text: String },
    /// A fault of a sequence named a role that no server had.
    RoleVacant { role: &'static str },
    /// No line has matched the pattern of an invariant.
    InvariantUnmatched { name: String },
    /// The run ended early without a failure.
    StoryUnfinished,
    /// A node exited soon after each of its starts.
    NeverStayedUp { name: String, exit: Exit },
    /// A node was never started, or not started again after a fault.
    NotRunning { name: String },
    /// A node that looked like a server has exited with 0.
    SeemsToHaveQuit { name: String },
    /// A node listened on a port before a fault, and has not since.
    StoppedListening { name: String },
    /// Writes succeeded at first, and no longer do although all faults have ended.
    NoWriteAfterRecovery,
}

/// What a gap means for a run and for its campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// All checks ran, but no fault challenged the system. The run passes, and its campaign counts
    /// it as untested.
    Unchallenged,
    /// The run is undecided, and its campaign counts it as untested.
    Untested,
    /// The system is probably broken. The run and its whole campaign are undecided.
    Suspicious,
}

/// The description of a gap.
pub(super) struct Text {
    /// The condition that a run must meet to pass.
    pub(super) claim: &'static str,
    /// What happened instead.
    pub(super) what: String,
    pub(super) advice: String,
}

impl Gap {
    pub(super) fn weight(&self) -> Weight {
        match self {
            Gap::NoFault
            | Gap::ClientsEndedBeforeStorm
            | Gap::ClientsEndedBeforeFault
            | Gap::CommandFailed { .. }
            | Gap::OperationFailed { .. }
            | Gap::LateOperations => Weight::Unchallenged,
            Gap::NoAnswer
            | Gap::NoAnswerInCalm { is_lasting: false }
            | Gap::FailedToStart { .. }
            | Gap::Unreachable { .. }
            | Gap::NoReply
            | Gap::NoTests
            | Gap::NoRead
            | Gap::NoWrite
            | Gap::NoWriteReadBack
            | Gap::NoReadAfterFaults
            | Gap::LastWritesFailed
            | Gap::ClientsStopped
            | Gap::ClientSkipped { .. }
            | Gap::FinallySkipped
            | Gap::CheckSkipped { .. }
            | Gap::LostToDamage { .. }
            | Gap::TriggerUnmatched { .. }
            | Gap::RoleVacant { .. }
            | Gap::InvariantUnmatched { .. }
            | Gap::StoryUnfinished => Weight::Untested,
            Gap::NeverStayedUp { .. }
            | Gap::NoReplyAfterRecovery
            | Gap::NoAnswerInCalm { is_lasting: true }
            | Gap::NotServing { .. }
            | Gap::InputMissing
            | Gap::NotRunning { .. }
            | Gap::SeemsToHaveQuit { .. }
            | Gap::StoppedListening { .. }
            | Gap::NoWriteAfterRecovery => Weight::Suspicious,
        }
    }

    #[expect(clippy::too_many_lines, reason = "it is a table")]
    pub(super) fn text(&self) -> Text {
        let text = |claim, what: &str, advice: &str| Text { claim, what: what.into(), advice: advice.into() };
        match self {
            Gap::NoFault => text(
                "a fault strikes",
                "no fault struck",
                "name `kinds` that these programs can meet, or make the `storm` longer",
            ),
            Gap::ClientsEndedBeforeStorm => text(
                "a fault strikes",
                "the clients ended before the storm began",
                "let them run longer, or lower `after`",
            ),
            Gap::ClientsEndedBeforeFault => text(
                "a fault strikes",
                "the clients ended before a fault struck",
                "let them run for as long as the storm",
            ),
            Gap::CommandFailed { name } => text(
                "each command succeeds once",
                &format!("the command `{name}` never exited with 0"),
                "read its output with --logs",
            ),
            Gap::OperationFailed { name } => text(
                "each kind of operation succeeds once",
                &format!("no `{name}` was ever answered"),
                "read the adapters' errors with --logs",
            ),
            Gap::LateOperations => text(
                "an operation succeeds in the storm",
                "operations only began to succeed after the storm",
                "give the nodes `ready`, or raise `after`",
            ),
            Gap::NoTests => text(
                "a test runs",
                "no test ran",
                "check the filter, and pass variables that enable tests with --env",
            ),
            Gap::InputMissing => text(
                "the program gets its input",
                "the program read its standard input, which had not arrived",
                "add `--stdin -` to wait for it, or `</dev/null` if there is none",
            ),
            Gap::NoAnswer => text(
                "an operation is answered",
                "no operation returned",
                "check that the clients reach the servers and report each call and its answer",
            ),
            Gap::NoAnswerInCalm { .. } => text(
                "an operation is answered after the storm",
                "all reads or all writes after the storm have failed",
                "let a client retry until the system has recovered",
            ),
            Gap::FailedToStart { name, error } => text(
                "a program starts",
                &format!("{name} failed before it had received anything"),
                &format!("it ended with {error}"),
            ),
            Gap::Unreachable { attempt } => {
                text("a client reaches a server", "no client ever reached a server", attempt)
            }
            Gap::NoReply => text(
                "a client gets a reply",
                "no client ever got a reply",
                "if the clients only send, check the effect with `stage.claim`",
            ),
            Gap::NoReplyAfterRecovery => text(
                "a client gets a reply after the storm",
                "no client got a reply after the storm",
                "either the servers have not recovered, or the clients wait without a timeout",
            ),
            Gap::NotServing { name } => text(
                "a server listens again",
                &format!("{name} no longer listens on any port"),
                "it hangs or keeps failing; `replay --logs` shows its output",
            ),
            Gap::NoRead => text(
                "a read is answered",
                "no read was answered",
                "only reads can show a wrong state, so let a client read and report the result (in JSON, as \"output\")",
            ),
            Gap::NoWrite => text(
                "a write is acknowledged",
                "no write was acknowledged",
                "read the clients' errors with --logs",
            ),
            Gap::NoWriteReadBack => text(
                "a write is read back",
                "no acknowledged write was read back",
                "the clients must read the keys that were written, and the servers must answer these reads",
            ),
            Gap::NoReadAfterFaults => text(
                "a read follows the faults",
                "no read was answered after the storm began",
                "let a client read at the end",
            ),
            Gap::ClientsStopped => text(
                "a client finishes",
                "all clients went down with their nodes",
                "add one with phase = \"final\"",
            ),
            Gap::ClientSkipped { name, reason } => {
                text("every client runs its tests", &format!("the client {name} skipped its tests"), reason)
            }
            Gap::FinallySkipped => text(
                "every check runs",
                "no `finally_` command could run, because another test command was killed",
                "add an `eventually_` command, or list the node of the commands under `exempt` in [faults]",
            ),
            Gap::CheckSkipped { check } => text(
                "every check runs",
                &format!("{check} did not run to its end"),
                "read the programs' output with --logs",
            ),
            Gap::LostToDamage { role } => text(
                "enough nodes keep their data",
                &format!("{role} stopped working after faults had destroyed its data"),
                "that is allowed, but it leaves nothing to check: add replicas, or leave out these kinds of faults",
            ),
            Gap::TriggerUnmatched { text: line } => text(
                "each fault of the sequence strikes",
                &format!("no node printed {line:?}, which a fault waited for"),
                "compare the text with the output of --logs",
            ),
            Gap::RoleVacant { role } => text(
                "each fault of the sequence strikes",
                &format!("no server had the role `{role}`"),
                "let the fault strike later, or name a node",
            ),
            Gap::InvariantUnmatched { name } => text(
                "each invariant matches a line",
                &format!("no line matched the invariant {name:?}"),
                "compare its pattern with the output of --logs, or give it `rare = true`",
            ),
            Gap::StoryUnfinished => text(
                "the story reaches its end",
                "the story did not reach its end",
                "its last checks did not run",
            ),
            Gap::NeverStayedUp { name, exit } => text(
                "a server stays up",
                &format!("{name} never stayed up"),
                &format!(
                    "it ended with {exit}; keep a server in the foreground, and read its output with --logs"
                ),
            ),
            Gap::NotRunning { name } => text(
                "a server is up at the end",
                &format!("{name} is not running at the end"),
                "start it again after the last fault",
            ),
            Gap::SeemsToHaveQuit { name } => text(
                "a server stays up",
                &format!("{name} looks like a server, but it exited with 0 and is down"),
                "if it is meant to finish, give its [[node]] `job = true`, or let a service await `service_completed_successfully`",
            ),
            Gap::StoppedListening { name } => text(
                "a server listens again",
                &format!("{name} has not listened on any port since its restart"),
                "if it has recovered nevertheless, give it a `healthcheck`, or a command as `ready`, that shows this",
            ),
            Gap::LastWritesFailed | Gap::NoWriteAfterRecovery => text(
                "a write is acknowledged after the storm",
                "writes keep failing although all faults have ended",
                "the logs have the clients' errors; in a story file, `recovery` gives the system more time",
            ),
        }
    }
}
