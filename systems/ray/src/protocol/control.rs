//! The control store: it decides which workers have failed. Its decisions are final, so that all workers agree on them: a worker
//! that was only slow must end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::message::{Heartbeat, Members, WorkerId};

/// The workers as the control store knows them.
#[derive(Debug, Default)]
pub struct Control {
    /// The time of the last heartbeat, or when another worker has first named this one, and whether it executes tasks.
    workers: BTreeMap<WorkerId, (Duration, bool)>,
    failed: BTreeSet<WorkerId>,
}

impl Control {
    /// Declares the workers failed that have sent no heartbeat for `patience`. Returns them.
    pub fn check(&mut self, now: Duration, patience: Duration) -> Vec<WorkerId> {
        let is_silent = |last: &Duration| now.saturating_sub(*last) > patience;
        let silent: Vec<WorkerId> = self
            .workers
            .iter()
            .filter(|(_, (last, _))| is_silent(last))
            .map(|(worker, _)| worker.clone())
            .collect();
        for worker in &silent {
            self.workers.remove(worker);
            self.failed.insert(worker.clone());
        }
        silent
    }

    /// Answers a worker. A store that has started again learns from it which others there should be, and which must end.
    pub fn receive(&mut self, now: Duration, heartbeat: Heartbeat) -> Members {
        let Heartbeat { worker, executes, known, failed } = heartbeat;
        for other in failed {
            self.workers.remove(&other);
            self.failed.insert(other);
        }
        for other in &known {
            if !self.failed.contains(other) {
                self.workers.entry(other.clone()).or_insert((now, false));
            }
        }
        if !self.failed.contains(&worker) {
            self.workers.insert(worker.clone(), (now, executes));
        }
        let executors = self.workers.iter().filter(|(_, (_, executes))| *executes);
        Members {
            executors: executors.map(|(worker, _)| worker.clone()).collect(),
            failed: known.into_iter().chain([worker]).filter(|worker| self.failed.contains(worker)).collect(),
        }
    }
}
