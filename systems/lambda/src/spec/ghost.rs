//! What an observer has seen: all images, and what the origin has accepted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::Name;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A client has encrypted an image.
    Sealed {
        /// The root for which it is meant.
        root: u64,
        /// What the image was made from.
        layers: Bytes,
        /// The content of its chunks.
        chunks: Vec<Bytes>,
        /// Their names.
        names: Vec<Name>,
    },
    /// A function has read a chunk of its image.
    Read {
        /// The names of the chunks of the image with which the function began.
        image: Vec<Name>,
        /// The index of the chunk.
        index: usize,
        /// What the function has read.
        content: Bytes,
    },
    /// A function has written over the beginning of a file.
    Wrote {
        /// The file before.
        before: Bytes,
        /// What it has written.
        input: Bytes,
        /// The file after.
        after: Bytes,
    },
    /// A worker keeps a chunk.
    Kept {
        /// The name under which it is kept.
        name: Name,
        /// The encrypted content.
        sealed: Bytes,
    },
    /// The origin has started, or its state has changed.
    Origin {
        /// The version of each function's image.
        versions: BTreeMap<String, u64>,
        /// A function whose image lacks a chunk, and the chunk.
        damaged: Option<(String, Name)>,
        /// The expired roots.
        expired: Vec<u64>,
        /// The number of chunks in all roots.
        chunks: usize,
    },
    /// The origin tells a client or a worker that a function has an image.
    Accepted {
        /// The function.
        function: String,
        /// The version of the image; 0 if there is none.
        version: u64,
    },
    /// A function has read from a root.
    RootRead {
        /// The root.
        root: u64,
    },
    /// The origin has deleted a root.
    Deleted {
        /// The root.
        root: u64,
    },
    /// An operation of a client has returned.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    images: BTreeMap<Vec<Name>, Vec<Bytes>>,
    sealed: BTreeMap<Bytes, BTreeMap<u64, Vec<Name>>>,
    /// The names of the chunks in each root, by their contents.
    chunk_names: BTreeMap<(u64, Bytes), Name>,
    accepted: BTreeMap<String, u64>,
    expired: BTreeSet<u64>,
    read_late: BTreeSet<u64>,
    chunks: usize,
}

impl Ghost {
    /// Returns the content of a chunk of an image.
    pub fn chunk(&self, image: &[Name], index: usize) -> Option<&Bytes> {
        self.images.get(image)?.get(index)
    }

    /// Returns the roots for which these layers were encrypted, with the names of the chunks.
    pub fn names(&self, layers: &Bytes) -> impl Iterator<Item = (u64, &Vec<Name>)> {
        self.sealed.get(layers).into_iter().flatten().map(|(root, names)| (*root, names))
    }

    /// Returns the name of a chunk with this content in a root.
    pub fn name(&self, root: u64, content: &Bytes) -> Option<Name> {
        self.chunk_names.get(&(root, content.clone())).copied()
    }

    /// Returns the version of each function's image that the origin has accepted.
    pub fn accepted(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.accepted.iter()
    }

    /// Returns the number of chunks that the origin has.
    pub fn chunks(&self) -> usize {
        self.chunks
    }

    /// Returns whether a function has read from a root after it had expired.
    pub fn was_read_late(&self, root: u64) -> bool {
        self.read_late.contains(&root)
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Sealed { root, layers, chunks, names } => {
                let contents = chunks.iter().map(|content| (root, content.clone()));
                self.chunk_names.extend(contents.zip(names.iter().copied()));
                self.images.insert(names.clone(), chunks);
                self.sealed.entry(layers).or_default().insert(root, names);
            }
            Observation::Origin { expired, chunks, .. } => {
                self.chunks = chunks;
                let expired: BTreeSet<u64> = expired.into_iter().collect();
                // A root that expires again has no reader any more.
                self.read_late.retain(|root| self.expired.contains(root) || !expired.contains(root));
                self.expired = expired;
            }
            Observation::Accepted { function, version } if version > 0 => {
                let accepted = self.accepted.entry(function).or_default();
                *accepted = version.max(*accepted);
            }
            Observation::RootRead { root } if self.expired.contains(&root) => _ = self.read_late.insert(root),
            _ => {}
        }
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
