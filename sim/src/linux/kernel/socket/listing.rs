//! The tables of `/proc/net`. They have the sockets that processes hold, and none that is only waiting to end.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::address::{LocalName, encode};
use super::interfaces::interfaces;
use super::local::Local;
use super::{Protocol, Socket, socket_of};
use crate::linux::kernel::Caller;
use crate::linux::kernel::file::File;

const INET_HEAD: &str =
    "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";
const DEVICE_HEAD: &str = "Inter-|   Receive                                                |  Transmit\n \
    face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n";
const LOCAL_HEAD: &str = "Num       RefCount Protocol Flags    Type St Inode Path\n";
/// The states that a UDP socket borrows from TCP.
const CONNECTED: u8 = 1;
const UNCONNECTED: u8 = 7;

impl Caller<'_> {
    /// Returns a table by the name of its file; `None` if there is no such table.
    pub(in crate::linux::kernel) fn net_table(
        &self,
        name: &str,
        inode: &dyn Fn(&File) -> u64,
    ) -> Option<String> {
        let (head, family) = match name {
            "tcp" | "udp" => (INET_HEAD, libc::AF_INET),
            "tcp6" | "udp6" => (INET_HEAD, libc::AF_INET6),
            "unix" => (LOCAL_HEAD, libc::AF_UNIX),
            "dev" => return Some(self.traffic()),
            "if_inet6" => return Some(self.addresses_of_ipv6()),
            _ => return None,
        };
        let mut lines = BTreeMap::new();
        for process in self.processes() {
            for descriptor in process.descriptors.borrow().values() {
                let Some(socket) = socket_of(&descriptor.file).ok().filter(|it| it.family == family) else {
                    continue;
                };
                let inode = inode(&descriptor.file);
                let line = match &socket.protocol {
                    Protocol::Local(local) => Some(local_line(socket, local, inode)),
                    _ => inet_line(socket, name.starts_with("tcp"), process.fsuid(), inode),
                };
                lines.extend(line.map(|line| (inode, line)));
            }
        }
        let numbered = lines.values().enumerate().map(|(index, line)| format!("{index:4}: {line}\n"));
        Some([head.to_owned()].into_iter().chain(numbered).collect())
    }

    /// Counts the payload of the messages that were sent to and from the node.
    fn traffic(&self) -> String {
        let (links, node) = (crate::engine::with_world(|world| world.counters()).links, self.host_name());
        let mut text = DEVICE_HEAD.to_owned();
        for interface in interfaces(self) {
            text += &format!("{:>6}:", interface.name);
            for receives in [true, false] {
                let own = links.iter().filter(|((from, to), _)| {
                    node == *if receives { to } else { from } && (from == to) == (interface.name == "lo")
                });
                let [bytes, packets] =
                    own.fold([0, 0], |[bytes, packets], (_, it)| [bytes + it.bytes, packets + it.messages]);
                text += &format!(" {bytes:7} {packets:7}{}", "    0".repeat(6));
            }
            text.push('\n');
        }
        text
    }

    fn addresses_of_ipv6(&self) -> String {
        let mut text = String::new();
        for interface in interfaces(self) {
            for ip in interface.addresses() {
                let IpAddr::V6(ip) = ip else { continue };
                let prefix_and_scope = if ip.is_loopback() { "80 10" } else { "40 00" };
                text += &format!(
                    "{:032x} {:02x} {prefix_and_scope} 80 {:>8}\n",
                    ip.to_bits(),
                    interface.index,
                    interface.name
                );
            }
        }
        text
    }
}

fn inet_line(socket: &Socket, is_for_tcp: bool, user: u32, inode: u64) -> Option<String> {
    let (local, peer, state, sent, unread) = match &socket.protocol {
        Protocol::Tcp(tcp) if is_for_tcp && tcp.info().state != UNCONNECTED => {
            let queues = tcp.queues().unwrap_or_default();
            (
                tcp.local(),
                (!tcp.is_listening()).then(|| tcp.remote()),
                tcp.info().state,
                queues.unacknowledged,
                queues.unread,
            )
        }
        Protocol::Udp(udp) if !is_for_tcp && udp.is_bound() => (
            udp.local(),
            udp.peer().ok(),
            udp.peer().map_or(UNCONNECTED, |_| CONNECTED),
            0,
            udp.next_length(),
        ),
        _ => return None,
    };
    let [local, peer] = [Some(local), peer].map(|address: Option<SocketAddr>| {
        let bytes = address.map_or(vec![0; 24], |address| encode(address, socket.family));
        let ip = &bytes[if socket.family == libc::AF_INET { 4..8 } else { 8..24 }];
        let words =
            Vec::from_iter(ip.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))));
        format!("{}:{:04X}", words.concat(), address.map_or(0, |address| address.port()))
    });
    Some(format!(
        "{local} {peer} {state:02X} {sent:08X}:{unread:08X} 00:00000000 00000000 {user:5}        0 {inode} 1 0000000000000000 0"
    ))
}

fn local_line(socket: &Socket, local: &Local, inode: u64) -> String {
    let path = match local.name() {
        LocalName::Unnamed => String::new(),
        LocalName::Path(path) => format!(" {}", String::from_utf8_lossy(&path)),
        LocalName::Abstract(name) => format!(" @{}", String::from_utf8_lossy(&name).replace('\0', "@")),
    };
    let flags = u32::from(local.is_listening()) << 16;
    let state = if local.peer_name().is_ok() { "03" } else { "01" };
    format!("00000002 00000000 {flags:08X} {:04X} {state} {inode}{path}", socket.kind)
}
