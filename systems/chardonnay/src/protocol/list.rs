//! The lists of a range server, of which only those in use are in memory.

use serde::{Deserialize, Serialize};

use crate::message::Epoch;

/// Numbers with the epochs of the transactions that appended them, in that order.
pub type Versions = Vec<(Epoch, i64)>;

/// A list. Its earlier versions are parts of it from the beginning.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct List {
    /// They stay here when the list is on disk, but are not read: snapshots of the log need them.
    versions: Versions,
    #[serde(skip)]
    place: Place,
    /// The number of its file in the table on disk; 0 before it has one.
    #[serde(skip)]
    pub(super) file: u64,
    /// Whether the file has all versions.
    #[serde(skip)]
    is_written: bool,
}

/// Where a list is read.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// In memory, and it was used recently.
    #[default]
    Used,
    /// In memory, and it was not used since the last call of [`List::evict`].
    Unused,
    /// On disk.
    Disk,
}

/// What has to happen before a list leaves memory.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Eviction {
    /// Nothing: it was used, has left, or is on disk already.
    Done,
    /// These versions must be written to its file.
    Write(Versions),
}

impl List {
    /// Appends a number.
    pub(super) fn append(&mut self, epoch: Epoch, value: i64) {
        self.versions.push((epoch, value));
        (self.place, self.is_written) = (Place::Used, false);
    }

    /// Returns the list as it was before an epoch, or the number of the file that has to be read first.
    pub(super) fn read(&mut self, before: Epoch) -> Result<Vec<i64>, u64> {
        if self.place == Place::Disk {
            return Err(self.file);
        }
        self.place = Place::Used;
        let length = self.versions.partition_point(|(epoch, _)| *epoch < before);
        Ok(self.versions[..length].iter().map(|(_, value)| *value).collect())
    }

    /// Takes the list into memory, with the content of its file. Returns whether that is what was written.
    pub(super) fn load(&mut self, versions: Versions) -> bool {
        if self.place != Place::Disk {
            return true;
        }
        let is_whole = versions.len() == self.versions.len();
        if is_whole {
            (self.versions, self.place) = (versions, Place::Used);
        }
        is_whole
    }

    /// Removes the list from memory if it was not used since the last call. A list that has changed must be written first.
    pub(super) fn evict(&mut self) -> Eviction {
        match self.place {
            Place::Used => self.place = Place::Unused,
            Place::Unused if !self.is_written => return Eviction::Write(self.versions.clone()),
            Place::Unused | Place::Disk => self.place = Place::Disk,
        }
        Eviction::Done
    }

    /// Notes that so many versions are in its file now. If these are all, the next call of [`evict`](List::evict) removes the list
    /// from memory, unless it is used before.
    pub(super) fn written(&mut self, versions: usize) {
        self.is_written = versions == self.versions.len();
    }
}
