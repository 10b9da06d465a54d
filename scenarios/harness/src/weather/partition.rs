//! The shapes of partitions (after Jepsen's nemeses; most failures need only one isolated node, Alquraan et
//! al. OSDI'18).

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_sim::{NodeId, World};

/// The shape of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Shape {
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

impl Shape {
    pub(crate) const ALL: [Shape; 5] =
        [Shape::IsolateOne, Shape::Halves, Shape::Bridge, Shape::Ring, Shape::OneWay];

    /// Returns the links to cut between the targets and other nodes. If there are too few for the shape, the targets are
    /// isolated. `is_outward` decides the direction of `OneWay`.
    pub(crate) fn cuts(self, targets: &[NodeId], others: &[NodeId], is_outward: bool) -> Vec<Cut> {
        let others = Vec::from_iter(others.iter().copied().filter(|it| !targets.contains(it)));
        let mut nodes = [targets, &others].concat();
        let half = nodes.len() / 2;
        match (self, &mut nodes[..]) {
            _ if targets.is_empty() || others.is_empty() => Vec::new(),
            (Shape::Halves, nodes) => vec![Cut::both(&nodes[..half], &nodes[half..])],
            (Shape::Bridge, nodes) if nodes.len() > 2 => {
                // The first of the others is the bridge.
                nodes.swap(0, targets.len());
                let (left, right) = nodes[1..].split_at(half);
                vec![Cut::both(left, right)]
            }
            (Shape::Ring, nodes) if nodes.len() > 3 => {
                let apart = |i: usize, j: usize| j >= i + 2 && !(i == 0 && j == nodes.len() - 1);
                let pairs = (0..nodes.len()).flat_map(|i| (0..nodes.len()).map(move |j| (i, j)));
                pairs
                    .filter(|(i, j)| apart(*i, *j))
                    .map(|(i, j)| Cut::both(&[nodes[i]], &[nodes[j]]))
                    .collect()
            }
            (Shape::OneWay, _) if is_outward => vec![Cut { one_way: true, ..Cut::both(targets, &others) }],
            (Shape::OneWay, _) => vec![Cut { one_way: true, ..Cut::both(&others, targets) }],
            _ => vec![Cut::both(targets, &others)],
        }
    }
}

/// Two groups without links between them, or without those from the first to the second.
pub(crate) struct Cut {
    pub(crate) from: Vec<NodeId>,
    pub(crate) to: Vec<NodeId>,
    pub(crate) one_way: bool,
}

impl Cut {
    pub(crate) fn both(from: &[NodeId], to: &[NodeId]) -> Cut {
        Cut { from: from.to_vec(), to: to.to_vec(), one_way: false }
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

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Shape::IsolateOne => "one node isolated",
            Shape::Halves => "halves",
            Shape::Bridge => "bridge",
            Shape::Ring => "ring",
            Shape::OneWay => "one way",
        })
    }
}
