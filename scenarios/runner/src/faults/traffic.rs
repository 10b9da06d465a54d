//! Guesses the leader, so that faults can target it: a leader sends more to its peers than any of them does.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The time between two samples. `SAMPLES` of them cover the last second, on which the guess is based.
const INTERVAL: Duration = Duration::from_millis(250);
const SAMPLES: usize = 4;

/// The bytes that each server had sent to the others at recent times, oldest first.
pub(super) struct PeerTraffic {
    world: World,
    servers: Vec<NodeId>,
    samples: RefCell<VecDeque<Vec<u64>>>,
}

impl PeerTraffic {
    pub(super) fn new(world: World, servers: &[NodeId]) -> Self {
        Self { world, servers: servers.to_vec(), samples: RefCell::new([vec![0; servers.len()]].into()) }
    }

    fn sent(&self) -> Vec<u64> {
        let Self { world, servers, .. } = self;
        let of = |from: &NodeId| {
            servers.iter().filter(|to| *to != from).map(|to| world.sent(*from, *to).bytes).sum()
        };
        servers.iter().map(of).collect()
    }

    /// Takes samples indefinitely.
    pub(super) async fn watch(&self) {
        loop {
            self.samples.borrow_mut().push_back(self.sent());
            sleep(INTERVAL).await;
            if self.samples.borrow().len() > SAMPLES {
                self.samples.borrow_mut().pop_front();
            }
        }
    }

    /// Returns the candidate that has recently sent the most bytes, and on a tie the first.
    pub(super) fn busiest(&self, candidates: &[NodeId]) -> Option<NodeId> {
        candidates.iter().copied().rev().max_by_key(self.recent_bytes())
    }

    /// Returns the `busiest` candidate, unless another one has sent at least 70 % as many bytes.
    pub(super) fn dominant(&self, candidates: &[NodeId]) -> Option<NodeId> {
        let bytes = self.recent_bytes();
        let top = self.busiest(candidates)?;
        let threshold = bytes(&top).map(|most| most / 10 * 7);
        candidates.iter().all(|other| *other == top || bytes(other) < threshold).then_some(top)
    }

    fn recent_bytes(&self) -> impl Fn(&NodeId) -> Option<u64> {
        let (now, samples) = (self.sent(), self.samples.borrow());
        move |node| self.servers.iter().position(|server| server == node).map(|at| now[at] - samples[0][at])
    }
}
