//! Recovers ext4 after a power loss. A prefix of the journal survives, and dirty blocks may survive
//! if they lie within the recovered file lengths.

use crate::model::disk::device::Disk;
use crate::model::disk::pages::{Pages, cut};
use crate::model::disk::power::Outage;
use crate::model::disk::tree::Kind;
use crate::model::random::DiskDetail;

impl Disk {
    /// Commits a random prefix of the journal and reverts the rest. The caller decides afterwards
    /// which dirty data blocks survive.
    pub(in crate::model::disk) fn recover_journal(&mut self, outage: &mut Outage<'_>) {
        let Some(ext4) = self.ext4.as_mut().map(|ext4| ext4.take()) else { return };
        let first = self.journal.committed();
        let mut end = self.journal.position();
        if first < end && outage.loses(DiskDetail::DirectoryChangeLost) {
            let last_kept = outage.earlier(DiskDetail::WriteBack, (end - first - 1) as usize);
            end = last_kept.map_or(first, |index| first + index as u64 + 1);
        }
        self.commit_before(end);
        self.journal.undo_all(&mut self.tree);
        for (ino, node) in &mut self.tree.nodes {
            let Kind::File(pages) = &mut node.kind else { continue };
            let earlier = ext4.files.get(ino).and_then(|it| it.lengths.iter().find(|it| it.position > end));
            if let Some(earlier) = earlier {
                pages.len = earlier.length.max(pages.platter_len);
                cut(&mut pages.cache, pages.size, pages.len);
                pages.history.cut(pages.size, pages.len);
            }
            pages.syncs.clear();
            pages.floor = pages.platter_len;
            pages.history.synced(0, pages.floor);
        }
    }
}

impl Pages {
    /// Shortens the file after a power loss so that it ends with its last durable block, but not
    /// below its `committed` length. With `data=ordered`, an append's data is written before its
    /// length.
    pub(in crate::model::disk) fn end_at_last_block(&mut self, committed: u64) {
        let allocated = self.platter.last_key_value().map_or(0, |(index, _)| (index + 1) * self.size);
        self.platter_len = self.platter_len.min(allocated.max(committed));
        self.restart();
    }
}
