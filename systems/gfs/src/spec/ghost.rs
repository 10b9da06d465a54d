//! What an observer has seen: the replicas with their data, the leases, and all mutations in their order.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use stormglass_base::probe::{self, Property};

use super::history::{Op, Outcome};
use crate::message::{ChunkHandle, Mutation};
use crate::protocol::Metadata;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The master has started, and has read this from its disk. The number is the size of a chunk.
    MasterStarted(Metadata, u64),
    /// The master has changed its metadata.
    Metadata(Metadata),
    /// The master has told a client where a chunk can be read.
    Located {
        /// The chunk.
        chunk: ChunkHandle,
        /// The chunkservers.
        replicas: Vec<String>,
    },
    /// The master takes the lease of a chunk for ended.
    LeaseEnded(ChunkHandle),
    /// The master grants a lease.
    Granted {
        /// The chunk.
        chunk: ChunkHandle,
        /// The version.
        version: u64,
        /// The chunkservers, of which the first is the primary.
        replicas: Vec<String>,
    },
    /// The master gives a file its own copy of a chunk.
    CopiesShared {
        /// The chunk that the file has shared.
        shared: ChunkHandle,
        /// The copy.
        chunk: ChunkHandle,
    },
    /// A chunkserver has started. Its replicas follow.
    Started(String),
    /// A chunkserver has a replica with this version and these data, or has found out that it is damaged.
    Replica {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
        /// The version and the data.
        replica: Option<(u64, Bytes)>,
    },
    /// A replica has a new version.
    Raised {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
        /// The version.
        version: u64,
    },
    /// A primary has given a mutation its place.
    Ordered {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
        /// The version of the lease.
        version: u64,
        /// The mutation.
        mutation: Mutation,
        /// Its data.
        bytes: Bytes,
    },
    /// A replica has a mutation on disk.
    Applied {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
        /// The version of the lease.
        version: u64,
        /// The mutation.
        mutation: Mutation,
        /// Its data.
        bytes: Bytes,
    },
    /// A chunkserver has removed a replica.
    Collected {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
    },
    /// A chunkserver has returned data.
    Read {
        /// The chunkserver.
        server: String,
        /// The chunk.
        chunk: ChunkHandle,
        /// The offset in the chunk.
        offset: u64,
        /// The data.
        bytes: Bytes,
    },
    /// A client has received a reply.
    Returned(Op, Outcome),
}

/// A replica as it is on disk.
#[derive(Debug, Clone, Default)]
pub struct Replica {
    /// Its version.
    pub version: u64,
    /// Its data.
    pub data: Vec<u8>,
    /// The place of the last mutation.
    pub last: (u64, u64),
}

/// Data that a primary has ordered at an offset, and nothing else after them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    /// The offset in the chunk.
    pub offset: u64,
    /// The data.
    pub bytes: Bytes,
    /// Whether a client knows that they are written.
    pub is_answered: bool,
}

/// A lease.
#[derive(Debug, Clone, Default)]
pub struct Lease {
    /// The version of the chunk.
    pub version: u64,
    /// The chunkservers, of which the first is the primary.
    pub replicas: Vec<String>,
    /// Whether the master takes it for ended.
    pub is_over: bool,
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    /// What the master knows.
    pub metadata: Metadata,
    /// The size of a chunk.
    pub chunk_size: u64,
    /// The last lease of each chunk.
    pub leases: BTreeMap<ChunkHandle, Lease>,
    /// The replicas by chunk and chunkserver.
    pub replicas: BTreeMap<ChunkHandle, BTreeMap<String, Replica>>,
    /// What the primaries have ordered, by chunk and place.
    pub ordered: BTreeMap<(ChunkHandle, u64, u64), (Mutation, Bytes)>,
    /// The last attempt of each client that was ordered, by chunk and client.
    pub attempts: BTreeMap<(ChunkHandle, u64), u64>,
    /// The data of each chunk that were written last.
    pub regions: BTreeMap<ChunkHandle, Vec<Region>>,
    /// Chunks of which a replica was removed because no file had them.
    pub orphans: BTreeSet<ChunkHandle>,
    /// How often a chunkserver has found out that a replica is damaged.
    pub damages: u64,
}

impl Ghost {
    /// Returns the version of a chunk: replicas with an earlier one are stale.
    pub fn version(&self, chunk: ChunkHandle) -> u64 {
        let granted = self.leases.get(&chunk).map_or(0, |lease| lease.version);
        granted.max(self.metadata.chunk(chunk).map_or(0, |chunk| chunk.version))
    }

    /// Returns a replica.
    pub fn replica(&self, server: &str, chunk: ChunkHandle) -> Option<&Replica> {
        self.replicas.get(&chunk)?.get(server)
    }

    /// Returns the replicas that are not stale, by chunkserver.
    pub fn current(&self, chunk: ChunkHandle) -> impl Iterator<Item = (&String, &Replica)> {
        let version = self.version(chunk);
        self.replicas.get(&chunk).into_iter().flatten().filter(move |(_, replica)| replica.version >= version)
    }

    /// Returns the data that a client knows to be written, and that a replica with these data lacks.
    pub fn missing(&self, chunk: ChunkHandle, data: &[u8]) -> Option<&Region> {
        let mut answered = self.regions.get(&chunk)?.iter().filter(|region| region.is_answered);
        answered.find(|region| !region.is_in(data))
    }

    /// Returns whether each chunk has this many current replicas, no chunkserver has others, and no deleted file is left.
    pub fn has_settled(&self, count: usize) -> bool {
        let is_whole = |chunk| self.current(chunk).count() >= count;
        let is_needed = |chunk: &ChunkHandle| self.metadata.chunk(*chunk).is_some();
        let has_no_garbage = |(chunk, all): (&ChunkHandle, &BTreeMap<String, Replica>)| {
            all.is_empty() || (is_needed(chunk) && all.len() == self.current(*chunk).count())
        };
        self.metadata.hidden().next().is_none()
            && self.metadata.chunks().keys().all(|chunk| is_whole(*chunk))
            && self.replicas.iter().all(has_no_garbage)
    }

    /// Describes the chunks: the current replicas, and all.
    pub fn progress(&self) -> String {
        let mut chunks: BTreeSet<ChunkHandle> = self.metadata.chunks().keys().copied().collect();
        chunks.extend(self.replicas.iter().filter(|(_, all)| !all.is_empty()).map(|(chunk, _)| *chunk));
        let describe = |chunk: ChunkHandle| {
            let all = self.replicas.get(&chunk).map_or(0, BTreeMap::len);
            let files = self.metadata.chunk(chunk).map_or(0, |chunk| chunk.files.len());
            format!(
                "chunk {chunk} of {files} files has {} current replicas of {all}",
                self.current(chunk).count()
            )
        };
        chunks.into_iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Notes that data were ordered. What they overwrite is no longer certain.
    fn order(&mut self, chunk: ChunkHandle, offset: u64, bytes: &Bytes) {
        let regions = self.regions.entry(chunk).or_default();
        let new = Region { offset, bytes: bytes.clone(), is_answered: false };
        let is_same = |region: &Region| region.offset == offset && region.bytes == *bytes;
        if !regions.iter().any(is_same) {
            regions.retain(|region| region.end() <= offset || new.end() <= region.offset);
            regions.push(new);
        }
    }

    fn apply(&mut self, server: &str, chunk: ChunkHandle, place: (u64, u64), offset: u64, bytes: &Bytes) {
        let Some(replica) = self.replicas.entry(chunk).or_default().get_mut(server) else { return };
        replica.last = place;
        let (from, to) = (offset as usize, offset as usize + bytes.len());
        if !bytes.is_empty() {
            replica.data.resize(replica.data.len().max(to), 0);
            replica.data[from..to].copy_from_slice(bytes);
        }
    }
}

impl Region {
    /// Returns the offset after the last byte.
    pub fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    /// Returns whether a replica with these data has this region.
    pub fn is_in(&self, data: &[u8]) -> bool {
        data.get(self.offset as usize..self.end() as usize) == Some(&self.bytes)
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Outcome;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::MasterStarted(metadata, size) => (self.metadata, self.chunk_size) = (metadata, size),
            Observation::Metadata(metadata) => self.metadata = metadata,
            Observation::LeaseEnded(chunk) => self.leases.entry(chunk).or_default().is_over = true,
            Observation::Granted { chunk, version, replicas } => {
                self.leases.insert(chunk, Lease { version, replicas, is_over: false });
            }
            Observation::CopiesShared { shared, chunk } => {
                let regions = self.regions.get(&shared).cloned().unwrap_or_default();
                self.regions.insert(chunk, regions);
            }
            Observation::Started(server) => {
                self.replicas.values_mut().for_each(|replicas| _ = replicas.remove(&server));
            }
            Observation::Replica { server, chunk, replica } => {
                let replicas = self.replicas.entry(chunk).or_default();
                replicas.remove(&server);
                if let Some((version, data)) = replica {
                    replicas.insert(server, Replica { version, data: data.to_vec(), last: (0, 0) });
                } else {
                    self.damages += 1;
                }
            }
            Observation::Raised { server, chunk, version } => {
                if let Some(replica) = self.replicas.entry(chunk).or_default().get_mut(&server) {
                    replica.version = version;
                }
            }
            Observation::Ordered { chunk, version, mutation, bytes, .. } => {
                if let Some(data) = mutation.data {
                    self.attempts.insert((chunk, data.client), data.number);
                    self.order(chunk, mutation.offset, &bytes);
                }
                self.ordered.insert((chunk, version, mutation.serial), (mutation, bytes));
            }
            Observation::Applied { server, chunk, version, mutation, bytes } => {
                self.apply(&server, chunk, (version, mutation.serial), mutation.offset, &bytes);
            }
            Observation::Collected { server, chunk } => {
                self.replicas.entry(chunk).or_default().remove(&server);
                if self.metadata.chunk(chunk).is_none() {
                    self.orphans.insert(chunk);
                }
            }
            Observation::Returned(Op::Mutate { bytes, .. }, Outcome::Mutated { chunk, offset }) => {
                let mut regions = self.regions.entry(chunk).or_default().iter_mut();
                let region = regions.find(|region| region.offset == offset && region.bytes == bytes);
                region.into_iter().for_each(|region| region.is_answered = true);
            }
            _ => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Granted { chunk, version, .. } = seen else { return None };
        Some(format!("grants a lease on chunk {chunk}, version {version}"))
    }

    fn returned(op: &Op, outcome: &Outcome) -> Observation {
        Observation::Returned(op.clone(), outcome.clone())
    }

    fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
        outcome.map_or_else(|| format!("{op:?}"), |outcome| format!("{op:?}: {outcome:?}"))
    }
}
