//! Name resolution, by the names of the nodes.

use std::ffi::{CStr, CString, c_char, c_int};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ptr::null_mut;

use libc::{addrinfo, socklen_t};

use super::LINKED;
use super::waiting::answer;
use crate::engine::{CONTEXT, with_world};
use crate::linux::interpose::interpose;
use crate::linux::interpose::process::process;
use crate::linux::kernel::encode_address;

/// An entry of the list that `getaddrinfo` returns, with the memory that it points to.
#[repr(C)]
struct Entry {
    info: addrinfo,
    address: [u32; 7],
    name: Option<CString>,
}

/// The services that have a name. The machine's list would make runs differ between machines.
const SERVICES: [(&str, u16); 7] = [
    ("ftp", 21),
    ("ssh", 22),
    ("smtp", 25),
    ("domain", 53),
    ("http", 80),
    ("https", 443),
    ("postgresql", 5432),
];

/// The types of sockets with their protocols, from the last entry of a list to the first.
const KINDS: [(c_int, c_int); 3] =
    [(libc::SOCK_RAW, 0), (libc::SOCK_DGRAM, libc::IPPROTO_UDP), (libc::SOCK_STREAM, libc::IPPROTO_TCP)];

/// glibc's error for an address of another family than the wanted one.
const EAI_ADDRFAMILY: c_int = if cfg!(target_env = "gnu") { -9 } else { libc::EAI_NONAME };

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
    // SAFETY: texts are null or end in a zero byte; hints are null or valid, and zero is valid for all their parts.
    let (host, service, hints) =
        unsafe { (text(host), text(service), hints.as_ref().copied().unwrap_or(std::mem::zeroed())) };
    let addresses = match addresses(host.as_deref(), service.as_deref(), &hints) {
        Ok(addresses) => addresses,
        Err(code) => return code,
    };
    let mut list = null_mut();
    // The list is built from its end, and glibc puts IPv6 first.
    for (address, (kind, protocol)) in addresses.into_iter().flat_map(|it| KINDS.map(|kind| (it, kind))) {
        let family = if address.is_ipv6() || hints.ai_family == libc::AF_INET6 {
            libc::AF_INET6
        } else {
            libc::AF_INET
        };
        let bytes = encode_address(address, family);
        if ![0, kind].contains(&hints.ai_socktype) || ![0, protocol].contains(&hints.ai_protocol) {
            continue;
        }
        let name = host.clone().filter(|_| hints.ai_flags & libc::AI_CANONNAME != 0);
        let info =
            addrinfo { ai_family: family, ai_socktype: kind, ai_protocol: protocol, ai_next: list, ..hints };
        let entry = Box::leak(Box::new(Entry {
            info,
            address: [0; 7],
            name: name.and_then(|it| CString::new(it).ok()),
        }));
        for (to, from) in entry.address.iter_mut().zip(bytes.as_chunks().0) {
            *to = u32::from_ne_bytes(*from);
        }
        (entry.info.ai_addr, entry.info.ai_addrlen) =
            (entry.address.as_mut_ptr().cast(), bytes.len() as socklen_t);
        entry.info.ai_canonname = entry.name.as_ref().map_or(null_mut(), |name| name.as_ptr().cast_mut());
        list = std::ptr::from_mut(entry).cast();
    }
    // SAFETY: the caller provides a place for the result.
    unsafe { found.write(list) };
    if list.is_null() { libc::EAI_SOCKTYPE } else { 0 }
}

/// Returns the addresses of a host and a service, or the error of `getaddrinfo`.
fn addresses(host: Option<&str>, service: Option<&str>, hints: &addrinfo) -> Result<Vec<SocketAddr>, c_int> {
    let has = |flag| hints.ai_flags & flag != 0;
    LINKED.unknown_name.take();
    if hints.ai_flags & !0x7ff != 0 || (has(libc::AI_CANONNAME) && host.is_none() && service.is_some()) {
        return Err(libc::EAI_BADFLAGS);
    }
    if hints.ai_socktype != 0 && KINDS.iter().all(|(kind, _)| *kind != hints.ai_socktype) {
        return Err(libc::EAI_SOCKTYPE);
    }
    let port = match service.map(|service| (service, service.parse())) {
        None if host.is_none() => return Err(libc::EAI_NONAME),
        None => 0,
        Some((_, Ok(port))) => port,
        Some(_) if has(libc::AI_NUMERICSERV) => return Err(libc::EAI_NONAME),
        Some((name, _)) => SERVICES.iter().find(|it| it.0 == name).ok_or(libc::EAI_SERVICE)?.1,
    };
    let numeric = host.and_then(numeric_address);
    let (ip, second) = match host.map(|host| (host, numeric)) {
        None if has(libc::AI_PASSIVE) => (IpAddr::from(Ipv4Addr::UNSPECIFIED), None),
        None => (Ipv4Addr::LOCALHOST.into(), None),
        Some((_, Some(ip))) => (ip, None),
        Some(_) if has(libc::AI_NUMERICHOST) => return Err(libc::EAI_NONAME),
        Some((name, _)) => address_of(name).map_err(|why| {
            LINKED.unknown_name.replace(Some(why));
            libc::EAI_NONAME
        })?,
    };
    match (second, hints.ai_family) {
        (Some(second), libc::AF_INET6) => return Ok(vec![(second, port).into()]),
        (Some(second), libc::AF_UNSPEC) => return Ok(vec![(ip, port).into(), (second, port).into()]),
        _ => {}
    }
    let ip = match (ip, hints.ai_family) {
        (IpAddr::V4(_), libc::AF_INET6) if numeric.is_some() => {
            Some(ip).filter(|_| has(libc::AI_V4MAPPED)).ok_or(EAI_ADDRFAMILY)?
        }
        (IpAddr::V4(Ipv4Addr::LOCALHOST), libc::AF_INET6) => Ipv6Addr::LOCALHOST.into(),
        (IpAddr::V4(Ipv4Addr::UNSPECIFIED), libc::AF_INET6) => Ipv6Addr::UNSPECIFIED.into(),
        (IpAddr::V4(_), libc::AF_INET6) if !has(libc::AI_V4MAPPED) => return Err(libc::EAI_NONAME),
        (IpAddr::V6(ip), libc::AF_INET) => ip.to_ipv4_mapped().ok_or(EAI_ADDRFAMILY)?.into(),
        (ip, libc::AF_UNSPEC | libc::AF_INET | libc::AF_INET6) => ip,
        _ => return Err(libc::EAI_FAMILY),
    };
    Ok(vec![SocketAddr::new(ip, port)])
}

/// Parses an address, also in the older notations of IPv4, such as `127.1` and `0`.
fn numeric_address(host: &str) -> Option<IpAddr> {
    unsafe extern "C" {
        fn inet_aton(text: *const c_char, address: *mut u32) -> c_int;
    }
    host.parse().ok().or_else(|| {
        let (text, mut address) =
            (CString::new(host).ok().filter(|_| !host.contains(char::is_whitespace))?, 0);
        // SAFETY: the text ends in a zero byte, and the function writes only the address.
        (unsafe { inet_aton(text.as_ptr(), &raw mut address) } != 0).then(|| address.to_ne_bytes().into())
    })
}

interpose! {
    fn freeaddrinfo(found: *mut addrinfo) -> (), absent ();
    if let Some(_calls) = process() => {
        let mut next = found;
        while !next.is_null() {
            // SAFETY: a process only gets lists from `look_up`, which leaked boxes of this type.
            next = unsafe { Box::from_raw(next.cast::<Entry>()) }.info.ai_next;
        }
    };

    fn gai_strerror(code: c_int) -> *const c_char, absent c"unknown error".as_ptr();
    if let Some(text) = process().filter(|_| code == libc::EAI_NONAME).and_then(|_| answer(last_error)) => text;
}

/// Returns the message for the last failed look-up, which lists the existing nodes.
fn last_error() -> Option<*const c_char> {
    let why = LINKED.unknown_name.borrow().clone()?;
    // The caller never frees the text.
    CString::new(why).ok().map(|text| text.into_raw().cast_const())
}

/// # Safety
/// `text` must be null or end in a zero byte.
unsafe fn text(text: *const c_char) -> Option<String> {
    // SAFETY: not null, so it ends in a zero byte.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned())
}

/// Returns the first and the second address of a host. Names have no case, and may end in a dot.
fn address_of(host: &str) -> Result<(IpAddr, Option<IpAddr>), String> {
    let is_host = |name: &str| name.eq_ignore_ascii_case(host.strip_suffix('.').unwrap_or(host));
    if is_host("localhost") {
        return Ok((Ipv4Addr::LOCALHOST.into(), None));
    }
    with_world(|world| {
        let similar = || world.nodes.iter().position(|node| is_host(&node.name)).map(crate::NodeId::at);
        if let Some(node) = world.names.get(host).copied().or_else(similar) {
            return Ok((world.ip_of(node), world.ipv6_of(node)));
        }
        world.miss_name(CONTEXT.with(|context| context.node.get()), host);
        let names: Vec<&str> = world.nodes.iter().map(|node| &*node.name).collect();
        Err(format!("no node has the name '{host}'; the nodes are {}", names.join(", ")))
    })
}
