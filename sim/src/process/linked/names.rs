//! Name resolution, by the names of the nodes.

use std::ffi::{CStr, CString, c_char, c_int};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libc::{addrinfo, sockaddr, socklen_t};

use super::KERNEL;
use super::address::RawAddress;
use crate::engine::with_world;

/// An entry of the list that `getaddrinfo` returns, with its address.
#[repr(C)]
struct Entry {
    info: addrinfo,
    address: RawAddress,
}

/// Looks a name up, as `getaddrinfo` does.
///
/// # Safety
/// The arguments must be valid for `getaddrinfo`.
pub(super) unsafe fn look_up(
    host: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    found: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: texts are null or end in a zero byte; hints are null or valid.
    let (host, service, hints) = unsafe { (text(host), text(service), hints.as_ref()) };
    let (family, flags, kind) = hints.map_or((0, 0, 0), |it| (it.ai_family, it.ai_flags, it.ai_socktype));
    let port = match service.map(|service| service.parse::<u16>()) {
        None => 0,
        Some(Ok(port)) => port,
        Some(Err(_)) => return libc::EAI_SERVICE,
    };
    let ip = match host {
        None if flags & libc::AI_PASSIVE != 0 => IpAddr::from(Ipv4Addr::UNSPECIFIED),
        None => Ipv4Addr::LOCALHOST.into(),
        Some(host) => match address_of(&host) {
            Ok(ip) => ip,
            Err(why) => {
                KERNEL.unknown_name.replace(Some(why));
                return libc::EAI_NONAME;
            }
        },
    };
    let ip = match ip {
        IpAddr::V4(ip) if family == libc::AF_INET6 && ip.is_loopback() => Ipv6Addr::LOCALHOST.into(),
        IpAddr::V6(_) if family == libc::AF_INET => return libc::EAI_NONAME,
        ip => ip,
    };
    let address = RawAddress::new(SocketAddr::new(ip, port), family);
    let family = if matches!(address, RawAddress::V4(_)) { libc::AF_INET } else { libc::AF_INET6 };
    // Without a hint Linux returns an entry for each kind of socket. Programs use the first one.
    let kind = if kind == 0 { libc::SOCK_STREAM } else { kind };
    // SAFETY: zero is valid for all parts.
    let info: addrinfo = unsafe { std::mem::zeroed() };
    let info = addrinfo {
        ai_family: family,
        ai_socktype: kind,
        ai_addrlen: address.bytes().len() as socklen_t,
        ..info
    };
    let entry = Box::leak(Box::new(Entry { info, address }));
    entry.info.ai_addr = entry.address.bytes().as_ptr().cast::<sockaddr>().cast_mut();
    // SAFETY: the caller provides a place for the result.
    unsafe { found.write(std::ptr::from_mut(entry).cast()) };
    0
}

/// Frees what [`look_up`] has returned.
///
/// # Safety
/// `found` must come from `look_up` and is not valid any more.
pub(super) unsafe fn free(found: *mut addrinfo) {
    if !found.is_null() {
        // SAFETY: `look_up` leaked a box of this type, whose first part is at the same address.
        drop(unsafe { Box::from_raw(found.cast::<Entry>()) });
    }
}

/// Returns the message for the last failed look-up, which lists the existing nodes.
pub(super) fn last_error() -> Option<*const c_char> {
    let why = KERNEL.unknown_name.borrow().clone()?;
    // The caller never frees the text.
    CString::new(why).ok().map(|text| text.into_raw().cast_const())
}

/// # Safety
/// `text` must be null or end in a zero byte.
unsafe fn text(text: *const c_char) -> Option<String> {
    // SAFETY: not null, so it ends in a zero byte.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned())
}

fn address_of(host: &str) -> Result<IpAddr, String> {
    if let Ok(ip) = host.parse() {
        return Ok(ip);
    }
    if host == "localhost" {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    with_world(|world| {
        if let Some(node) = world.names.get(host) {
            return Ok(world.nodes[node.index()].ip);
        }
        let names: Vec<&str> = world.nodes.iter().map(|node| &*node.name).collect();
        Err(format!("no node has the name '{host}'; the nodes are {}", names.join(", ")))
    })
}
