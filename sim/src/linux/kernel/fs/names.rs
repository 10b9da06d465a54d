//! The calls that create, move and remove names.

use std::rc::Weak;

use super::disks::{self, with_disk_of};
use super::inode_file::Backing;
use super::overlay::{change_attributes, touch};
use super::path::Last;
use super::place::{Entry, Place, basename, decode, encode, is_within, parent, trimmed};
use crate::linux::kernel::abi::{CStrPtr, DirFd, Flags, Ptr};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Failure, Result, absent, ensure, errno};
use crate::model::disk::{Attributes, Change, Done, FileType, Request};

impl Caller<'_> {
    /// Returns the attributes of a new entry of a directory. `mode` includes its type.
    pub(super) fn attributes_in(&self, directory: &Place, mode: u32) -> Attributes {
        let inherited = directory.status.permissions() & libc::S_ISGID;
        let mut attributes = self.new_attributes(match mode & libc::S_IFMT {
            libc::S_IFLNK => 0o777,
            libc::S_IFDIR => mode & !self.process.fs.umask.get() | inherited,
            _ => mode & !self.process.fs.umask.get(),
        });
        attributes.volume = directory.status.attributes.volume;
        if inherited != 0 {
            attributes.gid = directory.status.attributes.gid;
        }
        attributes
    }

    /// Carries out a request that creates an inode at a vacant place.
    pub(super) async fn create(&self, place: &Place, mode: u32, request: Request) -> Result<Done> {
        let directory = self.writable_parent(place)?;
        let attributes = self.attributes_in(&directory, mode).into();
        let done = disks::request(Request::Create { request: request.into(), attributes }).await?;
        self.entry_changed(&directory, place, libc::IN_CREATE, mode & libc::S_IFMT == libc::S_IFDIR, 0)?;
        Ok(done)
    }

    /// Renews the times of a directory whose entry has changed, and tells its watchers.
    fn entry_changed(
        &self,
        directory: &Place,
        entry: &Place,
        event: u32,
        is_directory: bool,
        cookie: u32,
    ) -> Result<()> {
        let mask = event | if is_directory { libc::IN_ISDIR } else { 0 };
        self.kernel.files.watches.report(directory.status.id(), mask, basename(&entry.path), cookie);
        touch(self.kernel.files.copy_up(directory)?)
    }

    /// Returns a place at which nothing is yet, for anything but a directory.
    fn vacant(&self, dirfd: DirFd, path: &str) -> Result<Place> {
        let place = self.walk_to_create(dirfd, trimmed(path), Last::Keep)?;
        ensure(!place.exists(), libc::EEXIST)?;
        ensure(!path.ends_with('/'), libc::ENOENT).map(|()| place)
    }

    pub(in crate::linux::kernel) async fn mkdirat(&self, dirfd: DirFd, path: CStrPtr, mode: u32) -> Result {
        let path = self.path(path)?;
        // A linked process starts in `/`, where host directories are not listed. The process may
        // therefore create its own directory with a name such as `etc`.
        if self.process.is_linked()
            && !path.starts_with('/')
            && let Ok(place) = self.walk(dirfd, &path, Last::Keep)
            && matches!(place.entry, Entry::Lower(_))
            && place.is_directory()
            && parent(&place.path) == "/"
        {
            return self.kernel.files.copy_up(&place).map(|_| 0);
        }
        let place = self.after_look_up(&path, self.vacant(dirfd, trimmed(&path))).await?;
        let request = Request::Change(Change::CreateDir(place.path.clone().into()));
        self.create(&place, libc::S_IFDIR | mode & 0o1777, request).await.map(|_| 0)
    }

    pub(in crate::linux::kernel) async fn mknodat(&self, dirfd: DirFd, path: CStrPtr, mode: u32) -> Result {
        self.make_node(&self.vacant(dirfd, &self.path(path)?)?, mode).await
    }

    async fn make_node(&self, place: &Place, mode: u32) -> Result {
        let file_type = match mode & libc::S_IFMT {
            0 | libc::S_IFREG => {
                return self.create_file(place, Flags(libc::O_EXCL | libc::O_PATH), mode).await.map(|_| 0);
            }
            libc::S_IFIFO if self.parent_of(place)?.status.disk.is_some() => {
                return absent("a FIFO on a shared volume", libc::EPERM);
            }
            libc::S_IFIFO => FileType::Fifo,
            libc::S_IFSOCK => FileType::Socket,
            libc::S_IFCHR | libc::S_IFBLK if self.process.is_capable(Capability::Mknod) => {
                return absent("mknod of a device", libc::EPERM);
            }
            libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return errno(libc::EPERM),
            _ => return errno(libc::EINVAL),
        };
        self.create(place, mode, Request::MakeNode { path: place.path.clone().into(), file_type })
            .await
            .map(|_| 0)
    }

    /// Creates the file of a Unix socket, and returns its number on the disk.
    pub(in crate::linux::kernel) async fn create_socket_file(&self, path: &[u8]) -> Result<u64> {
        let in_use = |failure| {
            if failure == Failure::Errno(libc::EEXIST) { Failure::Errno(libc::EADDRINUSE) } else { failure }
        };
        let place = self.vacant(DirFd::CWD, &encode(path)).map_err(in_use)?;
        self.make_node(&place, libc::S_IFSOCK | 0o777).await.map_err(in_use)?;
        disks::number_at(&place.path)
    }

    /// Returns the inode number of a Unix socket file, after checking that the caller may connect.
    pub(in crate::linux::kernel) fn socket_file(&self, path: &[u8]) -> Result<u64> {
        let place = self.find(DirFd::CWD, &encode(path), Last::Follow)?;
        self.check_access(&place.status, libc::W_OK)?;
        match place.entry {
            Entry::Disk(number) if place.status.file_type == libc::S_IFSOCK => Ok(number),
            _ => errno(libc::ECONNREFUSED),
        }
    }

    pub(in crate::linux::kernel) async fn symlinkat(
        &self,
        target: CStrPtr,
        dirfd: DirFd,
        path: CStrPtr,
    ) -> Result {
        let target = self.path(target)?;
        ensure(!target.is_empty(), libc::ENOENT)?;
        let place = self.vacant(dirfd, &self.path(path)?)?;
        self.create(&place, libc::S_IFLNK, Request::Symlink { target, path: place.path.clone().into() })
            .await
            .map(|_| 0)
    }

    pub(in crate::linux::kernel) async fn linkat(
        &self,
        from_dirfd: DirFd,
        from: CStrPtr,
        dirfd: DirFd,
        to: CStrPtr,
        flags: Flags,
    ) -> Result {
        flags.allow(libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH)?;
        let keeps_link = if flags.has(libc::AT_SYMLINK_FOLLOW) { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
        let from = self.resolve(from_dirfd, from, Flags(flags.0 | keeps_link))?;
        let place = self.vacant(dirfd, &self.path(to)?)?;
        let (directory, files) = (self.writable_parent(&place)?, &self.kernel.files);
        ensure(from.status.has_storage_of(&directory.status), libc::EXDEV)?;
        ensure(!from.is_directory(), libc::EPERM)?;
        let (number, to) = (files.detach_from_lower(&from)?, place.path.clone().into());
        if from.status.links > 0 {
            disks::request(Request::HardLink { from: from.path.into(), to }).await?;
        } else if from.status.attributes.is_linkable
            && let Backing::Disk(file) = Backing::of_inode(files, number)?
        {
            disks::request(Request::LinkUnnamed { handle: file.handle, to }).await?;
        } else {
            return errno(libc::ENOENT);
        }
        change_attributes(number, |it| it.is_linkable = false)?;
        files.watches.report(from.status.id(), libc::IN_ATTRIB, "", 0);
        self.entry_changed(&directory, &place, libc::IN_CREATE, false, 0).map(|()| 0)
    }

    pub(in crate::linux::kernel) fn readlinkat(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        out: Ptr<u8>,
        size: i32,
    ) -> Result {
        self.only_on_node()?;
        ensure(size > 0, libc::EINVAL)?;
        let flags = Flags(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW);
        let link = self.resolve(dirfd, path, flags)?;
        ensure(link.is_symlink() || !self.is_empty_path(path, flags)?, libc::ENOENT)?;
        let mut target = decode(&self.link_target(&link)?);
        target.truncate(size as usize);
        self.memory.put_array(out, &target).map(|()| target.len() as i64)
    }

    /// Returns what has the last name of a path, which is not followed even before a slash.
    fn named(&self, dirfd: DirFd, path: &str) -> Result<Place> {
        let place = self.walk(dirfd, trimmed(path), Last::Keep)?.existing()?;
        ensure(trimmed(path) == path || place.is_directory(), libc::ENOTDIR).map(|()| place)
    }

    /// Notes that the inode with this number on the disk has lost its name at a place.
    fn unlinked(&self, place: &Place, number: u64) -> Result<()> {
        let (files, id) = (&self.kernel.files, place.status.id());
        files
            .descriptions(id)
            .iter()
            .filter_map(|file| file.inode())
            .for_each(|file| file.unlinked(&place.path));
        if with_disk_of(number, |disk| disk.inode(number))?.is_none_or(|inode| inode.links == 0) {
            files.notify_deleted(id);
        }
        change_attributes(number, |_| {})
    }

    pub(in crate::linux::kernel) async fn unlinkat(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        flags: Flags,
    ) -> Result {
        let (path, files) = (self.path(path)?, &self.kernel.files);
        flags.allow(libc::AT_REMOVEDIR)?;
        let place = self.after_look_up(&path, self.named(dirfd, &path)).await?;
        let is_rmdir = flags.has(libc::AT_REMOVEDIR);
        match basename(&path) {
            "" | "." | ".." if !is_rmdir => return errno(libc::EISDIR),
            "." => return errno(libc::EINVAL),
            ".." => return errno(libc::ENOTEMPTY),
            _ => {}
        }
        let directory = self.writable_parent(&place)?;
        ensure(place.is_directory() == is_rmdir, if is_rmdir { libc::ENOTDIR } else { libc::EISDIR })?;
        let number = files.detach_from_lower(&place)?;
        if is_rmdir {
            files.check_empty(&place)?;
            disks::change(Change::RemoveDir(place.path.clone().into())).await?;
        } else {
            disks::change(Change::RemoveFile(place.path.clone().into())).await?;
            files.watches.report(place.status.id(), libc::IN_ATTRIB, "", 0);
        }
        self.unlinked(&place, number)?;
        self.entry_changed(&directory, &place, libc::IN_DELETE, is_rmdir, 0).map(|()| 0)
    }

    pub(in crate::linux::kernel) async fn renameat2(
        &self,
        from_dirfd: DirFd,
        from: CStrPtr,
        dirfd: DirFd,
        to: CStrPtr,
        flags: u32,
    ) -> Result {
        let (from_path, to_path) = (self.path(from)?, self.path(to)?);
        if flags & libc::RENAME_WHITEOUT != 0 {
            return absent("renameat2 with RENAME_WHITEOUT", libc::EINVAL);
        }
        ensure([0, libc::RENAME_NOREPLACE, libc::RENAME_EXCHANGE].contains(&flags), libc::EINVAL)?;
        // Both directories are searched before either name.
        self.walk(from_dirfd, trimmed(&from_path), Last::Keep)?;
        let to = self.walk_to_create(dirfd, trimmed(&to_path), Last::Keep)?;
        ensure(
            [&from_path, &to_path].iter().all(|path| !matches!(basename(path), "" | "." | "..")),
            libc::EBUSY,
        )?;
        let from = self.named(from_dirfd, &from_path)?;
        ensure(from.status.has_storage_of(&self.parent_of(&to)?.status), libc::EXDEV)?;
        ensure(!(flags == libc::RENAME_NOREPLACE && to.exists()), libc::EEXIST)?;
        let exchanges = flags == libc::RENAME_EXCHANGE;
        if exchanges {
            ensure(to.exists(), libc::ENOENT)?;
        } else {
            ensure(from.is_directory() || !to_path.ends_with('/'), libc::ENOTDIR)?;
            ensure(from.path == to.path || !is_within(&from.path, &to.path), libc::ENOTEMPTY)?;
        }
        if from.status.ino == to.status.ino {
            Ok(0)
        } else {
            Box::pin(self.rename(&from, &to, exchanges)).await
        }
    }

    async fn rename(&self, from: &Place, to: &Place, exchanges: bool) -> Result {
        let files = &self.kernel.files;
        let (old_directory, new_directory) = (self.writable_parent(from)?, self.writable_parent(to)?);
        // Its entry `..` changes.
        if from.is_directory() && old_directory.path != new_directory.path {
            self.check_access(&from.status, libc::W_OK)?;
        }
        let number = files.detach_from_lower(from)?;
        let other = to.exists().then(|| files.detach_from_lower(to)).transpose()?;
        if exchanges {
            disks::request(Request::Exchange {
                one: from.path.clone().into(),
                other: to.path.clone().into(),
            })
            .await?;
        } else {
            if from.is_directory() && to.is_directory() {
                files.check_empty(to)?;
            }
            disks::change(Change::Rename(from.path.clone().into(), to.path.clone().into())).await?;
        }
        let moved = |from: &Place, to: &Place, [old, new]: [&Place; 2], number| {
            let cookie = files.next_serial() as u32;
            self.entry_changed(old, from, libc::IN_MOVED_FROM, from.is_directory(), cookie)?;
            self.entry_changed(new, to, libc::IN_MOVED_TO, from.is_directory(), cookie)?;
            if to.exists() && !exchanges {
                files.watches.report(
                    to.status.id(),
                    libc::IN_ATTRIB | if to.is_directory() { libc::IN_ISDIR } else { 0 },
                    "",
                    0,
                );
            }
            files.watches.report(from.status.id(), libc::IN_MOVE_SELF, "", 0);
            change_attributes(number, |_| {})
        };
        moved(from, to, [&old_directory, &new_directory], number)?;
        match other {
            Some(other) if exchanges => moved(to, from, [&new_directory, &old_directory], other)?,
            Some(other) => self.unlinked(to, other)?,
            None => {}
        }
        for file in
            files.open.borrow().values().filter_map(Weak::upgrade).filter(|it| it.node == self.process.node)
        {
            if let Some(file) = file.inode()
                && !file.renamed(&from.path, &to.path)
                && exchanges
            {
                file.renamed(&to.path, &from.path);
            }
        }
        Ok(0)
    }
}
