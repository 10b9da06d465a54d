//! Raises `SIGBUS` for a store into a hole of a mapped file when the disk has no block for it.
//!
//! Linux raises it at the store, which the simulator cannot observe. So the signal comes at the next system call of an
//! executable, or after the next one of a linked process that takes time. The store is kept, because later ones may
//! depend on it, which leaves the state of a process that was killed a moment later. A handler would be called at the
//! wrong place, so a process that has one gets no signal.

use super::{Mirror, with_disk_of};
use crate::engine::with_world;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::fs::disks::note_disk_fault;

/// What is known about the space for the stores into a mapped file.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Space {
    /// Stores that the disk has not seen yet may be older than its lack of space.
    #[default]
    Unwatched,
    /// They were all made since the disk was filled.
    Watched,
    /// One of those has found no space.
    Exceeded,
}

impl Mirror {
    pub(super) fn is_on_filled_disk(&self) -> bool {
        with_world(|world| {
            world.nodes[self.id.node.index()].disk.as_ref().is_some_and(|disk| disk.is_filled())
        })
    }

    /// Hands the stores into holes to the disk. Returns whether one has found no space since the last call.
    fn has_exceeded_space(&self) -> bool {
        for hole in with_disk_of(self.id.node, |disk| disk.unallocated(self.file.number)) {
            self.collect(hole);
        }
        self.space.replace(Space::Watched) == Space::Exceeded
    }
}

impl Caller<'_> {
    /// Raises `SIGBUS` if the process has stored into a hole of a full disk. Returns whether it has done so.
    pub(in crate::linux::kernel) fn signal_stores_without_space(&self) -> bool {
        let mut has_exceeded = false;
        let regions = self.kernel.files.mappings.regions.borrow();
        for region in regions.iter().filter(|it| it.may_write && it.is_of(self.process)) {
            if region.mirror.is_on_filled_disk() {
                has_exceeded |= region.mirror.has_exceeded_space();
            } else {
                region.mirror.space.set(Space::Unwatched);
            }
        }
        let raises = has_exceeded && self.is_ended_by(libc::SIGBUS);
        if raises {
            note_disk_fault();
            self.raise(libc::SIGBUS);
        }
        raises
    }
}
