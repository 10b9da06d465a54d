//! The worker threads of tokio in linked processes: what the test has asked for, and what its processes had.

use std::collections::BTreeSet;

use super::WorldState;
use crate::NodeId;
use crate::model::random::{DecisionKind, Overrides, StreamName, name_hash, scale};

/// The numbers of workers from which a test of one process draws. Races are what it can find, but some bugs need a task
/// that blocks the only worker.
const COUNTS_ALONE: &[u64] = &[1, 2, 2, 2, 2, 2, 3, 4];

/// The same for a test of several nodes. Most of its bugs need faults rather than races, and one worker costs less.
const COUNTS_AMONG_NODES: &[u64] = &[1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 3, 4];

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
    /// The number of CPUs of a linked process, from which tokio takes its number of workers.
    pub(crate) count: Option<usize>,
    /// Whether the seed has drawn that number.
    is_drawn: bool,
    /// Whether all nodes but one only drive the test, so that it counts as a test of one process.
    pub(crate) has_one_process: bool,
    pub(crate) used: UsedRuntimes,
    /// Why threads that were to be preempted have no points.
    pub(crate) missing_points: Option<&'static str>,
}

impl Workers {
    pub(crate) const NONE: Workers = Workers {
        count: None,
        is_drawn: false,
        has_one_process: false,
        used: UsedRuntimes { serial: BTreeSet::new(), parallel: BTreeSet::new() },
        missing_points: None,
    };

    /// Returns the number that the test has set. It overrides the environment variable that a process inherits.
    pub(crate) fn fixed(&self) -> Option<usize> {
        self.count.filter(|_| !self.is_drawn)
    }

    /// Records whether the tasks of a node's multi-thread runtime can overlap, if it has one.
    pub(crate) fn note_runtime(&mut self, node: NodeId, is_parallel: Option<bool>) {
        match is_parallel {
            Some(true) => _ = self.used.parallel.insert(node),
            // If the seed has drawn one worker, other seeds test what this one leaves out.
            Some(false) if !(self.is_drawn && self.count == Some(1)) => _ = self.used.serial.insert(node),
            _ => {}
        }
    }
}

impl WorldState {
    /// Returns the number of workers. Unless the test or its environment has fixed it, it is drawn when the first process
    /// begins to run. By then the test has created the nodes with which it starts. One worker is the calm value.
    pub(crate) fn draw_workers(&mut self) -> Option<usize> {
        if self.workers.count.is_none() && workers_in_environment().is_none() {
            let name = Overrides::WORKERS;
            let stream = self.chance.open(name_hash(name), || StreamName::Named(name));
            // The first node stands for the test.
            let is_alone = self.nodes.len() <= 2 || self.workers.has_one_process;
            let counts = if is_alone { COUNTS_ALONE } else { COUNTS_AMONG_NODES };
            let draw = |bits| counts[scale(bits, counts.len() as u64) as usize];
            let count = self.chance.decide(stream, DecisionKind::Below, 1, draw);
            self.workers.count = Some(count.clamp(1, 64) as usize);
            self.workers.is_drawn = true;
        }
        self.workers.count
    }
}
