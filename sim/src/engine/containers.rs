//! What a world knows about its containers: their further names, and the volumes that they share.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use super::WorldState;
use crate::NodeId;
use crate::model::container::Container;
use crate::model::disk::{PowerLoss, Request};

pub(crate) struct Containers {
    pub(crate) by_node: BTreeMap<NodeId, Rc<Container>>,
    pub(crate) mount_points: Vec<MountPoint>,
    /// The nodes that only hold the disk of a shared volume, each with the node that has last changed it.
    pub(crate) volumes: BTreeMap<NodeId, Option<NodeId>>,
    /// What their kernels have in common.
    pub(crate) common: Option<Rc<dyn Any>>,
}

/// Where a node sees a shared volume.
pub(crate) struct MountPoint {
    pub(crate) node: NodeId,
    pub(crate) target: String,
    /// What is mounted: its path and its inode on the disk of the volume.
    pub(crate) path: String,
    pub(crate) number: u64,
}

impl MountPoint {
    /// Returns the node that holds the volume. The inode number's upper 32 bits are that node's
    /// index.
    pub(crate) fn volume(&self) -> NodeId {
        NodeId::at((self.number >> 32) as usize)
    }
}

impl Containers {
    pub(crate) const fn new() -> Containers {
        Containers {
            by_node: BTreeMap::new(),
            mount_points: Vec::new(),
            volumes: BTreeMap::new(),
            common: None,
        }
    }
}

impl WorldState {
    pub(crate) fn host_name(&self, node: NodeId) -> &str {
        let given = self.executables.containers.by_node.get(&node).and_then(|it| it.host_name.as_deref());
        given.unwrap_or(self.node_name(node))
    }

    /// Returns each name that resolves, with its address. A node's host name comes before its others.
    pub(crate) fn hosts(&self) -> Vec<(&str, IpAddr)> {
        let mut hosts = Vec::new();
        for (id, node) in (0..).map(NodeId::at).zip(&self.nodes) {
            let aliases = self.executables.containers.by_node.get(&id).into_iter().flat_map(|it| &it.aliases);
            let first = hosts.len();
            for name in [self.host_name(id), &node.name].into_iter().chain(aliases.map(String::as_str)) {
                if !name.contains(char::is_whitespace) && !hosts[first..].contains(&(name, node.ip)) {
                    hosts.push((name, node.ip));
                    hosts.extend(self.ipv6_of(id).map(|ip| (name, ip)));
                }
            }
        }
        hosts
    }

    /// Notes that a node changes a shared volume. What another has left unsynced becomes durable, so that a power loss
    /// destroys only the changes of its own node.
    pub(crate) fn take_over_volume(&mut self, volume: NodeId, writer: NodeId) {
        if self
            .executables
            .containers
            .volumes
            .insert(volume, Some(writer))
            .flatten()
            .is_some_and(|last| last != writer)
        {
            self.with_disk(volume, |disk, draw, now| {
                let ticket = disk.submit(Request::SyncEverything, now, draw);
                _ = disk.finish(ticket, draw);
            });
        }
    }

    /// Cuts the power of the shared volumes that a node has changed last, unless another one has a file open there.
    pub(crate) fn cut_power_of_volumes(&mut self, node: NodeId) {
        for (volume, writer) in self.executables.containers.volumes.clone() {
            self.with_disk(volume, |disk, draw, now| {
                if writer == Some(node) && disk.handles().is_empty() {
                    disk.power_loss(PowerLoss::Drawn, now, draw);
                }
            });
        }
    }
}
