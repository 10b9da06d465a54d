//! The first directories of a node, and the files of its programs.

use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use super::etc::HOME;
use super::mounts::SHARED_MEMORY;
use super::place::{Place, decode, encode, is_within, parent};
use super::{FileId, Files, Mapping, host, is_system, with_disk};
use crate::linux::kernel::abi::{DirFd, Fd, Flags};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure};
use crate::linux::kernel::file::File;
use crate::linux::kernel::io::Transfer;
use crate::linux::kernel::programs::Boot;
use crate::linux::kernel::{Kernel, Process};
use crate::model::disk::{Attributes, Copied, Disk, Volume};

/// A program that is open.
pub(crate) struct Executable {
    file: Rc<File>,
    /// Without links.
    pub(crate) path: Vec<u8>,
}

fn encoded(path: &Path) -> String {
    encode(path.as_os_str().as_bytes())
}

/// Replaces the first symbolic link in a path by its target. Returns `None` if it has none.
fn follow_first_link(path: &str) -> Option<String> {
    let mut starts = path.match_indices('/').map(|(end, _)| &path[..end]).skip(1).chain([path]);
    let (link, target) = starts.find_map(|start| Some((start, host::read_link(start).ok()?)))?;
    let mut followed = PathBuf::from(parent(link));
    for component in Path::new(&(target + &path[link.len()..])).components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => _ = followed.pop(),
            other => followed.push(other),
        }
    }
    followed.into_os_string().into_string().ok()
}

/// Returns some paths, and all those through which their symbolic links lead.
fn with_targets<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Vec<String> {
    /// As in Linux.
    const MAX_LINKS: usize = 40;
    let mut all = Vec::new();
    for path in paths.into_iter().map(encoded) {
        all.extend(host::canonical(&path));
        all.extend(std::iter::successors(Some(path), |path| follow_first_link(path)).take(MAX_LINKS));
    }
    all
}

/// Returns the directory with the libraries and data of a program, or the program itself if it is not part of an installation.
fn installation(program: &str) -> String {
    let directory = Path::new(program)
        .parent()
        .filter(|it| ["bin", "sbin", "shims"].iter().any(|name| it.ends_with(name)));
    // Some, such as .NET, have their program at the top, and that directory in the test's `PATH`.
    let searched = crate::inputs::var("PATH").unwrap_or_default();
    let top =
        Path::new(program).parent().filter(|it| std::env::split_paths(&searched).any(|entry| entry == *it));
    directory.and_then(Path::parent).or(top).and_then(Path::to_str).unwrap_or(program).to_owned()
}

fn move_to_data_volume(disk: &mut Disk, number: u64) {
    disk.attributes_mut(number).into_iter().for_each(|it| it.volume = Volume::Data);
    for (_, entry) in disk.entries(number).unwrap_or_default() {
        move_to_data_volume(disk, entry.number);
    }
}

impl Files {
    /// Makes parts of the host visible, creates the directories that programs expect, and gives the first process its
    /// working directory.
    pub(in crate::linux::kernel) fn mount(&self, boot: &Boot<'_>, process: &Process) -> Result<()> {
        self.lower.user.set(Some(boot.user));
        if let Some(sources) = &self.lower.sources {
            return self
                .mount_container(sources, &encoded(boot.folder))
                .map(|cwd| _ = process.fs.cwd.replace(cwd));
        }
        let on_machine = host::canonical(&encoded(boot.folder));
        let cwd = on_machine.clone().unwrap_or_else(|| encoded(boot.folder));
        let mut given = with_targets(boot.readable.iter().map(PathBuf::as_path).chain([boot.folder]));
        let mut installed: Vec<String> = with_targets(boot.programs.iter().map(PathBuf::as_path))
            .iter()
            .map(|path| installation(path))
            .collect();
        // A project with a `bin` of its own is no installation.
        given.extend(installed.extract_if(.., |top| is_within(&cwd, top) && !is_system(top)));
        for (tops, all) in [(&self.lower.given, given), (&self.lower.installed, installed)] {
            tops.replace(all.into_iter().filter(|top| top != "/").collect());
        }
        self.lower.hidden.replace(boot.hidden.map(encoded));
        let is_first_start = with_disk(|disk| disk.copy_of("/run/lock"))?.is_none();
        if is_first_start {
            self.create_first_directories(boot.user)?;
        }
        let number = self.provide_directory(&cwd)?;
        if on_machine.is_none() {
            self.data_directory.replace(Some(cwd.clone()));
            if is_first_start {
                self.provide_with(&cwd, 0o755, |it| (it.uid, it.gid) = (boot.user, boot.user))?;
                with_disk(|disk| move_to_data_volume(disk, number))?;
            }
        }
        Place::of_inode(number).map(|cwd| _ = process.fs.cwd.replace(cwd))
    }

    fn create_first_directories(&self, user: u32) -> Result<()> {
        // If one of these directories is a symbolic link on the host, keep the link.
        for path in ["/tmp", "/var/tmp", "/run/lock"] {
            _ = self.provide_shared(path, Volume::Root);
        }
        for path in ["/var/cache", "/var/lib", "/var/log"] {
            _ = self.provide_directory(path);
        }
        _ = self.provide_with(HOME, 0o755, |it| (it.uid, it.gid) = (user, user));
        for (directory, name, target) in
            [("/var", "run", "/run"), ("/var", "lock", "/run/lock"), ("/run", "shm", SHARED_MEMORY)]
        {
            let directory = self.provide_directory(directory)?;
            if !self.child(&Place::of_inode(directory)?, name)?.exists() {
                let attributes = Attributes { mode: Some(0o777), ..Attributes::default() };
                with_disk(|disk| {
                    disk.copy_up(directory, name, Copied::Symlink { target: target.to_owned() }, attributes)
                })?;
            }
        }
        Ok(())
    }

    fn provide_with(&self, path: &str, mode: u32, change: impl FnOnce(&mut Attributes)) -> Result<Place> {
        let number = self.provide_directory(path)?;
        with_disk(|disk| {
            if let Some(attributes) = disk.attributes_mut(number).filter(|it| !it.is_owned) {
                attributes.mode = Some(mode);
                change(attributes);
            }
        })?;
        Place::of_inode(number)
    }

    /// Makes sure that the disk has a directory in which all users create their own files.
    pub(super) fn provide_shared(&self, path: &str, volume: Volume) -> Result<Place> {
        self.provide_with(path, 0o1777, |it| {
            *it = Attributes { uid: 0, gid: 0, is_owned: true, volume, ..*it }
        })
    }

    /// Notes the program of a new address space.
    pub(in crate::linux::kernel) fn begin_space(&self, space: u64, program: &Executable) {
        self.programs.borrow_mut().insert(space, program.file.clone());
    }

    pub(super) fn check_not_running(&self, id: FileId) -> Result<()> {
        ensure(
            self.programs.borrow().values().filter_map(|file| file.inode()).all(|file| file.id != id),
            libc::ETXTBSY,
        )
    }
}

impl Kernel {
    /// Makes the installation of a further program visible.
    pub(crate) fn install(&self, program: &Path) {
        let tops = with_targets([program]).into_iter().map(|path| installation(&path));
        self.files.lower.installed.borrow_mut().extend(tops.filter(|top| top != "/"));
    }

    /// Prepares the disk of the running node for a linked process.
    pub(crate) fn mount_for_linked(&self) -> Result<()> {
        self.files.provide_shared("/tmp", Volume::Root).map(drop)
    }
}

impl Caller<'_> {
    pub(crate) fn may_execute(&self, path: &[u8]) -> bool {
        let found = self.find(DirFd::CWD, &encode(path), Flags::NONE.into());
        found.is_ok_and(|it| it.status.is_regular() && self.check_access(&it.status, libc::X_OK).is_ok())
    }

    /// Opens a program, with the arguments of `execveat`.
    pub(crate) async fn open_executable(
        &self,
        dirfd: DirFd,
        path: &[u8],
        flags: Flags,
    ) -> Result<Executable> {
        flags.allow(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW)?;
        let place = match path.is_empty() && flags.has(libc::AT_EMPTY_PATH) {
            true => self.place_of(&self.file(Fd(dirfd.0))?)?,
            false => self.find(dirfd, &encode(path), flags.into())?,
        };
        ensure(!place.is_symlink(), libc::ELOOP)?;
        ensure(place.status.is_regular(), libc::EACCES)?;
        self.check_access(&place.status, libc::X_OK)?;
        let is_memfd = place.status.attributes.seals.is_some();
        ensure(
            is_memfd || !self.kernel.files.descriptions(place.status.id()).iter().any(|it| it.can_write()),
            libc::ETXTBSY,
        )?;
        Ok(Executable {
            file: self.open_inode(&place, Flags(libc::O_RDONLY)).await?,
            path: decode(&place.path),
        })
    }

    pub(crate) async fn read_executable(
        &self,
        program: &Executable,
        offset: u64,
        limit: usize,
    ) -> Result<Vec<u8>> {
        self.read_from(&program.file, limit, Transfer::at(offset)?).await
    }

    pub(crate) fn map_executable(&self, program: &Executable, mapping: Mapping) -> Result {
        self.map_file(&program.file, mapping)
    }
}
