//! The resolution of paths, and the directories at which it begins.

use std::path::Path;

use super::disks::with_disk_of;
use super::place::{Entry, Place, basename, decode, encode, is_within, join, names, parent};
use super::pseudo::{self, Pseudo};
use super::{host, is_system, with_disk};
use crate::linux::kernel::abi::{CStrPtr, DirFd, Fd, Flags, Ptr};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Failure, Result, ensure, errno};

const MAX_NAME: usize = 255;
const MAX_LINKS: usize = 40;

/// Whether a link at the end of a path is followed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Last {
    Follow,
    Keep,
    /// It is followed to create a file, so no slash may come after the last name.
    Create,
}

impl From<Flags> for Last {
    fn from(flags: Flags) -> Last {
        if flags.has(libc::AT_SYMLINK_NOFOLLOW) { Last::Keep } else { Last::Follow }
    }
}

impl Caller<'_> {
    /// Passes the call to the real kernel if the caller is the test, which uses the host's files.
    pub(in crate::linux::kernel) fn only_on_node(&self) -> Result<()> {
        if self.process.is_test() { Err(Failure::Native) } else { Ok(()) }
    }

    /// Reads a path from the caller's memory.
    pub(super) fn path(&self, path: CStrPtr) -> Result<String> {
        self.only_on_node()?;
        Ok(encode(&self.memory.text(path.address(), libc::PATH_MAX as usize)?))
    }

    pub(super) fn directory(&self, dirfd: DirFd) -> Result<Place> {
        let files = &self.kernel.files;
        let Some(fd) = dirfd.fd() else { return files.refreshed(&self.process.fs.cwd.borrow()) };
        let place = self.place_of(&self.simulated_file(fd, "a path below a directory")?)?;
        ensure(place.is_directory(), libc::ENOTDIR)?;
        files.refreshed(&place)
    }

    fn root(&self) -> Result<Place> {
        self.kernel.files.refreshed(&self.process.fs.root.borrow())
    }

    /// Returns what has a name in a directory of any file system.
    pub(super) fn child(&self, directory: &Place, name: &str) -> Result<Place> {
        ensure(name.len() <= MAX_NAME || decode(name).len() <= MAX_NAME, libc::ENAMETOOLONG)?;
        if matches!(directory.entry, Entry::Pseudo(_))
            || (directory.path == "/" && pseudo::ROOTS.contains(&name))
        {
            return self.pseudo_place(join(&directory.path, name));
        }
        self.kernel.files.child(directory, name)
    }

    pub(super) fn parent_of(&self, place: &Place) -> Result<Place> {
        names(parent(&place.path)).try_fold(Place::of_inode(0)?, |place, name| self.child(&place, name))
    }

    pub(super) fn link_target(&self, link: &Place) -> Result<String> {
        match &link.entry {
            _ if !link.is_symlink() => errno(libc::EINVAL),
            Entry::Disk(number) => {
                Ok(with_disk_of(*number, |disk| disk.link_target(*number))?.unwrap_or_default().to_string())
            }
            Entry::Lower(origin) => self.kernel.files.lower.read_link(origin),
            Entry::Pseudo(Pseudo::Link(target)) => Ok(target.clone()),
            Entry::Pseudo(Pseudo::MagicLink(Some(target))) => Ok(target.path.clone()),
            _ => errno(libc::ENOENT),
        }
    }

    /// Follows a path from a directory. Only its last name may be missing.
    pub(super) fn walk(&self, dirfd: DirFd, path: &str, last: Last) -> Result<Place> {
        self.walk_within(dirfd, path, last, 0)
    }

    /// Follows a path with the restrictions of `openat2`.
    pub(super) fn walk_within(&self, dirfd: DirFd, path: &str, last: Last, resolve: u64) -> Result<Place> {
        const SCOPED: u64 = libc::RESOLVE_BENEATH | libc::RESOLVE_IN_ROOT;
        ensure(!path.is_empty(), libc::ENOENT)?;
        let forbid = |flags: u64, error| ensure(resolve & flags == 0, error);
        let top = || if resolve & SCOPED == 0 { self.root() } else { self.directory(dirfd) };
        let jump_to_top = || forbid(libc::RESOLVE_BENEATH, libc::EXDEV).and_then(|()| top());
        let mut place = if path.starts_with('/') { jump_to_top()? } else { self.directory(dirfd)? };
        let mut rest: Vec<String> = names(path).rev().map(str::to_owned).collect();
        let mut must_be_directory = path.ends_with('/');
        let mut links = 0;
        let mount = place.status.mount;
        while let Some(name) = rest.pop() {
            ensure(place.exists(), libc::ENOENT)?;
            ensure(place.is_directory(), libc::ENOTDIR)?;
            self.check_access(&place.status, libc::X_OK)?;
            let next = match name.as_str() {
                "." => continue,
                ".." if place.path == top()?.path => jump_to_top()?,
                ".." => self.parent_of(&place)?,
                _ if last == Last::Create && rest.is_empty() && must_be_directory => {
                    return errno(libc::EISDIR);
                }
                _ => self.child(&place, &name)?,
            };
            if next.exists() && next.status.mount != mount {
                forbid(libc::RESOLVE_NO_XDEV, libc::EXDEV)?;
            }
            if !next.is_symlink() || (rest.is_empty() && last == Last::Keep && !must_be_directory) {
                place = next;
                continue;
            }
            links += 1;
            ensure(links <= MAX_LINKS, libc::ELOOP)?;
            forbid(libc::RESOLVE_NO_SYMLINKS, libc::ELOOP)?;
            if let Entry::Pseudo(Pseudo::MagicLink(Some(target))) = next.entry {
                forbid(libc::RESOLVE_NO_MAGICLINKS, libc::ELOOP)?;
                forbid(SCOPED | libc::RESOLVE_NO_XDEV, libc::EXDEV)?;
                place = *target;
                continue;
            }
            let target = self.link_target(&next)?;
            must_be_directory |= rest.is_empty() && target.ends_with('/');
            rest.extend(names(&target).rev().map(str::to_owned));
            if target.starts_with('/') {
                place = jump_to_top()?;
            }
        }
        ensure(!must_be_directory || !place.exists() || place.is_directory(), libc::ENOTDIR)?;
        Ok(place)
    }

    /// Looks up an existing file. A shared library that the node lacks is also looked up on the
    /// host, even outside the directories that the node can see.
    pub(super) fn find(&self, dirfd: DirFd, path: &str, last: Last) -> Result<Place> {
        match self.walk(dirfd, path, last).and_then(Place::existing) {
            Err(Failure::Errno(libc::ENOENT)) => self.library(path).map_or(errno(libc::ENOENT), Ok),
            found => found,
        }
    }

    /// Returns what the arguments of a call such as `fstatat` name: with `AT_EMPTY_PATH`, perhaps `dirfd` itself.
    pub(in crate::linux::kernel) fn resolve(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        flags: Flags,
    ) -> Result<Place> {
        if !self.is_empty_path(path, flags)? {
            return self.find(dirfd, &self.path(path)?, flags.into());
        }
        match dirfd.fd() {
            Some(fd) => self.place_of(&self.file(fd)?),
            None => self.only_on_node().and_then(|()| self.directory(dirfd)),
        }
    }

    pub(super) fn is_empty_path(&self, path: CStrPtr, flags: Flags) -> Result<bool> {
        Ok(flags.has(libc::AT_EMPTY_PATH) && self.memory.get_optional(path)?.is_none_or(|first| first == 0))
    }

    /// Looks up `path` on the host, but only if it names a shared library or, for a linked process,
    /// the test executable.
    pub(super) fn library(&self, path: &str) -> Option<Place> {
        let (name, files) = (basename(path), &self.kernel.files);
        let is_own =
            || self.process.is_linked() && host::read_link("/proc/self/exe").is_ok_and(|own| own == path);
        if !(name.ends_with(".so") || name.contains(".so.") || is_own()) || !self.may_ask_machine(path) {
            return None;
        }
        let path = host::canonical(path).filter(|path| self.may_ask_machine(path))?;
        files.locate(&path).and_then(Place::existing).ok().or_else(|| {
            let status = files.lower.status_of_program(&path)?;
            Some(Place { entry: Entry::Lower(path.as_str().into()), path, status })
        })
    }

    /// Returns whether a path that is missing on the node may be looked up on the host. This
    /// requires that the node has not removed or moved any path component.
    fn may_ask_machine(&self, path: &str) -> bool {
        let is_in_place = with_disk(|disk| {
            let mut parts = Path::new(path).ancestors().filter_map(Path::to_str);
            parts.all(|part| {
                disk.copy_of(part).is_none_or(|copy| disk.current_path(copy).as_deref() == Some(part))
            })
        });
        let is_pseudo = names(path).next().is_some_and(|first| pseudo::ROOTS.contains(&first));
        path.starts_with('/')
            && !is_pseudo
            && self.kernel.files.container().is_none()
            && self.process.fs.root.borrow().path == "/"
            && is_in_place == Ok(true)
    }

    /// Resolves a path at which a file may be created. Missing directories that exist on the host
    /// appear as empty ones, because servers expect the directories that their packages install.
    pub(super) fn walk_to_create(&self, dirfd: DirFd, path: &str, last: Last) -> Result<Place> {
        match self.walk(dirfd, path, last) {
            Err(Failure::Errno(libc::ENOENT)) if path.starts_with('/') => {
                let normal = crate::fs::normalized(Path::new(path));
                let directory = parent(&normal);
                ensure(self.may_ask_machine(directory), libc::ENOENT)?;
                ensure(host::metadata(&join(directory, ".")).is_some(), libc::ENOENT)?;
                for part in
                    Path::new(directory).ancestors().filter_map(Path::to_str).collect::<Vec<_>>().iter().rev()
                {
                    self.kernel.files.provide_directory(&self.walk(dirfd, part, Last::Follow)?.path)?;
                }
                self.walk(dirfd, path, last)
            }
            place => place,
        }
    }

    /// Lets a search that has failed take the time of a read, so that a loop that waits for a file does not stop the clock.
    /// Not in the system directories, where libc searches while it holds locks.
    pub(super) async fn after_look_up<T>(&self, path: &str, found: Result<T>) -> Result<T> {
        if found.is_err() && !is_system(path) {
            _ = crate::fs::metadata("/").await;
        }
        found
    }

    pub(in crate::linux::kernel) fn getcwd(&self, out: Ptr<u8>, size: usize) -> Result {
        self.only_on_node()?;
        let (path, root) = (self.directory(DirFd::CWD)?.path, self.root()?.path);
        let path = match is_within(&path, &root) {
            true => decode(&format!("/{}\0", path[root.len()..].trim_start_matches('/'))),
            false => decode(&format!("(unreachable){path}\0")),
        };
        ensure(path.len() <= size, libc::ERANGE)?;
        self.memory.put_array(out, &path).map(|()| path.len() as i64)
    }

    fn searchable(&self, place: Place) -> Result<Place> {
        ensure(place.is_directory(), libc::ENOTDIR)?;
        self.check_access(&place.status, libc::X_OK).map(|()| place)
    }

    pub(in crate::linux::kernel) fn chdir(&self, path: CStrPtr) -> Result {
        self.process.fs.cwd.replace(self.searchable(self.resolve(DirFd::CWD, path, Flags::NONE)?)?);
        Ok(0)
    }

    pub(in crate::linux::kernel) fn fchdir(&self, fd: Fd) -> Result {
        self.only_on_node()?;
        self.process.fs.cwd.replace(self.searchable(self.place_of(&self.simulated_file(fd, "fchdir")?)?)?);
        Ok(0)
    }

    pub(in crate::linux::kernel) fn chroot(&self, path: CStrPtr) -> Result {
        let place = self.searchable(self.resolve(DirFd::CWD, path, Flags::NONE)?)?;
        ensure(self.process.is_capable(Capability::SysChroot), libc::EPERM)?;
        self.process.fs.root.replace(place);
        Ok(0)
    }
}
