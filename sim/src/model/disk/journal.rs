//! Directory changes that have taken effect in the page cache, and perhaps not on the platter.
//!
//! **Effect of a power loss.** Each pending change survives completely or not at all. The surviving changes
//! are a random subset that includes everything they depend on. A change depends on
//! 1. the earlier changes of the same names, so that a name passes through its states in order;
//! 2. if it moves a node to another directory, the changes that gave that directory and its ancestors their
//!    names; if it removes a directory, the changes that emptied it. Otherwise a durable file could be in
//!    neither its old place nor its new one;
//! 3. if it adds a hard link, the change that made the name linked from; if it removes one of several links,
//!    the changes that made the others. A file system updates the link count of an inode in order.
//!
//! POSIX guarantees that a rename is atomic for every observer, but not when it is durable. fsync(2) says
//! that an entry is durable after an fsync of its *directory*. ext4 and XFS journal metadata in one order, so
//! a surviving change implies all earlier ones; btrfs and others only keep dependent changes in order. The
//! subset here covers both. A rename between two directories is one change, which is durable once either
//! directory is synced.
//!
//! In the ext4 model the journal is *ordered*: each entry depends on the one before it.

use super::ext4::InodeChange;
use super::tree::{Ino, Place, Tree};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The maximum number of pending changes. Beyond it the oldest becomes durable, as when a journal is full.
pub(super) const PENDING_MAX: usize = 1024;

/// A change of one name.
#[derive(Debug, Clone)]
pub(super) struct Renaming {
    pub(super) place: Place,
    pub(super) before: Option<Ino>,
    pub(super) after: Option<Ino>,
}

#[derive(Debug)]
struct Pending {
    names: Vec<Renaming>,
    needs: Vec<u64>,
    inode: Option<Box<InodeChange>>,
    recorded_at: u64,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    next: u64,
    pending: BTreeMap<u64, Pending>,
    /// The latest pending change of each name.
    latest: BTreeMap<Place, u64>,
    pub(super) is_ordered: bool,
    /// The virtual time in nanoseconds, for timestamping entries. Only the ext4 model advances it.
    pub(super) now: u64,
}

impl Journal {
    pub(super) fn directory_changes(&self) -> usize {
        self.pending.values().filter(|it| it.inode.is_none()).count()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Forgets all entries.
    pub(super) fn clear(&mut self) {
        *self = Journal { is_ordered: self.is_ordered, now: self.now, ..Journal::default() };
    }

    /// Returns the sequence number that the next entry will get.
    pub(super) fn position(&self) -> u64 {
        self.next
    }

    /// Returns the number of the first uncommitted entry, or of the next entry if all are
    /// committed.
    pub(super) fn committed(&self) -> u64 {
        self.pending.first_key_value().map_or(self.next, |(number, _)| *number)
    }

    pub(super) fn oldest_time(&self) -> Option<u64> {
        self.pending.first_key_value().map(|(_, oldest)| oldest.recorded_at)
    }

    /// Returns whether a pending entry changes an inode or one of its names.
    pub(super) fn changes_inode(&self, ino: Ino) -> bool {
        self.pending.values().any(|entry| match &entry.inode {
            Some(change) => change.ino == ino,
            None => entry.names.iter().any(|name| [name.before, name.after].contains(&Some(ino))),
        })
    }

    /// Returns whether a pending entry creates or links a file, or changes its length or blocks.
    pub(super) fn changes_layout(&self, ino: Ino) -> bool {
        self.pending.values().any(|entry| match &entry.inode {
            Some(change) => change.ino == ino && change.is_of_layout(),
            None => matches!(&entry.names[..], [name] if name.after == Some(ino)),
        })
    }

    /// Appends an entry for an inode change. Only the ext4 model has such entries.
    pub(super) fn record_inode(&mut self, tree: &mut Tree, change: InodeChange) {
        self.record(tree, Vec::new(), Vec::new());
        if let Some(mut entry) = self.pending.last_entry() {
            entry.get_mut().inode = Some(Box::new(change));
        }
    }

    /// Reverts all uncommitted entries, newest first.
    pub(super) fn undo_all(&mut self, tree: &mut Tree) {
        while let Some((&number, _)) = self.pending.last_key_value() {
            self.take(tree, number, false);
        }
    }

    /// Returns whether a pending change could still alter the durable state of a name.
    pub(super) fn touches(&self, place: &Place) -> bool {
        self.latest.contains_key(place)
    }

    /// Records a change that the cached tree has made. `needs` are its dependencies by rules 2 and 3.
    pub(super) fn record(&mut self, tree: &mut Tree, names: Vec<Renaming>, mut needs: Vec<u64>) {
        let number = self.next;
        self.next += 1;
        for renaming in &names {
            needs.extend(self.latest.insert(renaming.place.clone(), number));
            tree.pin(renaming.place.dir);
            for ino in [renaming.before, renaming.after].into_iter().flatten() {
                tree.pin(ino);
            }
            if let Ok(directory) = tree.dir_mut(renaming.place.dir) {
                directory.pending.insert(number);
            }
        }
        if self.is_ordered {
            needs.extend(number.checked_sub(1));
        }
        needs.sort_unstable();
        needs.dedup();
        self.pending.insert(number, Pending { names, needs, inode: None, recorded_at: self.now });
        if self.pending.len() > PENDING_MAX {
            let oldest = self.pending.first_key_value().map(|(number, _)| *number);
            self.settle(tree, oldest);
        }
    }

    /// Returns the pending changes that gave a directory and its ancestors their current names.
    pub(super) fn namings(&self, tree: &Tree, dir: Ino) -> Vec<u64> {
        let places = tree.upward(dir).filter_map(|ino| tree.node(ino).places.first());
        places.filter_map(|place| self.naming(place)).collect()
    }

    /// Returns the latest pending change of a name.
    pub(super) fn naming(&self, place: &Place) -> Option<u64> {
        self.latest.get(place).copied()
    }

    /// Returns the pending changes that gave a node its current paths.
    pub(super) fn linkings(&self, tree: &Tree, ino: Ino) -> Vec<u64> {
        let of_path = |place: &Place| self.namings(tree, place.dir).into_iter().chain(self.naming(place));
        tree.node(ino).places.iter().flat_map(of_path).collect()
    }

    /// Returns all pending changes.
    pub(super) fn all(&self) -> Vec<u64> {
        self.pending.keys().copied().collect()
    }

    /// Makes changes durable, with their dependencies. Returns their number.
    pub(super) fn settle(&mut self, tree: &mut Tree, wanted: impl IntoIterator<Item = u64>) -> u64 {
        let mut open: Vec<u64> = wanted.into_iter().collect();
        let mut all = BTreeSet::new();
        while let Some(number) = open.pop() {
            if let Some(pending) = self.pending.get(&number)
                && all.insert(number)
            {
                open.extend(&pending.needs);
            }
        }
        for number in &all {
            self.take(tree, *number, true);
        }
        all.len() as u64
    }

    /// Applies a power loss: calls `survives`, in order, for each change whose dependencies have survived.
    pub(super) fn power_loss(&mut self, tree: &mut Tree, mut survives: impl FnMut() -> bool) {
        let mut lost = BTreeSet::new();
        while let Some((&number, pending)) = self.pending.first_key_value() {
            let happened = !pending.needs.iter().any(|need| lost.contains(need)) && survives();
            if !happened {
                lost.insert(number);
            }
            self.take(tree, number, happened);
        }
    }

    fn take(&mut self, tree: &mut Tree, number: u64, happened: bool) {
        let Some(pending) = self.pending.remove(&number) else { return };
        match pending.inode {
            Some(change) if happened => change.commit(tree, number),
            Some(change) => change.undo(tree),
            None => {}
        }
        for Renaming { place, before, after } in pending.names {
            let dir = place.dir;
            if let Ok(directory) = tree.dir_mut(dir) {
                directory.pending.remove(&number);
                if happened {
                    match after {
                        Some(ino) => directory.durable.insert(Rc::clone(&place.name), ino),
                        None => directory.durable.remove(&place.name),
                    };
                }
            }
            // The change's `before` is durable, because the change depends on the one that wrote it.
            if let (true, Some(ino)) = (happened, after) {
                tree.pin(ino);
            }
            let freed = [before.filter(|_| happened), before, after];
            for ino in freed.into_iter().flatten() {
                tree.unpin(ino);
            }
            if self.latest.get(&place) == Some(&number) {
                self.latest.remove(&place);
            }
            tree.unpin(dir);
        }
    }

    /// Returns whether no pending change concerns a current name or those of its ancestors.
    pub(super) fn is_certain(&self, tree: &Tree, place: &Place) -> bool {
        !self.touches(place) && self.namings(tree, place.dir).is_empty()
    }
}
