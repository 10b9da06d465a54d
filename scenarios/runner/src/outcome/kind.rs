//! Defines `ViolationKind`, an enum of the built-in checks that can fail.

use super::Violation;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// The check that reported a [`Violation`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ViolationKind {
            $($(#[$doc])* $kind,)*
            /// Any other check, such as a story's own. [`Violation::oracle`] has its name.
            Other,
        }

        impl ViolationKind {
            /// Returns the name that [`Violation::oracle`] and JSON use for this kind.
            pub const fn name(self) -> &'static str {
                match self {
                    $(ViolationKind::$kind => $name,)*
                    ViolationKind::Other => "other",
                }
            }
        }

        impl Violation {
            /// Returns the check that reported this violation.
            pub fn kind(&self) -> ViolationKind {
                match self.oracle.as_str() {
                    $($name => ViolationKind::$kind,)*
                    _ => ViolationKind::Other,
                }
            }
        }
    };
}

kinds! {
    /// A history is not linearizable, or the search for an order ran out of its budget.
    Linearizable = "linearizable",
    /// A history check other than linearizability failed or was undecided.
    History = "history",
    /// An `always!` assertion was false.
    Always = "always",
    /// Code that must never run was reached.
    Unreachable = "unreachable",
    /// An invariant of the story was false.
    Invariant = "invariant",
    /// A claim of the story was false.
    Claim = "claim",
    /// A program's assertions could not be read.
    Assertions = "assertions",
    /// A task or thread panicked.
    Panic = "panic",
    /// The host process that executed the run ended abnormally.
    Abort = "abort",
    /// The host process that executed the run was killed from outside.
    Killed = "killed",
    /// The system did not recover by its deadline.
    Converges = "converges",
    /// All tasks and threads are blocked, and nothing can wake them.
    Deadlock = "deadlock",
    /// Tasks keep running while simulated time stands still.
    Livelock = "livelock",
    /// The code under test did not return control to the simulator in time.
    Hang = "hang",
    /// The run reached its limit of events or simulated time.
    Limit = "limit",
    /// Executables exceeded the run's CPU time budget.
    OutOfTime = "out of time",
    /// A node used up its memory.
    OutOfMemory = "out of memory",
    /// The run tested nothing.
    Untested = "untested",
    /// The code under test asked for something that is not simulated.
    Refused = "refused",
    /// A story created a linked process in a run that had no operating system process of its own.
    NeedsFork = "needs a fork",
    /// A native node made a blocking call or used tokio's runtime. That needs real threads,
    /// which the test rules out.
    NeedsThreads = "needs threads",
    /// The story needs something that this platform lacks, such as linked processes.
    Unsupported = "unsupported",
    /// Stormglass itself failed.
    Harness = "harness",
}
