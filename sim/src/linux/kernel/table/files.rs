//! The calls for files, directories, pipes and descriptors.

use super::row::calls;
use crate::linux::kernel::abi::{DirFd, Fd, Flags, Ptr};
use crate::linux::kernel::io::Transfer;
use crate::linux::kernel::memory::Buffer;

const FOLLOW: Flags = Flags::NONE;
const NO_FOLLOW: Flags = Flags(libc::AT_SYMLINK_NOFOLLOW);

calls! { |sys|
    Full read(fd, to, count) => sys.read(fd, &[Buffer::new(to, count)], Transfer::default()).await;
    Full write(fd, from, count) => sys.write(fd, &[Buffer::new(from, count)], Transfer::default()).await;
    Full pread64(fd, to, count, offset) => sys.read(fd, &[Buffer::new(to, count)], Transfer::at(offset)?).await;
    Full pwrite64(fd, from, count, offset) => sys.write(fd, &[Buffer::new(from, count)], Transfer::at(offset)?).await;
    Full readv(fd, iov: Ptr<_>, count) => sys.read(fd, &sys.memory.buffers(iov, count)?, Transfer::default()).await;
    Full writev(fd, iov: Ptr<_>, count) => sys.write(fd, &sys.memory.buffers(iov, count)?, Transfer::default()).await;
    Full preadv(fd, iov: Ptr<_>, count, offset) =>
        sys.read(fd, &sys.memory.buffers(iov, count)?, Transfer::at(offset)?).await;
    Full pwritev(fd, iov: Ptr<_>, count, offset) =>
        sys.write(fd, &sys.memory.buffers(iov, count)?, Transfer::at(offset)?).await;
    /// `RWF_NOWAIT` needs `O_DIRECT`.
    Partial preadv2(fd, iov: Ptr<_>, count, offset, _high: u64, flags) =>
        sys.read(fd, &sys.memory.buffers(iov, count)?, Transfer::with_flags(offset, flags)?).await;
    /// `RWF_NOWAIT` needs `O_DIRECT`.
    Partial pwritev2(fd, iov: Ptr<_>, count, offset, _high: u64, flags) =>
        sys.write(fd, &sys.memory.buffers(iov, count)?, Transfer::with_flags(offset, flags)?).await;
    Full lseek(fd, offset, whence);
    Full sendfile(to, from, offset, count).await;
    Full copy_file_range(from, from_offset, to, to_offset, count, flags).await;
    Full splice(from, from_offset, to, to_offset, count, flags).await;
    Full tee(from, to, count, flags).await;
    /// The bytes are copied at once.
    Full vmsplice(fd, iov: Ptr<_>, count, flags) => sys.vmsplice(fd, &sys.memory.buffers(iov, count)?, flags).await;

    Full openat(dirfd, path, flags, mode).await;
    Full openat2(dirfd, path, how, size).await;
    /// Without huge pages.
    Partial memfd_create(name, flags);
    Full pipe2(out, flags);
    Full close(fd).await;
    /// `CLOSE_RANGE_UNSHARE` needs a process with one thread.
    Partial close_range(first, last, flags);
    Full dup(fd) => sys.duplicate(fd, 0, false);
    #[cfg(target_arch = "x86_64")]
    Full dup2(fd: Fd, _same: Fd) => sys.file(fd).map(|_| i64::from(fd.0));
    Full dup3(from, to, flags);
    /// Without leases, `F_NOTIFY`, `F_SETSIG` and hints for the drive. `SIGIO` goes to one process.
    Partial fcntl(fd, command, argument).await;
    /// Files have no flags, extents or clones. Terminals have no packet mode and no `TIOCSTI`.
    Partial ioctl(fd, request, argument);
    Full flock(fd, operation).await;

    Full fsync(fd).await;
    Full fdatasync(fd).await;
    Full sync().await;
    Full syncfs(fd).await;
    /// It makes nothing durable, as Linux promises nothing.
    Full sync_file_range(fd, offset, length, flags);
    Full fadvise64(fd, offset, length, advice) => sys.fadvise(fd, offset, length, advice);
    Full readahead(fd);
    Full truncate(path, length).await;
    Full ftruncate(fd, length).await;
    /// Ranges cannot be collapsed or inserted.
    Partial fallocate(fd, mode, offset, length).await;

    Full mmap(address, length, access, flags, fd, offset) =>
        sys.mmap(crate::linux::kernel::fs::Mapping { address, length, access, flags, offset }, fd);
    Full munmap(address, length);
    Full mremap(address, length, new_length, flags, target);
    Full mprotect(address, length, access);
    Full msync(address, length, flags).await;

    Full getcwd(out, size);
    Full chdir(path);
    Full fchdir(fd);
    Full chroot(path);
    Full umask(mask: u32) => Ok(i64::from(sys.process.fs.umask.replace(mask & 0o777)));
    Full getdents64(fd, out, size) => sys.getdents(fd, out, size, false).await;
    #[cfg(target_arch = "x86_64")]
    Full getdents(fd, out, size) => sys.getdents(fd, out, size, true).await;
    Full mkdirat(dirfd, path, mode).await;
    /// Without devices.
    Partial mknodat(dirfd, path, mode).await;
    Full symlinkat(target, dirfd, path).await;
    Full linkat(from_dirfd, from, dirfd, to, flags).await;
    Full readlinkat(dirfd, path, out, size);
    Full unlinkat(dirfd, path, flags).await;
    Full renameat(from_dirfd, from, dirfd, to) => sys.renameat2(from_dirfd, from, dirfd, to, 0).await;
    /// Without `RENAME_WHITEOUT`.
    Partial renameat2(from_dirfd, from, dirfd, to, flags).await;

    Full fstat(fd: Fd, out) => sys.stat(fd.0, sys.place_of(&sys.file(fd)?)?, out);
    #[cfg(target_arch = "x86_64")]
    Full newfstatat(dirfd, path, out, flags) => sys.fstatat(dirfd, path, out, flags).await;
    #[cfg(target_arch = "aarch64")]
    Full fstatat(dirfd, path, out, flags).await;
    Full statx(dirfd, path, flags, wanted, out).await;
    Full statfs(path, out) => sys.statfs(&sys.resolve(DirFd::CWD, path, FOLLOW)?, out);
    Full fstatfs(fd: Fd, out) => sys.statfs(&sys.place_of(&sys.file(fd)?)?, out);
    Full faccessat(dirfd, path, access) => sys.faccessat2(dirfd, path, access, Flags::NONE).await;
    Full faccessat2(dirfd, path, access, flags).await;
    Full fchmod(fd, mode) => sys.chmod(&sys.opened_place(fd)?, mode);
    Full fchmodat(dirfd, path, mode) => sys.chmod(&sys.resolve(dirfd, path, FOLLOW)?, mode);
    Full fchown(fd, uid, gid) => sys.chown(&sys.opened_place(fd)?, uid, gid);
    Full fchownat(dirfd, path, uid, gid, flags);
    Full utimensat(dirfd, path, times: Ptr<_>, flags) => sys.set_times(dirfd, path, sys.memory.get_optional(times)?, flags);
    #[cfg(target_arch = "x86_64")]
    Full utime(path, times: Ptr<[i64; 2]>) => {
        let convert = |tv_sec| libc::timespec { tv_sec, tv_nsec: 0 };
        sys.set_times(DirFd::CWD, path, sys.memory.get_optional(times)?.map(|times| times.map(convert)), FOLLOW)
    };
    #[cfg(target_arch = "x86_64")]
    Full futimesat(dirfd, path, times: Ptr<[libc::timeval; 2]>) => {
        let convert = |it: libc::timeval| libc::timespec { tv_sec: it.tv_sec, tv_nsec: it.tv_usec.saturating_mul(1000) };
        sys.set_times(dirfd, path, sys.memory.get_optional(times)?.map(|times| times.map(convert)), FOLLOW)
    };

    Full getxattr(path, name, out, size) => sys.getxattr(&sys.resolve(DirFd::CWD, path, FOLLOW)?, name, out, size);
    Full lgetxattr(path, name, out, size) => sys.getxattr(&sys.resolve(DirFd::CWD, path, NO_FOLLOW)?, name, out, size);
    Full fgetxattr(fd, name, out, size) => sys.getxattr(&sys.opened_place(fd)?, name, out, size);
    /// As on a file system without access control lists.
    Full setxattr(path, name, value, size, flags) =>
        sys.setxattr(&sys.resolve(DirFd::CWD, path, FOLLOW)?, name, value, size, flags);
    Full lsetxattr(path, name, value, size, flags) =>
        sys.setxattr(&sys.resolve(DirFd::CWD, path, NO_FOLLOW)?, name, value, size, flags);
    Full fsetxattr(fd, name, value, size, flags) => sys.setxattr(&sys.opened_place(fd)?, name, value, size, flags);
    Full listxattr(path, out, size) => sys.listxattr(&sys.resolve(DirFd::CWD, path, FOLLOW)?, out, size);
    Full llistxattr(path, out, size) => sys.listxattr(&sys.resolve(DirFd::CWD, path, NO_FOLLOW)?, out, size);
    Full flistxattr(fd, out, size) => sys.listxattr(&sys.opened_place(fd)?, out, size);
    Full removexattr(path, name) => sys.removexattr(&sys.resolve(DirFd::CWD, path, FOLLOW)?, name);
    Full lremovexattr(path, name) => sys.removexattr(&sys.resolve(DirFd::CWD, path, NO_FOLLOW)?, name);
    Full fremovexattr(fd, name) => sys.removexattr(&sys.opened_place(fd)?, name);

    #[cfg(target_arch = "x86_64")]
    Full inotify_init() => sys.inotify_init1(Flags::NONE);
    Full inotify_init1(flags);
    /// It reports what the programs of the node do, and not what the test does with its disk.
    Full inotify_add_watch(fd, path, mask);
    Full inotify_rm_watch(fd, wd);

    /// The ring of events is not in the program's memory: it takes them by `io_getevents`.
    Full io_setup(capacity, out);
    Full io_destroy(context).await;
    Full io_submit(context, count, requests).await;
    Full io_cancel(context, request);
    Full io_getevents(context, least, most, out, timeout).await;
    /// Programs then use `io_getevents`.
    Optional(ENOSYS) io_pgetevents;
}
