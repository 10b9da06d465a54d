//! Hard links, symbolic links, sockets and FIFOs, and the exchange of two names.

use super::device::{Disk, Handle};
use super::draw::Draw;
use super::errno::Errno;
use super::inode::FileType;
use super::journal::Renaming;
use super::names::normalized;
use super::tree::Kind;
use std::io;
use std::path::Path;
use std::rc::Rc;

impl Disk {
    /// Gives a node that is not a directory another name.
    pub(super) fn hard_link(&mut self, from: &Path, to: &Path, draw: &mut dyn Draw) -> io::Result<()> {
        let result = self.named("hard_link", to, draw, |disk| {
            let ino = disk.tree.lookup(from)?;
            let place = disk.vacant_entry(to)?;
            if disk.tree.node(ino).is_dir() {
                return Err(Errno::NotPermitted.into());
            }
            let needs = disk.tree.slot(from)?.and_then(|source| disk.journal.naming(&source));
            disk.tree.attach(&place, ino);
            let appears = Renaming { place, before: None, after: Some(ino) };
            disk.journal.record(&mut disk.tree, vec![appears], Vec::from_iter(needs));
            Ok(())
        });
        self.recorder.note("hard_link_from", &normalized(from), (0, 0), result, |()| 0)
    }

    /// Gives an open file its first name.
    pub(super) fn link_unnamed(&mut self, handle: Handle, to: &Path, draw: &mut dyn Draw) -> io::Result<()> {
        self.named("hard_link", to, draw, |disk| {
            let ino = disk.opened(handle)?.ino;
            let place = disk.vacant_entry(to)?;
            disk.tree.attach(&place, ino);
            let appears = Renaming { place, before: None, after: Some(ino) };
            disk.journal.record(&mut disk.tree, vec![appears], Vec::new());
            Ok(())
        })
    }

    /// Creates a symbolic link. Its target is durable with its name.
    pub(super) fn symlink(&mut self, target: &str, path: &Path, draw: &mut dyn Draw) -> io::Result<()> {
        self.named("symlink", path, draw, |disk| {
            if target.is_empty() {
                return Err(Errno::NoEntry.into());
            }
            let place = disk.vacant_entry(path)?;
            disk.make(place, Kind::Symlink(Rc::from(target)))?;
            Ok(())
        })
    }

    /// Creates a socket or a FIFO.
    pub(super) fn make_node(
        &mut self,
        path: &Path,
        file_type: FileType,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        self.named("make_node", path, draw, |disk| {
            let kind = match file_type {
                FileType::Socket => Kind::Socket,
                FileType::Fifo => Kind::Fifo,
                FileType::Regular | FileType::Directory | FileType::Symlink => {
                    return Err(Errno::Invalid.into());
                }
            };
            let place = disk.vacant_entry(path)?;
            disk.make(place, kind)?;
            Ok(())
        })
    }

    /// Swaps the nodes of two names, of any types, in one change.
    pub(super) fn exchange(&mut self, one: &Path, other: &Path, draw: &mut dyn Draw) -> io::Result<()> {
        let result = self.named("exchange", one, draw, |disk| {
            let (first, second) = (disk.tree.lookup(one)?, disk.tree.lookup(other)?);
            let here = disk.tree.slot(one)?.ok_or(Errno::Invalid)?;
            let there = disk.tree.slot(other)?.ok_or(Errno::Invalid)?;
            if first == second {
                return Ok(());
            }
            let needs = [disk.moving(first, &here, &there)?, disk.moving(second, &there, &here)?].concat();
            disk.tree.detach(&here, first);
            disk.tree.detach(&there, second);
            disk.tree.attach(&there, first);
            disk.tree.attach(&here, second);
            let names = vec![
                Renaming { place: here, before: Some(first), after: Some(second) },
                Renaming { place: there, before: Some(second), after: Some(first) },
            ];
            disk.journal.record(&mut disk.tree, names, needs);
            Ok(())
        });
        self.recorder.note("exchange_with", &normalized(other), (0, 0), result, |()| 0)
    }
}
