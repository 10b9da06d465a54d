//! Calls for files of any kind.

use std::ffi::{c_int, c_long, c_void};
use std::mem::MaybeUninit;
use std::slice;

use libc::{c_ulong, iovec, size_t, ssize_t};

use super::life::{own_number, own_thread_number};
use super::result;
use crate::guard::interpose::{fail, interpose, refuse, world};
use crate::process::linked::waiting::answer;
use crate::process::linked::{KERNEL, file};

const BY_NUMBER: &str =
    "a system call by its number for a simulated file or socket: use the function of libc, or std";

interpose! {
    fn read(number: c_int, buffer: *mut c_void, length: size_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `length` writable bytes.
        let buffer = unsafe { bytes_mut(buffer, length) };
        answer(|| result(file.read(buffer)))
    };

    fn write(number: c_int, buffer: *const c_void, length: size_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `length` bytes.
        let bytes = unsafe { bytes(buffer, length) };
        answer(|| result(file.write(bytes)))
    };

    fn readv(number: c_int, parts: *const iovec, count: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `count` parts.
        let parts = unsafe { slice::from_raw_parts(parts, count as usize) };
        answer(|| {
            let mut all = vec![MaybeUninit::uninit(); parts.iter().map(|part| part.iov_len).sum()];
            let read = file.read(&mut all);
            let mut rest = &all[..*read.as_ref().unwrap_or(&0)];
            for part in parts {
                let (now, later) = rest.split_at(part.iov_len.min(rest.len()));
                // SAFETY: the caller provides this part for writing, and `now` is not longer.
                unsafe { part.iov_base.cast::<MaybeUninit<u8>>().copy_from_nonoverlapping(now.as_ptr(), now.len()) };
                rest = later;
            }
            result(read)
        })
    };

    fn writev(number: c_int, parts: *const iovec, count: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `count` parts.
        let parts = unsafe { slice::from_raw_parts(parts, count as usize) };
        answer(|| {
            // SAFETY: the caller provides these bytes.
            let all: Vec<&[u8]> = parts.iter().map(|part| unsafe { bytes(part.iov_base, part.iov_len) }).collect();
            result(file.write(&all.concat()))
        })
    };

    fn close(number: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => answer(|| {
        let closed = KERNEL.close(number);
        drop(file);
        result(closed.map(|()| 0)) as c_int
    });

    fn dup(number: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => answer(|| KERNEL.open(file));

    // Variadic in C, with at most one argument of the size of a pointer.
    fn fcntl(number: c_int, command: c_int, argument: c_ulong) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => match command {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => answer(|| KERNEL.open(file)),
        // A node has a single process, so byte-range locks never conflict.
        libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_SETLK | libc::F_OFD_SETLKW => 0,
        libc::F_GETLK | libc::F_OFD_GETLK => {
            // SAFETY: this command has a pointer to a lock.
            unsafe { (*(argument as *mut libc::flock)).l_type = libc::F_UNLCK as _ };
            0
        }
        libc::F_GETFD => libc::FD_CLOEXEC,
        libc::F_SETFD => 0,
        libc::F_GETFL => libc::O_RDWR | if file.nonblocking.get() { libc::O_NONBLOCK } else { 0 },
        libc::F_SETFL => {
            file.nonblocking.set(argument as c_int & libc::O_NONBLOCK != 0);
            0
        }
        _ => fail(libc::EINVAL),
    };

    // glibc's alias for large-file support.
    fn fcntl64(number: c_int, command: c_int, argument: c_ulong) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own arguments.
    if let Some(result) = file(number).map(|_| unsafe { fcntl(number, command, argument) }) => result;

    // Variadic in C, with at most one argument of the size of a pointer.
    fn ioctl(number: c_int, request: libc::Ioctl, argument: *mut c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => match request {
        libc::FIONBIO => {
            // SAFETY: this request has a pointer to a number.
            file.nonblocking.set(unsafe { argument.read() } != 0);
            0
        }
        _ => fail(libc::ENOTTY),
    };
}

/// Answers a raw system call if it is on a simulated file or asks for the caller's identity.
///
/// # Safety
/// The arguments must be valid for the system call.
pub(super) unsafe fn system_call(call: c_long, arguments: [c_long; 6]) -> Option<c_long> {
    match call {
        libc::SYS_getpid => return Some(answer(own_number).into()),
        libc::SYS_gettid => return Some(answer(own_thread_number).into()),
        _ => {}
    }
    let [number, second, third, ..] = arguments;
    file(c_int::try_from(number).ok()?)?;
    if call == libc::SYS_fcntl {
        // SAFETY: the caller's own arguments.
        return Some(unsafe { fcntl(number as c_int, second as c_int, third as c_ulong) }.into());
    }
    world().inspect(|hooks| refuse(hooks, BY_NUMBER));
    Some(fail(libc::ENOSYS).into())
}

/// # Safety
/// `start` must be valid for reads of `length` bytes as long as the slice is used, unless `length` is 0.
pub(super) unsafe fn bytes<'a>(start: *const c_void, length: size_t) -> &'a [u8] {
    // SAFETY: by this function's contract.
    if length == 0 { &[] } else { unsafe { slice::from_raw_parts(start.cast(), length) } }
}

/// # Safety
/// `start` must be valid for writes of `length` bytes as long as the slice is used, unless `length` is 0.
pub(super) unsafe fn bytes_mut<'a>(start: *mut c_void, length: size_t) -> &'a mut [MaybeUninit<u8>] {
    // SAFETY: by this function's contract.
    if length == 0 { &mut [] } else { unsafe { slice::from_raw_parts_mut(start.cast(), length) } }
}
