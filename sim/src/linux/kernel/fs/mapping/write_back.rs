//! Periodically writes changes in memory-mapped files back to the simulated disk.
//!
//! The disk cannot observe a memory write when it happens. But memory does not change while all
//! threads are blocked, so it is enough to check for overdue write-backs before a thread resumes,
//! and when its process exits.

use super::{Mirror, with_disk_of};
use crate::engine::{CONTEXT, with_world};
use crate::linux::kernel::fs::Files;
use crate::model::disk::{DIRTY_EXPIRY, Disk, FileSystem, Volume};

impl Mirror {
    pub(super) fn write_back_if_due(&self) {
        let now = with_world(|world| world.now);
        let due = self.written_back_at.get().saturating_add(DIRTY_EXPIRY);
        if now < due || !self.is_writable.get() {
            return;
        }
        self.written_back_at.set(now);
        let is_on_ext4 = |disk: &mut Disk| {
            disk.file_system() != FileSystem::Posix
                && disk.number_of_open(self.file.handle).is_ok()
                && disk.inode(self.file.number).is_some_and(|it| it.attributes.volume != Volume::Memory)
        };
        if with_disk_of(self.id.node, is_on_ext4) {
            self.collect(0..u64::MAX);
            with_disk_of(self.id.node, |disk| disk.write_back_late(self.file.number, due));
        }
    }
}

impl Files {
    /// Returns the current virtual time, or `None` if no file is mapped. It uses `try_borrow`
    /// because a memory allocator can make a system call while the simulator's state is borrowed.
    pub(in crate::linux::kernel) fn time_if_mapped(&self) -> Option<u64> {
        self.mappings.regions.try_borrow().ok()?.first()?;
        CONTEXT.with(|context| context.world.try_borrow().ok().map(|world| world.now))
    }

    /// Writes back the mapped files that are due at the time `now`.
    pub(in crate::linux::kernel) fn write_back_mappings(&self, now: u64) {
        const SCAN_INTERVAL: u64 = 1_000_000_000;
        let next_scan = &self.mappings.next_scan;
        if now >= next_scan.get() {
            next_scan.set(now.saturating_add(SCAN_INTERVAL));
            self.mappings.mirrors(|it| it.may_write).iter().for_each(|mirror| mirror.write_back_if_due());
        }
    }
}
