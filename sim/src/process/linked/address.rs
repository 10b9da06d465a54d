//! Socket addresses as libc passes them.

use std::ffi::c_int;
use std::net::{IpAddr, SocketAddr};

use libc::{sockaddr, sockaddr_in, sockaddr_in6, socklen_t};

/// Reads a socket address. An IPv4-mapped IPv6 address becomes IPv4, which is what nodes have. Returns `None`
/// for other families.
///
/// # Safety
/// `address` must be null or valid for reads of `length` bytes.
pub(super) unsafe fn read(address: *const sockaddr, length: socklen_t) -> Option<SocketAddr> {
    if address.is_null() || (length as usize) < size_of::<sockaddr_in>() {
        return None;
    }
    // SAFETY: long enough for an address of IPv4, which begins with its family.
    let family = c_int::from(unsafe { (*address).sa_family });
    if family == libc::AF_INET {
        // SAFETY: as above.
        let v4 = unsafe { address.cast::<sockaddr_in>().read_unaligned() };
        return Some((v4.sin_addr.s_addr.to_ne_bytes(), u16::from_be(v4.sin_port)).into());
    }
    if family != libc::AF_INET6 || (length as usize) < size_of::<sockaddr_in6>() {
        return None;
    }
    // SAFETY: long enough, as was just checked.
    let v6 = unsafe { address.cast::<sockaddr_in6>().read_unaligned() };
    let ip = IpAddr::from(v6.sin6_addr.s6_addr).to_canonical();
    Some(SocketAddr::new(ip, u16::from_be(v6.sin6_port)))
}

/// A `sockaddr` with its length.
pub(super) enum RawAddress {
    V4(sockaddr_in),
    V6(sockaddr_in6),
}

impl RawAddress {
    /// Converts an address for a socket of this family.
    pub(super) fn new(address: SocketAddr, family: c_int) -> RawAddress {
        let port = address.port().to_be();
        match address.ip() {
            IpAddr::V4(ip) if family != libc::AF_INET6 => {
                // SAFETY: zero is valid for all parts.
                let mut v4: sockaddr_in = unsafe { std::mem::zeroed() };
                v4.sin_family = libc::AF_INET as libc::sa_family_t;
                v4.sin_port = port;
                v4.sin_addr.s_addr = u32::from_ne_bytes(ip.octets());
                RawAddress::V4(v4)
            }
            ip => {
                let octets = match ip {
                    // The wildcard and loopback addresses have their own IPv6 forms.
                    IpAddr::V4(ip) if ip.is_unspecified() => [0; 16],
                    IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                    IpAddr::V6(ip) => ip.octets(),
                };
                // SAFETY: zero is valid for all parts.
                let mut v6: sockaddr_in6 = unsafe { std::mem::zeroed() };
                v6.sin6_family = libc::AF_INET6 as libc::sa_family_t;
                v6.sin6_port = port;
                v6.sin6_addr.s6_addr = octets;
                RawAddress::V6(v6)
            }
        }
    }

    /// Returns the address as bytes.
    pub(super) fn bytes(&self) -> &[u8] {
        let (start, length): (*const u8, usize) = match self {
            RawAddress::V4(v4) => (std::ptr::from_ref(v4).cast(), size_of::<sockaddr_in>()),
            RawAddress::V6(v6) => (std::ptr::from_ref(v6).cast(), size_of::<sockaddr_in6>()),
        };
        // SAFETY: both types have no padding and are borrowed as long as the slice.
        unsafe { std::slice::from_raw_parts(start, length) }
    }
}

/// Writes as much of an address as fits, and its length.
///
/// # Safety
/// `target` and `length` must be null, or `length` valid and `target` valid for writes of `*length` bytes.
pub(super) unsafe fn write(
    address: SocketAddr,
    family: c_int,
    target: *mut sockaddr,
    length: *mut socklen_t,
) {
    if target.is_null() || length.is_null() {
        return;
    }
    let address = RawAddress::new(address, family);
    let bytes = address.bytes();
    // SAFETY: the caller provides `*length` writable bytes.
    unsafe {
        target.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len().min(*length as usize));
        *length = bytes.len() as socklen_t;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_survive_both_conversions() {
        for (text, family) in [
            ("10.0.0.2:80", libc::AF_INET),
            ("10.0.0.2:80", libc::AF_INET6),
            ("[fe80::1]:65535", libc::AF_INET6),
            ("127.0.0.1:0", libc::AF_INET),
        ] {
            let address: SocketAddr = text.parse().expect("an address");
            let raw = RawAddress::new(address, family);
            let bytes = raw.bytes();
            // SAFETY: a valid slice.
            let read = unsafe { read(bytes.as_ptr().cast(), bytes.len() as socklen_t) };
            assert_eq!(read, Some(address), "{text} in family {family}");
        }
    }

    #[test]
    fn a_short_buffer_gets_the_beginning_and_the_whole_length() {
        let address = "10.0.0.2:80".parse().expect("an address");
        let (mut buffer, mut length) = ([0xff_u8; 16], 4);
        // SAFETY: the buffer is longer than the length that is passed.
        unsafe { write(address, libc::AF_INET, buffer.as_mut_ptr().cast(), &raw mut length) };
        assert_eq!((length, &buffer[2..6]), (16, &[0, 80, 0xff, 0xff][..]));
    }
}
