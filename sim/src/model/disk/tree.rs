//! The file tree: inodes, names and paths. Each directory entry has a cached and a durable version.
//!
//! A directory has at most one current name, other nodes have any number (hard links). A node exists as long
//! as it has a current name, an open handle, a name on the platter, or a pending change that refers to it.
//! Symbolic links are stored, but never followed.

use super::attributes::{Attributes, Volume};
use super::errno::Errno;
use super::inode::Xattrs;
use super::overlay::Origins;
use super::pages::Pages;
use super::space::Usage;
use super::write_back_errors::WriteBackErrors;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::rc::Rc;

/// Identifies a node for the lifetime of the disk. Numbers are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Ino(pub(super) u64);

pub(super) const ROOT: Ino = Ino(0);

pub(super) type Names = BTreeMap<Rc<str>, Ino>;

/// A name in a directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) dir: Ino,
    pub(super) name: Rc<str>,
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    pub(super) names: Names,
    /// The number of directories among `names`.
    pub(super) subdirectories: u32,
    pub(super) durable: Names,
    /// The changes of this directory that an fsync of it would make durable.
    pub(super) pending: BTreeSet<u64>,
}

#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "most inodes are files, and a box would cost each access a step"
)]
pub(super) enum Kind {
    File(Pages),
    Directory(Directory),
    Symlink(Rc<str>),
    Socket,
    Fifo,
}

#[derive(Debug)]
pub(super) struct Node {
    /// The path of the first current name, or the last such path.
    pub(super) path: Rc<str>,
    /// The current names. The root and removed nodes have none.
    pub(super) places: Vec<Place>,
    pub(super) attributes: Attributes,
    pub(super) xattrs: Xattrs,
    pub(super) handles: u64,
    /// The number of names on the platter and of pending changes that refer to the node.
    pub(super) pins: u64,
    /// The value of [`Tree::changes`] when the node may last have changed.
    pub(super) revision: u64,
    /// Its share of the disk's total of used space.
    pub(super) accounted: Usage,
    pub(super) write_back_errors: WriteBackErrors,
    pub(super) kind: Kind,
}

impl Node {
    fn new(path: Rc<str>, kind: Kind) -> Node {
        Node {
            path,
            places: Vec::new(),
            attributes: Attributes::default(),
            xattrs: Xattrs::new(),
            handles: 0,
            pins: 0,
            revision: 0,
            accounted: Usage::default(),
            write_back_errors: WriteBackErrors::default(),
            kind,
        }
    }

    pub(super) fn is_dir(&self) -> bool {
        matches!(self.kind, Kind::Directory(_))
    }

    /// Returns whether the node can still be read or written.
    pub(super) fn in_use(&self) -> bool {
        !self.places.is_empty() || self.handles > 0
    }
}

#[derive(Debug)]
pub(super) struct Tree {
    pub(super) nodes: BTreeMap<Ino, Node>,
    pub(super) origins: Origins,
    /// The number of the next node.
    pub(super) next: u64,
    /// A counter that grows whenever a node may have changed.
    pub(super) changes: u64,
}

impl Tree {
    pub(super) fn new() -> Tree {
        let root = Node::new(Rc::from("/"), Kind::Directory(Directory::default()));
        Tree { nodes: BTreeMap::from([(ROOT, root)]), origins: Origins::default(), next: 1, changes: 0 }
    }

    pub(super) fn node(&self, ino: Ino) -> &Node {
        &self.nodes[&ino]
    }

    pub(super) fn node_mut(&mut self, ino: Ino) -> &mut Node {
        self.changes += 1;
        let node = self.nodes.get_mut(&ino).expect("a node exists as long as something refers to it");
        node.revision = self.changes;
        node
    }

    pub(super) fn path(&self, ino: Ino) -> &Rc<str> {
        &self.node(ino).path
    }

    pub(super) fn file(&self, ino: Ino) -> Result<&Pages, Errno> {
        match &self.node(ino).kind {
            Kind::File(pages) => Ok(pages),
            Kind::Directory(_) => Err(Errno::IsDir),
            _ => Err(Errno::Invalid),
        }
    }

    pub(super) fn file_mut(&mut self, ino: Ino) -> Result<&mut Pages, Errno> {
        match &mut self.node_mut(ino).kind {
            Kind::File(pages) => Ok(pages),
            Kind::Directory(_) => Err(Errno::IsDir),
            _ => Err(Errno::Invalid),
        }
    }

    pub(super) fn dir(&self, ino: Ino) -> Result<&Directory, Errno> {
        match &self.node(ino).kind {
            Kind::Directory(directory) => Ok(directory),
            _ => Err(Errno::NotDir),
        }
    }

    pub(super) fn dir_mut(&mut self, ino: Ino) -> Result<&mut Directory, Errno> {
        match &mut self.node_mut(ino).kind {
            Kind::Directory(directory) => Ok(directory),
            _ => Err(Errno::NotDir),
        }
    }

    pub(super) fn child(&self, dir: Ino, name: &str) -> Result<Option<Ino>, Errno> {
        Ok(self.dir(dir)?.names.get(name).copied())
    }

    /// Returns the node at a path.
    pub(super) fn lookup(&self, path: &Path) -> io::Result<Ino> {
        self.walk(&normal_form(path)?)
    }

    /// Returns the node at a path that [`normal_form`] has returned.
    fn walk(&self, path: &str) -> io::Result<Ino> {
        let mut ino = ROOT;
        for name in path.split('/').filter(|name| !name.is_empty()) {
            ino = self.child(ino, name)?.ok_or(Errno::NoEntry)?;
        }
        Ok(ino)
    }

    /// Returns the directory of the last name in a path, and that name, whether or not it exists; `None` for
    /// the root.
    pub(super) fn slot(&self, path: &Path) -> io::Result<Option<Place>> {
        let path = normal_form(path)?;
        let (above, name) = path.rsplit_once('/').unwrap_or(("", &path));
        if name.is_empty() {
            return Ok(None);
        }
        let dir = self.walk(above)?;
        self.dir(dir)?;
        Ok(Some(Place { dir, name: Rc::from(name) }))
    }

    /// Returns the node that has a name.
    pub(super) fn at(&self, place: &Place) -> Result<Option<Ino>, Errno> {
        self.child(place.dir, &place.name)
    }

    /// Creates a node without a name.
    pub(super) fn make(&mut self, kind: Kind) -> Ino {
        let ino = Ino(self.next);
        self.next += 1;
        self.nodes.insert(ino, Node::new(Rc::from(""), kind));
        ino
    }

    /// Gives a node a current name that is free.
    pub(super) fn attach(&mut self, place: &Place, ino: Ino) {
        let is_dir = self.node(ino).is_dir();
        if let Ok(directory) = self.dir_mut(place.dir) {
            directory.names.insert(Rc::clone(&place.name), ino);
            directory.subdirectories += u32::from(is_dir);
        }
        self.node_mut(ino).places.push(place.clone());
        self.spell(ino);
    }

    /// Removes one current name of a node.
    pub(super) fn detach(&mut self, place: &Place, ino: Ino) {
        let is_dir = self.node(ino).is_dir();
        if let Ok(directory) = self.dir_mut(place.dir) {
            directory.names.remove(&place.name);
            directory.subdirectories -= u32::from(is_dir);
        }
        self.node_mut(ino).places.retain(|other| other != place);
        self.spell(ino);
    }

    /// Updates the stored paths of a node and of everything below it.
    fn spell(&mut self, ino: Ino) {
        let Some(Place { dir, name }) = self.node(ino).places.first().cloned() else { return };
        let above = self.path(dir);
        let path = [if dir == ROOT { "" } else { above }, "/", &name].concat();
        let node = self.node_mut(ino);
        node.path = Rc::from(path);
        if let Kind::Directory(directory) = &node.kind {
            for child in directory.names.values().copied().collect::<Vec<_>>() {
                self.spell(child);
            }
        }
    }

    /// Returns a directory and its ancestors, nearest first.
    pub(super) fn upward(&self, dir: Ino) -> impl Iterator<Item = Ino> {
        std::iter::successors(Some(dir), |ino| self.node(*ino).places.first().map(|place| place.dir))
    }

    pub(super) fn pin(&mut self, ino: Ino) {
        self.node_mut(ino).pins += 1;
    }

    pub(super) fn unpin(&mut self, ino: Ino) {
        self.node_mut(ino).pins -= 1;
        self.remove_unreferenced(ino);
    }

    /// Removes a node to which nothing refers.
    pub(super) fn remove_unreferenced(&mut self, ino: Ino) {
        let node = self.node(ino);
        if ino != ROOT && !node.in_use() && node.pins == 0 {
            self.nodes.remove(&ino);
        }
    }

    /// Applies a power loss: the names on the platter become current, and nodes without such a name are
    /// removed.
    pub(super) fn restart(&mut self) {
        self.changes += 1;
        for node in self.nodes.values_mut() {
            node.handles = 0;
            node.pins = 0;
            node.write_back_errors = WriteBackErrors::default();
            node.places.clear();
            if let Kind::Directory(directory) = &mut node.kind {
                directory.names.clear();
                directory.subdirectories = 0;
                directory.pending.clear();
                if node.attributes.volume == Volume::Memory {
                    directory.durable.clear();
                }
            }
        }
        let mut open = vec![ROOT];
        while let Some(dir) = open.pop() {
            let Ok(directory) = self.dir(dir) else { continue };
            for (name, child) in directory.durable.clone() {
                self.attach(&Place { dir, name }, child);
                self.pin(child);
                open.push(child);
            }
        }
        self.nodes.retain(|ino, node| *ino == ROOT || node.in_use());
    }
}

/// Returns a path relative to the root, without leading, trailing or repeated `/`. `.` and `..` are resolved
/// textually, which is exact because symbolic links are not followed. Relative paths start at the root.
pub(super) fn normal_form(path: &Path) -> Result<Cow<'_, str>, Errno> {
    let path = path.to_str().filter(|path| !path.contains('\0')).ok_or(Errno::Invalid)?;
    if path.is_empty() {
        return Err(Errno::NoEntry);
    }
    let names = path.strip_prefix('/').unwrap_or(path);
    let is_plain = |name: &[u8]| !matches!(name, b"" | b"." | b"..");
    if cfg!(unix) && names.as_bytes().split(|byte| *byte == b'/').all(is_plain) {
        return Ok(Cow::Borrowed(names));
    }
    let mut names = Vec::new();
    for name in path.split(std::path::is_separator) {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    Ok(Cow::Owned(names.join("/")))
}
