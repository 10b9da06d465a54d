//! `getsockopt` and `setsockopt`.

use std::ffi::c_int;
use std::time::Duration;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};

use super::table::{self, Name, Values};
use crate::linux::kernel::abi::{Fd, Ptr, bytes_of, from_bytes};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::memory::{duration_of, timeval_of};
use crate::linux::kernel::socket::{Protocol, Socket, socket_of, udp};

/// The largest size that a program can ask for a buffer: the default of `net.core.rmem_max` and `wmem_max`.
const MAX_BUFFER: u32 = 4 << 20;
/// The name of the model's congestion control.
const CONGESTION: &[u8; 16] = b"reno\0\0\0\0\0\0\0\0\0\0\0\0";

pub(in crate::linux::kernel) fn get(
    caller: &Caller<'_>,
    fd: Fd,
    level: c_int,
    name: c_int,
    value: Ptr<u8>,
    length: Ptr<c_int>,
) -> Result {
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    let unknown_level = if socket.family == libc::AF_INET6 { libc::ENOPROTOOPT } else { libc::EOPNOTSUPP };
    ensure(socket.has_level(level), unknown_level)?;
    let room = caller.memory.get::<c_int>(length)?;
    ensure(room >= 0, libc::EINVAL)?;
    let bytes = socket.option(level, name)?;
    let count = bytes.len().min(room as usize);
    caller.memory.put_array(value, &bytes[..count])?;
    caller.memory.put(length, &(count as c_int)).map(|()| 0)
}

pub(in crate::linux::kernel) fn set(
    caller: &Caller<'_>,
    fd: Fd,
    level: c_int,
    name: c_int,
    value: Ptr<u8>,
    length: c_int,
) -> Result {
    let file = caller.file(fd)?;
    let socket = socket_of(&file)?;
    ensure(length >= 0, libc::EINVAL)?;
    let unknown_level = if socket.family == libc::AF_UNIX { libc::EOPNOTSUPP } else { libc::ENOPROTOOPT };
    ensure(socket.has_level(level), unknown_level)?;
    // No option that is simulated is longer.
    let bytes = caller.memory.bytes(value, length.min(20) as usize)?;
    if let (SOL_SOCKET, libc::SO_SNDBUFFORCE | libc::SO_RCVBUFFORCE, Some(size)) =
        (level, name, from_bytes::<c_int>(&bytes))
    {
        ensure(caller.process.is_capable(Capability::NetAdmin), libc::EPERM)?;
        let name = if name == libc::SO_SNDBUFFORCE { Name::SendBuffer } else { Name::ReceiveBuffer };
        socket.set_number(name, size.max(0), u32::MAX / 4)?;
    } else {
        socket.set_option(level, name, &bytes)?;
    }
    socket.apply_options();
    Ok(0)
}

impl Socket {
    fn has_level(&self, level: c_int) -> bool {
        match level {
            SOL_SOCKET => true,
            IPPROTO_IP => matches!(self.family, libc::AF_INET | libc::AF_INET6),
            IPPROTO_IPV6 => self.family == libc::AF_INET6,
            IPPROTO_TCP => matches!(self.protocol, Protocol::Tcp(_)),
            IPPROTO_UDP => matches!(self.protocol, Protocol::Udp(_)),
            _ => false,
        }
    }

    fn option(&self, level: c_int, number: c_int) -> Result<Vec<u8>> {
        let options = self.options.borrow();
        let time = |limit: Option<Duration>| Ok(bytes_of(&timeval_of(limit.unwrap_or_default())).to_vec());
        let value = match (level, number, &self.protocol) {
            (SOL_SOCKET, libc::SO_RCVTIMEO, _) => return time(options.receive_timeout),
            (SOL_SOCKET, libc::SO_SNDTIMEO, _) => return time(options.send_timeout),
            (SOL_SOCKET, libc::SO_LINGER, _) => {
                return Ok(bytes_of(&[options.lingers.into(), options.linger_seconds]).to_vec());
            }
            (SOL_SOCKET, libc::SO_PEERCRED, Protocol::Local(local)) => {
                return Ok(bytes_of(&local.peer_credentials()).to_vec());
            }
            (SOL_SOCKET, libc::SO_PEERCRED, _) => return Ok(bytes_of(&[0, -1, -1]).to_vec()),
            (IPPROTO_TCP, libc::TCP_CONGESTION, _) => return Ok(CONGESTION.to_vec()),
            (IPPROTO_TCP, libc::TCP_INFO, Protocol::Tcp(tcp)) => return Ok(bytes_of(&tcp.info()).to_vec()),
            // Neither can be set.
            (IPPROTO_IP, libc::IP_OPTIONS, _) | (SOL_SOCKET, libc::SO_BINDTODEVICE, _) => {
                return Ok(Vec::new());
            }
            (IPPROTO_IP, libc::IP_MTU, Protocol::Tcp(tcp)) => tcp.peer().map(|_| udp::MTU as c_int)?,
            (IPPROTO_IP, libc::IP_MULTICAST_IF, _) => return Ok(options.groups.source.to_vec()),
            (IPPROTO_IPV6, libc::IPV6_MULTICAST_IF, _) => options.groups.interface[1],
            (SOL_SOCKET, libc::SO_ERROR, Protocol::Route(_)) => 0,
            (SOL_SOCKET, libc::SO_TYPE, _) => self.kind,
            (SOL_SOCKET, libc::SO_DOMAIN, _) => self.family,
            (SOL_SOCKET, libc::SO_PROTOCOL, Protocol::Tcp(_)) => IPPROTO_TCP,
            (SOL_SOCKET, libc::SO_PROTOCOL, Protocol::Udp(_)) => IPPROTO_UDP,
            (SOL_SOCKET, libc::SO_ACCEPTCONN, Protocol::Tcp(tcp)) => tcp.is_listening().into(),
            (SOL_SOCKET, libc::SO_ACCEPTCONN, Protocol::Local(local)) => local.is_listening().into(),
            (SOL_SOCKET, libc::SO_PROTOCOL | libc::SO_ACCEPTCONN, _) => 0,
            (SOL_SOCKET, libc::SO_SNDLOWAT, _) => 1,
            (SOL_SOCKET, libc::SO_ERROR, Protocol::Tcp(tcp)) => tcp.take_error().unwrap_or(0),
            (SOL_SOCKET, libc::SO_ERROR, Protocol::Udp(udp)) => udp.take_error().unwrap_or(0),
            (SOL_SOCKET, libc::SO_ERROR, Protocol::Local(local)) => local.take_error().unwrap_or(0),
            (SOL_SOCKET, libc::SO_SNDBUF, Protocol::Tcp(tcp)) if tcp.peer().is_err() => {
                options.numbers.get(&Name::SendBuffer).copied().unwrap_or(16_384)
            }
            (SOL_SOCKET, libc::SO_SNDBUF, Protocol::Tcp(tcp)) => tcp.settings(&options).send_buffer as c_int,
            (SOL_SOCKET, libc::SO_RCVBUF, Protocol::Tcp(tcp)) => {
                tcp.settings(&options).receive_buffer as c_int
            }
            (IPPROTO_TCP, libc::TCP_MAXSEG, Protocol::Tcp(tcp)) => {
                tcp.peer().map_or(536, |_| udp::MTU as c_int - 40)
            }
            (IPPROTO_IP, libc::IP_MTU, Protocol::Udp(udp))
            | (IPPROTO_IPV6, libc::IPV6_MTU, Protocol::Udp(udp)) => {
                if udp.peer()?.ip().is_loopback() {
                    65_535
                } else {
                    udp::MTU as c_int
                }
            }
            _ => match Name::find(level, number) {
                Some(name) => options.get(name),
                None if table::is_always_off(level, number) => 0,
                None if table::is_optional(level, number) => return errno(libc::ENOPROTOOPT),
                None => return table::absent_option(level, number),
            },
        };
        Ok(value.to_ne_bytes().to_vec())
    }

    fn set_option(&self, level: c_int, number: c_int, bytes: &[u8]) -> Result<()> {
        let value = match from_bytes::<c_int>(bytes) {
            Some(value) => Ok(value),
            // The options of IPv4 also take a single byte.
            None if level == IPPROTO_IP && !bytes.is_empty() => Ok(bytes[0].into()),
            None => errno(libc::EINVAL),
        };
        match (level, number) {
            (SOL_SOCKET, libc::SO_RCVTIMEO) => self.options.borrow_mut().receive_timeout = timeout(bytes)?,
            (SOL_SOCKET, libc::SO_SNDTIMEO) => self.options.borrow_mut().send_timeout = timeout(bytes)?,
            (SOL_SOCKET, libc::SO_LINGER) => {
                let Some([is_on, seconds]) = from_bytes::<[c_int; 2]>(bytes) else {
                    return errno(libc::EINVAL);
                };
                let options = &mut *self.options.borrow_mut();
                options.lingers = is_on != 0;
                if options.lingers {
                    options.linger_seconds = seconds;
                }
            }
            (
                SOL_SOCKET,
                libc::SO_TYPE
                | libc::SO_DOMAIN
                | libc::SO_PROTOCOL
                | libc::SO_ERROR
                | libc::SO_ACCEPTCONN
                | libc::SO_SNDLOWAT,
            ) => return errno(libc::ENOPROTOOPT),
            (IPPROTO_IP, libc::IP_ADD_MEMBERSHIP | libc::IP_DROP_MEMBERSHIP | libc::IP_MULTICAST_IF)
            | (
                IPPROTO_IPV6,
                libc::IPV6_ADD_MEMBERSHIP | libc::IPV6_DROP_MEMBERSHIP | libc::IPV6_MULTICAST_IF,
            ) => {
                let Protocol::Udp(udp) = &self.protocol else { return errno(libc::EPROTO) };
                self.options.borrow_mut().groups.set(udp.node(), level, number, bytes)?;
            }
            // As on a Linux without other algorithms.
            (IPPROTO_TCP, libc::TCP_CONGESTION) => {
                ensure(bytes.split(|&byte| byte == 0).next() == Some(b"reno"), libc::ENOENT)?
            }
            _ => match Name::find(level, number) {
                Some(name) => self.set_number(name, value?, MAX_BUFFER)?,
                None if table::is_always_off(level, number) && value == Ok(0) => {}
                None if table::is_optional(level, number) => return errno(libc::ENOPROTOOPT),
                None => return table::absent_option(level, number),
            },
        }
        Ok(())
    }

    fn set_number(&self, name: Name, value: c_int, max_buffer: u32) -> Result<()> {
        let mut value = match name.values() {
            Values::Flag => (value != 0).into(),
            Values::RangeOrDefault(..) if value == -1 => name.default(),
            Values::Range(least, most) | Values::RangeOrDefault(least, most) => {
                ensure((least..=most).contains(&value), libc::EINVAL).map(|()| value)?
            }
            Values::Clamped(least, most) => value.clamp(least, most),
            Values::Buffer(least) => (2 * (value as u32).min(max_buffer) as c_int).max(least),
        };
        match (name, &self.protocol) {
            (Name::V6Only, Protocol::Tcp(tcp)) => ensure(!tcp.is_bound(), libc::EINVAL)?,
            (Name::V6Only, Protocol::Udp(udp)) => ensure(!udp.is_bound(), libc::EINVAL)?,
            (Name::ReusePort, Protocol::Local(_)) => ensure(value == 0, libc::EOPNOTSUPP)?,
            (Name::FastOpen, Protocol::Tcp(tcp)) => ensure(tcp.peer().is_err(), libc::EINVAL)?,
            (Name::Cork, Protocol::Tcp(tcp)) if value == 0 => tcp.uncork(),
            (Name::NoDelay, Protocol::Tcp(tcp)) if value == 1 => tcp.uncork(),
            // TCP keeps the bits of ECN for itself.
            (Name::Service | Name::Class, Protocol::Tcp(_)) => value &= 0xfc,
            (Name::Service, _) => value &= 0xff,
            // Linux counts the time in retransmissions of the SYN-ACK.
            (Name::DeferAccept, _) if value <= 127 => {
                value = (value as u32 + 1).next_power_of_two() as c_int - 1
            }
            _ => {}
        }
        self.options.borrow_mut().numbers.insert(name, value);
        Ok(())
    }
}

/// Decodes a timeout. Zero means none, and a negative one has passed.
fn timeout(bytes: &[u8]) -> Result<Option<Duration>> {
    let Some(time) = from_bytes::<libc::timeval>(bytes) else { return errno(libc::EINVAL) };
    ensure((0..1_000_000).contains(&time.tv_usec), libc::EDOM)?;
    if time.tv_sec < 0 {
        return Ok(Some(Duration::ZERO));
    }
    let limit = duration_of(libc::timespec { tv_sec: time.tv_sec, tv_nsec: time.tv_usec * 1000 })?;
    Ok(Some(limit).filter(|limit| !limit.is_zero()))
}
