//! The disk as the upper layer of an overlay.
//!
//! An entry of the lower layer is *copied up* before it changes: it becomes a durable entry of the disk, as if it had always
//! been one, and its *origin*, the path in the lower layer, is hidden from then on. Removing or renaming it is then an ordinary
//! change, which a power loss can undo, so no whiteouts are needed.

use super::attributes::Attributes;
use super::device::Disk;
use super::pages::{Pages, to_usize};
use super::tree::{Directory, Ino, Kind, Place, ROOT};
use crate::model::collect::CollectByInsert;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The inodes that stand for entries of the lower layer, in both directions.
#[derive(Debug, Default)]
pub(super) struct Origins {
    inodes: BTreeMap<Rc<str>, Ino>,
    paths: BTreeMap<Ino, Rc<str>>,
}

/// What is copied up.
pub(crate) enum Copied {
    Directory,
    Symlink {
        target: String,
    },
    /// It has zeros until [`Disk::fill`].
    File {
        length: u64,
    },
}

impl Disk {
    /// Gives a directory a durable entry under a free name, and returns its inode. Other changes stay pending.
    pub(crate) fn copy_up(
        &mut self,
        directory: u64,
        name: &str,
        what: Copied,
        attributes: Attributes,
    ) -> u64 {
        let place = Place { dir: Ino(directory), name: name.into() };
        self.journal.settle(&mut self.tree, self.journal.naming(&place));
        let ino = self.tree.make(match what {
            Copied::Directory => Kind::Directory(Directory::default()),
            Copied::Symlink { target } => Kind::Symlink(target.into()),
            Copied::File { length } => {
                let mut empty = Pages::new(self.config.block_size.into());
                empty.allocate(&(0..length));
                Kind::File(Pages { len: length, platter_len: length, floor: length, ..empty })
            }
        });
        self.tree.node_mut(ino).attributes = attributes;
        self.tree.attach(&place, ino);
        self.tree.pin(ino);
        self.account_as_existing(ino);
        if let Ok(directory) = self.tree.dir_mut(place.dir) {
            directory.durable.insert(place.name, ino);
        }
        self.hide_origin(ino.0);
        ino.0
    }

    /// Gives a file that was copied up its content.
    pub(crate) fn fill(&mut self, number: u64, content: &[u8]) {
        if let Ok(pages) = self.tree.file_mut(Ino(number)) {
            let blocks = content.chunks(to_usize(pages.size)).map(|block| Rc::new(block.to_vec()));
            pages.platter = (0..).zip(blocks).collect_by_insert();
            pages.restart();
        }
        self.tree.node_mut(Ino(number)).attributes.is_metacopy = false;
        self.host_copies.insert(number);
    }

    /// Ties an inode to the entry of the lower layer that it covers, which stays hidden wherever the inode moves.
    pub(crate) fn hide_origin(&mut self, number: u64) {
        if let Some(origin) = self.origin(number) {
            self.tree.origins.inodes.insert(Rc::clone(&origin), Ino(number));
            self.tree.origins.paths.insert(Ino(number), origin);
        }
    }

    /// Returns the path in the lower layer that an inode covers; for the root, an empty one.
    pub(crate) fn origin(&self, number: u64) -> Option<Rc<str>> {
        if Ino(number) == ROOT {
            return Some("".into());
        }
        self.tree.origins.paths.get(&Ino(number)).cloned().or_else(|| {
            let Place { dir, name } = self.tree.nodes.get(&Ino(number))?.places.first()?;
            self.origin_of_child(dir.0, name).map(Rc::from)
        })
    }

    /// Returns the path in the lower layer for a name in a directory, unless it is hidden.
    pub(crate) fn origin_of_child(&self, directory: u64, name: &str) -> Option<String> {
        Some([&self.origin(directory)?, "/", name].concat()).filter(|path| self.copy_of(path).is_none())
    }

    /// Returns the inode that hides a path of the lower layer. It may have been removed since.
    pub(crate) fn copy_of(&self, origin: &str) -> Option<u64> {
        self.tree.origins.inodes.get(origin).map(|ino| ino.0)
    }
}
