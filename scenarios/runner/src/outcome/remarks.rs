//! The table of all that a passing result can say besides "ok": its warnings, excuses and notes.
//!
//! An entry belongs here only if a correct program can cause it, and its comment names that program. Anything else is a
//! failure, or [missing evidence](super::MissingEvidence). A test runs the program and finds the entry with
//! [`RemarkKind::assert_in`]; `cargo xtask tidy` rejects an entry without such a test.
//!
//! Campaigns count remarks by their text, so fields must not have values or times that differ between runs.

use std::fmt;

macro_rules! remarks {
    ($($(#[doc = $program:literal])+ $name:ident $({ $($field:ident),* })? = $text:literal;)*) => {
        /// Something that a result says although it passes. The comment of each variant names a correct program.
        #[derive(Clone, Copy)]
        #[expect(missing_docs, reason = "the text of each variant shows its fields")]
        pub enum Remark<'a> {
            $($(#[doc = $program])+ $name $({ $($field: &'a str),* })?,)*
        }

        /// A [`Remark`] without its fields.
        #[derive(Clone, Copy, Debug)]
        #[expect(missing_docs, reason = "`Remark` describes the variants")]
        pub enum RemarkKind {
            $($name,)*
        }

        impl RemarkKind {
            fn template(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }

        impl fmt::Display for Remark<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name $({ $($field),* })? => fill(f, $text, &[$($((stringify!($field), $field)),*)?]),)*
                }
            }
        }
    };
}

remarks! {
    // Excuses. None covers a programming error, a damaged heap or silence: see `defects.rs` and `runner/merge.rs`.

    /// A server that exits or aborts on purpose when its disk fails, or when it finds its data damaged.
    ExitAfterDiskFault { process, exit, fault, message } = "{process} ended with {exit} after {fault}{message}";
    /// A server in Rust that calls `expect` on the result of a write.
    PanicAfterDiskError { node, message } = "{node} panicked after an injected disk error: {message}";
    /// A store that refuses all writes after a failed one, until it is opened again.
    OnlyRestartCures { servers } = "only a restart cured {servers}, which had stayed up after a disk error (if it must \
        recover by itself, turn the simulated `operator` off)";
    /// A store in which some setting makes a server read-only.
    FailsWithoutFaultsToo = "some requests or actions of the ending fail without faults too, in the rehearsal of this seed";
    /// A client that keeps its files on the disk of its server.
    ClientSharesFailedDisk { client } = "{client} failed during a fault of its server's disk";

    // Ends of processes and threads.

    /// A worker that exits when its database is unreachable, and relies on its supervisor.
    ToleratedExit { process, exit, why, message } = "{process} ended with {exit} {why}{message}";
    /// A script that runs a command which may fail, and handles that.
    ChildEnded { child, process, exit, message } = "the process `{child}` of {process} ended with {exit}{message}";
    /// A client on the node of a server that crashes.
    DownWithNode { process } = "{process} went down with its node";
    /// A server that ignores SIGTERM, or runs as process 1 of a container without a handler.
    IgnoredStop { process } = "{process} was killed because it ignores its stop signal";
    /// A server with a thread for each connection, which ends when the connection is reset.
    DeadThread { role, cause } = "{role}: an uncaught exception ended {cause}";
    /// A suite that runs a failed test again.
    RetriedTest { process, test } = "{process} reported that {test} failed, and later that it passed";
    /// A task in a Rust story that does background work indefinitely.
    StillRunning { node } = "{node} was still running at the end, so its last assertions may not have run; `World::wait` \
        waits for it, and `stage.runs_indefinitely` declares that it never finishes";
    /// A standby that listens only while it leads.
    NotListening { node } = "{node} has not listened since its restart";

    // What the test has declared.

    /// A store with a replica that stops serving, whose test has `partial-outages = "warn"`.
    DeclaredOutage { what } = "{what} (the test tolerates partial outages)";
    /// A cluster with a standby, whose story has `strict = false`.
    NotStrict { what, declaration } = "{what}; if that is intended, {declaration}; to fail on this, set `strict = true` in [check]";
    /// An eventually consistent set, whose reads may be stale.
    AllowedAnomaly { kind } = "the history has the allowed anomaly `{kind}`";
    /// A server that crashes at its first start, with a line for that in `--known`.
    EndedAtKnownFailure { runs } = "{runs} ended at a failure, before the last checks";
    /// The same server, in a campaign with more runs.
    DominantFailure { id, count, runs, checked, advice } = "failure {id} ended {count} of {runs}, and only {checked} reached \
        the last checks. {advice}";
    /// A server whose known bug was fixed.
    UnseenKnownFailure { place, id, reason, runs } = "{place}: the known failure {id} ({reason}) did not occur in {runs} runs; \
        remove it if it is fixed";

    // What some runs have not tested. A campaign is undecided if most of its runs, or all of them, lack it.

    /// A client that sometimes finishes before the first fault.
    UntestedRuns { share, why } = "nothing was tested{share}: {why}";
    /// A store whose few calls of a rare operation all meet a fault.
    RareOperationUnanswered { name } = "no `{name}` of the workload was answered";
    /// A compaction that a fault interrupts each time.
    ActionNeverSucceeded { name } = "the action `{name}` never succeeded";
    /// Replicas that are empty in some seeds.
    ConvergenceUnchecked { group } = "the convergence of `{group}` was not checked: no two replicas described a state";
    /// A server that logs a line only after a fault, which a `rare` invariant checks.
    InvariantUnmatched { name } = "no line matched the invariant {name}";

    // Faults that the test cannot have, or does not ask for.

    /// A Rust story with a server and no storm.
    NoFaults = "no fault was injected; add a storm, or call `stage.without_faults()` if none is wanted";
    /// Any test that lists its kinds of faults.
    LeftOutFaults { kinds } = "the test leaves out these default faults: {kinds}";
    /// A story with commands, whose list of kinds lacks them.
    KindNotListed { kind } = "the nodes have {kind}, but `kinds` in [faults] lacks {kind}";
    /// A story with a command on an exempt node.
    ActionOfExemptNodes { name } = "the action `{name}` never runs, because [faults] leaves out its nodes";
    /// A setup that creates a table, and fails if that exists.
    SetupUndisturbed { why } = "faults during the setup were not tested, because {why}";
    /// A setup that takes a lock, and finds it taken after it was interrupted.
    SetupCannotResume = "faults during the setup were not tested, because it cannot be repeated once they have interrupted it; \
        if it should resume, they have broken a server";
    /// A single server, under a `--strategy` for clusters.
    StrategyUnsuited { wanted, need, got } = "the strategy `{wanted}` needs {need}, so its seeds got `{got}`";
    /// Maelstrom nodes that talk only to its services.
    NoPartitionBlocked = "no partition blocked a message between nodes";
    /// A test command that asks for a quiet period.
    FaultsSuspended { variable } = "{variable} has suspended the faults";
    /// A container that holds only test commands.
    TestNodeIsClient { node } = "{node} has test commands and no open port, so it gets the faults of a client";

    // Signs of a mistake in the test.

    /// A test whose final client waits for a restart.
    FailsInRehearsal { titles } = "the test also fails without faults, in its rehearsal: {titles}";
    /// A store that rejects one kind of request by design.
    NeverSucceeds { request, error } = "no {request} succeeded without faults: {error}";
    /// A command that prints a report which begins with the word "error".
    ActionPrintsError { name, error } = "the action `{name}` exits with 0, but prints: {error}";
    /// A command that stops its own node.
    ActionNeverEnded { name } = "the action `{name}` was never seen to end";
    /// Replicas whose data begins with the word "error".
    StateLooksLikeError { group, state } = "the replicas of `{group}` agree on what looks like an error: {state}";
    /// A resynchronisation that an operator must repeat after a fault.
    AgreedAfterRepeat { name } = "the replicas agreed only after the failed action `{name}` was repeated";
    /// A server with a port that only administrators use.
    IdleServer { node } = "{node} exchanged no message in the whole run";
    /// Three numbered nodes with one program.
    GuessedReplicas { nodes } = "`progress` takes {nodes} for replicas; if they are not, set `replicas = []`";
    /// Three nodes with one program and unrelated names.
    UnknownReplicas { nodes } = "`progress` may not be checked while one of {nodes} has a fault; list the `replicas`";
    /// An image with test templates, in a story with its own clients.
    TemplatesSkipped { folder } = "the test templates in {folder} did not run, because the story has its own clients; list \
        them in `templates`";
    /// Programs that link an SDK of Antithesis, and do not use its lifecycle.
    SetupNotAnnounced = "no program sent `antithesis_setup`, so the test began at the deadline";
    /// A test command without timeouts.
    TestCommandKilled = "a test command exceeded the `deadline`; a request without a timeout can wait indefinitely for a \
        server that has lost power";
    /// A script that runs the system's build of a tool, of which the user has another.
    OtherBuild { used, own, name } = "a script ran {used}, but your PATH has {own}; to test that one, add \
        `readable = [\"$PATH/{name}\"]`";
    /// A script that uses a tool only if it is installed.
    MissingProgram { name, owner, path } = "a script did not find {name}, but {owner} has it; add `readable = [\"{path}\"]`";
    /// Any story, with a `--setting` that is meant for another one.
    SettingUnused { name } = "--setting had no effect, since the story drew no setting `{name}`";
    /// A story that has dropped a value since one of its findings was saved.
    SettingGone { name, value } = "the finding has {name} = {value}, which the story no longer lists";

    // Limits of the simulator.

    /// A program that probes for io_uring, and works without it.
    UnsupportedFeatures { features } = "unsupported, as in a kernel without them: {features}";
    /// A server that polls without a pause.
    Throttled { node } = "the simulator slowed {node} because it was busy, which can cause timeouts (see \
        docs/reference/executables.md)";
    /// A test that watches memory which it shares with a linked process.
    WatchMissesStatics = "`watch` sees the test's copy of static variables, not those of processes. `Stage::always` checks \
        the values that they publish";
    /// A test whose binary has no symbols.
    NoPreemptionPoints { why } = "races between tasks and threads were not tested, because preemption points cannot be placed: \
        {why}. `stormglass cargo test` compiles points into the program";

    // Earlier results.

    /// A new project, whose first campaign has no corpus or earlier result yet.
    MissingInput { flag, path, consequence } = "{flag} {path} does not exist, so {consequence}";
    /// A corpus that several campaigns share.
    FindingNotRun { why } = "not run: {why}";
    /// A server with a known failure that ends every run, compared with an earlier campaign.
    NotTestedAgain { title } = "no run reached all checks, so this was not tested again: {title}";

    // Recorded histories.

    /// An eventually consistent set, whose reads may be stale.
    AllowedCases { cases } = "allowed, {cases}";
    /// Clients that all call at once, and wait for a slow server.
    AllOverlap = "all operations overlap, so stale reads cannot show; check that calls and returns use the same clock and unit";
    /// Clients whose clock has a resolution of milliseconds.
    CoarseTimes { instants, consequence } = "times are too coarse to order the operations of several clients at {instants}: \
        {consequence}";
    /// A client that has had nothing to do, and so has an empty file.
    EmptyPart { file } = "{file} has no operation; if its export failed, the history is incomplete";
    /// A cluster with a server that is down during the final reads, whose story tolerates partial outages.
    FinalReadsUnfinished { client } = "{client} did not complete its final reads";
    /// A cluster with more servers than the story has adapters.
    AddressUnused { address } = "no adapter was given {address}";
}

/// Writes a template, in which each `{name}` stands for a field.
fn fill(f: &mut fmt::Formatter<'_>, template: &str, fields: &[(&str, &str)]) -> fmt::Result {
    template.split(['{', '}']).enumerate().try_for_each(|(index, part)| {
        let field = fields.iter().find(|(name, _)| index % 2 == 1 && *name == part);
        f.write_str(field.map_or(part, |(_, value)| value))
    })
}

impl RemarkKind {
    /// Asserts that the output of a passing command or test has this remark, however its lines are wrapped.
    ///
    /// # Panics
    /// If it does not.
    #[track_caller]
    pub fn assert_in(self, output: &str) {
        let squeezed = |text: &str| String::from_iter(text.split_whitespace());
        let all = squeezed(output);
        let mut literals = self.template().split(['{', '}']).step_by(2).map(squeezed);
        let rest = literals.try_fold(&*all, |rest, literal| Some(rest.split_once(&literal)?.1));
        assert!(rest.is_some(), "expected \"{}\" in:\n{output}", self.template());
    }
}
