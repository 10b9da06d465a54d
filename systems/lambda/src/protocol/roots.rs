//! The origin: chunks, the images of the functions, and the deletion of chunks that no image needs.
//!
//! To count references would need one mistake only to lose data. So nothing is deleted from a *root*, the place of chunks and
//! images: the origin begins a new root, moves the images that are still used, and deletes the former root as a whole.
//!
//! 1. The active root is *retired*: it accepts nothing new.
//! 2. The images of functions are moved to the new root, one by one.
//! 3. The former root *expires*. Functions that run may still read from it; a read makes it retired again, which puts off its
//!    deletion.
//! 4. After some time without a read it is deleted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stormglass_base::shared_state::Recorded;
use stormglass_base::storage::journal::Logged;

use super::chunk;
use crate::bugs::{Bug, Bugs};
use crate::message::{ActiveRoot, Key, Manifest, Name, Publish, WriteId};

/// What a root still does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// It accepts chunks and images.
    Active,
    /// It only answers reads.
    Retired,
    /// It should get no reads, and is deleted soon.
    Expired,
}

/// A place of chunks.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Root {
    salt: Key,
    phase: Phase,
    chunks: BTreeMap<Name, Bytes>,
}

/// The image of a function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The number of images that the function has had.
    pub version: u64,
    /// The image.
    pub manifest: Manifest,
}

/// A record in the log of the origin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A new root with this number and salt.
    Root(u64, Key),
    /// A root has entered a phase.
    Phase(u64, Phase),
    /// A root has a chunk.
    Chunk(u64, Name, Bytes),
    /// A root has received a chunk from another one.
    Copied {
        /// The chunk.
        name: Name,
        /// The other root.
        from: u64,
        /// The root.
        to: u64,
    },
    /// A function has an image. The request that has published it is in the same record: otherwise a crash could lose only that
    /// part, and the request would be executed again.
    Published {
        /// The function.
        function: String,
        /// Its image.
        image: Published,
        /// The request.
        id: Option<WriteId>,
    },
    /// A client has executed its request with this number.
    Executed(WriteId),
    /// The chunks of a function's image are now in this root.
    Moved(String, u64),
    /// A root is deleted.
    Deleted(u64),
}

/// The state of the origin.
#[derive(Debug, Default)]
pub struct Origin {
    roots: BTreeMap<u64, Root>,
    functions: BTreeMap<String, Published>,
    /// For each client the number of its last request.
    executed: BTreeMap<u64, u64>,
    records: Vec<Record>,
    bugs: Bugs,
}

impl Origin {
    /// Creates an origin without a root.
    pub fn new(bugs: Bugs) -> Origin {
        Origin { bugs, ..Origin::default() }
    }

    fn apply(&mut self, record: Record) {
        self.replay(record.clone());
        self.records.push(record);
    }

    /// Returns the root that accepts new images.
    pub fn active(&self) -> Option<ActiveRoot> {
        let (number, root) = self.roots.iter().next_back()?;
        (root.phase == Phase::Active).then_some(ActiveRoot { root: *number, salt: root.salt })
    }

    fn is_active(&self, root: u64) -> bool {
        self.roots.get(&root).is_some_and(|root| root.phase == Phase::Active)
    }

    /// Returns which of these chunks a root lacks; `None` if it accepts none.
    pub fn find_missing(&self, root: u64, chunks: &[Name]) -> Option<Vec<Name>> {
        let known = &self.roots.get(&root).filter(|root| root.phase == Phase::Active)?.chunks;
        Some(chunks.iter().filter(|name| !known.contains_key(name)).copied().collect())
    }

    /// Stores a chunk. Returns whether the root has it now.
    pub fn put(&mut self, root: u64, name: Name, sealed: Bytes) -> bool {
        if !self.is_active(root) || chunk::name(&sealed) != name {
            return false;
        }
        if !self.roots[&root].chunks.contains_key(&name) {
            self.apply(Record::Chunk(root, name, sealed));
        }
        true
    }

    /// Replaces the image of a function, once for each request. Returns whether this has happened.
    pub fn publish(&mut self, Publish { id, function, manifest }: Publish) -> bool {
        let is_executed = self.executed.get(&id.session).is_some_and(|last| *last >= id.number);
        if is_executed && !self.bugs.has(Bug::PublishesAgain) {
            return true;
        }
        let Some(root) = self.roots.get(&manifest.root) else { return false };
        let accepts = root.phase == Phase::Active || self.bugs.has(Bug::PublishesToRetired);
        if !accepts || !manifest.chunks.iter().all(|name| root.chunks.contains_key(name)) {
            return false;
        }
        let version = self.version(&function) + 1;
        self.apply(Record::Published { function, image: Published { version, manifest }, id: Some(id) });
        true
    }

    /// Returns the image of a function.
    pub fn manifest(&self, function: &str) -> Option<&Manifest> {
        self.functions.get(function).map(|published| &published.manifest)
    }

    /// Returns the number of images that a function has had.
    pub fn version(&self, function: &str) -> u64 {
        self.functions.get(function).map_or(0, |published| published.version)
    }

    /// Returns a chunk for a function that runs. An expired root with a reader is not deleted yet.
    pub fn read(&mut self, number: u64, name: Name) -> Option<Bytes> {
        let root = self.roots.get(&number)?;
        let found = root.chunks.get(&name).cloned();
        if root.phase == Phase::Expired && !self.bugs.has(Bug::IgnoresLateReads) {
            self.apply(Record::Phase(number, Phase::Retired));
        }
        found
    }

    /// Begins a new root if there is none, or if the active one has chunks that no function needs. Such chunks may belong to an
    /// upload that has not ended; its client begins it again.
    pub fn begin_root(&mut self, salt: Key) {
        let last = self.roots.last_key_value().map(|(number, root)| (*number, root));
        if let Some((number, root)) = last {
            let used = self.used(number);
            if root.phase == Phase::Active && root.chunks.keys().all(|name| used.contains(name)) {
                return;
            }
            self.apply(Record::Phase(number, Phase::Retired));
            self.apply(Record::Root(number + 1, salt));
        } else {
            self.apply(Record::Root(1, salt));
        }
    }

    /// Returns the chunks of a root that functions need.
    fn used(&self, root: u64) -> BTreeSet<Name> {
        let manifests = self.functions.values().map(|published| &published.manifest);
        manifests
            .filter(|manifest| manifest.root == root)
            .flat_map(|manifest| &manifest.chunks)
            .copied()
            .collect()
    }

    /// Moves the image of one function from a retired root to the active one. Returns whether there was one.
    pub fn move_image(&mut self) -> bool {
        let Some(ActiveRoot { root: to, .. }) = self.active() else { return false };
        let mut functions = self.functions.iter();
        let Some((function, published)) = functions.find(|(_, published)| published.manifest.root != to)
        else {
            return false;
        };
        let (function, Manifest { root: from, chunks, .. }) = (function.clone(), published.manifest.clone());
        if !self.bugs.has(Bug::MovesNoChunks) {
            for name in chunks {
                if !self.roots[&to].chunks.contains_key(&name) {
                    self.apply(Record::Copied { name, from, to });
                }
            }
        }
        self.apply(Record::Moved(function, to));
        true
    }

    /// Lets all retired roots expire that no function needs.
    pub fn expire(&mut self) {
        let is_retired = |(_, root): &(&u64, &Root)| root.phase == Phase::Retired;
        let retired: Vec<u64> = self.roots.iter().filter(is_retired).map(|(number, _)| *number).collect();
        for number in retired {
            if self.used(number).is_empty() {
                self.apply(Record::Phase(number, Phase::Expired));
            }
        }
    }

    /// Returns the expired roots.
    pub fn expired(&self) -> Vec<u64> {
        let is_expired = |(_, root): &(&u64, &Root)| root.phase == Phase::Expired;
        self.roots.iter().filter(is_expired).map(|(number, _)| *number).collect()
    }

    /// Deletes a root if it is still expired. Returns whether it was.
    pub fn delete(&mut self, root: u64) -> bool {
        let is_expired = self.expired().contains(&root);
        if is_expired {
            self.apply(Record::Deleted(root));
        }
        is_expired
    }

    /// Returns the first function whose image lacks a chunk.
    pub fn damaged(&self) -> Option<(&str, Name)> {
        self.functions.iter().find_map(|(function, Published { manifest, .. })| {
            let root = self.roots.get(&manifest.root);
            let is_lost = |name: &&Name| root.is_none_or(|root| !root.chunks.contains_key(name));
            manifest.chunks.iter().find(is_lost).map(|name| (function.as_str(), *name))
        })
    }

    /// Returns the number of chunks in all roots.
    pub fn chunks(&self) -> usize {
        self.roots.values().map(|root| root.chunks.len()).sum()
    }

    /// Returns the version of each function's image.
    pub fn versions(&self) -> BTreeMap<String, u64> {
        let functions = self.functions.iter();
        functions.map(|(function, published)| (function.clone(), published.version)).collect()
    }
}

impl Logged for Origin {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Root(number, salt) => {
                self.roots.insert(number, Root { salt, phase: Phase::Active, chunks: BTreeMap::new() });
            }
            Record::Phase(number, phase) => {
                if let Some(root) = self.roots.get_mut(&number) {
                    root.phase = phase;
                }
            }
            Record::Chunk(root, name, sealed) => {
                if let Some(root) = self.roots.get_mut(&root) {
                    root.chunks.insert(name, sealed);
                }
            }
            Record::Copied { name, from, to } => {
                let sealed = self.roots.get(&from).and_then(|root| root.chunks.get(&name)).cloned();
                if let (Some(root), Some(sealed)) = (self.roots.get_mut(&to), sealed) {
                    root.chunks.insert(name, sealed);
                }
            }
            Record::Published { function, image, id } => {
                self.functions.insert(function, image);
                if let Some(id) = id {
                    self.executed.insert(id.session, id.number);
                }
            }
            Record::Executed(id) => _ = self.executed.insert(id.session, id.number),
            Record::Moved(function, root) => {
                if let Some(published) = self.functions.get_mut(&function) {
                    published.manifest.root = root;
                }
            }
            Record::Deleted(root) => _ = self.roots.remove(&root),
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let roots = self.roots.iter().flat_map(|(number, root)| {
            let chunks =
                root.chunks.iter().map(|(name, sealed)| Record::Chunk(*number, *name, sealed.clone()));
            let beginning = [Record::Root(*number, root.salt), Record::Phase(*number, root.phase)];
            beginning.into_iter().chain(chunks)
        });
        let functions = self.functions.iter().map(|(function, image)| Record::Published {
            function: function.clone(),
            image: image.clone(),
            id: None,
        });
        let executed = self
            .executed
            .iter()
            .map(|(session, number)| Record::Executed(WriteId { session: *session, number: *number }));
        roots.chain(functions).chain(executed).collect()
    }
}

impl Recorded for Origin {
    fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }
}
