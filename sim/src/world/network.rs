//! Network faults: partitions, held links, link configurations, and rules.

use super::World;
use crate::NodeId;
use crate::engine::WorldState;
use crate::engine::with_world;
use crate::model::link::LinkConfig;
use crate::net::{Rule, RuleId};

impl World {
    /// Cuts all links between two groups, in both directions. Messages in flight on them are lost.
    pub fn partition(self, one: &[NodeId], other: &[NodeId]) {
        self.partition_one_way(one, other);
        self.partition_one_way(other, one);
    }

    /// Cuts all links from the first group to the second. Messages in flight on them are lost. The other
    /// direction still works.
    pub fn partition_one_way(self, from: &[NodeId], to: &[NodeId]) {
        with_world(|world| {
            for (&from, &to) in pairs(from, to) {
                world.set_cut(from, to, true);
            }
        });
    }

    /// Restores all links that are cut, and releases those that are held.
    pub fn heal(self) {
        with_world(|world| {
            for (from, to) in every_link(world) {
                world.set_cut(from, to, false);
                world.set_held(from, to, false);
            }
        });
    }

    /// Restores the links between two nodes, in both directions.
    pub fn heal_between(self, a: NodeId, b: NodeId) {
        with_world(|world| {
            world.set_cut(a, b, false);
            world.set_cut(b, a, false);
        });
    }

    /// Restores the link from one node to another.
    pub fn heal_one_way(self, from: NodeId, to: NodeId) {
        with_world(|world| world.set_cut(from, to, false));
    }

    /// Returns whether the link from one node to another is cut.
    pub fn is_cut(self, from: NodeId, to: NodeId) -> bool {
        with_world(|world| world.net.link(from, to).cut)
    }

    /// Resets the open TCP connections between a node and other nodes, as a firewall that has forgotten them does. Both ends
    /// get `ConnectionReset`. Returns their number.
    pub fn reset_connections(self, node: NodeId) -> usize {
        self.reset_connections_to(node, None)
    }

    /// Does the same, but only for the connections to `peer`, if there is one. The peer learns of it a message later.
    #[doc(hidden)]
    pub fn reset_connections_to(self, node: NodeId, peer: Option<NodeId>) -> usize {
        with_world(|world| {
            let open = world.net.streams.endpoints.indices(|it| {
                it.ends.node == node
                    && it.ends.peer != node
                    && peer.is_none_or(|peer| it.ends.peer == peer)
                    && it.connection.is_open()
                    && !it.connection.has_ended()
            });
            world.log_fault("connection reset", node, None);
            for &index in &open {
                if let Some(endpoint) = world.net.streams.endpoints.get(index) {
                    endpoint.connection.reset();
                    world.activity.add_fault("reset connection");
                    world.settle(index);
                }
            }
            open.len()
        })
    }

    /// Makes the name server of executables answer `name` with the address of `node`. Existing
    /// connections are not affected.
    #[doc(hidden)]
    pub fn point_name_at(self, name: &str, node: NodeId) {
        with_world(|world| world.executables.movable_names.insert(name.to_owned(), node));
    }

    /// Holds the link from one node to another: messages that would arrive wait until it is released.
    pub fn hold(self, from: NodeId, to: NodeId) {
        with_world(|world| world.set_held(from, to, true));
    }

    /// Releases a held link: the waiting messages arrive immediately, in their original order.
    pub fn release(self, from: NodeId, to: NodeId) {
        with_world(|world| world.set_held(from, to, false));
    }

    /// Holds the links between two nodes, in both directions.
    pub fn hold_between(self, a: NodeId, b: NodeId) {
        self.hold(a, b);
        self.hold(b, a);
    }

    /// Releases the links between two nodes, in both directions.
    pub fn release_between(self, a: NodeId, b: NodeId) {
        self.release(a, b);
        self.release(b, a);
    }

    /// Sets the configuration of the link from one node to another.
    pub fn link(self, from: NodeId, to: NodeId, config: LinkConfig) {
        with_world(|world| {
            world.record_link(from, to, "configure", 4);
            world.net.configure(from, to, config);
        });
    }

    /// Sets the configuration of all links, including those that were set individually.
    pub fn links(self, config: LinkConfig) {
        with_world(|world| {
            world.record_link(NodeId::WORLD, NodeId::WORLD, "configure all", 5);
            world.net.configure_all(config);
        });
    }

    /// Returns the configuration of the link from one node to another.
    pub fn link_config(self, from: NodeId, to: NodeId) -> LinkConfig {
        with_world(|world| world.net.wire(from, to).config.clone())
    }

    /// Adds a rule that selects messages and determines what happens to them.
    pub fn rule(self, rule: Rule) -> RuleId {
        with_world(|world| world.net.add_rule(rule))
    }

    /// Removes a rule.
    pub fn remove_rule(self, rule: RuleId) {
        with_world(|world| world.net.rules.remove(rule));
    }
}

fn pairs<'a>(one: &'a [NodeId], other: &'a [NodeId]) -> impl Iterator<Item = (&'a NodeId, &'a NodeId)> {
    one.iter().flat_map(move |a| other.iter().map(move |b| (a, b))).filter(|(a, b)| a != b)
}

fn every_link(world: &WorldState) -> Vec<(NodeId, NodeId)> {
    let nodes = world.nodes.len();
    (0..nodes).flat_map(|from| (0..nodes).map(move |to| (NodeId::at(from), NodeId::at(to)))).collect()
}
