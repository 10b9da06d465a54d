//! Socket addresses, as system calls pass them.

use std::ffi::c_int;
use std::net::{IpAddr, SocketAddr};

use crate::linux::kernel::abi::Ptr;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};

/// The size of `sockaddr_storage`.
pub(super) const LONGEST: usize = 128;

/// The name of a Unix socket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum LocalName {
    #[default]
    Unnamed,
    Path(Vec<u8>),
    /// Without the zero byte that marks it.
    Abstract(Vec<u8>),
}

impl LocalName {
    pub(super) fn encode(&self) -> Vec<u8> {
        let family = (libc::AF_UNIX as u16).to_ne_bytes();
        match self {
            LocalName::Unnamed => family.to_vec(),
            LocalName::Path(path) => [&family[..], path, &[0]].concat(),
            LocalName::Abstract(name) => [&family[..], &[0], name].concat(),
        }
    }
}

/// Returns the `sockaddr` of an address, for a socket of this family. One of `AF_INET6` sees IPv4 as mapped addresses.
pub(crate) fn encode(address: SocketAddr, family: c_int) -> Vec<u8> {
    encode_in(Vec::new(), address, family)
}

/// Does the same in an empty buffer.
pub(super) fn encode_in(mut buffer: Vec<u8>, address: SocketAddr, family: c_int) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    let v6 = match address.ip() {
        IpAddr::V4(ip) if family != libc::AF_INET6 => {
            let ([a, b], [c, d]) = ((libc::AF_INET as u16).to_ne_bytes(), port);
            buffer.extend_from_slice([[a, b, c, d], ip.octets(), [0; 4], [0; 4]].as_flattened());
            return buffer;
        }
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    for field in [&(libc::AF_INET6 as u16).to_ne_bytes()[..], &port, &[0; 4], &v6.octets(), &[0; 4]] {
        buffer.extend_from_slice(field);
    }
    buffer
}

/// The bytes of a `sockaddr` that a caller has passed.
pub(crate) struct RawAddress(pub(crate) Vec<u8>);

impl RawAddress {
    pub(super) fn read(caller: &Caller<'_>, address: Ptr<u8>, length: c_int) -> Result<RawAddress> {
        ensure((0..=LONGEST as c_int).contains(&length), libc::EINVAL)?;
        let mut bytes = caller.kernel.sockets.pool.take();
        caller.memory.read(address.address(), length as usize, &mut bytes).map(|()| RawAddress(bytes))
    }

    pub(crate) fn family(&self) -> Result<c_int> {
        self.0.first_chunk().map_or(errno(libc::EINVAL), |bytes| Ok(u16::from_ne_bytes(*bytes).into()))
    }

    /// Returns the address, which must be of this family. A mapped address becomes one of IPv4.
    pub(crate) fn inet(&self, family: c_int) -> Result<SocketAddr> {
        let bytes = &self.0;
        let ip = match family {
            libc::AF_INET if bytes.len() >= 16 => bytes[4..].first_chunk::<4>().map(|it| IpAddr::from(*it)),
            libc::AF_INET6 if bytes.len() >= 24 => bytes[8..].first_chunk::<16>().map(|it| IpAddr::from(*it)),
            _ => None,
        };
        let Some(ip) = ip else { return errno(libc::EINVAL) };
        ensure(self.family()? == family, libc::EAFNOSUPPORT)?;
        Ok(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes([bytes[2], bytes[3]])))
    }

    pub(super) fn local(&self) -> Result<LocalName> {
        ensure(
            self.family()? == libc::AF_UNIX && self.0.len() <= size_of::<libc::sockaddr_un>(),
            libc::EINVAL,
        )?;
        Ok(match &self.0[2..] {
            [] => LocalName::Unnamed,
            [0, name @ ..] => LocalName::Abstract(name.to_vec()),
            path => LocalName::Path(path.iter().copied().take_while(|&byte| byte != 0).collect()),
        })
    }
}

/// Writes as much of an address as the `socklen_t` at `length` allows, and there its whole length.
pub(super) fn write(caller: &Caller<'_>, bytes: &[u8], address: Ptr<u8>, length: Ptr<c_int>) -> Result<()> {
    let room = caller.memory.get::<c_int>(length)?;
    ensure(room >= 0, libc::EINVAL)?;
    caller.memory.put_array(address, &bytes[..bytes.len().min(room as usize)])?;
    caller.memory.put(length, &(bytes.len() as c_int))
}
