//! The shapes of partitions, after Jepsen's. Most failures need only one isolated node (Alquraan et al., OSDI'18).

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_sim::{NodeId, World};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PartitionShape {
    /// The targets are isolated together.
    #[default]
    IsolateOne,
    Halves,
    /// Two halves, and one node that is connected to both.
    Bridge,
    /// A ring in which each node is connected only to its neighbours.
    Ring,
    /// One node can send but not receive, or the other way round.
    OneWay,
}

impl PartitionShape {
    pub(crate) const ALL: [Self; 5] =
        [Self::IsolateOne, Self::Halves, Self::Bridge, Self::Ring, Self::OneWay];

    /// Returns the links to cut between the targets and other nodes. If there are too few for the shape, the targets
    /// are isolated. `is_outward` decides the direction of `OneWay`.
    pub(crate) fn cuts(self, targets: &[NodeId], others: &[NodeId], is_outward: bool) -> Vec<NetworkCut> {
        let others: Vec<_> = others.iter().copied().filter(|node| !targets.contains(node)).collect();
        if targets.is_empty() || others.is_empty() {
            return Vec::new();
        }
        let mut nodes = [targets, &others].concat();
        let half = nodes.len() / 2;
        match self {
            Self::Halves => vec![NetworkCut::both(&nodes[..half], &nodes[half..])],
            Self::Bridge if nodes.len() > 2 => {
                // The first of the others is the bridge.
                nodes.swap(0, targets.len());
                let (left, right) = nodes[1..].split_at(half);
                vec![NetworkCut::both(left, right)]
            }
            Self::Ring if nodes.len() > 3 => {
                let mut cuts = Vec::new();
                for (index, node) in nodes.iter().enumerate() {
                    // Skip the next node, and the last one, which is the other neighbour of the first.
                    let end = if index == 0 { nodes.len() - 1 } else { nodes.len() };
                    cuts.extend((index + 2..end).map(|far| NetworkCut::both(&[*node], &[nodes[far]])));
                }
                cuts
            }
            Self::OneWay => {
                let (from, to) = if is_outward { (targets, &others[..]) } else { (&others[..], targets) };
                vec![NetworkCut { one_way: true, ..NetworkCut::both(from, to) }]
            }
            _ => vec![NetworkCut::both(targets, &others)],
        }
    }
}

/// Two groups without links between them, or without those from the first to the second.
pub(crate) struct NetworkCut {
    pub(crate) from: Vec<NodeId>,
    pub(crate) to: Vec<NodeId>,
    pub(crate) one_way: bool,
}

impl NetworkCut {
    pub(crate) fn both(from: &[NodeId], to: &[NodeId]) -> Self {
        Self { from: from.to_vec(), to: to.to_vec(), one_way: false }
    }

    /// Returns the links that it cuts, each as sender and receiver.
    pub(crate) fn links(&self) -> Vec<[NodeId; 2]> {
        let forth = self.from.iter().flat_map(|from| self.to.iter().map(|to| [*from, *to]));
        let back = forth.clone().map(|[from, to]| [to, from]);
        if self.one_way { forth.collect() } else { forth.chain(back).collect() }
    }

    /// Describes it: `db1 from db2, db3`.
    pub(crate) fn describe(&self, world: World) -> String {
        let names = |nodes: &[NodeId]| nodes.iter().map(|node| world.name(*node)).collect::<Vec<_>>();
        let joint = if self.one_way { "one way to" } else { "from" };
        format!("{} {joint} {}", names(&self.from).join(", "), names(&self.to).join(", "))
    }
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::IsolateOne => "one node isolated",
            Self::Halves => "halves",
            Self::Bridge => "bridge",
            Self::Ring => "ring",
            Self::OneWay => "one way",
        })
    }
}
