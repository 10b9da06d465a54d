//! The kinds of fork servers.

/// The runs that a fork server prepares for. Any server can make any run, but its addresses depend on the purpose.
#[derive(Clone, Copy, Debug)]
pub enum ForkPurpose {
    /// Runs of all kinds.
    General,
    /// Trials, which have no processes.
    Trials,
    /// Runs whose tasks have threads. The server calls the function once, to start what lets them reuse a fork.
    Threads(fn()),
}
