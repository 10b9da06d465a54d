//! An Ethernet switch between the nodes, which delays or drops each frame according to the simulated link.
//!
//! A kernel bridge would need netem and a firewall for that, which many hosts lack. It also would not count
//! the traffic, which is needed to aim faults at the leader.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
use stormglass_sim::chance::Stream;
use stormglass_sim::{NodeId, World};

use super::netlink::{ETH0, LOOPBACK, Netlink};
use super::sandbox::{check, in_new_network};

/// The socket option that puts a virtio-net header before each frame, so that checksums and
/// segmentation stay offloaded.
const PACKET_VNET_HDR: i32 = 15;

/// Byte offsets in a frame that begins with a virtio-net header.
const DESTINATION: usize = 10;
const ETHER_TYPE: usize = DESTINATION + 12;
const PACKET: usize = ETHER_TYPE + 2;

const MAX_FRAME: usize = 128 << 10;
/// The maximum number of frames queued on one link.
const MAX_QUEUED: usize = 4096;
/// The maximum number of frames read from one node at a time.
const MAX_BURST: usize = 256;

/// A node's connection to the switch. It persists when the node's processes end.
pub(super) struct Port {
    pub(super) namespace: File,
    pub(super) diagnostics: Netlink,
    /// A packet socket at the other end of the node's `eth0`.
    pub(super) socket: OwnedFd,
    mac: [u8; 6],
}

struct Frame {
    due: Duration,
    bytes: Vec<u8>,
}

pub(super) struct Switch {
    world: World,
    /// The random stream for latencies. If `None`, each frame has its link's minimum latency.
    jitter: Option<Stream>,
    pub(super) ports: BTreeMap<NodeId, Port>,
    /// The frames in flight, by sender and receiver.
    links: BTreeMap<[NodeId; 2], VecDeque<Frame>>,
    buffer: Vec<u8>,
}

impl Switch {
    pub(super) fn new(world: World, has_jitter: bool) -> Switch {
        let jitter = has_jitter.then(|| world.stream("real latency"));
        Switch { world, jitter, ports: BTreeMap::new(), links: BTreeMap::new(), buffer: vec![0; MAX_FRAME] }
    }

    pub(super) fn connect(&mut self, node: NodeId) -> io::Result<&Port> {
        let IpAddr::V4(address) = self.world.ip(node) else { return Err(io::ErrorKind::Unsupported.into()) };
        let mut mac = [2; 6];
        mac[2..].copy_from_slice(&address.octets());
        let index = ETH0 + 1 + self.ports.len() as u32;
        let own_namespace = File::open("/proc/thread-self/ns/net")?;
        let own_routing = Netlink::for_routing()?;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = net::socket_with(AddressFamily::PACKET, SocketType::RAW, flags, None)?;
        let port = in_new_network(|| {
            let routing = Netlink::for_routing()?;
            routing.add_eth0(mac, index, &own_namespace)?;
            own_routing.bring_up(index)?;
            routing.bring_up(LOOPBACK)?;
            routing.bring_up(ETH0)?;
            routing.set_address(address)?;
            fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0")?;
            let namespace = File::open("/proc/thread-self/ns/net")?;
            Ok(Port { namespace, diagnostics: Netlink::for_sockets()?, socket, mac })
        })?;
        attach(&port.socket, index)?;
        Ok(self.ports.entry(node).or_insert(port))
    }

    /// Reads the frames that the node `from` has sent, and queues them on the links to their
    /// receivers.
    pub(super) fn receive(&mut self, from: NodeId) {
        let world = self.world;
        for _ in 0..MAX_BURST {
            let Ok(length @ PACKET..) = rustix::io::read(&self.ports[&from].socket, &mut self.buffer[..])
            else {
                return;
            };
            let frame = &self.buffer[..length];
            let protocol = i32::from(u16::from_be_bytes([frame[ETHER_TYPE], frame[ETHER_TYPE + 1]]));
            let is_for =
                |port: &Port| frame[DESTINATION] & 1 == 1 || frame[DESTINATION..].starts_with(&port.mac);
            for (&to, port) in self.ports.iter().filter(|(to, port)| **to != from && is_for(port)) {
                // Forward ARP frames at once, even across a partition. Otherwise senders would get
                // "host unreachable" errors instead of silent loss, and no partition could be
                // one-way.
                if protocol == libc::ETH_P_ARP {
                    _ = rustix::io::write(&port.socket, frame);
                }
                if protocol != libc::ETH_P_IP {
                    continue;
                }
                // A partition also counts if it only blocks a handshake.
                if let Some(bytes) =
                    payload_length(&frame[PACKET..]).filter(|bytes| *bytes > 0 || world.is_cut(from, to))
                {
                    world.count_external_message(from, to, bytes as u64);
                }
                let latency = world.link_config(from, to).latency;
                let delay = self.jitter.map_or(latency.least(), |stream| latency.at(stream.next_u64()));
                let queue = self.links.entry([from, to]).or_default();
                if queue.len() < MAX_QUEUED && !world.is_cut(from, to) {
                    queue.push_back(Frame {
                        due: world.now() + Duration::from_nanos(delay),
                        bytes: frame.to_vec(),
                    });
                }
            }
        }
    }

    /// Delivers the frames that are due, in the order in which they were sent.
    pub(super) fn deliver(&mut self) {
        let world = self.world;
        self.links.retain(|&[from, to], queue| {
            if world.is_cut(from, to) {
                return false;
            }
            let is_due = |frame: &&Frame| frame.due <= world.now() && !world.is_held(from, to);
            for frame in queue.drain(..queue.iter().take_while(is_due).count()) {
                // If the write fails, drop the frame, as a real switch does when its buffer is
                // full.
                _ = rustix::io::write(&self.ports[&to].socket, &frame.bytes);
            }
            !queue.is_empty()
        });
    }
}

/// Returns the length of the TCP or UDP payload in an IPv4 packet, or `None` for other protocols.
fn payload_length(packet: &[u8]) -> Option<usize> {
    let segment = packet.get(4 * usize::from(packet.first()? & 15)..)?;
    match i32::from(*packet.get(9)?) {
        libc::IPPROTO_TCP => segment.len().checked_sub(4 * usize::from(segment.get(12)? >> 4)),
        libc::IPPROTO_UDP => segment.len().checked_sub(8),
        _ => None,
    }
}

/// Binds a packet socket to the network interface `index`, to send and receive raw frames on it.
#[expect(unsafe_code, reason = "rustix has neither the addresses nor the options of packet sockets")]
fn attach(socket: &OwnedFd, index: u32) -> io::Result<()> {
    net::sockopt::set_socket_recv_buffer_size(socket, 8 << 20)?;
    net::sockopt::set_socket_send_buffer_size(socket, 8 << 20)?;
    let address = libc::sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        sll_protocol: (libc::ETH_P_ALL as u16).to_be(),
        sll_ifindex: index as i32,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    let fd = socket.as_raw_fd();
    let on = 1_i32;
    // SAFETY: both pointers are valid for the given sizes, and Linux only reads from them.
    unsafe {
        check(libc::setsockopt(fd, libc::SOL_PACKET, PACKET_VNET_HDR, (&raw const on).cast(), 4))?;
        check(libc::bind(fd, (&raw const address).cast(), size_of_val(&address) as u32))
    }
}
