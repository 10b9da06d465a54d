//! Defines the file system models (ext4 and POSIX), and switches a disk between them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::device::Disk;
use super::ext4::Ext4;

/// A file system model, which defines what unsynced data survives a power loss and what happens
/// after a failed sync. Later variants allow more data loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum FileSystem {
    /// ext4 with its default mount options. Metadata becomes durable in order and within 5 s, data
    /// within 40 s, and a file that replaces another is written before the rename is committed.
    /// This is the default for executables and linked processes.
    Ext4,
    /// The worst case that POSIX allows: any change can be lost until it is synced, however old it
    /// is. This is the default for native nodes.
    Posix,
}

impl FileSystem {
    /// Returns the name that story files and reports use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            FileSystem::Ext4 => "ext4",
            FileSystem::Posix => "posix",
        }
    }
}

impl fmt::Display for FileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Disk {
    /// Returns the file system model.
    #[must_use]
    pub fn file_system(&self) -> FileSystem {
        if self.ext4.is_some() { FileSystem::Ext4 } else { FileSystem::Posix }
    }

    /// Sets the file system model. If it changes, everything written so far becomes durable.
    pub fn set_file_system(&mut self, model: FileSystem) {
        if model == self.file_system() {
            return;
        }
        self.journal.settle(&mut self.tree, self.journal.all());
        for ino in self.files() {
            if let Ok(pages) = self.tree.file_mut(ino) {
                let id = self.unfinished.number();
                pages.begin_sync(id);
                pages.finish_sync(id, |_, _| true);
            }
        }
        self.ext4 = (model == FileSystem::Ext4).then(Box::<Ext4>::default);
        self.journal.is_ordered = self.ext4.is_some();
    }

    /// Records that a power loss or a failed sync took effect under the rules of `model`, so that a
    /// failure report can name the model. POSIX takes precedence over ext4.
    pub(super) fn rely_on(&mut self, model: FileSystem) {
        self.relied_on = self.relied_on.max(Some(model));
    }
}
