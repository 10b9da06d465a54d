//! Typed calls: a request and its reply, or an error that says whether the request may have had an effect.
//!
//! Requests and replies are encoded with serde (postcard), in a world and outside, so encoding errors and
//! byte counts are real. In a world each request and each reply is one message, which may be lost, delayed,
//! duplicated or corrupted independently. These faults include all that a connection allows;
//! `Config::rpc_over_streams` sends the messages over simulated TCP instead. Outside of a world they are sent
//! over TCP, in frames that begin with their length.
//!
//! A call ends with a reply, with [`Error::Refused`] if it certainly had no effect, or with
//! [`Error::Unknown`] if it may have had one. A client must not treat `Unknown` as a failure: the request may
//! have been executed.

mod call;
mod delivery;
mod server;
mod stream;

pub use call::call;
pub use server::{Call, Listener, Server, listen};
pub(crate) use stream::{OWN_TOKEN, forget_connections};

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::engine::trace::Trace;
use crate::engine::{CONTEXT, ThreadContext};
use crate::model::network::Buffer;

/// The request of a call. It determines the type of the reply.
pub trait Request: Serialize + DeserializeOwned + 'static {
    /// The type of the reply.
    type Reply: Serialize + DeserializeOwned + 'static;
    /// The name of the type on the wire, in counters, in network rules and in traces. It must be unique among
    /// the requests that a server handles.
    const NAME: &'static str;
}

/// The error of a call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request certainly had no effect: nothing listened, or the server did not understand it.
    #[error("refused: {0}")]
    Refused(String),
    /// The request may have had an effect: there was no reply in time, or the reply could not be decoded.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

impl Error {
    /// Returns whether the request certainly had no effect.
    pub fn is_refused(&self) -> bool {
        matches!(self, Error::Refused(_))
    }
}

/// Returns the number that identifies a type of request on the wire.
pub(crate) const fn method_of<R: Request>() -> u64 {
    crate::model::random::name_hash(R::NAME)
}

/// The function that describes a request or reply for a trace.
type Describe<'a> = &'a dyn Fn(&mut Trace);

// These two are not closures in `encode` and `decode`, which would be compiled for each type.
#[inline]
fn take_buffer() -> Buffer {
    CONTEXT.with(ThreadContext::take_buffer)
}

#[inline]
fn keep_buffer(buffer: Buffer) {
    CONTEXT.with(|context| context.keep_buffer(buffer));
}

/// Encodes a request or reply into the buffer that is kept for it.
#[inline(always)]
fn encode<T: Serialize>(value: &T) -> postcard::Result<Buffer> {
    let mut buffer = take_buffer();
    postcard::serialize_with_flavor(value, Appended(&mut buffer))?;
    Ok(buffer)
}

/// A buffer to which postcard appends whole slices, which is faster than single bytes.
struct Appended<'a>(&'a mut Vec<u8>);

impl Flavor for Appended<'_> {
    type Output = ();

    #[inline]
    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        match data {
            // Most lengths and numbers, which are copied without a call.
            [byte] => self.0.push(*byte),
            [one, two] => self.0.extend_from_slice(&[*one, *two]),
            _ => self.0.extend_from_slice(data),
        }
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// The reason why a request or reply was not decoded.
#[derive(Debug, thiserror::Error)]
enum Undecodable {
    #[error("has {0} extra bytes")]
    Longer(usize),
    #[error("cannot be decoded: {0}")]
    Malformed(postcard::Error),
}

/// Decodes a request or reply, and keeps its buffer for the next one that is encoded.
#[inline(always)]
fn decode<T: DeserializeOwned>(payload: Buffer) -> Result<T, Undecodable> {
    let decoded = match postcard::take_from_bytes(&payload) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(Undecodable::Longer(rest.len())),
        Err(error) => Err(Undecodable::Malformed(error)),
    };
    keep_buffer(payload);
    decoded
}
