//! The kinds of fork servers.

/// The runs that a fork server prepares for. Any server can make any run, but its addresses depend on the purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkPurpose {
    /// Runs of all kinds.
    General,
    /// Trials, which have no processes.
    Trials,
    /// Runs whose tasks have threads. The server starts spare threads, with which these can reuse a fork.
    Threads,
}
