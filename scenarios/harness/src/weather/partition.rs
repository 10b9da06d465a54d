//! The shapes of partitions (after Jepsen's nemeses; most failures need only one isolated node, Alquraan et
//! al. OSDI'18).

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_sim::chance::Stream;
use stormglass_sim::{NodeId, World};

/// The shape of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Shape {
    /// One node is isolated.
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

    /// The shape for a seed that has drawn none.
    pub(crate) const DEFAULT: Shape = Shape::IsolateOne;

    /// Draws the links to cut. If there are too few nodes for the shape, one node is isolated.
    pub(crate) fn draw(self, nodes: &[NodeId], stream: Stream) -> Vec<Cut> {
        let mut nodes = nodes.to_vec();
        stream.shuffle(&mut nodes);
        self.cuts(&nodes, || stream.below(2) == 0)
    }

    /// Returns the links to cut. The first node is the isolated one, or the bridge. `is_outward` decides the direction of `OneWay`.
    pub(crate) fn cuts(self, nodes: &[NodeId], is_outward: impl FnOnce() -> bool) -> Vec<Cut> {
        let half = nodes.len() / 2;
        match (self, nodes) {
            (_, [] | [_]) => Vec::new(),
            (Shape::Halves, nodes) => vec![Cut::both(&nodes[..half], &nodes[half..])],
            (Shape::Bridge, nodes) if nodes.len() > 2 => {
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
            (Shape::OneWay, [one, others @ ..]) => {
                let (from, to) = if is_outward() { (&[*one][..], others) } else { (others, &[*one][..]) };
                vec![Cut { from: from.to_vec(), to: to.to_vec(), one_way: true }]
            }
            (_, [one, others @ ..]) => vec![Cut::both(&[*one], others)],
        }
    }
}

/// Two groups without links between them, or without those from the first to the second.
pub(crate) struct Cut {
    pub(super) from: Vec<NodeId>,
    pub(super) to: Vec<NodeId>,
    one_way: bool,
}

impl Cut {
    pub(super) fn both(from: &[NodeId], to: &[NodeId]) -> Cut {
        Cut { from: from.to_vec(), to: to.to_vec(), one_way: false }
    }

    /// Puts another node into one of the groups.
    pub(super) fn add(&mut self, node: NodeId, to_first: bool) {
        if to_first { &mut self.from } else { &mut self.to }.push(node);
    }

    /// Returns the links that it cuts, each as sender and receiver.
    pub(super) fn links(&self) -> Vec<[NodeId; 2]> {
        let forth = self.from.iter().flat_map(|from| self.to.iter().map(|to| [*from, *to]));
        forth.clone().chain(forth.filter(|_| !self.one_way).map(|[from, to]| [to, from])).collect()
    }

    /// Describes it: `db1 from db2, db3`.
    pub(super) fn describe(&self, world: World) -> String {
        let names = |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| world.name(*node))).join(", ");
        format!(
            "{} {} {}",
            names(&self.from),
            if self.one_way { "one way to" } else { "from" },
            names(&self.to)
        )
    }

    pub(crate) fn apply(&self, world: World) {
        if self.one_way {
            world.partition_one_way(&self.from, &self.to);
        } else {
            world.partition(&self.from, &self.to);
        }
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
