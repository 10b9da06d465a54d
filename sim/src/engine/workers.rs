//! The worker threads of tokio in linked processes: what the test has asked for, and what its processes had.

use std::collections::BTreeSet;

use crate::NodeId;

/// The environment variable from which tokio takes its default number of workers.
pub(crate) const VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// Returns the value of `TOKIO_WORKER_THREADS`, or `None` if it is not set or not a number. Inside a simulated process, this
/// reads the environment of that process.
pub(crate) fn workers_in_environment() -> Option<usize> {
    std::env::var(VARIABLE).ok()?.parse().ok()
}

/// The nodes whose linked processes have started a multi-thread runtime.
pub(crate) struct UsedRuntimes {
    /// Those in which every task ran until it waited.
    pub(crate) serial: BTreeSet<NodeId>,
    /// Those in which tasks could overlap.
    pub(crate) parallel: BTreeSet<NodeId>,
}

pub(crate) struct Workers {
    /// The value of `TOKIO_WORKER_THREADS` in a process that does not set the variable itself.
    pub(crate) count: Option<usize>,
    pub(crate) used: UsedRuntimes,
    /// Why parallel tasks lack some of their preemption points.
    pub(crate) missing_points: Option<&'static str>,
}

impl Workers {
    pub(crate) const NONE: Workers = Workers {
        count: None,
        used: UsedRuntimes { serial: BTreeSet::new(), parallel: BTreeSet::new() },
        missing_points: None,
    };
}
