//! The datagrams of a connection, and the calls and replies that are sent as its messages.

use bytes::Bytes;
use crc32c::crc32c;
use serde::{Deserialize, Serialize};

/// The length in bytes of the longest message. With its header it fits into a datagram.
pub const LONGEST: usize = 65_000;

/// One datagram.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Datagram {
    /// The connection, a random number that the server draws; 0 in `Connect`.
    pub connection: u64,
    /// What one end says to the other.
    pub content: Content,
}

/// The content of a datagram.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The client asks for a connection.
    Connect {
        /// A random number, the same in all copies.
        request: u64,
    },
    /// The server has opened the connection.
    Accept {
        /// The number of the `Connect` that this answers.
        request: u64,
        /// A random number that the server draws when it starts.
        incarnation: u64,
    },
    /// A message.
    Data {
        /// Its number among those of this end, from 1.
        number: u64,
        /// The message.
        message: Bytes,
    },
    /// A message was received.
    Ack {
        /// The number of the message; 0 is a reminder that this end exists.
        number: u64,
    },
    /// This end has no such connection, or no longer.
    Close,
}

impl Datagram {
    /// Returns the bytes for the network: the CRC-32C of the encoded datagram, and then that.
    pub fn encode(&self) -> Vec<u8> {
        let encoded = postcard::to_stdvec(self).expect("a datagram is plain data, which always encodes");
        [&crc32c(&encoded).to_le_bytes()[..], &encoded].concat()
    }

    /// Returns the datagram, unless it was damaged on its way.
    pub fn decode(bytes: &[u8]) -> Option<Datagram> {
        let (checksum, encoded) = bytes.split_first_chunk()?;
        let is_whole = u32::from_le_bytes(*checksum) == crc32c(encoded);
        is_whole.then(|| postcard::from_bytes(encoded).ok()).flatten()
    }
}

/// How often a call may be executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Semantics {
    /// Once, and perhaps again.
    AtLeastOnce,
    /// Once or never. After a restart of the server the client may not learn which.
    AtMostOnce,
    /// Once.
    ExactlyOnce,
}

/// A call. All its copies are equal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The random number of the client.
    pub client: u64,
    /// The number of the call among those of the client, from 1. It has one call at a time.
    pub number: u64,
    /// How often it may be executed.
    pub semantics: Semantics,
    /// What to do.
    pub request: Request,
}

/// A request to the server's counters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Adds `by` to a counter, which begins at 0.
    Add {
        /// The name of the counter.
        counter: String,
        /// The difference.
        by: i64,
    },
    /// Reads a counter.
    Read {
        /// The name of the counter.
        counter: String,
    },
}

/// The reply to a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The number of the call.
    pub number: u64,
    /// The counter after the request.
    pub total: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_bit_is_noticed() {
        let message = Bytes::from_static(b"message");
        let datagram = Datagram { connection: 7, content: Content::Data { number: 1, message } };
        let bytes = datagram.encode();
        assert_eq!(Datagram::decode(&bytes), Some(datagram));
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Datagram::decode(&damaged), None, "bit {bit}");
        }
        assert_eq!(Datagram::decode(&bytes[..3]), None);
    }
}
