//! The shapes of partitions (after Jepsen's nemeses; most failures need only one isolated node, Alquraan et al.
//! OSDI'18).

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_sim::{NodeId, World};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PartitionShape {
    /// The targets are isolated together.
    #[default]
    IsolateOne,
    /// Two halves.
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
        let others = Vec::from_iter(others.iter().copied().filter(|it| !targets.contains(it)));
        let mut nodes = [targets, &others].concat();
        let half = nodes.len() / 2;
        match (self, &mut nodes[..]) {
            _ if targets.is_empty() || others.is_empty() => Vec::new(),
            (Self::Halves, nodes) => vec![NetworkCut::both(&nodes[..half], &nodes[half..])],
            (Self::Bridge, nodes) if nodes.len() > 2 => {
                // The first of the others is the bridge.
                nodes.swap(0, targets.len());
                let (left, right) = nodes[1..].split_at(half);
                vec![NetworkCut::both(left, right)]
            }
            (Self::Ring, nodes) if nodes.len() > 3 => {
                let apart = |i: usize, j: usize| j >= i + 2 && !(i == 0 && j == nodes.len() - 1);
                let pairs = (0..nodes.len()).flat_map(|i| (0..nodes.len()).map(move |j| (i, j)));
                pairs
                    .filter(|(i, j)| apart(*i, *j))
                    .map(|(i, j)| NetworkCut::both(&[nodes[i]], &[nodes[j]]))
                    .collect()
            }
            (Self::OneWay, _) if is_outward => {
                vec![NetworkCut { one_way: true, ..NetworkCut::both(targets, &others) }]
            }
            (Self::OneWay, _) => {
                vec![NetworkCut { one_way: true, ..NetworkCut::both(&others, targets) }]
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

    /// Puts another node into one of the groups.
    pub(crate) fn add(&mut self, node: NodeId, to_first: bool) {
        if to_first { &mut self.from } else { &mut self.to }.push(node);
    }

    /// Returns the links that it cuts, each as sender and receiver.
    pub(crate) fn links(&self) -> Vec<[NodeId; 2]> {
        let forth = self.from.iter().flat_map(|from| self.to.iter().map(|to| [*from, *to]));
        forth.clone().chain(forth.filter(|_| !self.one_way).map(|[from, to]| [to, from])).collect()
    }

    /// Describes it: `db1 from db2, db3`.
    pub(crate) fn describe(&self, world: World) -> String {
        let names = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| world.name(*node))).join(", ");
        format!(
            "{} {} {}",
            names(&self.from),
            if self.one_way { "one way to" } else { "from" },
            names(&self.to)
        )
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
