//! Finds the files of a disk that contain given bytes, in the page cache and on the platter.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::attributes::Volume;
use super::device::Disk;
use super::pages::{Block, Blocks, Pages};
use super::tree::{Ino, Kind, ROOT, Tree};
use crate::model::patterns::Patterns;

/// What a file has of the bytes. By default it has nothing.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Presence {
    /// Whether a read of the file would return them.
    pub(crate) is_readable: bool,
    pub(crate) is_synced: bool,
    /// Whether the platter has both the bytes and a path to the file.
    pub(crate) is_durable: bool,
    /// Whether the file has lost its last name, and is only kept open.
    pub(crate) is_unlinked: bool,
    /// How often a read would return them.
    pub(crate) copies: u64,
}

/// A file whose path or [`Presence`] has changed.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Sighting {
    pub(crate) inode: u64,
    pub(crate) path: Rc<str>,
    pub(crate) presence: Presence,
}

/// The state of the search on one disk. Only blocks that have changed are searched again.
#[derive(Default)]
pub(crate) struct DiskSearch {
    revision: u64,
    files: BTreeMap<Ino, File>,
    reported: BTreeMap<Ino, Sighting>,
}

#[derive(Default)]
struct File {
    cache: Content,
    platter: Content,
}

#[derive(Default)]
struct Content {
    blocks: Vec<Searched>,
    matches: u64,
}

struct Searched {
    index: u64,
    /// Holding the block makes a write copy it, so an equal pointer means equal bytes.
    block: Block,
    follows_block: bool,
    /// The positions in the file at which the block's matches end.
    match_ends: Vec<u64>,
}

impl DiskSearch {
    /// Returns the changes since the last call.
    pub(crate) fn changes(&mut self, disk: &Disk, patterns: &Patterns) -> Vec<Sighting> {
        let since = std::mem::replace(&mut self.revision, disk.revision());
        if since == self.revision {
            return Vec::new();
        }
        let tree = &disk.tree;
        self.files.retain(|ino, _| tree.nodes.contains_key(ino));
        let mut before = std::mem::take(&mut self.reported);
        let mut changes = Vec::new();
        for (ino, node) in &tree.nodes {
            let Kind::File(pages) = &node.kind else { continue };
            if node.revision > since {
                self.files.entry(*ino).or_default().update(pages, patterns);
            }
            let Some(File { cache, platter }) = self.files.get(ino) else { continue };
            let is_synced = platter.matches > 0 && node.attributes.volume != Volume::Memory;
            let is_durable = is_synced && has_durable_path(tree, ROOT, *ino);
            let is_readable = cache.matches > 0 && node.in_use();
            if is_readable || is_durable {
                let is_unlinked = is_readable && node.places.is_empty();
                let copies = if is_readable { cache.matches } else { 0 };
                let presence = Presence { is_readable, is_synced, is_durable, is_unlinked, copies };
                let sighting = Sighting { inode: ino.0, path: Rc::clone(&node.path), presence };
                if before.remove(ino).as_ref() != Some(&sighting) {
                    changes.push(sighting.clone());
                }
                self.reported.insert(*ino, sighting);
            }
        }
        changes.extend(before.into_values().map(|gone| Sighting { presence: Presence::default(), ..gone }));
        changes
    }
}

fn has_durable_path(tree: &Tree, from: Ino, file: Ino) -> bool {
    from == file
        || tree.dir(from).is_ok_and(|dir| dir.durable.values().any(|it| has_durable_path(tree, *it, file)))
}

impl File {
    fn update(&mut self, pages: &Pages, patterns: &Patterns) {
        let mut readable = pages.platter.clone();
        pages.dirty.iter().for_each(|index| _ = readable.remove(index));
        readable.append(&mut pages.cache.clone());
        self.cache.update(&readable, pages.size, pages.len, patterns);
        self.platter.update(&pages.platter, pages.size, pages.platter_len, patterns);
    }
}

impl Content {
    fn update(&mut self, blocks: &Blocks, size: u64, length: u64, patterns: &Patterns) {
        let mut old = std::mem::take(&mut self.blocks).into_iter().peekable();
        let mut is_previous_same = true;
        for (&index, block) in blocks {
            while old.next_if(|it| it.index < index).is_some() {}
            let same = old.next_if(|it| it.index == index && Rc::ptr_eq(&it.block, block));
            // A match may begin in the previous block.
            let previous =
                self.blocks.last().filter(|it| it.index + 1 == index && it.block.len() as u64 == size);
            let follows_block = previous.is_some();
            let is_after_same = std::mem::replace(&mut is_previous_same, same.is_some());
            let match_ends = match same {
                Some(same) if is_after_same && same.follows_block == follows_block => same.match_ends,
                _ => {
                    let first = patterns.end_in(previous.map_or(&[], |it| &it.block), block);
                    let next = |end: &usize| Some(end + patterns.end_in(&[], &block[*end..])?);
                    std::iter::successors(first, next).map(|end| index * size + end as u64).collect()
                }
            };
            self.blocks.push(Searched { index, block: Rc::clone(block), follows_block, match_ends });
        }
        self.matches =
            self.blocks.iter().flat_map(|it| &it.match_ends).filter(|end| **end <= length).count() as u64;
    }
}
