//! Files on the simulated disk of a node, as system calls see them.

use std::cell::Cell;
use std::ffi::c_int;
use std::io;
use std::mem::MaybeUninit;
use std::path::{Path, PathBuf};

use super::KERNEL;
use super::epoll::ROUND;
use super::file::{File, Kind};
use super::waiting::wait;
use crate::engine::node_disk::with_disk;
use crate::fs::{self, OpenOptions};
use crate::time;

/// The host's system folders, which processes also see. All others are on the node's disk.
const OF_MACHINE: [&str; 11] = [
    "/proc",
    "/sys",
    "/dev",
    "/etc",
    "/usr",
    "/lib",
    "/lib64",
    "/bin",
    "/sbin",
    "/nix/store",
    "/run/systemd",
];

/// The folder for temporary files, which every machine has.
const TEMPORARY: &str = "/tmp";

/// How long a process waits before it tries again to lock a file.
const RETRY: time::Duration = time::Duration::from_millis(1);

/// An open file or directory on the disk of a node.
pub(super) struct DiskFile {
    file: fs::File,
    pub(super) path: PathBuf,
    /// The inode number.
    number: u64,
    appends: bool,
    position: Cell<u64>,
    /// Whether a thread is using the file offset. Others wait for it, as on Linux.
    is_moving: Cell<bool>,
    /// `LOCK_SH` or `LOCK_EX` while the file is locked, otherwise `LOCK_UN`.
    lock: Cell<c_int>,
}

/// What `stat` says about a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Status {
    pub(super) number: u64,
    pub(super) is_dir: bool,
    pub(super) length: u64,
}

/// Returns whether a path belongs to the host's file system.
pub(super) fn is_of_machine(path: &Path) -> bool {
    OF_MACHINE.iter().any(|folder| path.starts_with(folder))
}

/// Creates the folder for temporary files if the running node does not have it.
pub(super) fn create_temporary() {
    create_folder(Path::new(TEMPORARY));
}

/// Creates a folder and those above it, if the running node does not have them.
fn create_folder(folder: &Path) {
    // Fails only on a node that is down.
    let _ = with_disk(|disk, draw, _| {
        let mut above = Path::new("/");
        for part in folder.ancestors().collect::<Vec<_>>().into_iter().rev().skip(1) {
            if disk.metadata(part).is_err() {
                disk.create_dir(part, draw)?;
                disk.sync_dir(above, draw)?;
            }
            above = part;
        }
        io::Result::Ok(())
    });
}

/// Creates the parent folder of a new file, empty, if the host has it, since programs expect it to exist.
/// Returns whether it did.
pub(super) fn create_known_folder(file: &Path) -> bool {
    let folder = file
        .parent()
        .filter(|folder| with_disk(|disk, _, _| disk.metadata(folder).is_err()).unwrap_or(false));
    let folder = folder.filter(|folder| std::fs::metadata(folder).is_ok_and(|found| found.is_dir()));
    folder.inspect(|folder| create_folder(folder)).is_some()
}

/// Opens a file with the flags of `open`.
pub(super) fn open(path: &Path, flags: c_int) -> io::Result<DiskFile> {
    let has = |flag| flags & flag != 0;
    if flags & libc::O_TMPFILE == libc::O_TMPFILE {
        // Programs then fall back to creating and unlinking a file.
        return Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP));
    }
    let appends = has(libc::O_APPEND);
    let writes = flags & libc::O_ACCMODE != libc::O_RDONLY || has(libc::O_CREAT);
    let mut options = OpenOptions::new();
    options.read(flags & libc::O_ACCMODE != libc::O_WRONLY).write(writes).append(appends);
    options.create(has(libc::O_CREAT)).create_new(has(libc::O_CREAT) && has(libc::O_EXCL));
    let file = match wait(options.open(path)) {
        Err(error)
            if error.kind() == io::ErrorKind::NotFound && has(libc::O_CREAT) && create_known_folder(path) =>
        {
            wait(options.open(path))?
        }
        file => file?,
    };
    let status = status_of(&file)?;
    if has(libc::O_DIRECTORY) && !status.is_dir {
        return Err(io::Error::from_raw_os_error(libc::ENOTDIR));
    }
    if has(libc::O_TRUNC) && status.length > 0 {
        wait(file.set_len(0))?;
    }
    let (number, path, lock) = (status.number, path.to_path_buf(), Cell::new(libc::LOCK_UN));
    Ok(DiskFile { file, path, number, appends, position: Cell::default(), is_moving: Cell::default(), lock })
}

/// Returns the status of the file at a path.
pub(super) fn status(path: &Path) -> io::Result<Status> {
    let metadata = wait(fs::metadata(path))?;
    let number = with_disk(|disk, _, _| disk.number(path))??;
    Ok(Status { number, is_dir: metadata.is_dir(), length: metadata.len() })
}

fn status_of(file: &fs::File) -> io::Result<Status> {
    let metadata = wait(file.metadata())?;
    let number = with_disk(|disk, _, _| file.handle().map(|handle| disk.number_of_open(handle)))?;
    let number = number.transpose()?.unwrap_or_default();
    Ok(Status { number, is_dir: metadata.is_dir(), length: metadata.len() })
}

impl DiskFile {
    pub(super) fn status(&self) -> io::Result<Status> {
        status_of(&self.file)
    }

    pub(super) fn read_at(&self, buffer: &mut [MaybeUninit<u8>], offset: u64) -> io::Result<usize> {
        buffer.iter_mut().for_each(|byte| _ = byte.write(0));
        // SAFETY: initialized above, and bytes need no destructor.
        let buffer = unsafe { &mut *(std::ptr::from_mut(buffer) as *mut [u8]) };
        wait(self.file.read_at(buffer, offset))
    }

    pub(super) fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        wait(self.file.write_at(bytes, offset))
    }

    /// Calls `transfer` at the file offset, and advances the offset by the result.
    fn at_position(&self, transfer: impl FnOnce(u64) -> io::Result<(u64, usize)>) -> io::Result<usize> {
        while self.is_moving.get() {
            wait(time::sleep(ROUND));
        }
        self.is_moving.set(true);
        let transferred = transfer(self.position.get());
        self.is_moving.set(false);
        let (start, count) = transferred?;
        self.position.set(start + count as u64);
        Ok(count)
    }

    pub(super) fn read(&self, buffer: &mut [MaybeUninit<u8>]) -> io::Result<usize> {
        self.at_position(|start| Ok((start, self.read_at(buffer, start)?)))
    }

    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.at_position(|start| match self.appends {
            true => Ok((wait(self.file.append(bytes))?, bytes.len())),
            false => Ok((start, self.write_at(bytes, start)?)),
        })
    }

    /// Moves the position, as `lseek` does.
    pub(super) fn seek(&self, offset: i64, whence: c_int) -> io::Result<u64> {
        let start = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => self.position.get(),
            libc::SEEK_END => self.status()?.length,
            _ => return Err(io::ErrorKind::InvalidInput.into()),
        };
        let position = start.checked_add_signed(offset).ok_or(io::ErrorKind::InvalidInput)?;
        self.position.set(position);
        Ok(position)
    }

    pub(super) fn set_len(&self, length: u64) -> io::Result<()> {
        wait(self.file.set_len(length))
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        wait(self.file.sync_all())
    }

    /// Locks or unlocks the open file description, as `flock` does.
    pub(super) fn lock(&self, node: crate::NodeId, operation: c_int) -> io::Result<()> {
        let wanted = operation & !libc::LOCK_NB;
        self.lock.set(libc::LOCK_UN);
        let is_in_the_way = |file: &File| {
            file.node == node
                && file.on_disk().is_some_and(|other| {
                    let excludes = other.lock.get() == libc::LOCK_EX || wanted == libc::LOCK_EX;
                    other.number == self.number && other.lock.get() != libc::LOCK_UN && excludes
                })
        };
        while wanted != libc::LOCK_UN && KERNEL.files.borrow().values().any(|file| is_in_the_way(file)) {
            if operation & libc::LOCK_NB != 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            wait(time::sleep(RETRY));
        }
        self.lock.set(wanted);
        Ok(())
    }
}

impl File {
    pub(super) fn on_disk(&self) -> Option<&DiskFile> {
        match self.kind() {
            Kind::Disk(file) => Some(file),
            _ => None,
        }
    }
}
