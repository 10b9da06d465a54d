//! Durability: fsync of files and directories, and its faults.

use super::device::{Disk, Handle};
use super::draw::Draw;
use super::errno::Errno;
use super::ext4::Coverage;
use super::faults::Fault;
use super::memory::Target;
use super::pages::{Block, Pages};
use super::tree::{Ino, Kind};
use crate::model::random::DiskDetail;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

/// What an fsync covers, determined when it begins.
#[derive(Debug)]
pub(super) enum Scope {
    /// The dirty pages of a file.
    Pages(FileSync),
    /// The pending changes of a directory.
    Names(Vec<u64>),
    /// All unsynced files, which are kept open meanwhile, and all pending changes, with the number of the sync.
    Everything { files: Vec<Ino>, changes: Vec<u64>, id: u64 },
    /// Nothing: the fsync will return this error.
    Nothing,
}

/// An unfinished sync of one file.
#[derive(Debug)]
pub(super) struct FileSync {
    ino: Ino,
    id: u64,
    /// On ext4, the sync also commits all journal entries before this position.
    commit: Option<u64>,
}

impl Disk {
    /// Makes the content and length of a file durable, or the names in a directory (fsync). The *name* of a
    /// file is part of its directory. On ext4, a sync of a changed file also commits the journal.
    ///
    /// # Errors
    /// EBADF; EIO from a fault, after which the dirty pages are marked clean but are not durable (see
    /// [`Fault::SyncError`]). EIO also if that has happened through another handle since this one last reported it.
    pub fn sync_file(&mut self, handle: Handle, draw: &mut dyn Draw) -> io::Result<()> {
        let scope = self.begin_sync(self.opened(handle).map(|open| open.ino).ok(), &Coverage::Inode);
        self.finish_sync_file(handle, scope, draw)
    }

    /// Makes all pending changes of a directory durable, with the changes that they depend on (fsync).
    ///
    /// # Errors
    /// ENOENT, ENOTDIR; EIO from a fault, after which the changes are still pending.
    pub fn sync_dir(&mut self, path: impl AsRef<Path>, draw: &mut dyn Draw) -> io::Result<()> {
        let scope = self.begin_sync_dir(path.as_ref());
        self.finish_sync_dir(path.as_ref(), scope, draw)
    }

    /// Determines what an fsync covers.
    pub(super) fn begin_sync(&mut self, ino: Option<Ino>, coverage: &Coverage) -> Scope {
        let Some(ino) = ino else { return Scope::Nothing };
        let commit = self.ext4.as_ref().and_then(|_| self.commit_of_sync(ino, coverage));
        match &mut self.tree.node_mut(ino).kind {
            Kind::Directory(_) if self.journal.is_ordered => Scope::Names(self.journal.all()),
            Kind::Directory(directory) => Scope::Names(directory.pending.iter().copied().collect()),
            Kind::File(pages) => {
                let id = self.unfinished.number();
                pages.begin_sync(id);
                Scope::Pages(FileSync { ino, id, commit })
            }
            _ => Scope::Nothing,
        }
    }

    /// Determines what a sync of the whole disk covers.
    pub(super) fn begin_sync_everything(&mut self) -> Scope {
        let id = self.unfinished.number();
        let mut files = Vec::new();
        for (ino, node) in
            self.tree.nodes.iter_mut().filter(|(_, node)| node.in_use() && !node.is_in_memory())
        {
            if let Kind::File(pages) = &mut node.kind
                && !(pages.is_settled() && pages.syncs.is_empty())
            {
                pages.begin_sync(id);
                node.handles += 1;
                files.push(*ino);
            }
        }
        Scope::Everything { files, changes: self.journal.all(), id }
    }

    /// Completes a sync of the whole disk. It continues after an error, and returns the first.
    pub(super) fn finish_sync_everything(&mut self, scope: Scope, draw: &mut dyn Draw) -> io::Result<()> {
        let Scope::Everything { files, changes, id } = scope else { return Err(Errno::Invalid.into()) };
        let root = Rc::from("/");
        let commit = changes.last().filter(|_| self.journal.is_ordered).map(|last| last + 1);
        let mut results = Vec::new();
        for ino in files {
            let path = Rc::clone(self.tree.path(ino));
            results.push(self.sync_pages(FileSync { ino, id, commit }, &path, draw));
            self.release(ino);
        }
        results.push(self.sync_names(changes, &root, draw));
        let result: io::Result<u64> = results.into_iter().sum();
        self.recorder.note("sync_everything", &root, (0, 0), result, |count| *count).map(|_| ())
    }

    /// Determines what an fsync of a directory covers. A file is rejected, because this fsync does not hold
    /// it open.
    pub(super) fn begin_sync_dir(&mut self, path: &Path) -> Scope {
        let ino = self.tree.lookup(path).ok();
        self.begin_sync(ino.filter(|ino| self.tree.dir(*ino).is_ok()), &Coverage::Inode)
    }

    /// Abandons an unfinished fsync.
    pub(super) fn abort_sync(&mut self, scope: &Scope) {
        let mut abort = |ino: Ino, id: u64| {
            if let Ok(pages) = self.tree.file_mut(ino) {
                pages.abort_sync(id);
            }
        };
        match scope {
            Scope::Pages(sync) => abort(sync.ino, sync.id),
            Scope::Everything { files, id, .. } => {
                files.iter().for_each(|ino| abort(*ino, *id));
                files.iter().for_each(|ino| self.release(*ino));
            }
            Scope::Names(_) | Scope::Nothing => {}
        }
    }

    pub(super) fn finish_sync_file(
        &mut self,
        handle: Handle,
        scope: Scope,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        let path = self.path_of(handle);
        let result = match (self.opened(handle), scope) {
            (Err(error), _) => Err(error.into()),
            (Ok(_), Scope::Pages(sync)) => {
                let synced = self.sync_pages(sync, &path, draw);
                self.take_write_back_error(handle).and(synced)
            }
            (Ok(_), Scope::Names(changes)) => self.sync_names(changes, &path, draw),
            (Ok(_), Scope::Everything { .. } | Scope::Nothing) => Err(Errno::Invalid.into()),
        };
        self.recorder.note("sync_file", &path, (0, 0), result, |count| *count).map(|_| ())
    }

    pub(super) fn finish_sync_dir(
        &mut self,
        path: &Path,
        scope: Scope,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        let normalized = super::names::normalized(path);
        let result = match scope {
            Scope::Names(changes) => self.sync_names(changes, &normalized, draw),
            _ => Err(self.tree.lookup(path).err().unwrap_or_else(|| Errno::NotDir.into())),
        };
        self.recorder.note("sync_dir", &normalized, (0, 0), result, |count| *count).map(|_| ())
    }

    fn sync_names(&mut self, changes: Vec<u64>, path: &Rc<str>, draw: &mut dyn Draw) -> io::Result<u64> {
        if self.is_aborted() {
            return Err(Errno::ReadOnly.into());
        }
        if self.sync_fails(path, draw) {
            self.abort_journal();
            return Err(Errno::Io.into());
        }
        Ok(self.journal.settle(&mut self.tree, changes))
    }

    /// Fails with EIO if a write-back of the file has failed, and this handle has not yet reported that.
    pub(crate) fn take_write_back_error(&mut self, handle: Handle) -> io::Result<()> {
        let open = self.handles.get_mut(&handle).ok_or(Errno::BadHandle)?;
        let node = self.tree.nodes.get_mut(&open.ino).ok_or(Errno::BadHandle)?;
        if node.write_back_errors.take(&mut open.file_errors) { Err(Errno::Io.into()) } else { Ok(()) }
    }

    /// Does the same for the write-backs of all files, as `syncfs` does.
    pub(crate) fn take_write_back_error_of_disk(&mut self, handle: Handle) -> io::Result<()> {
        let open = self.handles.get_mut(&handle).ok_or(Errno::BadHandle)?;
        if self.write_back_errors.take(&mut open.disk_errors) { Err(Errno::Io.into()) } else { Ok(()) }
    }

    /// Lets `fail` mark dirty pages of a file clean. If it does, all handles of the file must hear of it.
    fn fail_write_back(&mut self, ino: Ino, fail: impl FnOnce(&mut Pages) -> bool) -> io::Result<u64> {
        if fail(self.tree.file_mut(ino)?) {
            self.tree.node_mut(ino).write_back_errors.add();
            self.write_back_errors.add();
        }
        Err(Errno::Io.into())
    }

    fn sync_fails(&mut self, path: &Rc<str>, draw: &mut dyn Draw) -> bool {
        let fails = self.fault_occurs(Fault::SyncError, Target::Named(path), path, draw);
        if fails {
            self.rely_on(self.needed_model());
        }
        fails
    }

    fn sync_pages(&mut self, sync: FileSync, path: &Rc<str>, draw: &mut dyn Draw) -> io::Result<u64> {
        let FileSync { ino, id, commit } = sync;
        if self.is_aborted() {
            self.tree.file_mut(ino)?.abort_sync(id);
            return Err(Errno::ReadOnly.into());
        }
        if self.sync_fails(path, draw) {
            return self.fail_write_back(ino, |pages| pages.fail_sync(id));
        }
        if let Some(position) = commit {
            self.commit_before(position);
        }
        self.write_blocks(ino, path, draw, |pages, lands| pages.finish_sync(id, lands))
    }

    /// Makes the blocks of a range durable, and leaves the other dirty blocks of the file as they are.
    pub(super) fn sync_range(
        &mut self,
        handle: Handle,
        range: Range<u64>,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        let path = self.path_of(handle);
        let ino = self.opened(handle)?.ino;
        let result = if self.is_aborted() {
            Err(Errno::ReadOnly.into())
        } else if self.sync_fails(&path, draw) {
            self.fail_write_back(ino, |pages| pages.fail_range(&range))
        } else {
            if self.ext4.is_some()
                && let Some(position) = self.commit_of_sync(ino, &Coverage::Data(range.clone()))
            {
                self.commit_before(position);
            }
            self.write_blocks(ino, &path, draw, |pages, lands| pages.sync_range(&range, lands))
        };
        let result = self.take_write_back_error(handle).and(result);
        self.recorder
            .note("sync_file", &path, (range.start, range.end - range.start), result, |count| *count)
            .map(|_| ())
    }

    /// Calls `write` with a file, and with a function that decides whether a block reaches its place on the platter.
    fn write_blocks(
        &mut self,
        ino: Ino,
        path: &Rc<str>,
        draw: &mut dyn Draw,
        write: impl FnOnce(&mut Pages, &mut dyn FnMut(u64, &Block) -> bool) -> u64,
    ) -> io::Result<u64> {
        let Disk { tree, faults, recorder, .. } = self;
        let mut misdirected = Vec::new();
        let count = write(tree.file_mut(ino)?, &mut |index, block| {
            for fault in [Fault::LostWrite, Fault::MisdirectedWrite] {
                if faults.strike(fault, path, draw) {
                    recorder.fault(fault, path);
                    if fault == Fault::MisdirectedWrite {
                        misdirected.push((index, Rc::clone(block)));
                    }
                    return false;
                }
            }
            true
        });
        for (index, block) in misdirected {
            self.misdirect((ino, index), block, draw);
        }
        Ok(count)
    }

    /// Writes a block over another, random one. If there is no other, the block is lost.
    fn misdirect(&mut self, home: (Ino, u64), block: Rc<Vec<u8>>, draw: &mut dyn Draw) {
        let stored = |(ino, node): (&Ino, &super::tree::Node)| {
            let Kind::File(pages) = &node.kind else { return Vec::new() };
            pages.on_platter().map(|index| (*ino, index)).collect()
        };
        let mut others: Vec<(Ino, u64)> = self.tree.nodes.iter().flat_map(stored).collect();
        others.retain(|place| *place != home);
        if !others.is_empty() {
            let (ino, index) = others
                [super::pages::to_usize(draw.below(DiskDetail::MisdirectedTo.name(), others.len() as u64))];
            if let Ok(pages) = self.tree.file_mut(ino) {
                pages.overwrite_block(index, block);
            }
        }
    }
}
