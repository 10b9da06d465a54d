//! Files in memory: those of `memfd_create` and of a tmpfs. They share the disk's tree, but neither its space nor its
//! faults.

use super::attributes::Volume;
use super::device::{Disk, Handle};
use super::tree::Node;
use std::path::Path;

/// The file on which an operation acts.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    Open(Handle),
    /// A name, which need not exist yet.
    Named(&'a str),
}

impl Node {
    pub(super) fn is_in_memory(&self) -> bool {
        self.attributes.volume == Volume::Memory
    }
}

impl Disk {
    pub(super) fn is_in_memory(&self, target: Target<'_>) -> bool {
        let ino = match target {
            Target::Open(handle) => self.handles.get(&handle).map(|open| open.ino),
            Target::Named(path) => Path::new(path).ancestors().find_map(|path| self.tree.lookup(path).ok()),
        };
        ino.is_some_and(|ino| self.tree.node(ino).is_in_memory())
    }
}
