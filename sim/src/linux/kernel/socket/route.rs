//! Netlink sockets of `NETLINK_ROUTE`, by which executables list the interfaces, addresses and routes of their node.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::IpAddr;
use std::task::Poll;

use super::address::RawAddress;
use super::event_if;
use super::interfaces::{Interface, interfaces};
use super::transfer::{Received, Request};
use crate::linux::kernel::abi::{bytes_of, from_bytes, plain};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Failure, Result, absent, ensure, errno};
use crate::linux::kernel::file::{File, IN, OUT};

/// A `nlmsghdr`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Header {
    length: u32,
    kind: u16,
    flags: u16,
    sequence: u32,
    port: u32,
}
plain!(Header { length, kind, flags, sequence, port });

const HEADER: usize = size_of::<Header>();
const DUMP: u16 = libc::NLM_F_DUMP as u16;

/// Each kind of object has four types of messages. The first describes one, and the one at this offset asks for it.
const GET: u16 = 2;
/// The attributes of links and of addresses.
const LINK_ADDRESS: u16 = 1;
const LINK_NAME: u16 = 3;
const LINK_MTU: u16 = 4;
const ADDRESS: u16 = 1;
const LOCAL: u16 = 2;
const LABEL: u16 = 3;
const BROADCAST: u16 = 4;
const PERMANENT: u8 = 0x80;

pub(super) struct Route {
    port: Cell<u32>,
    inbox: RefCell<VecDeque<Vec<u8>>>,
}

/// Returns a `sockaddr_nl`. The port of the kernel is 0.
pub(super) fn name(port: u32) -> Vec<u8> {
    [&(libc::AF_NETLINK as u16).to_ne_bytes()[..], &[0; 2], &port.to_ne_bytes(), &[0; 4]].concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Returns an `ifinfomsg` with its attributes.
fn link(interface: &Interface) -> Vec<u8> {
    [
        &[0, 0][..],
        &interface.hardware.to_ne_bytes(),
        bytes_of(&[interface.index, interface.flags]),
        &[0; 4],
        &attribute(LINK_NAME, format!("{}\0", interface.name).as_bytes()),
        &attribute(LINK_MTU, &interface.mtu.to_ne_bytes()),
        &attribute(LINK_ADDRESS, &interface.hardware_address),
    ]
    .concat()
}

/// Returns an `ifaddrmsg` with its attributes.
fn address(interface: &Interface, ip: IpAddr) -> Vec<u8> {
    let scope = if ip.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
    let index = interface.index.to_ne_bytes();
    match ip {
        IpAddr::V4(ip) => [
            &[libc::AF_INET as u8, 8, PERMANENT, scope][..],
            &index,
            &attribute(ADDRESS, &ip.octets()),
            &attribute(LOCAL, &ip.octets()),
            &if ip.is_loopback() {
                Vec::new()
            } else {
                attribute(BROADCAST, &[ip.octets()[0], 255, 255, 255])
            },
            &attribute(LABEL, format!("{}\0", interface.name).as_bytes()),
        ]
        .concat(),
        IpAddr::V6(ip) => [
            &[libc::AF_INET6 as u8, if ip.is_loopback() { 128 } else { 64 }, PERMANENT, scope][..],
            &index,
            &attribute(ADDRESS, &ip.octets()),
        ]
        .concat(),
    }
}

/// Returns an `rtmsg` with its attributes: a route to the addresses that have `prefix` bits in common with `target`.
fn route(interface: &Interface, target: [u8; 4], prefix: u8) -> Vec<u8> {
    let head = [
        libc::AF_INET as u8,
        prefix,
        0,
        0,
        libc::RT_TABLE_MAIN,
        libc::RTPROT_KERNEL,
        libc::RT_SCOPE_LINK,
        libc::RTN_UNICAST,
    ];
    let mut bytes = [&head[..], &[0; 4], &attribute(libc::RTA_OIF, bytes_of(&interface.index))].concat();
    if prefix > 0 {
        bytes.extend(attribute(libc::RTA_DST, &target));
    }
    if let IpAddr::V4(ip) = interface.ip {
        bytes.extend(attribute(libc::RTA_PREFSRC, &ip.octets()));
    }
    bytes
}

/// Returns the value of an attribute of a request, whose fixed part has `start` bytes.
fn find_attribute(body: &[u8], mut start: usize, wanted: u16) -> Option<&[u8]> {
    loop {
        let [length, kind] = from_bytes::<[u16; 2]>(body.get(start..)?)?;
        let value = body.get(start + 4..start + usize::from(length))?;
        if kind == wanted {
            return Some(value);
        }
        start += usize::from(length).next_multiple_of(4);
    }
}

/// Returns the bodies of the messages that answer a request for all objects of a kind, or for one.
fn objects(caller: &Caller<'_>, kind: u16, is_dump: bool, body: &[u8]) -> Result<Vec<Vec<u8>>> {
    let all @ [loopback, public] = &interfaces(caller);
    let family = body.first().map_or(libc::AF_UNSPEC, |family| (*family).into());
    let is_wanted = |ip: &IpAddr| family != if ip.is_ipv4() { libc::AF_INET6 } else { libc::AF_INET };
    Ok(match (kind, is_dump) {
        (libc::RTM_GETLINK, true) => all.iter().map(link).collect(),
        (libc::RTM_GETLINK, false) => {
            let index = from_bytes::<[i32; 2]>(body).map(|[_, index]| index);
            let name =
                find_attribute(body, 16, LINK_NAME).and_then(|name| name.split(|byte| *byte == 0).next());
            let found = all.iter().find(|it| index == Some(it.index) || name == Some(it.name.as_bytes()));
            vec![link(found.ok_or(Failure::Errno(libc::ENODEV))?)]
        }
        (libc::RTM_GETADDR, true) => {
            all.iter().flat_map(|it| it.addresses().filter(is_wanted).map(|ip| address(it, ip))).collect()
        }
        (libc::RTM_GETROUTE, true) => match public.ip {
            IpAddr::V4(ip) if is_wanted(&public.ip) => {
                [0, 8].map(|prefix| route(public, [ip.octets()[0], 0, 0, 0], prefix)).into()
            }
            _ => Vec::new(),
        },
        (libc::RTM_GETROUTE, false) => {
            ensure(family == libc::AF_INET, libc::ENETUNREACH)?;
            let target: [u8; 4] =
                find_attribute(body, 12, libc::RTA_DST).and_then(from_bytes).unwrap_or_default();
            vec![route(if IpAddr::from(target).is_loopback() { loopback } else { public }, target, 32)]
        }
        // There are no neighbours, rules or queues to list.
        (_, true) if kind % 4 == GET => Vec::new(),
        // As for a process without `CAP_NET_ADMIN`.
        _ if kind % 4 != GET => return errno(libc::EPERM),
        _ => return absent(format!("the netlink request {kind}"), libc::EOPNOTSUPP),
    })
}

impl Route {
    pub(super) fn new(caller: &Caller<'_>) -> Route {
        Route { port: Cell::new(caller.process.pid as u32), inbox: RefCell::default() }
    }

    pub(super) fn name(&self) -> Vec<u8> {
        name(self.port.get())
    }

    /// Any groups may be joined: nothing changes, so they have no messages.
    pub(super) fn bind(&self, raw: &RawAddress) -> Result<()> {
        let words = from_bytes::<[u32; 3]>(&raw.0).filter(|_| raw.family() == Ok(libc::AF_NETLINK));
        let Some([_, port, _]) = words else { return errno(libc::EINVAL) };
        self.port.update(|chosen| if port == 0 { chosen } else { port });
        Ok(())
    }

    pub(super) fn events(&self) -> u32 {
        OUT | event_if(!self.inbox.borrow().is_empty(), IN)
    }

    /// Takes requests, and queues their answers.
    pub(super) fn send(&self, caller: &Caller<'_>, file: &File, bytes: &[u8]) -> Result<usize> {
        ensure(!bytes.is_empty(), libc::ENODATA)?;
        let mut rest = bytes;
        while let Some(header) = from_bytes::<Header>(rest)
            && let Some(body) = rest.get(HEADER..header.length as usize)
        {
            self.answer(caller, header, body)?;
            rest = rest.get((header.length as usize).next_multiple_of(4)..).unwrap_or_default();
        }
        file.notify(IN);
        Ok(bytes.len())
    }

    fn answer(&self, caller: &Caller<'_>, request: Header, body: &[u8]) -> Result<()> {
        let message = |kind, flags: i32, body: &[u8]| {
            let (length, port) = ((HEADER + body.len()) as u32, self.port.get());
            [bytes_of(&Header { length, kind, flags: flags as u16, port, ..request }), body].concat()
        };
        let status = |error: i32| {
            message(libc::NLMSG_ERROR as u16, 0, &[bytes_of(&-error), bytes_of(&request)].concat())
        };
        let (is_dump, mut inbox) = (request.flags & DUMP != 0, self.inbox.borrow_mut());
        match objects(caller, request.kind, is_dump, body) {
            Ok(objects) if is_dump => {
                let parts = objects.iter().flat_map(|it| message(request.kind - GET, libc::NLM_F_MULTI, it));
                inbox.push_back(
                    parts.chain(message(libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, &[0; 4])).collect(),
                );
            }
            Ok(objects) => {
                inbox.extend(objects.iter().map(|it| message(request.kind - GET, 0, it)));
                inbox.extend((i32::from(request.flags) & libc::NLM_F_ACK != 0).then(|| status(0)));
            }
            Err(Failure::Errno(error)) => inbox.push_back(status(error)),
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    pub(super) fn receive(&self, request: Request) -> Poll<Result<Received>> {
        let mut inbox = self.inbox.borrow_mut();
        let next = if request.peeks() { inbox.front().cloned() } else { inbox.pop_front() };
        let Some(mut bytes) = next else { return Poll::Pending };
        let cut = bytes.len().saturating_sub(request.limit);
        bytes.truncate(request.limit);
        Poll::Ready(Ok(Received { bytes, cut, from: name(0), ..Received::default() }))
    }
}
