//! Control messages: the ancillary data of `sendmsg` and `recvmsg`.

use std::ffi::c_int;
use std::net::IpAddr;
use std::rc::Rc;

use libc::{IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET};

use super::local::Credentials;
use super::options::{Name, Options};
use super::{Protocol, Socket, address};
use crate::linux::kernel::abi::{Fd, Ptr, bytes_of, from_bytes, plain};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, absent, ensure, errno};
use crate::linux::kernel::file::File;
use crate::model::network::Packet;

/// The kernel's `cmsghdr`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Header {
    length: u64,
    level: c_int,
    kind: c_int,
}
plain!(Header { length, level, kind });

const HEADER: usize = size_of::<Header>();
/// The most descriptors in a message, and the most bytes of control messages.
const MAX_FILES: usize = 253;
const MAX_BYTES: usize = 131_072;

/// What the control messages of a send ask for.
#[derive(Default)]
pub(super) struct Control {
    pub(super) files: Vec<Rc<File>>,
    pub(super) credentials: Option<Credentials>,
    /// The type of service for IPv4, and the traffic class for IPv6.
    pub(super) service: Option<u8>,
    pub(super) class: Option<u8>,
    pub(super) hops: Option<u8>,
    pub(super) source: Option<IpAddr>,
}

impl Control {
    pub(super) fn read(
        caller: &Caller<'_>,
        socket: &Socket,
        address: Ptr<u8>,
        length: usize,
    ) -> Result<Control> {
        let mut control = Control::default();
        if length == 0 {
            return Ok(control);
        }
        ensure(length <= MAX_BYTES, libc::ENOBUFS)?;
        let bytes = caller.memory.bytes(address, length)?;
        let mut rest = &bytes[..];
        while let Some(header) = from_bytes::<Header>(rest) {
            let length = header.length as usize;
            ensure((HEADER..=rest.len()).contains(&length), libc::EINVAL)?;
            control.add(caller, socket, header, &rest[HEADER..length])?;
            rest = &rest[length.next_multiple_of(8).min(rest.len())..];
        }
        Ok(control)
    }

    fn add(
        &mut self,
        caller: &Caller<'_>,
        socket: &Socket,
        Header { level, kind, .. }: Header,
        data: &[u8],
    ) -> Result<()> {
        let byte = |least: c_int| match from_bytes::<c_int>(data) {
            Some(value) if data.len() == 4 && (least..=255).contains(&value) => Ok(u8::try_from(value).ok()),
            _ => errno(libc::EINVAL),
        };
        let source = |ip: Option<IpAddr>| match ip {
            Some(ip) => Ok(Some(ip.to_canonical()).filter(|ip| !ip.is_unspecified())),
            None => errno(libc::EINVAL),
        };
        match (&socket.protocol, level, kind) {
            (Protocol::Local(_), SOL_SOCKET, libc::SCM_RIGHTS) => {
                ensure(self.files.len() + data.len() / 4 <= MAX_FILES, libc::EINVAL)?;
                for fd in data.chunks(4).filter_map(from_bytes::<c_int>) {
                    self.files.push(caller.file(Fd(fd))?);
                }
            }
            (Protocol::Local(_), SOL_SOCKET, libc::SCM_CREDENTIALS) => {
                self.credentials = Some(Credentials::claimed(caller, data)?)
            }
            // Linux skips the levels that a protocol does not have.
            (Protocol::Local(_) | Protocol::Tcp(_), ..) if level != SOL_SOCKET => {}
            (Protocol::Udp(_), IPPROTO_IP, libc::IP_TOS) if data.len() == 1 => self.service = Some(data[0]),
            (Protocol::Udp(_), IPPROTO_IP, libc::IP_TOS) => self.service = byte(0)?,
            (Protocol::Udp(_), IPPROTO_IPV6, libc::IPV6_TCLASS) => self.class = byte(-1)?,
            (Protocol::Udp(_), IPPROTO_IP, libc::IP_TTL) => self.hops = byte(1)?,
            (Protocol::Udp(_), IPPROTO_IPV6, libc::IPV6_HOPLIMIT) => self.hops = byte(-1)?,
            // The interface follows from the addresses, since a node has one besides loopback.
            (Protocol::Udp(_), IPPROTO_IP, libc::IP_PKTINFO) => {
                self.source = source(from_bytes::<[[u8; 4]; 3]>(data).map(|[_, local, _]| local.into()))?;
            }
            (Protocol::Udp(_), IPPROTO_IPV6, libc::IPV6_PKTINFO) => {
                self.source = source(from_bytes::<[u8; 16]>(data).map(IpAddr::from))?;
            }
            _ => {
                return absent(
                    format!("sendmsg with a control message of level {level} and type {kind}"),
                    libc::EINVAL,
                );
            }
        }
        Ok(())
    }
}

/// A control message for a receiver.
struct Message {
    level: c_int,
    kind: c_int,
    data: Vec<u8>,
}

/// The control messages that came with received data.
#[derive(Default)]
pub(super) struct Delivered {
    messages: Vec<Message>,
    pub(super) files: Vec<Rc<File>>,
}

/// Control messages in the form for a caller's buffer.
#[derive(Default)]
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    pub(super) is_cut: bool,
}

impl Encoded {
    fn push(&mut self, Message { level, kind, data }: &Message, room: usize) {
        let length = (HEADER + data.len()).min(room - self.bytes.len());
        self.is_cut |= length < HEADER + data.len();
        if length >= HEADER {
            self.bytes.extend(bytes_of(&Header { length: length as u64, level: *level, kind: *kind }));
            self.bytes.extend(&data[..length - HEADER]);
            self.bytes.resize(self.bytes.len().next_multiple_of(8).min(room), 0);
        }
    }
}

impl Delivered {
    /// Returns the control messages that the options ask for, about a datagram that was sent to `target`. `local` is the
    /// address from which to answer it, which differs if `target` is a group.
    pub(super) fn of_datagram(packet: Packet, target: IpAddr, local: IpAddr, options: &Options) -> Delivered {
        let mut control = Delivered::default();
        let number = |value: u8| c_int::from(value).to_ne_bytes();
        let interface = number(if local.is_loopback() { 1 } else { 2 });
        if options.is_on(Name::ReceiveInfoV6) {
            let target = match target {
                IpAddr::V4(ip) => ip.to_ipv6_mapped(),
                IpAddr::V6(ip) => ip,
            };
            control.add(IPPROTO_IPV6, libc::IPV6_PKTINFO, &[&target.octets()[..], &interface].concat());
        }
        if let IpAddr::V4(target) = target {
            if let (IpAddr::V4(local), true) = (local, options.is_on(Name::ReceiveInfo)) {
                control.add(
                    IPPROTO_IP,
                    libc::IP_PKTINFO,
                    &[interface, local.octets(), target.octets()].concat(),
                );
            }
            if options.is_on(Name::ReceiveTimeToLive) {
                control.add(IPPROTO_IP, libc::IP_TTL, &number(packet.hops));
            }
            if options.is_on(Name::ReceiveService) {
                control.add(IPPROTO_IP, libc::IP_TOS, &[packet.class]);
            }
            return control;
        }
        if options.is_on(Name::ReceiveHops) {
            control.add(IPPROTO_IPV6, libc::IPV6_HOPLIMIT, &number(packet.hops));
        }
        if options.is_on(Name::ReceiveClass) {
            control.add(IPPROTO_IPV6, libc::IPV6_TCLASS, &number(packet.class));
        }
        control
    }

    /// Returns the `sock_extended_err` for "port unreachable" from a host.
    pub(super) fn of_refusal(host: IpAddr, family: c_int) -> Delivered {
        // The origin, and the type and code of the ICMP message.
        let icmp = if host.is_ipv4() {
            [libc::SO_EE_ORIGIN_ICMP, 3, 3, 0]
        } else {
            [libc::SO_EE_ORIGIN_ICMP6, 1, 4, 0]
        };
        let data =
            [bytes_of(&libc::ECONNREFUSED), &icmp, &[0; 8], &address::encode((host, 0).into(), family)]
                .concat();
        let (level, kind) = if family == libc::AF_INET {
            (IPPROTO_IP, libc::IP_RECVERR)
        } else {
            (IPPROTO_IPV6, libc::IPV6_RECVERR)
        };
        Delivered { messages: vec![Message { level, kind, data }], files: Vec::new() }
    }

    pub(super) fn add(&mut self, level: c_int, kind: c_int, data: &[u8]) {
        self.messages.push(Message { level, kind, data: data.to_vec() });
    }

    /// Encodes what fits into `room` bytes. Files get descriptors; those that do not fit are closed.
    pub(super) fn encode(self, caller: &Caller<'_>, room: usize, close_on_exec: bool) -> Encoded {
        let mut encoded = Encoded::default();
        self.messages.iter().for_each(|message| encoded.push(message, room));
        let (count, fit) = (self.files.len(), (room - encoded.bytes.len()).saturating_sub(HEADER) / 4);
        let numbers =
            self.files.into_iter().take(fit).map_while(|file| caller.open(file, close_on_exec).ok());
        let data: Vec<u8> = numbers.flat_map(|number| (number as c_int).to_ne_bytes()).collect();
        encoded.is_cut |= data.len() < count * 4;
        if !data.is_empty() {
            encoded.push(&Message { level: SOL_SOCKET, kind: libc::SCM_RIGHTS, data }, room);
        }
        encoded
    }
}
