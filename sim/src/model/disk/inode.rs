//! Access to the disk by inode number, for a kernel that walks paths itself.
//!
//! All of it is immediate: there is no latency, fault, decision or event. The root has the number 0.

use super::attributes::Attributes;
use super::device::{Disk, Handle};
use super::errno::Errno;
use super::options::OpenOptions;
use super::pages::{Pages, to_usize};
use super::tree::{Directory, Ino, Kind, Node, ROOT};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::rc::Rc;

/// The type of an inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileType {
    Regular,
    Directory,
    Symlink,
    Socket,
    Fifo,
}

/// The extended attributes of an inode, by name.
pub(super) type Xattrs = BTreeMap<Vec<u8>, Vec<u8>>;

/// The current state of an inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Inode {
    pub(crate) number: u64,
    pub(crate) file_type: FileType,
    /// The length of a file or of the target of a symbolic link; otherwise 0.
    pub(crate) length: u64,
    /// The number of names. A directory that has a name counts 2, and 1 for each subdirectory.
    pub(crate) links: u32,
    pub(crate) attributes: Attributes,
}

impl Node {
    pub(super) fn length(&self) -> u64 {
        match &self.kind {
            Kind::File(pages) => pages.len(),
            Kind::Symlink(target) => target.len() as u64,
            Kind::Directory(_) | Kind::Socket | Kind::Fifo => 0,
        }
    }

    fn describe(&self, ino: Ino) -> Inode {
        let file_type = match self.kind {
            Kind::File(_) => FileType::Regular,
            Kind::Directory(_) => FileType::Directory,
            Kind::Symlink(_) => FileType::Symlink,
            Kind::Socket => FileType::Socket,
            Kind::Fifo => FileType::Fifo,
        };
        let links = match &self.kind {
            Kind::Directory(directory) if self.is_named(ino) => 2 + directory.subdirectories,
            _ => u32::try_from(self.places.len()).unwrap_or(u32::MAX),
        };
        Inode { number: ino.0, file_type, length: self.length(), links, attributes: self.attributes }
    }

    fn is_named(&self, ino: Ino) -> bool {
        ino == ROOT || !self.places.is_empty()
    }
}

impl Disk {
    /// Returns an inode that has a name or is open.
    pub(crate) fn inode(&self, number: u64) -> Option<Inode> {
        self.live(number).map(|node| node.describe(Ino(number)))
    }

    /// Returns the inode that has a name in a directory. Fails with ENOTDIR, or ENOENT if the directory is gone.
    pub(crate) fn child(&self, directory: u64, name: &str) -> io::Result<Option<Inode>> {
        Ok(self.directory(directory)?.names.get(name).map(|ino| self.tree.node(*ino).describe(*ino)))
    }

    /// Returns the names in a directory, sorted, with their inodes. Fails like [`child`](Disk::child).
    pub(crate) fn entries(&self, directory: u64) -> io::Result<Vec<(Rc<str>, Inode)>> {
        let names = self.directory(directory)?.names.iter();
        Ok(names.map(|(name, ino)| (Rc::clone(name), self.tree.node(*ino).describe(*ino))).collect())
    }

    /// Returns one of the current paths of an inode.
    pub(crate) fn current_path(&self, number: u64) -> Option<Rc<str>> {
        self.live(number).filter(|node| node.is_named(Ino(number))).map(|node| Rc::clone(&node.path))
    }

    /// Returns the target of a symbolic link.
    pub(crate) fn link_target(&self, number: u64) -> Option<Rc<str>> {
        match &self.live(number)?.kind {
            Kind::Symlink(target) => Some(Rc::clone(target)),
            _ => None,
        }
    }

    /// Returns the attributes of an inode. A change of them is no new [`revision`](Disk::revision).
    pub(crate) fn attributes_mut(&mut self, number: u64) -> Option<&mut Attributes> {
        self.live(number)?;
        self.tree.nodes.get_mut(&Ino(number)).map(|node| &mut node.attributes)
    }

    /// Returns an inode's extended attributes. Changes to them are durable without a sync.
    pub(crate) fn xattrs_mut(&mut self, number: u64) -> Option<&mut Xattrs> {
        self.tree.nodes.get_mut(&Ino(number)).map(|node| &mut node.xattrs)
    }

    /// Opens an inode, which need not have a name.
    pub(crate) fn open_inode(&mut self, number: u64, options: &OpenOptions) -> Option<Handle> {
        self.live(number)?;
        Some(self.new_handle(Ino(number), options))
    }

    /// Creates and opens a file without a name. Events and fault rules know it by `path`.
    pub(crate) fn open_unnamed(
        &mut self,
        path: &str,
        options: &OpenOptions,
        attributes: Attributes,
    ) -> Handle {
        let ino = self.tree.make(Kind::File(Pages::new(self.config.block_size.into())));
        let node = self.tree.node_mut(ino);
        node.path = path.into();
        node.attributes = attributes;
        self.new_handle(ino, options)
    }

    /// Sets the number of the next new inode.
    pub(crate) fn number_inodes_from(&mut self, first: u64) {
        self.tree.next = first;
    }

    /// Returns the number of inodes.
    pub(crate) fn inode_count(&self) -> u64 {
        self.tree.nodes.len() as u64
    }

    /// Copies what a read of a file would return. Returns the number of bytes.
    pub(crate) fn peek(&self, number: u64, offset: u64, buffer: &mut [u8]) -> usize {
        match self.live(number).map(|node| &node.kind) {
            Some(Kind::File(pages)) => pages.peek(offset, buffer),
            _ => 0,
        }
    }

    /// Stores bytes in the page cache, as far as they lie within the file. Returns whether there was space for them.
    /// They are stored even if not, because the program has already made the store, and may have made later ones.
    pub(crate) fn poke(&mut self, number: u64, offset: u64, bytes: &[u8]) -> bool {
        let ino = Ino(number);
        self.before_write(ino, 0);
        let Some(room) = self.pages(number).map(|pages| pages.len().saturating_sub(offset)) else {
            return true;
        };
        let bytes = &bytes[..bytes.len().min(to_usize(room))];
        if bytes.is_empty() {
            return true;
        }
        let end = offset + bytes.len() as u64;
        let fits = self.reach(ino, &(offset..end)) == end;
        if let Ok(pages) = self.tree.file_mut(ino) {
            pages.write(offset, bytes);
        }
        self.account(ino);
        fits
    }

    /// Drops the clean pages that overlap a range of a file, so that a read accesses the platter.
    pub(crate) fn evict(&mut self, number: u64, range: Range<u64>) {
        if self.live(number).is_some()
            && let Ok(pages) = self.tree.file_mut(Ino(number))
        {
            // Keep the pages beyond an unsynced truncation cached. Reading them from the platter
            // would return stale data from before the truncation.
            let limit = if pages.cuts() { pages.floor / pages.size } else { u64::MAX };
            let end = range.end.div_ceil(pages.size).min(limit);
            let cached = pages.cache.range(end.min(range.start / pages.size)..end).map(|(index, _)| *index);
            for index in Vec::from_iter(cached.filter(|index| !pages.dirty.contains(index))) {
                pages.cache.remove(&index);
            }
        }
    }

    fn live(&self, number: u64) -> Option<&Node> {
        self.tree.nodes.get(&Ino(number)).filter(|node| Ino(number) == ROOT || node.in_use())
    }

    fn directory(&self, number: u64) -> Result<&Directory, Errno> {
        self.live(number).ok_or(Errno::NoEntry)?;
        self.tree.dir(Ino(number))
    }
}
