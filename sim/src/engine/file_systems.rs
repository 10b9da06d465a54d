//! Which file system model the executables and linked processes of a world get.

use super::WorldState;
use crate::NodeId;
use crate::model::disk::FileSystem;
use crate::model::random::Overrides;

pub(crate) struct FileSystems {
    /// The model that the test has set.
    chosen: Option<FileSystem>,
    /// The nodes of executables, linked processes and shared volumes.
    nodes: Vec<NodeId>,
}

impl FileSystems {
    pub(crate) const fn new() -> FileSystems {
        FileSystems { chosen: None, nodes: Vec::new() }
    }
}

impl WorldState {
    /// Returns whether the run replays a finding of format 4 or earlier.
    pub(crate) fn is_before_format_5(&self) -> bool {
        self.chance.is_calm(Overrides::BEFORE_FORMAT_5)
    }

    pub(crate) fn set_file_system(&mut self, model: FileSystem) {
        self.file_systems.chosen = Some(model);
        std::mem::take(&mut self.file_systems.nodes).into_iter().for_each(|node| self.add_file_system(node));
    }

    /// Applies the world's file system model to a node, and registers the node for later model
    /// changes.
    pub(crate) fn add_file_system(&mut self, node: NodeId) {
        self.file_systems.nodes.push(node);
        let chosen = if self.chance.is_calm(Overrides::FORCE_EXT4) {
            Some(FileSystem::Ext4)
        } else if self.is_before_format_5() {
            return;
        } else {
            self.file_systems.chosen
        };
        self.with_disk(node, |disk, _, _| {
            disk.set_file_system(chosen.unwrap_or(FileSystem::Ext4));
            // Unless the test has chosen a model, the disk stays writable: an existing test may expect a
            // retry to succeed after a failed sync.
            disk.stays_writable = chosen.is_none();
        });
    }

    /// Returns the file system model that is needed to explain the effects of this run's power losses and
    /// failed syncs.
    pub(crate) fn file_system_relied_on(&self) -> Option<FileSystem> {
        self.file_systems
            .nodes
            .iter()
            .filter_map(|node| self.nodes[node.index()].disk.as_ref()?.relied_on)
            .max()
    }
}
