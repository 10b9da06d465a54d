//! The entries of ext4's journal that change an inode.
//!
//! A change of length or content is modelled as an unfinished sync of the file, which the journal commit
//! completes. That keeps it in order with the program's own syncs.

use std::rc::Rc;

use crate::model::collect::CollectByInsert;
use crate::model::disk::attributes::Attributes;
use crate::model::disk::pages::{Blocks, Pages};
use crate::model::disk::platter::FIRST_JOURNAL_SYNC;
use crate::model::disk::tree::{Ino, Kind, Tree};

#[derive(Debug)]
pub(in crate::model::disk) struct InodeChange {
    pub(in crate::model::disk) ino: Ino,
    pub(super) effect: Effect,
}

#[derive(Debug)]
pub(super) enum Effect {
    /// Dirty data is written, and its blocks are allocated.
    WriteBack,
    /// The file is extended without data.
    Extension,
    /// The file is shortened. `discarded` keeps the dirty blocks from `first_block` onwards, so
    /// that they can be restored if a power loss undoes the truncation.
    Truncation { first_block: u64, discarded: Blocks },
    /// The attributes change. The value holds the previous permissions.
    Attributes(Permissions),
}

#[derive(Debug)]
pub(super) struct Permissions {
    mode: Option<u32>,
    uid: u32,
    gid: u32,
    is_owned: bool,
}

impl Permissions {
    pub(super) fn of(&Attributes { mode, uid, gid, is_owned, .. }: &Attributes) -> Permissions {
        Permissions { mode, uid, gid, is_owned }
    }
}

/// Returns the id of the pending file sync that completes when journal entry `entry` is committed.
pub(super) fn sync_id(entry: u64) -> u64 {
    FIRST_JOURNAL_SYNC + entry
}

impl Effect {
    /// Returns the effect of resizing a file to `length`. Call this before the file is resized.
    pub(super) fn of_resize(pages: &Pages, length: u64) -> Effect {
        if length > pages.len {
            return Effect::Extension;
        }
        let first_block = length / pages.size;
        let dirty = pages.cache.range(first_block..).filter(|(index, _)| pages.dirty.contains(index));
        let discarded = dirty.map(|(index, block)| (*index, Rc::clone(block))).collect_by_insert();
        Effect::Truncation { first_block, discarded }
    }

    pub(super) fn retained_blocks(&self) -> usize {
        if let Effect::Truncation { discarded, .. } = self { discarded.len() } else { 0 }
    }
}

impl InodeChange {
    /// Returns whether this changes the file's length or blocks, rather than only its attributes.
    pub(in crate::model::disk) fn is_of_layout(&self) -> bool {
        !matches!(self.effect, Effect::Attributes(_))
    }

    /// Makes the change durable. `entry` is its number in the journal.
    pub(in crate::model::disk) fn commit(&self, tree: &mut Tree, entry: u64) {
        if tree.nodes.contains_key(&self.ino)
            && let Ok(pages) = tree.file_mut(self.ino)
        {
            pages.finish_syncs_through(sync_id(entry));
        }
    }

    /// Reverts the change during a power loss. Later changes have been reverted already.
    pub(in crate::model::disk) fn undo(self, tree: &mut Tree) {
        let Some(node) = tree.nodes.get_mut(&self.ino) else { return };
        match (self.effect, &mut node.kind) {
            (Effect::Attributes(Permissions { mode, uid, gid, is_owned }), _) => {
                node.attributes = Attributes { mode, uid, gid, is_owned, ..node.attributes };
            }
            (Effect::Truncation { first_block, discarded }, Kind::File(pages)) => {
                pages.history.cut(pages.size, first_block * pages.size);
                pages.cache.split_off(&first_block);
                pages.dirty.extend(discarded.keys());
                pages.cache.extend(discarded);
            }
            _ => {}
        }
    }
}
