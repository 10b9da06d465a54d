//! Sockets and names.

mod endings;
mod groups;
mod local;
mod names;
mod options;
mod peers;
pub(crate) mod socket;
mod tcp;
mod udp;

/// Containers often have no IPv6, not even on loopback.
fn has_ipv6() -> bool {
    std::net::UdpSocket::bind("[::1]:0").is_ok()
}
