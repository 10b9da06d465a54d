//! The calls for sockets, with results that can be compared.

use std::ffi::c_int;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::sync::atomic::{AtomicU32, Ordering};

use libc::{AF_INET, AF_INET6, AF_UNIX, SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET, socklen_t};

use crate::calls::{Answer, Errno, Fd, Plain};

/// The bytes of a `sockaddr`.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Address(pub(crate) Vec<u8>);

impl Address {
    pub(crate) fn inet(ip: &str, port: u16) -> Address {
        let port = port.to_be_bytes();
        Address(match ip.parse().expect("an IP address") {
            IpAddr::V4(ip) => [&(AF_INET as u16).to_ne_bytes()[..], &port, &ip.octets(), &[0; 8]].concat(),
            IpAddr::V6(ip) => {
                [&(AF_INET6 as u16).to_ne_bytes()[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat()
            }
        })
    }

    /// Returns a path, or an abstract name if it begins with a zero byte.
    pub(crate) fn local(name: &str) -> Address {
        Address([&(AF_UNIX as u16).to_ne_bytes()[..], name.as_bytes()].concat())
    }

    /// Returns an abstract name that no other test has.
    pub(crate) fn unique(number: usize) -> Address {
        Address::local(&format!("\0stormglass-{:010}-{number:06}", std::process::id()))
    }

    pub(crate) fn unspecified() -> Address {
        Address(vec![0; 16])
    }

    fn as_inet(&self) -> Option<SocketAddr> {
        let ip: IpAddr = match c_int::from(u16::from_ne_bytes(*self.0.first_chunk()?)) {
            AF_INET => (*self.0.get(4..)?.first_chunk::<4>()?).into(),
            AF_INET6 => (*self.0.get(8..)?.first_chunk::<16>()?).into(),
            _ => return None,
        };
        Some(SocketAddr::new(ip, u16::from_be_bytes([self.0[2], self.0[3]])))
    }

    pub(crate) fn port(&self) -> u16 {
        self.as_inet().map_or(0, |address| address.port())
    }
}

/// Leaves out what differs from run to run: ports and abstract names.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.as_inet(), self.0.get(2..)) {
            (Some(address), _) => write!(f, "{} port {}", address.ip(), address.port().min(1)),
            (_, Some([0, name @ ..])) => write!(f, "an abstract name of {} bytes", name.len()),
            (_, path) => write!(f, "{:?}", path.map(String::from_utf8_lossy)),
        }
    }
}

/// Returns a port that is free. It is below the ephemeral ones, so no other test gets it by chance.
pub(crate) fn free_port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    loop {
        let port =
            10_000 + ((std::process::id() * 16 + TAKEN.fetch_add(1, Ordering::Relaxed)) % 20_000) as u16;
        if [Socket::tcp(), Socket::udp()].iter().all(|it| it.bind(&Address::inet("0.0.0.0", port)).is_ok()) {
            return port;
        }
    }
}

/// A control message.
#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) level: c_int,
    pub(crate) kind: c_int,
    pub(crate) data: Vec<u8>,
}

impl Control {
    pub(crate) fn numbers(level: c_int, kind: c_int, numbers: &[c_int]) -> Control {
        Control { level, kind, data: numbers.iter().flat_map(|it| it.to_ne_bytes()).collect() }
    }
}

/// What `recvmsg` has returned.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) count: usize,
    pub(crate) text: String,
    pub(crate) from: Address,
    pub(crate) flags: c_int,
    pub(crate) control: Vec<Control>,
}

#[derive(Debug)]
pub(crate) struct Socket(pub(crate) Fd);

impl Deref for Socket {
    type Target = Fd;

    fn deref(&self) -> &Fd {
        &self.0
    }
}

pub(crate) fn header(part: &mut libc::iovec) -> libc::msghdr {
    let mut header = libc::msghdr::zeroed();
    (header.msg_iov, header.msg_iovlen) = (part, 1);
    header
}

impl Socket {
    pub(crate) fn own(number: usize) -> Socket {
        Socket(Fd::own(number))
    }

    pub(crate) fn open(family: c_int, kind: c_int, protocol: c_int) -> Answer<Socket> {
        call!(socket(family, kind, protocol)).map(Socket::own)
    }

    pub(crate) fn new(family: c_int, kind: c_int) -> Socket {
        Socket::open(family, kind, 0).expect("a socket")
    }

    pub(crate) fn tcp() -> Socket {
        Socket::new(AF_INET, SOCK_STREAM)
    }

    pub(crate) fn udp() -> Socket {
        Socket::new(AF_INET, SOCK_DGRAM)
    }

    pub(crate) fn local_pair(kind: c_int) -> [Socket; 2] {
        let mut numbers = [0; 2];
        call!(socketpair(AF_UNIX, kind, 0, numbers.as_mut_ptr())).expect("a pair");
        numbers.map(|number| Socket::own(number as usize))
    }

    pub(crate) fn listener() -> Socket {
        Socket::tcp().at("127.0.0.1").listening()
    }

    /// Returns the client and the server of a TCP connection.
    pub(crate) fn tcp_pair() -> [Socket; 2] {
        let listener = Socket::listener();
        [Socket::tcp().connected(&listener.name()), listener.accept().expect("a connection")]
    }

    /// Binds the socket to an ephemeral port.
    pub(crate) fn at(self, ip: &str) -> Socket {
        self.bound(&Address::inet(ip, 0))
    }

    pub(crate) fn bound(self, address: &Address) -> Socket {
        self.bind(address).map(|_| self).expect("the address is free")
    }

    pub(crate) fn listening(self) -> Socket {
        self.listen(64).map(|_| self).expect("can listen")
    }

    pub(crate) fn connected(self, address: &Address) -> Socket {
        self.connect(address).map(|_| self).expect("can connect")
    }

    pub(crate) fn with(self, level: c_int, name: c_int, value: c_int) -> Socket {
        self.set(level, name, value).map(|_| self).expect("a valid option")
    }

    pub(crate) fn nonblocking(self) -> Socket {
        call!(fcntl(self.number(), libc::F_SETFL, libc::O_NONBLOCK)).map(|_| self).expect("an open file")
    }

    pub(crate) fn bind(&self, address: &Address) -> Answer {
        call!(bind(self.number(), address.0.as_ptr().cast(), address.0.len() as socklen_t))
    }

    pub(crate) fn connect(&self, address: &Address) -> Answer {
        call!(connect(self.number(), address.0.as_ptr().cast(), address.0.len() as socklen_t))
    }

    pub(crate) fn listen(&self, backlog: c_int) -> Answer {
        call!(listen(self.number(), backlog))
    }

    pub(crate) fn accept(&self) -> Answer<Socket> {
        call!(accept(self.number(), std::ptr::null_mut(), std::ptr::null_mut())).map(Socket::own)
    }

    pub(crate) fn shutdown(&self, how: c_int) -> Answer {
        call!(shutdown(self.number(), how))
    }

    pub(crate) fn name(&self) -> Address {
        let (mut bytes, mut length) = ([0_u8; 128], 128);
        call!(getsockname(self.number(), bytes.as_mut_ptr().cast(), &raw mut length)).expect("a socket");
        Address(bytes[..length as usize].to_vec())
    }

    pub(crate) fn peer(&self) -> Answer<Address> {
        let (mut bytes, mut length) = ([0_u8; 128], 128);
        call!(getpeername(self.number(), bytes.as_mut_ptr().cast(), &raw mut length))?;
        Ok(Address(bytes[..length as usize].to_vec()))
    }

    pub(crate) fn set<V>(&self, level: c_int, name: c_int, value: V) -> Answer {
        call!(setsockopt(self.number(), level, name, (&raw const value).cast(), size_of::<V>() as socklen_t))
    }

    /// Returns an option, as the numbers that it consists of.
    pub(crate) fn get(&self, level: c_int, name: c_int) -> Answer<Vec<c_int>> {
        let (mut value, mut length) = ([0; 4], 16);
        call!(getsockopt(self.number(), level, name, value.as_mut_ptr().cast(), &raw mut length))?;
        Ok(value[..length as usize / 4].to_vec())
    }

    pub(crate) fn set_timeout(&self, name: c_int, milliseconds: i64) {
        let limit = libc::timeval { tv_sec: milliseconds / 1000, tv_usec: milliseconds % 1000 * 1000 };
        self.set(SOL_SOCKET, name, limit).expect("a valid time");
    }

    pub(crate) fn error(&self) -> Errno {
        Errno(self.get(SOL_SOCKET, libc::SO_ERROR).expect("a socket")[0])
    }

    pub(crate) fn send(&self, bytes: impl AsRef<[u8]>, flags: c_int) -> Answer {
        let bytes = bytes.as_ref();
        call!(send(self.number(), bytes.as_ptr().cast(), bytes.len(), flags | libc::MSG_NOSIGNAL))
    }

    pub(crate) fn send_to(&self, bytes: impl AsRef<[u8]>, to: &Address) -> Answer {
        let (bytes, length) = (bytes.as_ref(), to.0.len() as socklen_t);
        call!(sendto(
            self.number(),
            bytes.as_ptr().cast(),
            bytes.len(),
            libc::MSG_NOSIGNAL,
            to.0.as_ptr().cast(),
            length
        ))
    }

    pub(crate) fn send_with(&self, text: &str, control: &[Control]) -> Answer {
        let mut bytes = Vec::new();
        for Control { level, kind, data } in control {
            bytes.extend(
                [&(16 + data.len()).to_ne_bytes()[..], &level.to_ne_bytes(), &kind.to_ne_bytes(), data]
                    .concat(),
            );
            bytes.resize(bytes.len().next_multiple_of(8), 0);
        }
        let mut part = libc::iovec { iov_base: text.as_ptr().cast_mut().cast(), iov_len: text.len() };
        let mut header = header(&mut part);
        (header.msg_control, header.msg_controllen) = (bytes.as_mut_ptr().cast(), bytes.len() as _);
        call!(sendmsg(self.number(), &raw const header, libc::MSG_NOSIGNAL))
    }

    pub(crate) fn receive(&self, limit: usize, flags: c_int) -> Answer<String> {
        let mut bytes = vec![0_u8; limit];
        let count = call!(recv(self.number(), bytes.as_mut_ptr().cast(), limit, flags))?;
        Ok(String::from_utf8_lossy(&bytes[..count.min(limit)]).into_owned())
    }

    /// Receives a message, with `room` bytes for control messages.
    pub(crate) fn message(&self, limit: usize, room: usize, flags: c_int) -> Answer<Message> {
        let (mut bytes, mut name, mut buffer) = (vec![b'.'; limit], [0_u8; 128], vec![0_u8; room]);
        let mut part = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: limit };
        let mut header = header(&mut part);
        (header.msg_name, header.msg_namelen) = (name.as_mut_ptr().cast(), 128);
        (header.msg_control, header.msg_controllen) = (buffer.as_mut_ptr().cast(), room as _);
        let count = call!(recvmsg(self.number(), &raw mut header, flags))?;
        buffer.truncate(header.msg_controllen as _);
        let (mut control, mut rest) = (Vec::new(), &buffer[..]);
        while let Some(length) = rest.first_chunk().map(|it| usize::from_ne_bytes(*it)) {
            let number = |at: usize| c_int::from_ne_bytes(*rest[at..].first_chunk().expect("a whole header"));
            control.push(Control { level: number(8), kind: number(12), data: rest[16..length].to_vec() });
            rest = &rest[length.next_multiple_of(8).min(rest.len())..];
        }
        let text = String::from_utf8_lossy(&bytes[..count.min(limit)]).into_owned();
        let from = Address(name[..header.msg_namelen as usize].to_vec());
        Ok(Message { count, text, from, flags: header.msg_flags, control })
    }

    /// Waits for one of these events, a hang-up or an error.
    pub(crate) fn wait(&self, events: i16) -> &Socket {
        assert_ne!(self.poll(events, 20_000), 0, "the event {events:#x} does not come");
        self
    }
}
