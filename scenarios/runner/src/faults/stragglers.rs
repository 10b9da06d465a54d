//! Chooses the *stragglers*: the receivers for which a node's message to all replicas is late. Each request thus gets a
//! bare quorum, and the next one another. Independent delays do that only for short stretches, and stall the sender
//! whenever they strike a majority.

use std::collections::BTreeMap;

use stormglass_sim::NodeId;

use super::topology::minority;
use crate::support::SmallRng;

pub(super) struct Stragglers {
    replicas: Vec<NodeId>,
    salt: u64,
    broadcasts: BTreeMap<NodeId, Broadcast>,
}

/// The latest messages of one sender, each to another replica.
struct Broadcast {
    /// Each sender has its own generator, so that `shrink` can remove a client without changing the others' delays.
    rng: SmallRng,
    receivers: Vec<NodeId>,
    late: Vec<NodeId>,
}

impl Stragglers {
    pub(super) fn new(replicas: Vec<NodeId>, salt: u64) -> Self {
        Self { replicas, salt, broadcasts: BTreeMap::new() }
    }

    /// Returns whether this message is late. A second message to the same replica begins the sender's next broadcast.
    pub(super) fn is_late(&mut self, from: NodeId, to: NodeId) -> bool {
        if !self.replicas.contains(&to) {
            return false;
        }
        let broadcast = self.broadcasts.entry(from).or_insert_with(|| Broadcast {
            rng: SmallRng(self.salt ^ from.index() as u64),
            receivers: vec![to],
            late: Vec::new(),
        });
        if broadcast.receivers.contains(&to) {
            broadcast.receivers.clear();
            broadcast.late = self.replicas.iter().copied().filter(|replica| *replica != from).collect();
            while broadcast.late.len() > minority(self.replicas.len()).max(1) {
                broadcast.late.swap_remove(broadcast.rng.below(broadcast.late.len() as u64) as usize);
            }
        }
        broadcast.receivers.push(to);
        broadcast.late.contains(&to)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::future::pending;

    use stormglass_sim::{Seed, Sim};

    use super::*;

    #[test]
    fn each_broadcast_is_late_for_a_changing_minority() {
        let test = Sim::new(Seed(0)).run(|world| async move {
            let nodes: Vec<_> = (0..6).map(|id| world.node(&format!("n{id}"), pending::<()>)).collect();
            let (client, replicas) = (nodes[0], &nodes[1..]);
            let mut stragglers = Stragglers::new(replicas.to_vec(), 0);
            let mut minorities = BTreeSet::new();
            for from in [client, replicas[0]].repeat(100) {
                let receivers = nodes.iter().filter(|to| **to != from);
                let late: Vec<_> = receivers.filter(|to| stragglers.is_late(from, **to)).collect();
                assert!(late.len() == 2 && !late.contains(&&client), "{late:?}");
                minorities.insert(late);
            }
            minorities.len()
        });
        assert_eq!(test.unwrap(), 10);
    }
}
