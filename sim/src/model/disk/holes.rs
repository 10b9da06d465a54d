//! The holes of sparse files.

use super::device::Disk;
use super::pages::Pages;
use super::tree::Ino;
use std::ops::Range;

impl Pages {
    pub(super) fn has_data(&self, index: u64) -> bool {
        self.cache.contains_key(&index) || (self.platter.contains_key(&index) && !self.dirty.contains(&index))
    }
}

impl Disk {
    pub(super) fn pages(&self, number: u64) -> Option<&Pages> {
        self.inode(number).and_then(|_| self.tree.file(Ino(number)).ok())
    }

    /// Returns the first position from `offset` on that is not in a hole.
    pub(crate) fn next_data(&self, number: u64, offset: u64) -> Option<u64> {
        let pages = self.pages(number)?;
        let firsts = [&pages.cache, &pages.platter].map(|blocks| {
            blocks.range(offset / pages.size..).map(|(index, _)| *index).find(|index| pages.has_data(*index))
        });
        firsts.into_iter().flatten().min().map(|index| offset.max(index * pages.size))
    }

    /// Returns the first position from `offset` on that is in a hole, or the end of the file.
    pub(crate) fn next_hole(&self, number: u64, offset: u64) -> Option<u64> {
        let pages = self.pages(number)?;
        let index = (offset / pages.size..u64::MAX).find(|index| !pages.has_data(*index))?;
        Some(offset.max(index * pages.size).min(pages.len))
    }

    /// Turns the whole blocks of a range that was just overwritten with zeros into holes. They keep their space.
    pub(crate) fn drop_zeros(&mut self, number: u64, range: Range<u64>) {
        let Ok(pages) = self.tree.file_mut(Ino(number)) else { return };
        for index in range.start.div_ceil(pages.size)..range.end / pages.size {
            if pages.cache.get(&index).is_some_and(|block| block.iter().all(|byte| *byte == 0)) {
                pages.cache.remove(&index);
                pages.dirty.insert(index);
                pages.history.forget_versions(index);
            }
        }
    }
}
