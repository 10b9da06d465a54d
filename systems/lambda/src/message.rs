//! The messages between clients, workers, cache nodes and the origin.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::WriteId;

/// A secret key, or a salt from which keys follow.
pub type Key = [u8; 32];

/// The name of a chunk: the SHA-256 hash of its encrypted content.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name(pub [u8; 32]);

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "{a:02x}{b:02x}{c:02x}{d:02x}")
    }
}

/// The image of a function, as the origin knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The number of the root that has its chunks.
    pub root: u64,
    /// The names of its chunks, in their order.
    pub chunks: Vec<Name>,
    /// The [`Secrets`](crate::protocol::image::Secrets), encrypted with the key of the function's owner.
    pub secrets: Vec<u8>,
}

/// Client to origin: asks for the root that accepts new images.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindRoot;

/// The root that accepts new images.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActiveRoot {
    /// Its number.
    pub root: u64,
    /// The salt for the keys of its chunks.
    pub salt: Key,
}

/// Client to origin: asks which of these chunks the root lacks. The reply is `None` if it accepts no new images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindMissing {
    /// The number of the root.
    pub root: u64,
    /// The names of the chunks.
    pub chunks: Vec<Name>,
}

/// Client to origin: stores a chunk. The reply is whether the root has it now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutChunk {
    /// The number of the root.
    pub root: u64,
    /// The name of the chunk.
    pub name: Name,
    /// Its encrypted content.
    pub sealed: Bytes,
}

/// Client to origin: makes an image that of a function. The reply is whether this has happened; if not, the root no longer
/// accepts images, or lacks a chunk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    /// The identity of the request, which is executed once.
    pub id: WriteId,
    /// The name of the function.
    pub function: String,
    /// The image.
    pub manifest: Manifest,
}

/// Worker to origin: asks for the image of a function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetManifest {
    /// The name of the function.
    pub function: String,
}

/// Worker to origin: asks for a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetChunk {
    /// The number of the root.
    pub root: u64,
    /// The name of the chunk.
    pub name: Name,
}

/// One of the parts into which a chunk is split for the cache nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stripe {
    /// The length of the chunk.
    pub length: u32,
    /// A quarter of the chunk, or the parity of all quarters.
    pub part: Bytes,
}

impl fmt::Display for Stripe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a stripe of a chunk of {} bytes", self.length)
    }
}

/// Worker to cache node: asks for a stripe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetStripe {
    /// The name of the chunk.
    pub name: Name,
    /// The number of the stripe.
    pub index: u8,
}

/// Worker to cache node: keeps a stripe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutStripe {
    /// The name of the chunk.
    pub name: Name,
    /// The number of the stripe.
    pub index: u8,
    /// The stripe.
    pub stripe: Stripe,
}

/// Client to worker: runs a function once. All functions run the same program: it reads a file of its image, overwrites the
/// beginning of the file, and reads it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invoke {
    /// The name of the function.
    pub function: String,
    /// The key of its owner.
    pub key: Key,
    /// The path of the file.
    pub path: String,
    /// What to write over the beginning of the file.
    pub input: Bytes,
}

/// What a function has returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invoked {
    /// The content of the file, and that after the function has written; `None` if there is no such file.
    pub found: Option<(Bytes, Bytes)>,
    /// From where the chunks came that the function has read.
    pub tiers: Tiers,
}

/// The number of chunks from each tier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tiers {
    /// From the memory of the worker.
    pub worker: u64,
    /// From the cache nodes.
    pub caches: u64,
    /// From the origin.
    pub origin: u64,
}

/// Why a function did not run to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    /// No function has this name.
    #[error("no such function")]
    Unknown,
    /// The key is not that of the function's owner.
    #[error("wrong key")]
    WrongKey,
    /// The image was replaced long ago, and its chunks are deleted. A new invocation uses the new image.
    #[error("the image was deleted")]
    Deleted,
    /// The origin did not answer.
    #[error("the origin did not answer")]
    Unanswered,
}
