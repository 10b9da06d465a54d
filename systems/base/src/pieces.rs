//! Values that are too long for one message. They travel in pieces, and are kept at the server for the message that needs them.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::Instant;

use crate::encoding::{decode, encode};
use crate::requests;

/// The length of a piece: 8 MiB. Messages of 64 MiB and more are refused.
pub const PIECE: usize = 8 << 20;

/// The number of values that a server keeps. A value for which there is no room is sent again later.
const KEPT: usize = 2;

/// The time after which a value that no client continues to read or write makes room for another.
const IDLE: Duration = Duration::from_secs(5);

/// A value in a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Long<T> {
    /// The value itself.
    Whole(T),
    /// A value that the server keeps: its random number, and the length of its encoding.
    Kept(u64, u64),
}

impl<T> Long<T> {
    /// Returns the time limit for a message with this value, if that for a short one is `reply`.
    #[doc(hidden)]
    pub fn time_limit(&self, reply: Duration) -> Duration {
        match self {
            Long::Whole(_) => reply,
            Long::Kept(_, length) => reply * (1 + length / PIECE as u64) as u32,
        }
    }
}

/// Client to server: reads a piece of a value. The reply is `None` if the server does not keep it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetPiece {
    value: u64,
    from: u64,
    to: u64,
}

/// Client to server: adds a piece to a value. The reply is the length that the server then has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutPiece {
    value: u64,
    from: u64,
    bytes: Bytes,
}

requests! {
    GetPiece -> Option<Bytes>;
    PutPiece -> u64;
}

/// The values that a server keeps. Clones share them.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct Pieces {
    length: usize,
    values: Rc<RefCell<Vec<Kept>>>,
}

#[derive(Debug)]
struct Kept {
    /// The random number of the value.
    number: u64,
    bytes: Vec<u8>,
    /// When it was read or written last.
    used: Instant,
    /// Whether a client is reading it. Then it makes no room for another, or clients could replace the values of each other indefinitely.
    is_read: bool,
}

impl Pieces {
    /// Lets a server accept and send pieces of at most this length.
    #[doc(hidden)]
    pub fn serve(server: &mut Server, length: usize) -> Pieces {
        let pieces = Pieces { length, values: Rc::default() };
        let own = pieces.clone();
        server.on(move |_, get| {
            let piece = own.piece(get);
            async move { piece }
        });
        let own = pieces.clone();
        server.on(move |_, put: PutPiece| {
            let length = own.put(&put);
            async move { length }
        });
        pieces
    }

    /// Returns a value for a reply, and keeps it if it is long.
    #[doc(hidden)]
    pub fn send<T: Serialize>(&self, value: T) -> Long<T> {
        let bytes = encode(&value);
        if bytes.len() <= self.length {
            return Long::Whole(value);
        }
        let (number, length) = (random_u64(), bytes.len() as u64);
        self.keep(number, bytes, true);
        Long::Kept(number, length)
    }

    /// Returns the value of a request; `None` if the server does not have all pieces.
    #[doc(hidden)]
    pub fn receive<T: DeserializeOwned>(&self, value: Long<T>) -> Option<T> {
        match value {
            Long::Whole(value) => Some(value),
            Long::Kept(number, length) => self.get(number, |kept| {
                (kept.bytes.len() as u64 == length).then(|| decode(&kept.bytes).ok())
            })??,
        }
    }

    fn piece(&self, GetPiece { value, from, to }: GetPiece) -> Option<Bytes> {
        self.get(value, |kept| {
            kept.is_read &= to < kept.bytes.len() as u64;
            kept.bytes.get(from as usize..to as usize).map(Bytes::copy_from_slice)
        })?
    }

    fn get<R>(&self, number: u64, read: impl FnOnce(&mut Kept) -> R) -> Option<R> {
        let mut values = self.values.borrow_mut();
        let kept = values.iter_mut().find(|kept| kept.number == number)?;
        kept.used = Instant::now();
        Some(read(kept))
    }

    /// Keeps a value if there is room, to be read by a client or for a message.
    fn keep(&self, number: u64, bytes: Vec<u8>, is_read: bool) {
        let mut values = self.values.borrow_mut();
        if values.len() == KEPT {
            let may_go = |kept: &Kept| !kept.is_read || kept.used.elapsed() >= IDLE;
            let Some(place) = values.iter().position(may_go) else { return };
            values.remove(place);
        }
        values.push(Kept { number, bytes, used: Instant::now(), is_read });
    }

    fn put(&self, PutPiece { value, from, bytes }: &PutPiece) -> u64 {
        if *from == 0 && self.get(*value, |_| ()).is_none() {
            self.keep(*value, Vec::new(), false);
        }
        let add = |kept: &mut Kept| {
            if *from == kept.bytes.len() as u64 {
                kept.bytes.extend_from_slice(bytes);
            }
            kept.bytes.len() as u64
        };
        self.get(*value, add).unwrap_or(0)
    }
}

/// Sends a request up to three times, and waits longer each time. Returns `None` without a reply.
#[doc(hidden)]
pub async fn call<R: Request>(server: &str, request: &R, reply: Duration) -> Option<R::Reply> {
    for tries in 1..=3 {
        if let Ok(reply) = rpc::call(server, request, reply * tries).await {
            return Some(reply);
        }
    }
    None
}

/// Returns a value for a request to a server. If it is longer than a piece, the server has it then. Returns `None` if a piece is
/// not answered.
#[doc(hidden)]
pub async fn upload<T: Serialize>(server: &str, value: T, piece: usize, reply: Duration) -> Option<Long<T>> {
    let bytes = Bytes::from(encode(&value));
    if bytes.len() <= piece {
        return Some(Long::Whole(value));
    }
    let (number, mut from) = (random_u64(), 0);
    while from < bytes.len() {
        let next = bytes.slice(from..bytes.len().min(from + piece));
        let put = PutPiece { value: number, from: from as u64, bytes: next };
        let length = call(server, &put, reply).await? as usize;
        if length <= from {
            // The server has dropped the value.
            return None;
        }
        from = length;
    }
    Some(Long::Kept(number, bytes.len() as u64))
}

/// Returns the value of a server's reply, whose pieces it reads there. Returns `None` if one is not answered.
#[doc(hidden)]
pub async fn download<T: DeserializeOwned>(
    server: &str,
    value: Long<T>,
    piece: usize,
    reply: Duration,
) -> Option<T> {
    let (value, length) = match value {
        Long::Whole(value) => return Some(value),
        Long::Kept(value, length) => (value, length),
    };
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < length {
        let from = bytes.len() as u64;
        let get = GetPiece { value, from, to: length.min(from + piece as u64) };
        bytes.extend_from_slice(&call(server, &get, reply).await??);
    }
    decode(&bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(value: u64, from: u64, bytes: &[u8]) -> PutPiece {
        PutPiece { value, from, bytes: Bytes::copy_from_slice(bytes) }
    }

    #[test]
    fn a_long_value_is_kept_until_it_was_read() {
        let pieces = Pieces { length: 4, values: Rc::default() };
        assert_eq!(pieces.send("abc".to_owned()), Long::Whole("abc".to_owned()));
        let sent = |text: &str| match pieces.send(text.to_owned()) {
            Long::Kept(number, 5) => number,
            other => panic!("it is longer than a piece: {other:?}"),
        };
        let numbers = ["abcd", "efgh", "ijkl"].map(sent);
        let has = |number| pieces.piece(GetPiece { value: number, from: 0, to: 4 }).is_some();
        assert_eq!(numbers.map(has), [true, true, false], "there is no room for the third");
        assert_eq!(pieces.piece(GetPiece { value: numbers[0], from: 4, to: 5 }), Some(Bytes::from("d")));
        assert!(has(sent("mnop")), "the first was read to its end, and makes room");
        assert_eq!(numbers.map(has), [false, true, false]);
    }

    #[test]
    fn pieces_may_be_repeated_but_not_left_out() {
        let pieces = Pieces { length: 4, values: Rc::default() };
        let encoded = encode(&"abcdef".to_owned());
        assert_eq!(pieces.put(&put(1, 4, &encoded[4..])), 0, "the server has restarted");
        assert_eq!([(); 2].map(|()| pieces.put(&put(1, 0, &encoded[..4]))), [4, 4]);
        assert_eq!(pieces.receive::<String>(Long::Kept(1, 7)), None, "it is not complete");
        assert_eq!([(); 2].map(|()| pieces.put(&put(1, 4, &encoded[4..]))), [7, 7]);
        assert_eq!(pieces.receive::<String>(Long::Kept(1, 7)), Some("abcdef".to_owned()));
    }
}
