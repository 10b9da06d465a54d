//! The neighbours that the workload `broadcast` offers to the nodes.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Topology {
    Grid,
    Line,
    Total,
    #[value(alias = "tree")]
    Tree2,
    Tree3,
    Tree4,
}

impl Topology {
    /// Returns an object with the neighbours of each node.
    pub(super) fn of(self, nodes: &[String]) -> Value {
        let neighbours = |at: usize| -> Vec<&String> {
            let is_neighbour =
                |other: &usize| *other != at && self.connects(at.min(*other), at.max(*other), nodes.len());
            (0..nodes.len()).filter(is_neighbour).map(|other| &nodes[other]).collect()
        };
        nodes.iter().enumerate().map(|(at, name)| (name.clone(), json!(neighbours(at)))).collect()
    }

    fn connects(self, low: usize, high: usize, nodes: usize) -> bool {
        let side = (nodes - 1).isqrt() + 1;
        match self {
            Topology::Grid => high == low + side || high == low + 1 && !high.is_multiple_of(side),
            Topology::Line => high == low + 1,
            Topology::Total => true,
            Topology::Tree2 => (high - 1) / 2 == low,
            Topology::Tree3 => (high - 1) / 3 == low,
            Topology::Tree4 => (high - 1) / 4 == low,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_nodes_have_these_neighbours() {
        let nodes = ["a", "b", "d", "e", "f"].map(String::from);
        let grid =
            json!({"a": ["b", "e"], "b": ["a", "d", "f"], "d": ["b"], "e": ["a", "f"], "f": ["b", "e"]});
        assert_eq!(Topology::Grid.of(&nodes), grid);
        let tree = json!({"a": ["b", "d"], "b": ["a", "e", "f"], "d": ["a"], "e": ["b"], "f": ["b"]});
        assert_eq!(Topology::Tree2.of(&nodes), tree);
        assert_eq!(Topology::Line.of(&nodes[..1]), json!({"a": []}));
    }
}
