//! Selects the file system model (ext4 or POSIX) for a world's executables and linked processes.

use super::WorldState;
use crate::NodeId;
use crate::model::disk::FileSystem;

pub(crate) struct FileSystems {
    model: FileSystem,
    /// The nodes whose disks use this model: executables, linked processes and shared volumes.
    nodes: Vec<NodeId>,
}

impl FileSystems {
    pub(crate) const fn new() -> FileSystems {
        FileSystems { model: FileSystem::Ext4, nodes: Vec::new() }
    }
}

impl WorldState {
    pub(crate) fn set_file_system(&mut self, model: FileSystem) {
        self.file_systems.model = model;
        std::mem::take(&mut self.file_systems.nodes).into_iter().for_each(|node| self.add_file_system(node));
    }

    /// Applies the world's file system model to a node, and registers the node for later model
    /// changes.
    pub(crate) fn add_file_system(&mut self, node: NodeId) {
        self.file_systems.nodes.push(node);
        let model = if self.rules.forces_ext4 { FileSystem::Ext4 } else { self.file_systems.model };
        self.with_disk(node, |disk, _, _| disk.set_file_system(model));
    }

    /// Returns the file system model under which a disk in this run lost unsynced changes or failed
    /// a sync, or `None` if none did. If both models were involved, returns POSIX.
    pub(crate) fn file_system_relied_on(&self) -> Option<FileSystem> {
        self.file_systems
            .nodes
            .iter()
            .filter_map(|node| self.nodes[node.index()].disk.as_ref()?.relied_on)
            .max()
    }
}
