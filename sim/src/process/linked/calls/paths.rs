//! Calls that take paths. Those for the host's files are passed to libc.

use std::ffi::{CStr, OsStr, c_char, c_int, c_uint, c_void};
use std::future::Future;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::{AT_FDCWD, mode_t, off_t, size_t, ssize_t};

use super::result;
use super::status::{fill, fill_extended};
use crate::engine::CONTEXT;
use crate::guard::changes::Change::{self, Add, Remove, Write};
use crate::guard::interpose::files::{change_by_open, refuses_change};
use crate::guard::interpose::process::process;
use crate::guard::interpose::random::answer_open;
use crate::guard::interpose::{fail, interpose, refuse, world};
use crate::process::linked::file::{File, Kind};
use crate::process::linked::waiting::{answer, wait};
use crate::process::linked::{KERNEL, disk, file};
use crate::{NodeId, fs};

const LINK: &str = "link or symlink: simulated disks have no links; copy the file, or rename it";
const FOLDER: &str = "chdir: the folder of a process is the root of its disk; use absolute paths";

const MACHINE: &str = "a change of this machine's own files, such as those in /etc and /dev: use other folders, which are on \
     the disk of the node";

/// Random devices, which programs read instead of calling `getrandom`.
const RANDOM: [&str; 2] = ["/dev/urandom", "/dev/random"];

/// Opens a file for a process. Returns `None` if it belongs to the host.
///
/// # Safety
/// `path` must be null or end in a zero byte.
pub(super) unsafe fn open(folder: c_int, path: *const c_char, flags: c_int) -> Option<c_int> {
    // SAFETY: by this function's contract.
    let (given, change) = unsafe { (text(path)?, change_by_open(path, flags)) };
    if RANDOM.iter().any(|device| given == Path::new(device)) {
        return Some(answer(|| KERNEL.open(File::new(Kind::Random, false))));
    }
    if is_test() {
        // SAFETY: by this function's contract.
        return unsafe { refuses_change(folder, path, change?) }.then(|| fail(libc::EACCES));
    }
    let Some(path) = resolve(folder, given) else {
        return change.map(|_| refuse_call(MACHINE, libc::EROFS));
    };
    Some(answer(|| {
        let opened = disk::open(&path, flags).map(|opened| KERNEL.open(File::new(Kind::Disk(opened), false)));
        result(opened.map(|number| number as isize)) as c_int
    }))
}

/// Opens a file for a process. For ordinary nodes, refuses files that differ between runs. Returns `None` if
/// it belongs to the host.
///
/// # Safety
/// `path` must be null or end in a zero byte.
pub(super) unsafe fn open_any(folder: c_int, path: *const c_char, flags: c_int) -> Option<c_int> {
    // SAFETY: by this function's contract.
    unsafe { if process().is_some() { open(folder, path, flags) } else { answer_open(folder, path, flags) } }
}

/// Returns a path on the disk of the running node; `None` if the caller is not a process, or the path belongs
/// to the host.
///
/// # Safety
/// `path` must be null or end in a zero byte.
pub(super) unsafe fn on_disk(folder: c_int, path: *const c_char) -> Option<PathBuf> {
    process().filter(|_| !is_test())?;
    // SAFETY: by this function's contract.
    resolve(folder, unsafe { text(path) }?)
}

/// Returns whether the caller is the test itself, on its own thread. It uses the host's files.
fn is_test() -> bool {
    CONTEXT.with(|context| context.node.get()) == NodeId::WORLD
}

fn resolve(folder: c_int, path: &Path) -> Option<PathBuf> {
    if path.is_absolute() {
        let path = PathBuf::from(&*fs::normalized(path));
        return (!disk::is_of_machine(&path)).then_some(path);
    }
    if folder == AT_FDCWD {
        // An empty path names no file.
        return Some(if path.as_os_str().is_empty() { PathBuf::new() } else { Path::new("/").join(path) });
    }
    file(folder)?.on_disk().map(|folder| folder.path.join(path))
}

/// Returns a path that code of a world wants to change: one on the disk of the running node, or an error number for the
/// machine's own files. `None` if the call is passed to libc.
///
/// # Safety
/// `path` must be null or end in a zero byte.
unsafe fn to_change(folder: c_int, path: *const c_char, change: Change) -> Option<Target> {
    if process().is_none() || is_test() {
        // SAFETY: by this function's contract.
        return unsafe { refuses_change(folder, path, change) }.then_some(Err(libc::EACCES));
    }
    // SAFETY: by this function's contract.
    let path = unsafe { text(path) }?;
    Some(resolve(folder, path).ok_or_else(|| {
        refuse_call(MACHINE, libc::EROFS);
        libc::EROFS
    }))
}

/// A path on the disk of a node, or the error number of a call that must fail.
type Target = Result<PathBuf, c_int>;

/// Does the same as [`to_change`] for the old and the new name of a file, each with its folder.
///
/// # Safety
/// The paths must be null or end in a zero byte.
unsafe fn to_rename(from: (c_int, *const c_char), to: (c_int, *const c_char)) -> Option<(Target, Target)> {
    // SAFETY: by this function's contract.
    match unsafe { (to_change(from.0, from.1, Remove), to_change(to.0, to.1, Write)) } {
        (None, None) => None,
        (from, to) => Some((from.unwrap_or(Err(libc::EACCES)), to.unwrap_or(Err(libc::EACCES)))),
    }
}

/// # Safety
/// `path` must be null or end in a zero byte, and is only borrowed for the call.
unsafe fn text<'a>(path: *const c_char) -> Option<&'a Path> {
    // SAFETY: not null, so it ends in a zero byte.
    (!path.is_null()).then(|| Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes())))
}

/// Changes something at a path, and returns the result as libc does.
fn change<F: Future<Output = io::Result<()>>>(path: Target, change: impl FnOnce(PathBuf) -> F) -> c_int {
    match path {
        Ok(path) => answer(|| result(wait(change(path)).map(|()| 0)) as c_int),
        Err(errno) => fail(errno),
    }
}

/// Only checks that a file exists: files have no permissions, owners or times.
async fn touch(path: PathBuf) -> io::Result<()> {
    fs::metadata(path).await.map(drop)
}

async fn create_dir(path: PathBuf) -> io::Result<()> {
    disk::create_known_folder(&path);
    fs::create_dir(path).await
}

async fn truncate_to(path: PathBuf, length: u64) -> io::Result<()> {
    fs::OpenOptions::new().write(true).open(path).await?.set_len(length).await
}

interpose! {
    // Variadic in C, like `open`.
    fn openat(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(number) = unsafe { open_any(folder, path, flags) } => number;

    fn openat64(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(number) = unsafe { open_any(folder, path, flags) } => number;

    fn mkdir(path: *const c_char, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Add) } => change(path, create_dir);

    fn mkdirat(folder: c_int, path: *const c_char, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(folder, path, Add) } => change(path, create_dir);

    fn truncate(path: *const c_char, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Write) } => change(path, |path| truncate_to(path, length as u64));

    fn truncate64(path: *const c_char, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Write) } => change(path, |path| truncate_to(path, length as u64));

    fn chown(path: *const c_char, user: c_uint, group: c_uint) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Write) } => change(path, touch);

    fn utimensat(folder: c_int, path: *const c_char, times: *const c_void, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(folder, path, Write) } => change(path, touch);

    fn rmdir(path: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Remove) } => change(path, fs::remove_dir);

    fn unlink(path: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Remove) } => change(path, fs::remove_file);

    fn unlinkat(folder: c_int, path: *const c_char, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(folder, path, Remove) } => match flags & libc::AT_REMOVEDIR {
        0 => change(path, fs::remove_file),
        _ => change(path, fs::remove_dir),
    };

    fn rename(from: *const c_char, to: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own paths.
    if let Some(paths) = unsafe { to_rename((AT_FDCWD, from), (AT_FDCWD, to)) } => rename_on_disk(paths);

    fn renameat(from_folder: c_int, from: *const c_char, to_folder: c_int, to: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own paths.
    if let Some(paths) = unsafe { to_rename((from_folder, from), (to_folder, to)) } => rename_on_disk(paths);

    // Programs fall back if the flags are unsupported.
    fn renameat2(from_folder: c_int, from: *const c_char, to_folder: c_int, to: *const c_char, flags: c_uint) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own paths.
    if let Some(paths) = unsafe { to_rename((from_folder, from), (to_folder, to)) } => match flags {
        0 => rename_on_disk(paths),
        _ => fail(libc::EINVAL),
    };

    fn link(from: *const c_char, to: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, to, Add) } => refuse_link(&path);

    fn linkat(from_folder: c_int, from: *const c_char, folder: c_int, to: *const c_char, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(folder, to, Add) } => refuse_link(&path);

    fn symlink(target: *const c_char, path: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Add) } => refuse_link(&path);

    fn chdir(path: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process().filter(|_| !is_test()) => refuse_call(FOLDER, libc::EACCES);

    fn getcwd(buffer: *mut c_char, size: size_t) -> *mut c_char, absent std::ptr::null_mut();
    if let Some(_calls) = process().filter(|_| !buffer.is_null() && size > 1 && !is_test()) => {
        // SAFETY: the caller provides `size` writable bytes, and `size` is at least 2.
        unsafe { buffer.cast::<[u8; 2]>().write(*b"/\0") };
        buffer
    };

    fn readlink(path: *const c_char, buffer: *mut c_char, size: size_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => {
        // Linux's error for a file that is not a link.
        answer(|| result(disk::status(&path).and_then(|_| Err::<isize, _>(io::ErrorKind::InvalidInput.into()))))
    };

    fn realpath(path: *const c_char, buffer: *mut c_char) -> *mut c_char, absent std::ptr::null_mut();
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| {
        if result(disk::status(&path).map(|_| 0)) != 0 {
            return std::ptr::null_mut();
        }
        let path = fs::normalized(&path);
        // SAFETY: new memory, or the caller's buffer for the longest path. Both have room for the path and a zero byte.
        unsafe {
            let target = if buffer.is_null() { libc::calloc(1, path.len() + 1).cast() } else { buffer };
            target.cast::<u8>().copy_from_nonoverlapping(path.as_ptr(), path.len());
            target.add(path.len()).write(0);
            target
        }
    });

    fn access(path: *const c_char, mode: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| result(disk::status(&path).map(|_| 0)) as c_int);

    fn faccessat(folder: c_int, path: *const c_char, mode: c_int, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { on_disk(folder, path) } => answer(|| result(disk::status(&path).map(|_| 0)) as c_int);

    fn chmod(path: *const c_char, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path.
    if let Some(path) = unsafe { to_change(AT_FDCWD, path, Write) } => change(path, touch);

    fn stat(path: *const c_char, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| unsafe { fill(disk::status(&path), status) });

    fn lstat(path: *const c_char, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| unsafe { fill(disk::status(&path), status) });

    fn stat64(path: *const c_char, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| unsafe { fill(disk::status(&path), status) });

    fn lstat64(path: *const c_char, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(AT_FDCWD, path) } => answer(|| unsafe { fill(disk::status(&path), status) });

    fn fstatat64(folder: c_int, path: *const c_char, status: *mut libc::stat, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(folder, path) } => answer(|| unsafe { fill(disk::status(&path), status) });

    fn statx(folder: c_int, path: *const c_char, flags: c_int, mask: c_uint, status: *mut c_void) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and status.
    if let Some(path) = unsafe { on_disk(folder, path) } => answer(|| {
        // An empty path means the open file itself, which may have been unlinked.
        let open = file(folder).filter(|_| flags & libc::AT_EMPTY_PATH != 0);
        let found = match open.as_ref().and_then(|file| file.on_disk()) {
            Some(file) => file.status(),
            None => disk::status(&path),
        };
        // SAFETY: the caller's own status.
        unsafe { fill_extended(found, status) }
    });
}

fn rename_on_disk((from, to): (Target, Target)) -> c_int {
    match to {
        Ok(to) => change(from, |from| fs::rename(from, to)),
        Err(errno) => fail(errno),
    }
}

fn refuse_link(path: &Target) -> c_int {
    // Code that has no disk has its answer already.
    if *path == Err(libc::EACCES) { fail(libc::EACCES) } else { refuse_call(LINK, libc::EPERM) }
}

pub(super) fn refuse_call(what: &'static str, errno: c_int) -> c_int {
    world().inspect(|hooks| refuse(hooks, what));
    fail(errno)
}
