//! Opening files.

use std::ffi::c_int;
use std::rc::{Rc, Weak};

use super::inode_file::{Backing, LowerFile, disk_options};
use super::lower::Content;
use super::path::Last;
use super::place::{Entry, Place, join};
use super::{Device, InodeFile, PseudoFile, disks};
use crate::linux::kernel::abi::{CStrPtr, DirFd, Flags, Ptr, c_struct};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Failure, Result, ensure, errno};
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::pipe::Channel;
use crate::model::disk::{Attributes, Change, Done, Request};

/// Linux's own value of `O_LARGEFILE`, which glibc defines as 0.
const LARGE_FILE: c_int = if cfg!(target_arch = "x86_64") { 0o100_000 } else { 0o400_000 };
/// `O_TMPFILE` without `O_DIRECTORY`.
const UNNAMED: c_int = libc::O_TMPFILE & !libc::O_DIRECTORY;
/// The flags that count together with `O_PATH`.
const FOR_PATH: c_int = libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW | libc::O_CLOEXEC;
/// The flags that an open file does not keep.
const FOR_OPENING: c_int = libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC | libc::O_CLOEXEC | libc::O_NOCTTY;
const FOR_TRANSFERS: c_int =
    libc::O_APPEND | libc::O_NONBLOCK | libc::O_SYNC | libc::O_DIRECT | libc::O_NOATIME | libc::O_ASYNC;
/// `open` ignores other flags.
const VALID: c_int = libc::O_ACCMODE | FOR_PATH | FOR_OPENING | FOR_TRANSFERS | UNNAMED | LARGE_FILE;

c_struct! {
    pub(in crate::linux::kernel) struct OpenHow { flags: u64, mode: u64, resolve: u64 }
}

/// Returns the flags that an open file keeps.
pub(super) fn status_flags(flags: Flags) -> c_int {
    flags.0 & !FOR_OPENING | if flags.has(libc::O_PATH) { 0 } else { LARGE_FILE }
}

/// Returns whether a file is opened in order to change it.
pub(super) fn changes(flags: Flags) -> bool {
    flags.has(libc::O_ACCMODE | libc::O_TRUNC)
}

impl Caller<'_> {
    pub(in crate::linux::kernel) async fn openat(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        flags: Flags,
        mode: u32,
    ) -> Result {
        if self.process.is_test() {
            let is_random =
                [&b"/dev/urandom"[..], b"/dev/random"].contains(&&*self.memory.text(path.address(), 4096)?);
            let random =
                is_random.then(|| File::new(Kind::Device(Device::Urandom), flags.0 & libc::O_ACCMODE));
            return self.open(random.ok_or(Failure::Native)?, flags.has(libc::O_CLOEXEC));
        }
        let flags = Flags(flags.0 & if flags.has(libc::O_PATH) { FOR_PATH } else { VALID });
        Box::pin(self.open_path(dirfd, path, flags, mode, 0)).await
    }

    pub(in crate::linux::kernel) async fn openat2(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        how: Ptr<OpenHow>,
        size: usize,
    ) -> Result {
        const SCOPED: u64 = libc::RESOLVE_BENEATH | libc::RESOLVE_IN_ROOT;
        // The guard of the test's real files knows only `openat`.
        ensure(!self.process.is_test(), libc::ENOSYS)?;
        let Some(extension) = size.checked_sub(size_of::<OpenHow>()) else { return errno(libc::EINVAL) };
        ensure(
            size <= 4096 && self.memory.bytes(how.at(1).cast(), extension)?.iter().all(|byte| *byte == 0),
            libc::E2BIG,
        )?;
        let OpenHow { flags, mode, resolve } = self.memory.get(how)?;
        let flags = Flags(flags.try_into().unwrap_or(-1));
        flags.allow(if flags.has(libc::O_PATH) { FOR_PATH } else { VALID })?;
        ensure(mode <= if flags.has(libc::O_CREAT | UNNAMED) { 0o7777 } else { 0 }, libc::EINVAL)?;
        ensure(resolve < 2 * libc::RESOLVE_CACHED && resolve & SCOPED != SCOPED, libc::EINVAL)?;
        ensure(resolve & libc::RESOLVE_CACHED == 0, libc::EAGAIN)?;
        Box::pin(self.open_path(dirfd, path, flags, mode as u32, resolve)).await
    }

    async fn open_path(&self, dirfd: DirFd, path: CStrPtr, flags: Flags, mode: u32, resolve: u64) -> Result {
        ensure(!flags.has_all(libc::O_CREAT | libc::O_DIRECTORY), libc::EINVAL)?;
        ensure(
            !flags.has(UNNAMED) || (flags.has(libc::O_DIRECTORY) && flags.has(libc::O_ACCMODE)),
            libc::EINVAL,
        )?;
        self.process.free_fd(0)?;
        let path = self.path(path)?;
        let creates = flags.has(libc::O_CREAT);
        let is_exclusive = creates && flags.has(libc::O_EXCL);
        let follows = !flags.has(libc::O_NOFOLLOW) && !is_exclusive;
        let last = match follows {
            _ if creates && (follows || path.ends_with('/')) => Last::Create,
            true => Last::Follow,
            false => Last::Keep,
        };
        let found = match resolve {
            0 if creates => self.walk_to_create(dirfd, &path, last),
            0 => self.find(dirfd, &path, last),
            _ => self.walk_within(dirfd, &path, last, resolve),
        };
        let place = self.after_look_up(&path, found).await?;
        let file = if place.exists() {
            ensure(!is_exclusive, libc::EEXIST)?;
            ensure(place.is_directory() || !flags.has(libc::O_DIRECTORY), libc::ENOTDIR)?;
            if flags.has(UNNAMED) {
                self.open_temporary(&place, flags, mode)?
            } else if let Some(library) = self.open_sdk_library(&path, &place, flags).await? {
                library
            } else {
                self.open_existing(place, flags, mode).await?
            }
        } else {
            ensure(creates, libc::ENOENT)?;
            self.create_file(&place, flags, mode).await?
        };
        self.open(file, flags.has(libc::O_CLOEXEC))
    }

    async fn open_existing(&self, place: Place, flags: Flags, mode: u32) -> Result<Rc<File>> {
        if flags.has(libc::O_PATH) {
            return match place.is_in_overlay() {
                true => self.open_inode(&place, flags).await,
                false => Ok(PseudoFile::open(place, status_flags(flags))),
            };
        }
        ensure(!(place.is_directory() && (changes(flags) || flags.has(libc::O_CREAT))), libc::EISDIR)?;
        ensure(!place.is_symlink(), libc::ELOOP)?;
        let reading = if flags.0 & libc::O_ACCMODE == libc::O_WRONLY { 0 } else { libc::R_OK };
        self.check_access(&place.status, reading | if changes(flags) { libc::W_OK } else { 0 })?;
        if flags.has(libc::O_NOATIME) {
            self.check_owner(&place.status)?;
        }
        ensure(
            !flags.has(libc::O_DIRECT) || (place.is_in_overlay() && place.status.is_regular()),
            libc::EINVAL,
        )?;
        match &place.entry {
            Entry::Pseudo(_) => self.open_pseudo(place, flags),
            Entry::Anonymous(file) => match &file.kind {
                Kind::Pipe(pipe) => Ok(pipe.channel.open(status_flags(flags))),
                Kind::Device(device) => Ok(File::new(Kind::Device(*device), status_flags(flags))),
                _ => errno(libc::ENXIO),
            },
            _ if place.status.file_type == libc::S_IFSOCK => errno(libc::ENXIO),
            _ if place.status.file_type == libc::S_IFIFO => {
                self.open_fifo(&self.channel(&place)?, status_flags(flags)).await
            }
            _ => match self.open_inode(&place, flags).await {
                // Another thread has removed it meanwhile.
                Err(Failure::Errno(libc::ENOENT)) if flags.has(libc::O_CREAT) => {
                    self.create_file(&Place::missing(place.path), flags, mode).await
                }
                opened => opened,
            },
        }
    }

    /// Opens an entry of the overlay, without checking its permissions.
    pub(super) async fn open_inode(&self, place: &Place, flags: Flags) -> Result<Rc<File>> {
        let (files, status) = (&self.kernel.files, place.status);
        if changes(flags) {
            files.check_writable(place)?;
            files.check_not_running(status.id())?;
        }
        let backing = match &place.entry {
            // Another node could not move this file to the disk when it changes it.
            Entry::Lower(origin) if !changes(flags) && status.disk.is_none() => {
                let has_content = status.is_regular() && !flags.has(libc::O_PATH);
                let content =
                    if has_content { files.lower.open(origin)? } else { Content::Bytes(Vec::new()) };
                Backing::Lower(Rc::new(LowerFile { origin: origin.clone(), status, content }))
            }
            _ => match record_source(files.copy_up(place)?)? {
                number if disks::number_at(&place.path) == Ok(number) => {
                    let open = Change::Open(place.path.clone().into(), disk_options(status.is_regular()));
                    self.backing(disks::request(Request::Change(open)).await?)?
                }
                // Only a link in `/proc` leads to it.
                number => Backing::of_inode(files, number)?,
            },
        };
        let file = InodeFile::open(files, &place.path, backing, status_flags(flags))?;
        if let Some(file) = file.inode().filter(|_| flags.has(libc::O_TRUNC)) {
            self.set_length(file, 0).await?;
        }
        Ok(file)
    }

    fn backing(&self, opened: Done) -> Result<Backing> {
        let Done::Opened(handle) = opened else { return errno(libc::EIO) };
        Backing::of_handle(&self.kernel.files, handle)
    }

    pub(super) async fn create_file(&self, place: &Place, flags: Flags, mode: u32) -> Result<Rc<File>> {
        let mut options = disk_options(true);
        options.create(true).create_new(flags.has(libc::O_EXCL));
        let open = Request::Change(Change::Open(place.path.clone().into(), options));
        let backing = self.backing(self.create(place, libc::S_IFREG | mode & 0o7777, open).await?)?;
        InodeFile::open(&self.kernel.files, &place.path, backing, status_flags(flags))
    }

    /// Answers `O_TMPFILE`.
    fn open_temporary(&self, directory: &Place, flags: Flags, mode: u32) -> Result<Rc<File>> {
        self.check_access(&directory.status, libc::W_OK | libc::X_OK)?;
        ensure(directory.is_in_overlay(), libc::EOPNOTSUPP)?;
        self.kernel.files.check_writable(directory)?;
        let mut attributes = self.attributes_in(directory, libc::S_IFREG | mode & 0o7777);
        attributes.is_linkable = !flags.has(libc::O_EXCL);
        self.open_unnamed(
            &join(&directory.path, &format!("#{}", self.kernel.files.next_serial())),
            attributes,
            flags,
        )
    }

    pub(super) fn open_unnamed(&self, path: &str, attributes: Attributes, flags: Flags) -> Result<Rc<File>> {
        let on_disk = disks::path_on_disk(path);
        let handle = disks::with(disks::of_origin(&on_disk), |disk| {
            disk.open_unnamed(&on_disk, &disk_options(true), attributes)
        })?;
        InodeFile::open(
            &self.kernel.files,
            path,
            Backing::of_handle(&self.kernel.files, handle)?,
            status_flags(flags),
        )
    }

    /// Returns what the open ends of a FIFO share.
    fn channel(&self, fifo: &Place) -> Result<Rc<Channel>> {
        let files = &self.kernel.files;
        if let Some(channel) = files.fifos.borrow().get(&fifo.status.id()).and_then(Weak::upgrade) {
            return Ok(channel);
        }
        let backing = Backing::of_inode(files, files.copy_up(fifo)?)?;
        let channel = Channel::new(Some(InodeFile::open(files, &fifo.path, backing, libc::O_PATH)?));
        files.fifos.borrow_mut().insert(fifo.status.id(), Rc::downgrade(&channel));
        Ok(channel)
    }
}

/// Records the host file of which this inode is a copy, since a program is about to see it. Returns the same number.
fn record_source(number: u64) -> Result<u64> {
    if let Some(source) = disks::with_disk_of(number, |disk| disk.unopened.remove(&number))? {
        source.note_opened();
    }
    Ok(number)
}
