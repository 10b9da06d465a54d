//! Calls for sockets.

use std::ffi::{c_char, c_int, c_void};
use std::io;

use libc::{addrinfo, size_t, sockaddr, socklen_t, ssize_t, timeval};

use super::files::{bytes, bytes_mut};
use super::result;
use crate::guard::interpose::process::process;
use crate::guard::interpose::{fail, interpose, refuse, world};
use crate::process::linked::file::{Direction, File, Kind};
use crate::process::linked::socket::Socket;
use crate::process::linked::waiting::answer;
use crate::process::linked::{KERNEL, address, file, names, pipe};
use crate::time::Duration;

const FAMILY: &str = "a socket that is neither TCP nor UDP: nodes have no other network; use TCP, UDP, or a pair of local sockets";
const OPTION: &str = "setsockopt with an option that the simulated network does not have, such as multicast or broadcast: send to each \
     node instead";
const MESSAGES: &str =
    "sendmsg, recvmsg, sendmmsg or recvmmsg: control messages are not simulated; use send and recv";

/// Opens a socket for a process.
pub(super) fn open(family: c_int, kind: c_int, _: c_int) -> c_int {
    let is_datagram = kind & 0xf == libc::SOCK_DGRAM;
    let is_known =
        matches!(family, libc::AF_INET | libc::AF_INET6) && (is_datagram || kind & 0xf == libc::SOCK_STREAM);
    if !is_known {
        world().inspect(|hooks| refuse(hooks, FAMILY));
        return fail(libc::EAFNOSUPPORT);
    }
    answer(|| {
        KERNEL
            .open(File::new(Kind::Socket(Socket::new(family, is_datagram)), kind & libc::SOCK_NONBLOCK != 0))
    })
}

interpose! {
    fn socketpair(family: c_int, kind: c_int, protocol: c_int, pair: *mut c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| {
        let ends = pipe::pair(true, kind & libc::SOCK_NONBLOCK != 0).map(|end| KERNEL.open(end));
        // SAFETY: the caller provides room for two numbers.
        unsafe { pair.cast::<[c_int; 2]>().write(ends) };
        0
    });

    fn pipe2(pair: *mut c_int, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| {
        let ends = pipe::pair(false, flags & libc::O_NONBLOCK != 0).map(|end| KERNEL.open(end));
        // SAFETY: the caller provides room for two numbers.
        unsafe { pair.cast::<[c_int; 2]>().write(ends) };
        0
    });

    fn bind(number: c_int, address: *const sockaddr, length: socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| {
        // SAFETY: the caller's own address.
        socket.bind(unsafe { read_address(address, length) }?)
    });

    fn listen(number: c_int, backlog: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| socket.listen(backlog));

    fn connect(number: c_int, address: *const sockaddr, length: socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => answer(|| {
        // SAFETY: the caller's own address.
        let connected = unsafe { read_address(address, length) }.and_then(|address| file.connect(address));
        result(connected.map(|()| 0)) as c_int
    });

    fn accept4(number: c_int, address: *mut sockaddr, length: *mut socklen_t, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => answer(|| {
        let accepted = file.accept(flags & libc::SOCK_NONBLOCK != 0).map(|(accepted, from)| {
            let family = accepted.socket().map_or(0, |socket| socket.family);
            // SAFETY: the caller's own address.
            unsafe { address::write(from, family, address, length) };
            KERNEL.open(accepted)
        });
        result(accepted.map(|number| number as isize)) as c_int
    });

    fn accept(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own arguments.
    if let Some(accepted) = file(number).map(|_| unsafe { accept4(number, address, length, 0) }) => accepted;

    fn getsockname(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| {
        // SAFETY: the caller's own address.
        unsafe { address::write(socket.local_address(), socket.family, address, length) };
        Ok(())
    });

    fn getpeername(number: c_int, address: *mut sockaddr, length: *mut socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| {
        // SAFETY: the caller's own address.
        unsafe { address::write(socket.peer_address()?, socket.family, address, length) };
        Ok(())
    });

    fn shutdown(number: c_int, how: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => answer(|| result(file.shut_down(how).map(|()| 0)) as c_int);

    fn recvfrom(
        number: c_int, buffer: *mut c_void, length: size_t, flags: c_int, address: *mut sockaddr, size: *mut socklen_t
    ) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `length` writable bytes.
        let buffer = unsafe { bytes_mut(buffer, length) };
        answer(|| {
            let Some(socket) = file.socket() else { return result(file.read(buffer)) };
            result(file.receive(buffer, flags).map(|(count, from)| {
                if let Some(from) = from {
                    // SAFETY: the caller's own address.
                    unsafe { address::write(from, socket.family, address, size) };
                }
                count
            }))
        })
    };

    fn recv(number: c_int, buffer: *mut c_void, length: size_t, flags: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(count) = file(number).map(|_| {
        // SAFETY: the caller's own arguments.
        unsafe { recvfrom(number, buffer, length, flags, std::ptr::null_mut(), std::ptr::null_mut()) }
    }) => count;

    fn sendto(
        number: c_int, buffer: *const c_void, length: size_t, flags: c_int, address: *const sockaddr, size: socklen_t
    ) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(file) = file(number) => {
        // SAFETY: the caller provides `length` bytes, and its own address.
        let (bytes, to) = unsafe { (bytes(buffer, length), address::read(address, size)) };
        answer(|| result(if file.socket().is_some() { file.send(bytes, to, flags) } else { file.write(bytes) }))
    };

    fn send(number: c_int, buffer: *const c_void, length: size_t, flags: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(count) = file(number).map(|_| {
        // SAFETY: the caller's own arguments.
        unsafe { sendto(number, buffer, length, flags, std::ptr::null(), 0) }
    }) => count;

    fn sendmsg(number: c_int, message: *const c_void, flags: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(_file) = file(number) => refuse_messages();

    fn recvmsg(number: c_int, message: *mut c_void, flags: c_int) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(_file) = file(number) => refuse_messages();

    fn sendmmsg(number: c_int, messages: *mut c_void, count: u32, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_file) = file(number) => refuse_messages() as c_int;

    fn recvmmsg(number: c_int, messages: *mut c_void, count: u32, flags: c_int, limit: *mut c_void) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_file) = file(number) => refuse_messages() as c_int;

    fn getsockopt(number: c_int, level: c_int, name: c_int, value: *mut c_void, length: *mut socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| {
        let found = match (level, name) {
            (libc::SOL_SOCKET, libc::SO_ERROR) => socket.take_error().map_or(0, |error| super::number(&error)),
            (libc::SOL_SOCKET, libc::SO_TYPE) if socket.is_datagram => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_DOMAIN) => socket.family,
            _ => socket.options.get(level, name).ok_or_else(|| io::Error::from_raw_os_error(libc::ENOPROTOOPT))?,
        };
        // SAFETY: the caller provides `*length` writable bytes; these options are numbers, and longer ones begin with one.
        unsafe {
            value.cast::<u8>().write_bytes(0, *length as usize);
            if *length as usize >= size_of::<c_int>() {
                value.cast::<c_int>().write_unaligned(found);
            }
        }
        Ok(())
    });

    fn setsockopt(number: c_int, level: c_int, name: c_int, value: *const c_void, length: socklen_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_socket(&file, |socket| {
        if level == libc::SOL_SOCKET && matches!(name, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) {
            // SAFETY: these options are times.
            let limit = unsafe { value.cast::<timeval>().read_unaligned() };
            let limit = Duration::new(limit.tv_sec as u64, limit.tv_usec as u32 * 1000);
            file.set_limit(if name == libc::SO_RCVTIMEO { Direction::Read } else { Direction::Write }, limit);
            return Ok(());
        }
        // SAFETY: the caller provides `length` bytes.
        let number = unsafe { bytes(value, length as size_t) }.first_chunk().map_or(0, |chunk| c_int::from_ne_bytes(*chunk));
        if !socket.options.set(level, name, number) {
            world().inspect(|hooks| refuse(hooks, OPTION));
            return Err(io::Error::from_raw_os_error(libc::ENOPROTOOPT));
        }
        if (level, name) == (libc::IPPROTO_TCP, libc::TCP_NODELAY) {
            socket.set_nodelay(number != 0);
        }
        Ok(())
    });

    fn freeaddrinfo(found: *mut addrinfo) -> (), absent ();
    // SAFETY: a process only gets lists from `names`.
    if let Some(_calls) = process() => answer(|| unsafe { names::free(found) });

    fn gai_strerror(code: c_int) -> *const c_char, absent c"unknown error".as_ptr();
    if let Some(text) = process().filter(|_| code == libc::EAI_NONAME).and_then(|_| answer(names::last_error)) => text;
}

fn on_socket(file: &File, f: impl FnOnce(&Socket) -> io::Result<()>) -> c_int {
    answer(|| match file.socket() {
        Some(socket) => result(f(socket).map(|()| 0)) as c_int,
        None => fail(libc::ENOTSOCK),
    })
}

/// # Safety
/// `address` must be null or valid for reads of `length` bytes.
unsafe fn read_address(address: *const sockaddr, length: socklen_t) -> io::Result<std::net::SocketAddr> {
    // SAFETY: by this function's contract.
    unsafe { address::read(address, length) }.ok_or_else(|| io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
}

fn refuse_messages() -> ssize_t {
    world().inspect(|hooks| refuse(hooks, MESSAGES));
    fail(libc::ENOSYS) as ssize_t
}
