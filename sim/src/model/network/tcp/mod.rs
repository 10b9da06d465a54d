//! The model of TCP: connections, their segments and buffers. The module `net::tcp` documents its behaviour.

mod connection;
mod receiving;
mod retransmission;
mod segment;
mod sending;
mod settings;
mod table;
mod time_wait;

use std::io;

pub(crate) use connection::Connection;
pub(crate) use segment::{ACK, FIN, HEADER, Header, RST, SYN, Stamp};
pub(crate) use settings::{Keepalive, Settings};
pub(crate) use table::{Endpoint, Ends, Key, Listening, Streams};
pub(crate) use time_wait::{HeldAddress, Response};

/// The reason why a connection is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Break {
    /// Nothing listens on the port.
    Refused,
    /// The peer does not know the connection any more, or this side closed it with unread data.
    Reset,
    /// The peer did not answer.
    TimedOut,
    /// The peer did not answer ARP requests, because it is powered off (`EHOSTUNREACH`).
    Unreachable,
}

impl Break {
    pub(crate) fn kind(self) -> io::ErrorKind {
        match self {
            Break::Refused => io::ErrorKind::ConnectionRefused,
            Break::Reset => io::ErrorKind::ConnectionReset,
            Break::Unreachable => io::ErrorKind::HostUnreachable,
            Break::TimedOut => io::ErrorKind::TimedOut,
        }
    }
}

/// What a task waits for on a stream, for deadlock reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamWait {
    Connecting,
    Reading,
    Writing,
}

/// The most data in a segment: what fits into an Ethernet frame.
pub(crate) const SEGMENT: u64 = 1460;
/// The size of the buffer on each side, unless an option sets it: for unacknowledged data and for unread data.
const BUFFER: u64 = 65_536;
const SECOND: u64 = 1_000_000_000;
