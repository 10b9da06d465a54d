//! Defines the file system models (ext4, XFS and POSIX), and switches a disk between them.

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
    /// Like `Ext4`, but a rename does not write the file's data first. After a power loss, a file that has replaced
    /// another can therefore be empty, as on XFS.
    Xfs,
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
            FileSystem::Xfs => "xfs",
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
        match &self.ext4 {
            Some(ext4) if ext4.renames_like_xfs => FileSystem::Xfs,
            Some(_) => FileSystem::Ext4,
            None => FileSystem::Posix,
        }
    }

    /// Sets the file system model. A change from or to `Posix` makes everything durable that was written so far.
    pub fn set_file_system(&mut self, model: FileSystem) {
        if (model == FileSystem::Posix) != self.ext4.is_none() {
            self.change_journal(model != FileSystem::Posix);
        }
        if let Some(ext4) = &mut self.ext4 {
            ext4.renames_like_xfs = model == FileSystem::Xfs;
        }
    }

    fn change_journal(&mut self, is_ordered: bool) {
        self.journal.settle(&mut self.tree, self.journal.all());
        for ino in self.files() {
            if let Ok(pages) = self.tree.file_mut(ino) {
                let id = self.unfinished.number();
                pages.begin_sync(id);
                pages.finish_sync(id, |_, _| true);
            }
        }
        self.ext4 = is_ordered.then(Box::<Ext4>::default);
        self.journal.is_ordered = is_ordered;
    }

    /// Returns the strictest model that allows all that this disk has done.
    pub(super) fn needed_model(&self) -> FileSystem {
        match &self.ext4 {
            Some(ext4) if !ext4.has_renamed_unwritten => FileSystem::Ext4,
            Some(_) => FileSystem::Xfs,
            None => FileSystem::Posix,
        }
    }

    /// Records that a power loss or a failed sync took effect under the rules of `model`, so that a
    /// failure report can name the model. One that allows more takes precedence.
    pub(super) fn rely_on(&mut self, model: FileSystem) {
        self.relied_on = self.relied_on.max(Some(model));
    }
}
