//! The few netlink requests that set up the network of a node and list its TCP listeners.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::net::{self, AddressFamily, Protocol, SocketFlags, SocketType};

const HEADER: usize = 16;
const CREATE: i32 = libc::NLM_F_ACK | libc::NLM_F_CREATE;
const VETH_INFO_PEER: u16 = 1;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const TCP_LISTEN: u32 = 10;
const PREFIX_LENGTH: u8 = 16;

/// The index of a node's loopback interface.
pub(super) const LOOPBACK: u32 = 1;
/// The index of `eth0`. It is high because tunnel modules add interfaces starting at index 2.
pub(super) const ETH0: u32 = 99;

/// A netlink socket. Its requests apply to the network namespace in which it was opened.
pub(super) struct Netlink(OwnedFd);

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(value.len() as u16 + 4).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Encodes a `struct ifinfomsg` that turns on `flags` for the network interface `index`.
fn interface(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> io::Result<[u8; N]> {
    Ok(*bytes.get(offset..).and_then(<[u8]>::first_chunk).ok_or(io::ErrorKind::InvalidData)?)
}

impl Netlink {
    pub(super) fn for_routing() -> io::Result<Netlink> {
        Netlink::open(None)
    }

    pub(super) fn for_sockets() -> io::Result<Netlink> {
        Netlink::open(Some(net::netlink::SOCK_DIAG))
    }

    fn open(protocol: Option<Protocol>) -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            protocol,
        )?))
    }

    /// Sends a request, and returns the bodies of the replies that precede its final status.
    fn request(&self, kind: u16, flags: i32, body: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let length = ((HEADER + body.len()) as u32).to_ne_bytes();
        let flags = ((flags | libc::NLM_F_REQUEST) as u16).to_ne_bytes();
        rustix::io::write(&self.0, &[&length[..], &kind.to_ne_bytes(), &flags, &[0; 8], body].concat())?;
        let mut replies = Vec::new();
        let mut buffer = [0; 8192];
        loop {
            let count = rustix::io::read(&self.0, &mut buffer)?;
            let mut rest = &buffer[..count];
            while !rest.is_empty() {
                let length = u32::from_ne_bytes(field(rest, 0)?) as usize;
                let body = rest.get(HEADER..length).ok_or(io::ErrorKind::InvalidData)?;
                if let libc::NLMSG_ERROR | libc::NLMSG_DONE = u16::from_ne_bytes(field(rest, 4)?).into() {
                    let status = i32::from_ne_bytes(field(body, 0)?);
                    return if status < 0 { Err(io::Error::from_raw_os_error(-status)) } else { Ok(replies) };
                }
                replies.push(body.to_vec());
                rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
            }
        }
    }

    /// Creates a veth pair. One end is `eth0` in this socket's network namespace, and the other end
    /// gets the interface index `peer` in `namespace`.
    pub(super) fn add_eth0(&self, mac: [u8; 6], peer: u32, namespace: &File) -> io::Result<()> {
        let peer =
            [interface(peer, 0), attribute(libc::IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes())];
        let kind = [
            attribute(libc::IFLA_INFO_KIND, b"veth"),
            attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer.concat())),
        ];
        let body = [
            interface(ETH0, 0),
            attribute(libc::IFLA_IFNAME, b"eth0\0"),
            attribute(libc::IFLA_ADDRESS, &mac),
            attribute(libc::IFLA_LINKINFO, &kind.concat()),
        ];
        self.request(libc::RTM_NEWLINK, CREATE, &body.concat()).map(drop)
    }

    pub(super) fn bring_up(&self, index: u32) -> io::Result<()> {
        self.request(libc::RTM_SETLINK, libc::NLM_F_ACK, &interface(index, libc::IFF_UP as u32)).map(drop)
    }

    /// Assigns an address to `eth0` and adds a default route. Some servers use the default route to
    /// discover their own address.
    pub(super) fn set_address(&self, address: Ipv4Addr) -> io::Result<()> {
        let family = libc::AF_INET as u8;
        let index = ETH0.to_ne_bytes();
        let body =
            [&[family, PREFIX_LENGTH, 0, 0][..], &index, &attribute(libc::IFA_LOCAL, &address.octets())];
        self.request(libc::RTM_NEWADDR, CREATE, &body.concat())?;
        let route = [libc::RT_TABLE_MAIN, libc::RTPROT_BOOT, libc::RT_SCOPE_LINK, libc::RTN_UNICAST];
        let body = [&[family, 0, 0, 0][..], &route, &[0; 4], &attribute(libc::RTA_OIF, &index)];
        self.request(libc::RTM_NEWROUTE, CREATE, &body.concat()).map(drop)
    }

    /// Returns the TCP ports at which other nodes can connect.
    pub(super) fn listening_ports(&self) -> io::Result<BTreeSet<u16>> {
        let mut ports = BTreeSet::new();
        for family in [libc::AF_INET, libc::AF_INET6] {
            // The request is a `struct inet_diag_req_v2`, and each reply a `struct inet_diag_msg`.
            let states = (1_u32 << TCP_LISTEN).to_ne_bytes();
            let body = [&[family as u8, libc::IPPROTO_TCP as u8, 0, 0][..], &states, &[0; 48]].concat();
            for socket in self.request(SOCK_DIAG_BY_FAMILY, libc::NLM_F_DUMP, &body)? {
                let address = match family {
                    libc::AF_INET => IpAddr::from(field::<4>(&socket, 8)?),
                    _ => IpAddr::from(field::<16>(&socket, 8)?),
                };
                if !address.to_canonical().is_loopback() {
                    ports.insert(u16::from_be_bytes(field(&socket, 4)?));
                }
            }
        }
        Ok(ports)
    }
}
