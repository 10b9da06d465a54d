//! The calls that send and receive, with their addresses and message headers.

use std::ffi::c_int;
use std::mem::offset_of;

use super::address::{self, RawAddress};
use super::control::Control;
use super::transfer::{Outgoing, Received, Request};
use super::{Protocol, Socket, socket_of};
use crate::linux::kernel::abi::{Fd, Ptr, c_struct};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Failure, Result, ensure};
use crate::linux::kernel::memory::{Buffer, timespec_of, total};
use crate::time::Instant;

c_struct! {
    /// The kernel's `msghdr`. That of musl has other fields.
    pub(in crate::linux::kernel) struct Header {
        name: Ptr<u8>,
        name_length: c_int,
        padding: u32,
        parts: Ptr<Buffer>,
        part_count: u64,
        control: Ptr<u8>,
        control_length: usize,
        flags: c_int,
        end: u32,
    }

    /// An `mmsghdr`.
    pub(in crate::linux::kernel) struct Entry { header: Header, transferred: u32, padding: u32 }
}

impl Header {
    fn read(caller: &Caller<'_>, address: Ptr<Header>) -> Result<Header> {
        let header: Header = caller.memory.get(address)?;
        ensure(header.name.is_null() || header.name_length >= 0, libc::EINVAL)?;
        ensure(header.part_count <= libc::UIO_MAXIOV as u64, libc::EMSGSIZE)?;
        Ok(header)
    }
}

pub(in crate::linux::kernel) async fn sendto(
    caller: &Caller<'_>,
    fd: Fd,
    buffer: Buffer,
    flags: c_int,
    to: Ptr<u8>,
    to_length: c_int,
) -> Result {
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    let to = (!to.is_null()).then(|| RawAddress::read(caller, to, to_length)).transpose()?;
    let pool = &caller.kernel.sockets.pool;
    let mut bytes = pool.take();
    caller.memory.read(buffer.address, total(&[buffer]), &mut bytes)?;
    let mut message = Outgoing { bytes: &bytes, to, flags, control: Control::default() };
    let sent = socket.send(caller, &file, &mut message).await;
    if let Some(RawAddress(to)) = message.to {
        pool.keep(to);
    }
    pool.keep(bytes);
    Ok(sent? as i64)
}

pub(in crate::linux::kernel) async fn sendmsg(
    caller: &Caller<'_>,
    fd: Fd,
    address: Ptr<Header>,
    flags: c_int,
) -> Result {
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    let header = Header::read(caller, address)?;
    let to_length = header.name_length.min(address::LONGEST as c_int);
    let to = (!header.name.is_null() && to_length > 0)
        .then(|| RawAddress::read(caller, header.name, to_length))
        .transpose()?;
    let bytes = caller.memory.gather(&caller.memory.buffers(header.parts, header.part_count)?)?;
    let control = Control::read(caller, socket, header.control, header.control_length)?;
    Ok(socket.send(caller, &file, &mut Outgoing { bytes: &bytes, to, flags, control }).await? as i64)
}

/// Copies what was received to the caller. Returns the result of the call.
fn deliver(
    caller: &Caller<'_>,
    socket: &Socket,
    received: &Received,
    buffers: &[Buffer],
    flags: c_int,
) -> Result {
    // With this flag a datagram reports its whole length, and TCP discards the data.
    let truncates = flags & libc::MSG_TRUNC != 0;
    if !(truncates && matches!(socket.protocol, Protocol::Tcp(_))) {
        caller.memory.scatter(buffers, &received.bytes)?;
    }
    Ok((received.bytes.len() + if truncates { received.cut } else { 0 }) as i64)
}

pub(in crate::linux::kernel) async fn recvfrom(
    caller: &Caller<'_>,
    fd: Fd,
    buffer: Buffer,
    flags: c_int,
    from: Ptr<u8>,
    from_length: Ptr<c_int>,
) -> Result {
    let file = caller.file(fd)?;
    let (socket, buffers) = (socket_of(&file)?, [buffer]);
    let received = socket.receive(caller, &file, Request::new(total(&buffers), flags)).await?;
    let count = deliver(caller, socket, &received, &buffers, flags)?;
    if !from.is_null() {
        address::write(caller, &received.from, from, from_length)?;
    }
    caller.kernel.sockets.pool.keep(received.from);
    caller.kernel.sockets.pool.keep(received.bytes);
    Ok(count)
}

pub(in crate::linux::kernel) async fn recvmsg(
    caller: &Caller<'_>,
    fd: Fd,
    address: Ptr<Header>,
    flags: c_int,
) -> Result {
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    let header = Header::read(caller, address)?;
    let buffers = caller.memory.buffers(header.parts, header.part_count)?;
    let received = socket.receive(caller, &file, Request::new(total(&buffers), flags)).await?;
    let count = deliver(caller, socket, &received, &buffers, flags)?;
    if !header.name.is_null() {
        address::write(caller, &received.from, header.name, address.field(offset_of!(Header, name_length)))?;
    }
    let room = if header.control.is_null() { 0 } else { header.control_length };
    let control = received.control.encode(caller, room, flags & libc::MSG_CMSG_CLOEXEC != 0);
    if !control.bytes.is_empty() {
        caller.memory.put_array(header.control, &control.bytes)?;
    }
    let flag_if = |holds, flag| if holds { flag } else { 0 };
    let flags = flag_if(received.cut > 0, libc::MSG_TRUNC)
        | flag_if(control.is_cut, libc::MSG_CTRUNC)
        | flags & (libc::MSG_CMSG_CLOEXEC | flag_if(socket.family != libc::AF_UNIX, libc::MSG_ERRQUEUE));
    caller.memory.put(address.field(offset_of!(Header, control_length)), &control.bytes.len())?;
    caller.memory.put(address.field(offset_of!(Header, flags)), &flags)?;
    Ok(count)
}

/// Returns the result of a call that has transferred `done` messages before one that failed.
fn partial(done: usize, failed: Result) -> Result {
    match failed {
        Err(refusal @ Failure::Refused(_)) => Err(refusal),
        failed if done == 0 => failed,
        _ => Ok(done as i64),
    }
}

pub(in crate::linux::kernel) async fn sendmmsg(
    caller: &Caller<'_>,
    fd: Fd,
    entries: Ptr<Entry>,
    count: u32,
    flags: c_int,
) -> Result {
    socket_of(&*caller.file(fd)?)?;
    let count = (count as usize).min(libc::UIO_MAXIOV as usize);
    for done in 0..count {
        let entry = entries.at(done).cast();
        let sent = match sendmsg(caller, fd, entry, flags).await {
            Ok(sent) => sent,
            failed => return partial(done, failed),
        };
        caller.memory.put(entry.field(offset_of!(Entry, transferred)), &(sent as u32))?;
        let header = Header::read(caller, entry)?;
        if (sent as usize) < total(&caller.memory.buffers(header.parts, header.part_count)?) {
            return Ok(done as i64 + 1);
        }
    }
    Ok(count as i64)
}

pub(in crate::linux::kernel) async fn recvmmsg(
    caller: &Caller<'_>,
    fd: Fd,
    entries: Ptr<Entry>,
    count: u32,
    flags: c_int,
    timeout: Ptr<libc::timespec>,
) -> Result {
    let end = caller.memory.duration(timeout)?.map(|limit| Instant::now() + limit);
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    let mut each = flags & !libc::MSG_WAITFORONE;
    for done in 0..count as usize {
        // An error is left to the next call.
        if done > 0 && socket.events(&file) & crate::linux::kernel::file::ERROR != 0 {
            return Ok(done as i64);
        }
        let entry = entries.at(done).cast();
        match recvmsg(caller, fd, entry, each).await {
            Ok(length) => caller.memory.put(entry.field(offset_of!(Entry, transferred)), &(length as u32))?,
            failed => return partial(done, failed),
        }
        if flags & libc::MSG_WAITFORONE != 0 {
            each |= libc::MSG_DONTWAIT;
        }
        // As on Linux, the timeout is only checked after a message.
        if let Some(end) = end {
            let left = end.saturating_duration_since(Instant::now());
            caller.memory.put(timeout, &timespec_of(left))?;
            if left.is_zero() {
                return Ok(done as i64 + 1);
            }
        }
    }
    Ok(count.into())
}
