//! The settings of open files: `fcntl` and `ioctl`.

use std::ffi::c_int;
use std::rc::{Rc, Weak};

use libc::{Ioctl, pid_t};

use super::abi::{Argument, Fd, Flags};
use super::caller::Caller;
use super::failure::{Result, absent, ensure, errno};
use super::file::{File, Kind};
use super::fs::Device;

const F_SETSIG: c_int = 10;
const F_GETSIG: c_int = 11;
const F_SETOWN_EX: c_int = 15;
const F_GETOWN_EX: c_int = 16;
const DN_MULTISHOT: c_int = 1 << 31;
const F_OWNER_PID: c_int = 1;

const FIGETBSZ: Ioctl = 2;
const FS_IOC_FIEMAP: Ioctl = 0xc020_660b_u32 as Ioctl;
const RNDGETENTCNT: Ioctl = 0x8004_5200_u32 as Ioctl;

impl Caller<'_> {
    pub(super) async fn fcntl(&self, fd: Fd, command: c_int, argument: u64) -> Result {
        let descriptor = self.kernel.descriptor(self.process, fd.0)?;
        let (file, value) = (&descriptor.file, c_int::from_register(argument));
        let owner = || file.owner.borrow().upgrade().map_or(0, |owner| owner.pid);
        match (command, &file.kind) {
            (libc::F_DUPFD | libc::F_DUPFD_CLOEXEC, _) => self.duplicate(fd, value, command != libc::F_DUPFD),
            (libc::F_GETFD, _) => Ok(descriptor.close_on_exec.into()),
            (libc::F_SETFD, _) => self.set_close_on_exec(fd, value & libc::FD_CLOEXEC != 0),
            (libc::F_GETFL, _) => Ok(file.flags.get().into()),
            _ if file.is_path() => errno(libc::EBADF),
            (libc::F_SETFL, _) => set_status_flags(file, Flags(value)),
            (libc::F_GETOWN, _) => Ok(owner().into()),
            (libc::F_SETOWN, _) => self.set_owner(file, value),
            (F_GETOWN_EX, _) => self.memory.put(argument, &[F_OWNER_PID, owner()]).map(|()| 0),
            (F_SETOWN_EX, _) => match self.memory.get::<[c_int; 2]>(argument)? {
                [F_OWNER_PID, pid] => self.set_owner(file, pid),
                _ => absent("fcntl with F_SETOWN_EX for a thread or a process group", libc::EINVAL),
            },
            (F_SETSIG, _) if value != 0 => absent("fcntl with F_SETSIG", libc::EINVAL),
            (F_GETSIG | F_SETSIG, _) => Ok(0),
            (libc::F_GETLK..=libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW, _) => {
                self.lock_range(file, command, argument.into()).await
            }
            (libc::F_GETPIPE_SZ, Kind::Pipe(pipe)) => Ok(pipe.capacity()),
            (libc::F_SETPIPE_SZ, Kind::Pipe(pipe)) => pipe.set_capacity(value.cast_unsigned()),
            (libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ, _) => errno(libc::EBADF),
            (libc::F_GET_SEALS, _) => self.seals(file).map(i64::from),
            (libc::F_ADD_SEALS, _) => self.add_seals(file, Flags(value)),
            (libc::F_GETLEASE, _) => Ok(libc::F_UNLCK.into()),
            (libc::F_SETLEASE, _) => absent("fcntl with F_SETLEASE", libc::EINVAL),
            // Without events it ends a notification.
            (libc::F_NOTIFY, _) if value & !DN_MULTISHOT == 0 => Ok(0),
            (libc::F_NOTIFY, _) => absent("fcntl with F_NOTIFY", libc::EINVAL),
            // Also the hints for the drive, which RocksDB tries routinely.
            _ => errno(libc::EINVAL),
        }
    }

    fn set_owner(&self, file: &File, pid: pid_t) -> Result {
        let owner = match pid {
            ..0 => return absent("fcntl with F_SETOWN for a process group", libc::EINVAL),
            0 => Weak::new(),
            _ if pid == self.process.pid => Rc::downgrade(self.process),
            _ => self.kernel.programs.get(pid).map_or(errno(libc::ESRCH), |it| Ok(Rc::downgrade(&it)))?,
        };
        file.owner.replace(owner);
        Ok(0)
    }

    pub(super) fn ioctl(&self, fd: Fd, number: u32, argument: u64) -> Result {
        let (file, request) = (self.opened_file(fd)?, number as Ioctl);
        let put = |count: usize| self.memory.put(argument, &(count as c_int)).map(|()| 0);
        match (request, &file.kind) {
            (libc::FIONBIO | libc::FIOASYNC, _) => {
                let flag = if request == libc::FIONBIO { libc::O_NONBLOCK } else { libc::O_ASYNC };
                let wanted = if self.memory.get::<c_int>(argument)? == 0 { 0 } else { flag };
                set_status_flags(&file, Flags(file.flags.get() & !flag | wanted))?;
                ensure(file.flags.get() & flag == wanted, libc::ENOTTY).map(|()| 0)
            }
            (libc::FIOCLEX | libc::FIONCLEX, _) => self.set_close_on_exec(fd, request == libc::FIOCLEX),
            (_, Kind::Terminal(end)) => end.control(self, request, argument),
            (libc::FIONREAD | libc::TIOCOUTQ | 0x8900..=0x8bff, Kind::Socket(socket)) => {
                socket.control(self, number.cast_signed(), argument)
            }
            (libc::TCGETS | libc::TCGETS2, _) if self.process.family.output.feigns_terminal(fd) => Ok(0),
            (libc::FIONREAD, Kind::Pipe(pipe)) => put(pipe.unread()),
            (libc::FIONREAD, Kind::Inotify(inotify)) => put(inotify.unread()),
            // Negative beyond the end.
            (libc::FIONREAD, Kind::Inode(inode)) if !inode.is_directory => {
                put(inode.size()?.wrapping_sub(inode.position.get()) as usize)
            }
            (FIGETBSZ, Kind::Inode(_)) => put(4096),
            (libc::FICLONE | libc::FICLONERANGE | FS_IOC_FIEMAP, Kind::Inode(_)) => errno(libc::EOPNOTSUPP),
            (RNDGETENTCNT, Kind::Device(Device::Random | Device::Urandom)) => put(256),
            (_, Kind::Device(Device::Random | Device::Urandom)) => errno(libc::EINVAL),
            // No file is a block device, and the file system has no requests of its own.
            _ => errno(libc::ENOTTY),
        }
    }
}

fn set_status_flags(file: &File, flags: Flags) -> Result {
    let signals = match &file.kind {
        Kind::Socket(socket) if flags.has(libc::O_ASYNC) && !socket.can_signal() => {
            return absent("O_ASYNC on a socket other than a local stream", libc::EINVAL);
        }
        Kind::Socket(_) | Kind::Pipe(_) | Kind::Inotify(_) | Kind::Terminal(_) => libc::O_ASYNC,
        _ => 0,
    };
    let can_be_direct = matches!(file.kind, Kind::Pipe(_)) || file.inode().is_some_and(|it| !it.is_directory);
    ensure(can_be_direct || !flags.has(libc::O_DIRECT), libc::EINVAL)?;
    let changeable = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT | libc::O_NOATIME | signals;
    file.flags.update(|old| old & !changeable | flags.0 & changeable);
    Ok(0)
}
