//! Selects the file system model for a world's executables and linked processes.

use super::WorldState;
use crate::NodeId;
use crate::model::disk::FileSystem;

pub(crate) struct FileSystems {
    /// The model that the test has set.
    model: Option<FileSystem>,
    /// The nodes whose disks use this model: executables, linked processes and shared volumes.
    nodes: Vec<NodeId>,
}

impl FileSystems {
    pub(crate) const fn new() -> FileSystems {
        FileSystems { model: None, nodes: Vec::new() }
    }

    /// Returns whether some disk has the default model, because the test has set none.
    pub(crate) fn has_default(&self) -> bool {
        self.model.is_none() && !self.nodes.is_empty()
    }
}

impl WorldState {
    pub(crate) fn set_file_system(&mut self, model: FileSystem) {
        self.file_systems.model = Some(model);
        std::mem::take(&mut self.file_systems.nodes).into_iter().for_each(|node| self.add_file_system(node));
    }

    /// Applies the world's file system model to a node, and registers the node for later model
    /// changes.
    pub(crate) fn add_file_system(&mut self, node: NodeId) {
        self.file_systems.nodes.push(node);
        let model = self.file_systems.model.filter(|_| !self.rules.forces_ext4).unwrap_or(FileSystem::Ext4);
        self.with_disk(node, |disk, _, _| disk.set_file_system(model));
    }

    /// Returns the file system model under which a disk in this run lost unsynced changes or failed
    /// a sync, or `None` if none did. Of several models, it returns the one that allows most.
    pub(crate) fn file_system_relied_on(&self) -> Option<FileSystem> {
        self.file_systems
            .nodes
            .iter()
            .filter_map(|node| self.nodes[node.index()].disk.as_ref()?.relied_on)
            .max()
    }
}
