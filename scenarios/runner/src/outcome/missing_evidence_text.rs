//! The message and the advice that a user gets for each reason why a run has tested too little.

use super::{Ability, MissingEvidence};

impl Ability {
    fn claim(self) -> &'static str {
        match self {
            Ability::ServerAnswers => "as many servers answer as before the faults",
            Ability::ServerReads => "as many servers perform reads as before the faults",
            Ability::ServerWrites => "as many servers accept writes as before the faults",
            Ability::ClientReads => "as many clients can read as before the faults",
            Ability::ClientWrites => "as many clients can write as before the faults",
        }
    }

    /// Returns the opposite of the claim, such as "fewer servers answer than before the faults".
    fn loss(self) -> String {
        self.claim().replace("as many", "fewer").replace("as before", "than before")
    }
}

const PARTIAL_OUTAGE: &str = "`recovery` gives the system more time; if it is meant to behave so, set \
    `partial-outages = \"warn\"` in [check], or call `Cluster::partial_outages`";

/// The user-facing message that explains which evidence is missing.
pub(crate) struct EvidenceText {
    /// The condition that a run must meet to pass.
    pub(crate) claim: &'static str,
    /// What happened in this run that falls short of `claim`.
    pub(crate) what: String,
    pub(crate) advice: String,
}

impl MissingEvidence {
    /// Says in one line what is missing, and what to do about it.
    pub fn summary(&self) -> String {
        let EvidenceText { what, advice, .. } = self.text();
        format!("{what}: {advice}")
    }

    /// Describes an outage that the run tolerates. It names no key or client, so that a campaign can count it.
    pub fn warning(&self) -> String {
        match self {
            Self::KeyNotWritable { .. } => "a key cannot be written after the recovery".to_owned(),
            Self::FewerWork { ability, .. } => ability.loss(),
            Self::OperationStaysBroken { name, .. } => {
                format!("`{name}` keeps failing after the recovery")
            }
            Self::MoreErrors { requests, .. } => {
                format!("a {requests} fails more often after the recovery than without faults")
            }
            _ => self.text().what,
        }
    }

    #[expect(clippy::too_many_lines, reason = "it is a table")]
    pub(crate) fn text(&self) -> EvidenceText {
        let text = |claim, what: &str, advice: &str| EvidenceText {
            claim,
            what: what.into(),
            advice: advice.into(),
        };
        match self {
            Self::NoFault => text(
                "a fault strikes",
                "no fault struck",
                "name `kinds` that these programs can meet, or make the `storm` longer",
            ),
            Self::NoTrafficBlocked => text(
                "a fault strikes",
                "no partition blocked any traffic",
                "let the nodes and clients talk to each other during the storm",
            ),
            Self::ClientsEndedBeforeStorm => text(
                "a fault strikes",
                "the clients ended before the storm began",
                "let them run longer, or lower `after`",
            ),
            Self::ClientsEndedBeforeFault => text(
                "a fault strikes",
                "the clients ended before a fault struck",
                "let them run for as long as the storm",
            ),
            Self::FaultsUnobserved => text(
                "a read follows the faults",
                "no read was answered after any fault",
                "let a client read after the storm",
            ),
            Self::CommandFailed { name } => text(
                "each command succeeds once",
                &format!("the command `{name}` never exited with 0"),
                "read its output with --logs",
            ),
            Self::OperationFailed { name } => text(
                "each kind of operation succeeds once",
                &format!("no `{name}` was ever answered"),
                "`rehearse` shows what the system answers",
            ),
            Self::LateOperations => text(
                "an operation succeeds in the storm",
                "operations only began to succeed after the storm",
                "make the storm longer; in a story file, also give the nodes `ready`, or raise `after`",
            ),
            Self::NoTests => text(
                "a test runs",
                "no test ran",
                "check the filter, and pass variables that enable tests with --env",
            ),
            Self::InputMissing => text(
                "the program gets its input",
                "the program read its standard input, which had not arrived",
                "add `--stdin -` to wait for it, or `</dev/null` if there is none",
            ),
            Self::NoAnswer => text(
                "an operation is answered",
                "no operation returned",
                "check that the clients reach the servers and report each call and its answer",
            ),
            Self::NoAnswerInCalm { .. } => text(
                "an operation is answered after the storm",
                "all reads or all writes after the storm have failed",
                "let a client retry until the system has recovered",
            ),
            Self::FailedToStart { name, error } => text(
                "a program starts",
                &format!("{name} failed before it had received anything"),
                &format!("it ended with {error}"),
            ),
            Self::Unreachable { attempt } => {
                text("a client reaches a server", "no client ever reached a server", attempt)
            }
            Self::NoReply => text(
                "a client gets a reply",
                "no client ever got a reply",
                "if the clients only send, check the effect with `stage.claim`",
            ),
            Self::NoReplyAfterRecovery => text(
                "a client gets a reply after the storm",
                "no client got a reply after the storm",
                "either the servers have not recovered, or the clients wait without a timeout",
            ),
            Self::NotServing { name } => text(
                "a server listens again",
                &format!("{name} no longer listens on any port"),
                "it hangs or keeps failing; `replay --logs` shows its output",
            ),
            Self::NoRead => text(
                "a read is answered",
                "no read was answered",
                "only reads can show a wrong state, so let a client read and report the result (in JSON, as \"output\")",
            ),
            Self::NoWrite => text(
                "a write is acknowledged",
                "no write was acknowledged",
                "`rehearse` and --logs show what the system answers",
            ),
            Self::NoWriteReadBack => text(
                "a write is read back",
                "no acknowledged write was read back",
                "the clients must read the keys that were written, and the servers must answer these reads",
            ),
            Self::NoReadAfterFaults => text(
                "a read follows the faults",
                "no read was answered after the storm began",
                "let a client read at the end",
            ),
            Self::ClientsStopped => text(
                "a client finishes",
                "all clients went down with their nodes",
                "add one with phase = \"final\"",
            ),
            Self::ClientSkipped { name, reason } => {
                text("every client runs its tests", &format!("the client {name} skipped its tests"), reason)
            }
            Self::FinallySkipped => text(
                "every check runs",
                "no `finally_` command could run, because another test command was killed",
                "add an `eventually_` command, or list the node of the commands under `exempt` in [faults]",
            ),
            Self::CheckSkipped { check } => text(
                "every check runs",
                &format!("{check} did not run to its end"),
                "read the programs' output with --logs",
            ),
            Self::LostToDamage { role } => text(
                "enough nodes keep their data",
                &format!("{role} stopped working after faults had destroyed its data"),
                "that is allowed, but it leaves nothing to check: add replicas, or leave out these kinds of faults",
            ),
            Self::TriggerUnmatched { text: line } => text(
                "each fault of the sequence strikes",
                &format!("no node printed {line:?}, which a fault waited for"),
                "compare the text with the output of --logs",
            ),
            Self::RoleVacant { role } => text(
                "each fault of the sequence strikes",
                &format!("no server had the role `{role}`"),
                "let the fault strike later, or name a node",
            ),
            Self::InvariantUnmatched { name } => text(
                "each invariant matches a line",
                &format!("no line matched the invariant {name:?}"),
                "compare its pattern with the output of --logs, or mark it as `rare`",
            ),
            Self::NoOutput { name } => text(
                "each invariant reads a line",
                &format!("no node printed anything for the invariant {name:?} to read"),
                "let the nodes log to stderr or flush their stdout; if they are meant to be silent, mark it as `rare`",
            ),
            Self::BufferedOutput { name } => text(
                "the invariants read every line",
                &format!(
                    "{name} keeps its output in a buffer, so the invariants have not seen its last lines"
                ),
                "let it flush its stdout after each line, or log to stderr",
            ),
            Self::EmptyInput { name, source } => text(
                "an audit gets input",
                &format!("{name} had nothing to check, because {source} printed nothing"),
                "read the clients' errors with --logs, and flush their stdout after each line",
            ),
            Self::StoryUnfinished => text(
                "the story reaches its end",
                "the story did not reach its end",
                "its last checks did not run",
            ),
            Self::NeverStayedUp { name, exit } => text(
                "a server stays up",
                &format!("{name} never stayed up"),
                &format!(
                    "it ended with {exit}; keep a server in the foreground, and read its output with --logs"
                ),
            ),
            Self::NotRunning { name } => text(
                "a server is up at the end",
                &format!("{name} is not running at the end"),
                "start it again after the last fault",
            ),
            Self::SeemsToHaveQuit { name } => text(
                "a server stays up",
                &format!("{name} looks like a server, but it exited with 0 and is down"),
                "if it is meant to finish, give its [[node]] `job = true`, or let a service await `service_completed_successfully`",
            ),
            Self::StoppedListening { name } => text(
                "a server listens again",
                &format!("{name} has not listened on any port since its restart"),
                "if it has recovered nevertheless, give it a `healthcheck`, or a command as `ready`, that shows this",
            ),
            Self::KeyNotWritable { key } => text(
                "each key can be written after the storm",
                &format!(
                    "writes of the key {key:.100} keep failing after the recovery, while others succeed"
                ),
                PARTIAL_OUTAGE,
            ),
            Self::FewerWork { ability, names } => text(
                ability.claim(),
                &format!("{}: {} did not recover", ability.loss(), names.join(", ")),
                PARTIAL_OUTAGE,
            ),
            Self::SilentSinceRestart { name } => text(
                "a server sends messages again",
                &format!("{name} gets messages, but has sent none since its restart"),
                PARTIAL_OUTAGE,
            ),
            Self::IdleServer { name } => text(
                "each server exchanges a message",
                &format!("{name} exchanged no message in the whole run"),
                "check its address and port; if it is a spare, give its [[node]] `idle = true`, or call `Cluster::idle`",
            ),
            Self::OperationStaysBroken { name, names } => text(
                "each kind of operation works after the storm",
                &format!(
                    "`{name}` works without faults, but keeps failing after them for {}",
                    names.join(", ")
                ),
                PARTIAL_OUTAGE,
            ),
            Self::ActionStaysBroken { name } => text(
                "each repeatable action works after the storm",
                &format!("the action `{name}` works without faults, but keeps failing after them"),
                PARTIAL_OUTAGE,
            ),
            Self::CallNeverReturns { name } => text(
                "each call returns",
                &format!("a call on {name} has never returned, although its process still runs"),
                PARTIAL_OUTAGE,
            ),
            Self::StateNeverChanges { group, state } => text(
                "writes change the state of a replica",
                &format!("the state of `{group}` is {state:?} both before and after writes"),
                "its convergence would test nothing. Let it describe the data, or declare `static-state = true` \
                 in its [[node]], or call `Cluster::static_state`",
            ),
            Self::StateNotLocal { name } => text(
                "each replica describes its own state",
                &format!("the state of {name} comes from another node, so the replicas cannot differ"),
                "let it read the data of that replica, or declare `static-state = true` in its [[node]], or call \
                 `Cluster::static_state`",
            ),
            Self::MoreErrors { requests, percent, percent_before } => text(
                "requests fail no more often after the storm than without faults",
                &format!(
                    "a {requests} still fails {percent} % of the time ({percent_before} % without faults)"
                ),
                PARTIAL_OUTAGE,
            ),
            Self::UnexaminedErrors => text(
                "a control shows what should work",
                "some requests fail after the faults, and no run without faults showed whether they should work",
                "`rehearse` shows what works",
            ),
            Self::AdapterDied { name, error, class } => text(
                "an adapter reports each reply",
                &format!("the adapter {name} died of {error}"),
                &format!(
                    "the history lacks the reply that caused this, which may be wrong. Let the adapter print a reply that \
                     it cannot parse as its output, and one that was cut off as an error. If it is meant to end so, \
                     give its [[client]] `expected-errors = [{class:?}]`"
                ),
            ),
            Self::FailedTestUnresolved { name, test } => text(
                "a failed test passes when it is run again",
                &format!("{name} exited with 0 although it reported that {test} failed"),
                "a later summary has no failure, but may be that of other tests; let the runner name the tests that pass",
            ),
            Self::OperationsUnchecked => text(
                "the operations are checked",
                "clients print operations, but the story has no [check] for them",
                "add one with a `model` or a `workload`, or print them to stderr",
            ),
            Self::SharedStatics => text(
                "each process has static variables of its own",
                "the processes share all static variables, also across restarts",
                "test with the #[global_allocator] of libc, mimalloc or jemalloc, and with symbols",
            ),
            Self::FinalReadsUnanswered => text(
                "every final read succeeds",
                "some final reads did not succeed",
                "those nodes may lack data; Maelstrom accepts this, and so does `--allow unanswered`",
            ),
            Self::LastWritesFailed | Self::NoWriteAfterRecovery => text(
                "a write is acknowledged after the storm",
                "writes keep failing although all faults have ended",
                "in a story file or a cluster test, `recovery` gives the system more time",
            ),
        }
    }
}
