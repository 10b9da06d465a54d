//! When direct writes become durable without a sync of their file.
//!
//! A write with `O_DIRECT` has reached the drive's cache when it returns. Every later sync on the disk flushes that
//! cache, which makes an overwrite durable. A write into new blocks also needs the next commit of the journal.

use std::ops::Range;

use super::Coverage;
use crate::model::disk::device::Disk;
use crate::model::disk::tree::Ino;

impl Disk {
    /// Records that a range of a file was just written with `O_DIRECT`.
    pub(in crate::model::disk) fn after_direct_write(&mut self, ino: Ino, bytes: Range<u64>) {
        let number = self.unfinished.number();
        let Ok(pages) = self.tree.file_mut(ino) else { return };
        pages.in_drive.extend(pages.blocks_of(&bytes).map(|index| (index, number)));
        if !self.is_journaled(ino) {
            return;
        }
        if self.commit_of_sync(ino, &Coverage::Data(bytes)).is_some() {
            self.start_write_back(ino);
        } else if let Some(ext4) = &mut self.ext4 {
            ext4.unflushed.insert(ino);
        }
    }

    /// Makes the direct overwrites durable that preceded the sync with the number `sync`.
    pub(in crate::model::disk) fn flush_drive(&mut self, sync: u64) {
        let Some(ext4) = self.ext4.as_mut().filter(|it| !it.unflushed.is_empty()) else { return };
        let mut files = std::mem::take(&mut ext4.unflushed);
        files.retain(|ino| self.inode(ino.0).is_some() && self.flush_file(*ino, sync));
        self.ext4.iter_mut().for_each(|ext4| ext4.unflushed.append(&mut files));
    }

    /// Returns whether the file has direct writes left.
    fn flush_file(&mut self, ino: Ino, sync: u64) -> bool {
        let Ok(pages) = self.tree.file_mut(ino) else { return false };
        pages.in_drive.retain(|index, _| pages.dirty.contains(index));
        let earlier = pages.in_drive.iter().filter(|(_, number)| **number < sync);
        let blocks: Vec<_> = earlier.map(|(index, _)| index * pages.size..(index + 1) * pages.size).collect();
        for block in blocks {
            if self.commit_of_sync(ino, &Coverage::Data(block.clone())).is_none()
                && let Ok(pages) = self.tree.file_mut(ino)
            {
                pages.sync_range(&block, |_, _| true);
                pages.in_drive.remove(&(block.start / pages.size));
            }
        }
        self.tree.file(ino).is_ok_and(|pages| !pages.in_drive.is_empty())
    }
}
