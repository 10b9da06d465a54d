//! Guesses the leader, so that faults can target it: a leader sends more to its peers than any of them does.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The time between two samples. `SAMPLES` of them cover the last second, on which the guess is based.
const INTERVAL: Duration = Duration::from_millis(250);
const SAMPLES: usize = 4;

/// Servers with the bytes that they have sent recently, the busiest first.
type Ranking = Vec<(NodeId, u64)>;

/// The bytes that each server had sent to the others at recent times, oldest first.
pub(super) struct PeerTraffic {
    world: World,
    servers: Vec<NodeId>,
    samples: RefCell<VecDeque<Vec<u64>>>,
    /// The latest result of `by_recent_bytes` for `dominant`, with its time. Counting visits every link, and the many
    /// faults of one instant each ask for it.
    ranked: RefCell<Option<(Duration, Ranking)>>,
}

impl PeerTraffic {
    pub(super) fn new(world: World, servers: &[NodeId]) -> Self {
        let samples = RefCell::new([vec![0; servers.len()]].into());
        Self { world, servers: servers.to_vec(), samples, ranked: RefCell::default() }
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
        let ranking = self.by_recent_bytes();
        let bytes =
            |node: &NodeId| ranking.iter().find(|(server, _)| server == node).map(|(_, bytes)| *bytes);
        candidates.iter().copied().rev().max_by_key(bytes)
    }

    /// Returns the busiest candidate, unless another one has sent at least 70 % as many bytes.
    pub(super) fn dominant(&self, is_candidate: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let (now, mut ranked) = (self.world.now(), self.ranked.borrow_mut());
        ranked.take_if(|(at, _)| *at != now);
        let (_, ranking) = ranked.get_or_insert_with(|| (now, self.by_recent_bytes()));
        let mut candidates = ranking.iter().filter(|(server, _)| is_candidate(*server));
        let (top, most) = candidates.next()?;
        candidates.next().is_none_or(|(_, bytes)| *bytes < most / 10 * 7).then_some(*top)
    }

    fn by_recent_bytes(&self) -> Ranking {
        let samples = self.samples.borrow();
        let recent = self.sent().into_iter().zip(&samples[0]).map(|(now, earlier)| now - earlier);
        let mut ranking = Vec::from_iter(self.servers.iter().copied().zip(recent));
        ranking.order_by_key(|(_, bytes)| Reverse(*bytes));
        ranking
    }
}
