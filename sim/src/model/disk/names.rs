//! Operations on names. They change the cached tree at once, and the platter when their directory is synced.

use super::device::{Disk, Handle, Open};
use super::draw::Draw;
use super::errno::Errno;
use super::faults::Fault;
use super::journal::Renaming;
use super::memory::Target;
use super::options::{DirEntry, Metadata, OpenOptions};
use super::pages::Pages;
use super::tree::{Directory, Ino, Kind, Place};
use std::io;
use std::path::Path;
use std::rc::Rc;

impl Disk {
    /// Opens a file, or a directory in order to sync it. A handle to any other node only keeps it in existence.
    ///
    /// # Errors
    /// ENOENT, EEXIST, ENOTDIR, EISDIR, EINVAL; EIO from a fault.
    pub fn open(
        &mut self,
        path: impl AsRef<Path>,
        options: &OpenOptions,
        draw: &mut dyn Draw,
    ) -> io::Result<Handle> {
        let normalized = normalized(path.as_ref());
        let result = self.open_inner(path.as_ref(), &normalized, options, draw);
        self.recorder.note("open", &normalized, (0, 0), result, |handle| handle.0)
    }

    fn open_inner(
        &mut self,
        path: &Path,
        normalized: &Rc<str>,
        options: &OpenOptions,
        draw: &mut dyn Draw,
    ) -> io::Result<Handle> {
        options.check()?;
        let slot = self.tree.slot(path)?;
        let found = match &slot {
            Some(place) => self.tree.at(place)?,
            None => Some(super::tree::ROOT),
        };
        let ino = match (found, slot) {
            (Some(_), _) if options.create_new => return Err(Errno::Exists.into()),
            (Some(ino), _) => {
                if self.tree.node(ino).is_dir() && (options.writes() || options.create) {
                    return Err(Errno::IsDir.into());
                }
                if options.truncate && !matches!(self.tree.file(ino), Err(Errno::Invalid)) {
                    self.check_metadata(normalized, draw)?;
                    self.resize(ino, 0)?;
                    self.recorder.detail(|| "truncated".into());
                }
                ino
            }
            (None, Some(place)) if options.create || options.create_new => {
                self.check_metadata(normalized, draw)?;
                let pages = Pages::new(u64::from(self.config.block_size));
                self.recorder.detail(|| "created".into());
                self.make(place, Kind::File(pages))?
            }
            _ => return Err(Errno::NoEntry.into()),
        };
        Ok(self.new_handle(ino, options))
    }

    pub(super) fn new_handle(&mut self, ino: Ino, options: &OpenOptions) -> Handle {
        let node = self.tree.node_mut(ino);
        node.handles += 1;
        let (file_errors, disk_errors) = (node.write_back_errors.cursor(), self.write_back_errors.cursor());
        let handle = Handle(self.next_handle);
        self.next_handle += 1;
        self.handles.insert(
            handle,
            Open {
                ino,
                options: options.clone(),
                busy: 0,
                closing: false,
                has_error: false,
                file_errors,
                disk_errors,
            },
        );
        handle
    }

    /// Closes a file. Has no effect if the handle is invalid.
    pub fn close(&mut self, handle: Handle) {
        let Some(open) = self.handles.get_mut(&handle) else { return };
        open.closing = true;
        if open.busy == 0 {
            let ino = open.ino;
            self.handles.remove(&handle);
            self.release(ino);
        }
    }

    /// Ends one use of an open node.
    pub(super) fn release(&mut self, ino: Ino) {
        if self.ext4.is_some() {
            self.before_close(ino);
        }
        self.tree.node_mut(ino).handles -= 1;
        self.release_space(ino);
    }

    /// Creates a directory.
    ///
    /// # Errors
    /// EEXIST, ENOENT (no parent), ENOTDIR, ENOSPC; EIO from a fault.
    pub fn create_dir(&mut self, path: impl AsRef<Path>, draw: &mut dyn Draw) -> io::Result<()> {
        self.named("create_dir", path.as_ref(), draw, |disk| {
            let place = disk.vacant_entry(path.as_ref())?;
            disk.make(place, Kind::Directory(Directory::default()))?;
            Ok(())
        })
    }

    /// Removes a name of a file. Handles to it remain valid.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR, EISDIR; EIO from a fault.
    pub fn remove_file(&mut self, path: impl AsRef<Path>, draw: &mut dyn Draw) -> io::Result<()> {
        self.named("remove_file", path.as_ref(), draw, |disk| {
            let place = disk.tree.slot(path.as_ref())?.ok_or(Errno::IsDir)?;
            let ino = disk.tree.at(&place)?.ok_or(Errno::NoEntry)?;
            if disk.tree.node(ino).is_dir() {
                return Err(Errno::IsDir.into());
            }
            disk.remove(place, ino, Vec::new());
            Ok(())
        })
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR, ENOTEMPTY, EINVAL (the root); EIO from a fault.
    pub fn remove_dir(&mut self, path: impl AsRef<Path>, draw: &mut dyn Draw) -> io::Result<()> {
        self.named("remove_dir", path.as_ref(), draw, |disk| {
            let place = disk.tree.slot(path.as_ref())?.ok_or(Errno::Invalid)?;
            let ino = disk.tree.at(&place)?.ok_or(Errno::NoEntry)?;
            let needs = disk.emptied(ino)?;
            disk.remove(place, ino, needs);
            Ok(())
        })
    }

    /// Moves a file or directory. A file replaces a file at the new place, a directory replaces an empty
    /// directory.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL (the root, or into itself); EIO from a fault.
    pub fn rename(
        &mut self,
        from: impl AsRef<Path>,
        to: impl AsRef<Path>,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        let (from, to) = (from.as_ref(), to.as_ref());
        let result = self.named("rename", from, draw, |disk| disk.rename_inner(from, to));
        self.recorder.note("rename_to", &normalized(to), (0, 0), result, |()| 0)
    }

    fn rename_inner(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let ino = self.tree.lookup(from)?;
        let new = self.tree.slot(to)?.ok_or(Errno::Invalid)?;
        let old = self.tree.slot(from)?.ok_or(Errno::Invalid)?;
        let mut needs = self.moving(ino, &old, &new)?;
        let target = self.tree.at(&new)?;
        if target == Some(ino) {
            return Ok(());
        }
        if let Some(target) = target {
            match (self.tree.node(ino).is_dir(), self.tree.node(target).is_dir()) {
                (false, true) => return Err(Errno::IsDir.into()),
                (true, false) => return Err(Errno::NotDir.into()),
                (true, true) => needs.extend(self.emptied(target)?),
                (false, false) => self.write_back_renamed(ino),
            }
            self.tree.detach(&new, target);
            needs.extend(self.journal.linkings(&self.tree, target));
        }
        self.tree.detach(&old, ino);
        self.tree.attach(&new, ino);
        let leaves = Renaming { place: old, before: Some(ino), after: None };
        let arrives = Renaming { place: new, before: target, after: Some(ino) };
        self.journal.record(&mut self.tree, vec![leaves, arrives], needs);
        if let Some(target) = target {
            self.release_space(target);
        }
        Ok(())
    }

    /// Returns the pending changes on which a move depends. A directory cannot move into itself.
    pub(super) fn moving(&self, ino: Ino, old: &Place, new: &Place) -> Result<Vec<u64>, Errno> {
        if self.tree.upward(new.dir).any(|above| above == ino) {
            return Err(Errno::Invalid);
        }
        Ok(if new.dir == old.dir { Vec::new() } else { self.journal.namings(&self.tree, new.dir) })
    }

    /// Returns the names in a directory, sorted.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR; EIO from a fault.
    pub fn read_dir(&mut self, path: impl AsRef<Path>, draw: &mut dyn Draw) -> io::Result<Vec<DirEntry>> {
        let normalized = normalized(path.as_ref());
        let result = if self.fault_occurs(Fault::ReadError, Target::Named(&normalized), &normalized, draw) {
            Err(Errno::Io.into())
        } else {
            self.list(path.as_ref())
        };
        self.recorder.note("read_dir", &normalized, (0, 0), result, |entries| entries.len() as u64)
    }

    /// Returns the names in a directory, without an event or a fault.
    pub(crate) fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let names = &self.tree.dir(self.tree.lookup(path)?)?.names;
        let entry = |(name, ino): (&Rc<str>, &Ino)| DirEntry {
            name: name.to_string(),
            is_dir: self.tree.node(*ino).is_dir(),
        };
        Ok(names.iter().map(entry).collect())
    }

    /// Returns the length and type.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR.
    pub fn metadata(&self, path: impl AsRef<Path>) -> io::Result<Metadata> {
        Ok(self.metadata_of(self.tree.lookup(path.as_ref())?))
    }

    /// Returns the inode number at a path. A rename keeps it.
    pub(crate) fn number(&self, path: impl AsRef<Path>) -> io::Result<u64> {
        self.tree.lookup(path.as_ref()).map(|ino| ino.0)
    }

    /// Returns the inode number of an open file.
    pub(crate) fn number_of_open(&self, handle: Handle) -> io::Result<u64> {
        Ok(self.opened(handle).map(|open| open.ino.0)?)
    }

    pub(super) fn metadata_of(&self, ino: Ino) -> Metadata {
        let node = self.tree.node(ino);
        Metadata { len: node.length(), is_dir: node.is_dir() }
    }

    /// Carries out a directory change that can fail by [`Fault::WriteError`], and records it as `op`.
    pub(super) fn named(
        &mut self,
        op: &'static str,
        path: &Path,
        draw: &mut dyn Draw,
        change: impl FnOnce(&mut Disk) -> io::Result<()>,
    ) -> io::Result<()> {
        let normalized = normalized(path);
        let result = self.check_metadata(&normalized, draw).and_then(|()| change(self));
        self.recorder.note(op, &normalized, (0, 0), result, |()| 0)
    }

    fn check_metadata(&mut self, path: &Rc<str>, draw: &mut dyn Draw) -> io::Result<()> {
        self.check_name_writable(path)?;
        if self.fault_occurs(Fault::WriteError, Target::Named(path), path, draw) {
            Err(Errno::Io.into())
        } else {
            Ok(())
        }
    }

    /// Returns the place for a new name.
    pub(super) fn vacant_entry(&self, path: &Path) -> io::Result<Place> {
        let place = self.tree.slot(path)?.ok_or(Errno::Exists)?;
        if self.tree.at(&place)?.is_some() { Err(Errno::Exists.into()) } else { Ok(place) }
    }

    pub(super) fn make(&mut self, place: Place, kind: Kind) -> Result<Ino, Errno> {
        self.check_space_for(&kind, place.dir)?;
        let ino = self.tree.make(kind);
        self.tree.attach(&place, ino);
        let appears = Renaming { place, before: None, after: Some(ino) };
        self.journal.record(&mut self.tree, vec![appears], Vec::new());
        self.account(ino);
        Ok(ino)
    }

    fn remove(&mut self, place: Place, ino: Ino, mut needs: Vec<u64>) {
        self.tree.detach(&place, ino);
        needs.extend(self.journal.linkings(&self.tree, ino));
        let vanishes = Renaming { place, before: Some(ino), after: None };
        self.journal.record(&mut self.tree, vec![vanishes], needs);
        self.release_space(ino);
    }

    /// Returns the pending changes by which a directory became empty.
    fn emptied(&self, ino: Ino) -> Result<Vec<u64>, Errno> {
        let directory = self.tree.dir(ino)?;
        if directory.names.is_empty() {
            Ok(directory.pending.iter().copied().collect())
        } else {
            Err(Errno::NotEmpty)
        }
    }

    /// Frees an inode's space and drops its unsynced data, if it has no links or open handles left.
    /// On ext4 the data is kept until the removal is committed.
    pub(super) fn release_space(&mut self, ino: Ino) {
        if !self.tree.node(ino).in_use() {
            self.account(ino);
            let mut retained = 0;
            if let Ok(pages) = self.tree.file_mut(ino) {
                match self.ext4 {
                    Some(_) => retained = pages.dirty.len(),
                    None => pages.discard(),
                }
            }
            self.tree.remove_unreferenced(ino);
            self.retain_blocks(retained);
        }
    }
}

/// Returns a path in the form used in events and fault rules: absolute, without `.` and `..`.
pub(crate) fn normalized(path: &Path) -> Rc<str> {
    match super::tree::normal_form(path) {
        Ok(names) => Rc::from(["/", &names].concat()),
        Err(_) => Rc::from(path.to_string_lossy()),
    }
}
