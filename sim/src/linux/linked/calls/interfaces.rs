//! The network interfaces of a node: one with its address, and loopback.

use std::ffi::{CStr, c_int};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ptr::null_mut;

use libc::{ifaddrs, sockaddr};

use crate::engine::{CONTEXT, with_world};
use crate::linux::interpose::process::process;
use crate::linux::interpose::{fail, interpose};
use crate::linux::kernel::encode_address;
use crate::linux::linked::waiting::answer;

/// Returns a list entry. It is leaked, since a process lists its interfaces only a few times.
fn entry(name: &'static CStr, ip: IpAddr, kind: c_int, next: *mut ifaddrs) -> *mut ifaddrs {
    let mask: IpAddr = match ip {
        IpAddr::V4(_) => Ipv4Addr::new(255, 0, 0, 0).into(),
        IpAddr::V6(_) => Ipv6Addr::new(0xffff, 0xffff, 0xffff, 0xffff, 0, 0, 0, 0).into(),
    };
    let broadcast = match ip {
        IpAddr::V4(ip) if kind & libc::IFF_BROADCAST != 0 => {
            Some(Ipv4Addr::new(ip.octets()[0], 255, 255, 255))
        }
        _ => None,
    };
    let leak = |ip: IpAddr| {
        let bytes = encode_address((ip, 0).into(), libc::AF_UNSPEC);
        let words: Vec<u32> = bytes.as_chunks().0.iter().copied().map(u32::from_ne_bytes).collect();
        words.leak().as_mut_ptr().cast::<sockaddr>()
    };
    // SAFETY: zero is valid for all parts.
    let mut entry: ifaddrs = unsafe { std::mem::zeroed() };
    entry.ifa_next = next;
    entry.ifa_name = name.as_ptr().cast_mut();
    entry.ifa_flags = (libc::IFF_UP | libc::IFF_RUNNING | kind) as _;
    entry.ifa_addr = leak(ip);
    entry.ifa_netmask = leak(mask);
    entry.ifa_ifu = broadcast.map_or(null_mut(), |ip| leak(ip.into()));
    Box::leak(Box::new(entry))
}

interpose! {
    fn getifaddrs(found: *mut *mut ifaddrs) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| {
        let node = CONTEXT.with(|context| context.node.get());
        let (first, second) = with_world(|world| (world.ip_of(node), world.ipv6_of(node)));
        let kind = libc::IFF_BROADCAST | libc::IFF_MULTICAST;
        let own = entry(c"eth0", first, kind, second.map_or(null_mut(), |ip| entry(c"eth0", ip, kind, null_mut())));
        let all = entry(c"lo", Ipv4Addr::LOCALHOST.into(), libc::IFF_LOOPBACK, own);
        // SAFETY: the caller provides a place for the result.
        unsafe { found.write(all) };
        0
    });

    fn freeifaddrs(list: *mut ifaddrs) -> c_int, absent 0;
    if let Some(_calls) = process() => 0;
}
