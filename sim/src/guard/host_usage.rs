//! What real processes get from the host. Watchdogs use it to tell a busy host from code that hangs.

use std::time::Duration;

/// What the host's scheduler does with a thread. The state of several threads is the greatest of theirs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostState {
    /// It waits for an event, or has ended.
    #[default]
    Asleep,
    /// It waits for its tracer, which is the simulator or a debugger.
    Traced,
    /// It runs, or waits only for a CPU or the host's disk.
    Runnable,
    /// A signal such as SIGSTOP has stopped it.
    Stopped,
}

/// The state and the CPU time of a process together with its descendants.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostUsage {
    /// The greatest state of their threads.
    pub state: HostState,
    /// Their CPU time, with that of the children that they have reaped.
    pub cpu: Duration,
}
