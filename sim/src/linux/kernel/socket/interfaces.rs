//! The network interfaces of a node, and the requests of `ioctl` for them. They never change.

use std::ffi::c_int;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::{address, udp};
use crate::engine::with_world;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, errno};

/// The sizes of an `ifreq` and of the name with which it begins.
const REQUEST: usize = 40;
const NAME: usize = libc::IFNAMSIZ;

pub(super) struct Interface {
    pub(super) index: c_int,
    pub(super) name: &'static str,
    pub(super) flags: c_int,
    /// The type of hardware, such as `ARPHRD_ETHER`.
    pub(super) hardware: u16,
    pub(super) hardware_address: [u8; 6],
    pub(super) mtu: c_int,
    pub(super) ip: IpAddr,
    second_ip: Option<IpAddr>,
}

/// Returns the interfaces of the caller's node: loopback, and one with the node's address.
pub(super) fn interfaces(caller: &Caller<'_>) -> [Interface; 2] {
    let node = caller.process.node.index();
    let [a, b, c, d] = (node as u32).to_be_bytes();
    let is_up = libc::IFF_UP | libc::IFF_RUNNING;
    [
        Interface {
            index: 1,
            name: "lo",
            flags: is_up | libc::IFF_LOOPBACK,
            hardware: libc::ARPHRD_LOOPBACK,
            hardware_address: [0; 6],
            mtu: 65_536,
            ip: Ipv4Addr::LOCALHOST.into(),
            second_ip: Some(Ipv6Addr::LOCALHOST.into()),
        },
        Interface {
            index: 2,
            name: "eth0",
            flags: is_up | libc::IFF_BROADCAST | libc::IFF_MULTICAST,
            hardware: libc::ARPHRD_ETHER,
            hardware_address: [2, 0, a, b, c, d],
            mtu: udp::MTU as c_int,
            ip: with_world(|world| world.nodes[node].ip),
            second_ip: with_world(|world| world.ipv6_of(caller.process.node)),
        },
    ]
}

impl Interface {
    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        [self.ip].into_iter().chain(self.second_ip)
    }

    /// Returns an `ifreq` with this name.
    fn request(&self, value: &[u8]) -> [u8; REQUEST] {
        let mut bytes = [0; REQUEST];
        bytes[..self.name.len()].copy_from_slice(self.name.as_bytes());
        bytes[NAME..NAME + value.len()].copy_from_slice(value);
        bytes
    }

    /// Returns the `sockaddr` of an address that follows from the interface's address of IPv4.
    fn address(&self, derive: fn(u32) -> u32) -> Result<Vec<u8>> {
        let IpAddr::V4(ip) = self.ip else { return errno(libc::EADDRNOTAVAIL) };
        Ok(address::encode((Ipv4Addr::from_bits(derive(ip.to_bits())), 0).into(), libc::AF_INET))
    }
}

/// Answers a request that reads the interfaces. Returns `None` for any other.
pub(super) fn control(caller: &Caller<'_>, request: c_int, argument: u64) -> Option<Result> {
    const MASK: u32 = 0xff00_0000;
    let value: fn(&Interface) -> Result<Vec<u8>> = match request as _ {
        libc::SIOCGIFCONF => return Some(list(caller, argument)),
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => |it| Ok(it.index.to_ne_bytes().into()),
        libc::SIOCGIFFLAGS => |it| Ok((it.flags as u16).to_ne_bytes().into()),
        libc::SIOCGIFMTU => |it| Ok(it.mtu.to_ne_bytes().into()),
        libc::SIOCGIFHWADDR => |it| Ok([&it.hardware.to_ne_bytes()[..], &it.hardware_address].concat()),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => |it| it.address(|ip| ip),
        libc::SIOCGIFNETMASK => |it| it.address(|_| MASK),
        libc::SIOCGIFBRDADDR => |it| it.address(if it.ip.is_loopback() { |_| 0 } else { |ip| ip | !MASK }),
        libc::SIOCGIFMETRIC | libc::SIOCGIFTXQLEN => |_| Ok(Vec::new()),
        _ => return None,
    };
    Some(caller.memory.bytes(argument, NAME + 4).and_then(|asked| {
        let is_asked = |interface: &Interface| match request == libc::SIOCGIFNAME as c_int {
            true => asked[NAME..] == interface.index.to_ne_bytes(),
            false => asked.split(|byte| *byte == 0).next() == Some(interface.name.as_bytes()),
        };
        let Some(found) = interfaces(caller).into_iter().find(is_asked) else { return errno(libc::ENODEV) };
        caller.memory.write(argument, &found.request(&value(&found)?)).map(|()| 0)
    }))
}

/// Fills an `ifconf`. Without a buffer it gets only the length.
fn list(caller: &Caller<'_>, argument: u64) -> Result {
    let (room, buffer) = (caller.memory.get::<c_int>(argument)?, caller.memory.get::<u64>(argument + 8)?);
    let all = interfaces(caller).into_iter().filter_map(|it| Some(it.request(&it.address(|ip| ip).ok()?)));
    let count = if buffer == 0 { usize::MAX } else { room.max(0) as usize / REQUEST };
    let bytes: Vec<u8> = all.take(count).flatten().collect();
    if buffer != 0 {
        caller.memory.write(buffer, &bytes)?;
    }
    caller.memory.put(argument, &(bytes.len() as c_int)).map(|()| 0)
}
