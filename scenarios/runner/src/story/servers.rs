//! A handle with which the stories of built-in systems crash, restart and partition servers by their index.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_sim::{NodeId, World};

/// A handle to the servers of one cluster, by their index. Clones share their state.
#[derive(Clone)]
pub struct Servers {
    world: World,
    nodes: Rc<[NodeId]>,
    /// Which servers [`isolate`](Servers::isolate) has not cut off.
    connected: Rc<RefCell<Vec<bool>>>,
}

impl Servers {
    /// Creates a handle to nodes that are already running.
    pub fn new(world: World, nodes: Vec<NodeId>) -> Servers {
        Servers { world, connected: Rc::new(RefCell::new(vec![true; nodes.len()])), nodes: nodes.into() }
    }

    /// Returns the nodes in the order of their indices.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.nodes.to_vec()
    }

    /// Returns the indices of all servers.
    pub fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Ends the server's process. Its host keeps running, so its disk loses nothing.
    pub fn crash(&self, index: usize) {
        self.world.crash(self.nodes[index]);
    }

    /// Cuts the power of the server's host: what was not synced may be lost.
    pub fn power_off(&self, index: usize) {
        self.world.power_off(self.nodes[index]);
    }

    /// Starts a server that is down. Does nothing if it is up.
    pub fn restart(&self, index: usize) {
        self.world.restart(self.nodes[index]);
    }

    /// Starts every server that is down.
    pub fn restart_all(&self) {
        for index in self.all() {
            self.restart(index);
        }
    }

    /// Cuts the links between a server and all others, in both directions.
    pub fn isolate(&self, index: usize) {
        self.connected.borrow_mut()[index] = false;
        let one = self.nodes[index];
        let others: Vec<NodeId> = self.nodes.iter().copied().filter(|node| *node != one).collect();
        self.world.partition(&[one], &others);
    }

    /// Restores the links between a server and all others that are not isolated.
    pub fn reconnect(&self, index: usize) {
        self.connected.borrow_mut()[index] = true;
        for other in self.connected().into_iter().filter(|other| *other != index) {
            self.world.heal_between(self.nodes[index], self.nodes[other]);
        }
    }

    /// Returns the indices of the servers that are not isolated.
    pub fn connected(&self) -> Vec<usize> {
        let connected = self.connected.borrow();
        (0..connected.len()).filter(|index| connected[*index]).collect()
    }

    /// Restores all links, then cuts those between the groups.
    pub fn split(&self, groups: &[&[usize]]) {
        let nodes = |group: &[usize]| group.iter().map(|index| self.nodes[*index]).collect::<Vec<_>>();
        self.world.heal();
        for (first, one) in groups.iter().enumerate() {
            for other in &groups[first + 1..] {
                self.world.partition(&nodes(one), &nodes(other));
            }
        }
    }
}
