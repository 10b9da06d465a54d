//! What an observer sees of servers, clerks and locks, and the state that it keeps.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use crate::message::{GetReply, Version, Versioned};
use crate::protocol::PutError;

/// An operation of a clerk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Read a key.
    Get {
        /// The key.
        key: String,
    },
    /// Install a value at a version.
    Put {
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// The version that the key must have.
        version: Version,
    },
}

/// The result that a clerk returns. An operation whose effect is unknown has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Of a Get.
    Get(GetReply),
    /// Of a Put.
    Put(Result<(), PutError>),
}

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A server is about to serve, with these contents.
    Started {
        /// All keys with their values.
        contents: BTreeMap<String, Versioned>,
    },
    /// A server cannot start, because its log is damaged.
    Unreadable {
        /// The damage.
        reason: String,
    },
    /// A server installed a value, and synced it if it is durable. No reply that depends on it was sent yet.
    Installed {
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// Its version.
        version: Version,
    },
    /// A clerk returned to its caller.
    Returned {
        /// The operation.
        op: Op,
        /// Its result.
        outcome: Outcome,
    },
    /// An Acquire returned.
    Acquired {
        /// The lock.
        lock: String,
        /// The id drawn for this Acquire.
        holder: String,
    },
    /// A Release was called.
    Releasing {
        /// The lock.
        lock: String,
        /// The id under which it is held.
        holder: String,
    },
    /// A Release is about to put the free value at `version`.
    Freeing {
        /// The lock.
        lock: String,
        /// The id under which it is held.
        holder: String,
        /// The version that the Release read.
        version: Version,
    },
}

/// Numbers of observed events, by which a story can check that a run was not idle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Starts of a server.
    pub started: u64,
    /// Values installed.
    pub installed: u64,
    /// Puts that returned `Ok`.
    pub ok: u64,
    /// Puts that returned a definite error.
    pub refused: u64,
    /// Puts that returned `ErrMaybe`.
    pub maybe: u64,
    /// Gets that returned.
    pub gets: u64,
    /// Acquires that returned.
    pub acquired: u64,
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    /// For each key, its values by version.
    chains: BTreeMap<String, BTreeMap<Version, String>>,
    /// For each key and value, the first version that had this value.
    first_versions: BTreeMap<(String, String), Version>,
    refused: BTreeSet<(String, String, Version)>,
    known: BTreeMap<String, Versioned>,
    holders: BTreeMap<String, Option<String>>,
    freeing: BTreeSet<(String, Version, String)>,
    counts: Counts,
}

impl Ghost {
    /// Returns the highest observed version of a key; 0 if there is none.
    pub fn latest(&self, key: &str) -> Version {
        self.chains.get(key).and_then(|chain| chain.last_key_value()).map_or(0, |(version, _)| *version)
    }

    /// Returns the value of a key at a version.
    pub fn value_at(&self, key: &str, version: Version) -> Option<&String> {
        self.chains.get(key)?.get(&version)
    }

    /// Returns the first version at which a key had this value.
    pub fn first_version_of(&self, key: &str, value: &str) -> Option<Version> {
        self.first_versions.get(&(key.to_owned(), value.to_owned())).copied()
    }

    /// Returns whether this Put returned a definite error.
    pub fn was_refused(&self, key: &str, value: &str, version: Version) -> bool {
        self.refused.contains(&(key.to_owned(), value.to_owned(), version))
    }

    /// Returns for each key the latest value that a client knows, by a Put or a Get.
    pub fn known_to_clients(&self) -> impl Iterator<Item = (&String, &Versioned)> {
        self.known.iter()
    }

    /// Returns the holder of a lock: its Acquire returned, and its Release was not called.
    pub fn holder(&self, lock: &str) -> Option<&str> {
        self.holders.get(lock)?.as_deref()
    }

    /// Returns whether a key was used as a lock.
    pub fn is_lock(&self, key: &str) -> bool {
        self.holders.contains_key(key)
    }

    /// Returns whether a Release by this holder tried to free the lock at this version.
    pub fn is_freeing(&self, lock: &str, version: Version, holder: &str) -> bool {
        self.freeing.contains(&(lock.to_owned(), version, holder.to_owned()))
    }

    /// Returns the numbers of observed events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn install(&mut self, key: String, value: String, version: Version) {
        self.first_versions.entry((key.clone(), value.clone())).or_insert(version);
        self.chains.entry(key).or_default().entry(version).or_insert(value);
    }

    fn record_return(&mut self, op: Op, outcome: Outcome) {
        match (op, outcome) {
            (Op::Put { key, value, version }, Outcome::Put(Ok(()))) => {
                self.counts.ok += 1;
                self.record_known(key, Versioned { value, version: version + 1 });
            }
            (Op::Put { key, value, version }, Outcome::Put(Err(error))) if error.is_definite() => {
                self.counts.refused += 1;
                self.refused.insert((key, value, version));
            }
            (Op::Put { .. }, Outcome::Put(Err(_))) => self.counts.maybe += 1,
            (Op::Get { key }, Outcome::Get(found)) => {
                self.counts.gets += 1;
                if let Some(found) = found {
                    self.record_known(key, found);
                }
            }
            (op, outcome) => unreachable!("a clerk returned {outcome:?} from {op:?}"),
        }
    }

    fn record_known(&mut self, key: String, found: Versioned) {
        let known = self.known.entry(key).or_insert_with(|| found.clone());
        if known.version < found.version {
            *known = found;
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Outcome;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { contents } => {
                self.counts.started += 1;
                for (key, found) in contents {
                    self.install(key, found.value, found.version);
                }
            }
            Observation::Installed { key, value, version } => {
                self.counts.installed += 1;
                self.install(key, value, version);
            }
            Observation::Unreadable { .. } => {}
            Observation::Returned { op, outcome } => self.record_return(op, outcome),
            Observation::Acquired { lock, holder } => {
                self.counts.acquired += 1;
                self.holders.insert(lock, Some(holder));
            }
            Observation::Releasing { lock, holder } => {
                if self.holder(&lock) == Some(&holder) {
                    self.holders.insert(lock, None);
                }
            }
            Observation::Freeing { lock, holder, version } => {
                self.freeing.insert((lock, version, holder));
            }
        }
    }

    fn returned(op: &Op, outcome: &Outcome) -> Observation {
        Observation::Returned { op: op.clone(), outcome: outcome.clone() }
    }

    fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
        super::history::describe(op, outcome)
    }
}
