//! The server's state and the execution of one request.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::bugs::{self, Bug, Bugs, LastReplies};
use crate::message::{Command, Get, GetReply, Put, Rejection, Reply, Transmission, Version, Versioned};

/// An entry of the server's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A value was installed.
    Installed {
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// Its version.
        version: Version,
        /// The message that installed it; copies of it are ignored after a restart, too. `None` in a
        /// compacted log, where [`Record::Heard`] has this information.
        by: Option<Transmission>,
    },
    /// The last message of a clerk, in a compacted log.
    Heard(Transmission),
}

/// The server's duties after a request, in the order of the fields.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the record must be durable before the reply is sent"]
pub struct Effects {
    /// First: make this record durable, and all earlier ones.
    pub persist: Option<Record>,
    /// Then: send this reply. `None`: the message is a copy of an earlier one and must not be answered.
    ///
    /// A reply without a record also waits for the records of earlier requests, since it may depend on them.
    pub reply: Option<Reply>,
}

/// The key/value map, and the last message of each clerk.
#[derive(Debug, Clone)]
pub struct Store {
    entries: BTreeMap<String, Versioned>,
    heard: LastHeard,
    bugs: Bugs,
    pub(crate) last_replies: LastReplies,
}

impl Store {
    /// Makes an empty store that remembers the last message of up to `clerks` clerks.
    ///
    /// Beyond that number, the clerk that was heard first is forgotten. The number must exceed that of the
    /// clerks with a message in the network at any time; otherwise a copy may be taken for a new message. 0
    /// makes the lab's server, which is right on a network that never duplicates requests.
    pub fn new(clerks: usize, bugs: Bugs) -> Self {
        let last_replies = LastReplies::default();
        Store { entries: BTreeMap::new(), heard: LastHeard::new(clerks), bugs, last_replies }
    }

    /// Executes one request.
    pub fn step(&mut self, command: &Command) -> Effects {
        match command {
            Command::Get(get) => Effects { persist: None, reply: Some(Reply::Get(self.get(get))) },
            Command::Put(put) => {
                bugs::put_through_cache(self.bugs, self, put).unwrap_or_else(|| self.put(put))
            }
        }
    }

    /// Applies a record of the log.
    pub fn replay(&mut self, record: Record) {
        match record {
            Record::Heard(by) => _ = self.heard.admit(by),
            Record::Installed { key, value, version, by } => {
                by.map(|by| self.heard.admit(by));
                self.entries.insert(key, Versioned { value, version });
            }
        }
    }

    /// Returns the shortest log that leads to this state.
    pub fn snapshot(&self) -> impl Iterator<Item = Record> {
        let heard = self.heard.iter().map(Record::Heard);
        heard.chain(self.entries.iter().map(|(key, entry)| Record::Installed {
            key: key.clone(),
            value: entry.value.clone(),
            version: entry.version,
            by: None,
        }))
    }

    /// Returns all keys with their values, in the order of the keys.
    pub fn contents(&self) -> impl Iterator<Item = (&str, &Versioned)> {
        self.entries.iter().map(|(key, entry)| (key.as_str(), entry))
    }

    fn get(&self, get: &Get) -> GetReply {
        self.entries.get(&get.key).cloned()
    }

    /// Executes a Put, unless this message or a later one of its clerk was received before.
    pub(crate) fn put(&mut self, put: &Put) -> Effects {
        if !self.admit(put.by) && !self.bugs.has(Bug::AnswersDuplicates) {
            return Effects { persist: None, reply: None };
        }
        self.put_at_version(put)
    }

    /// Records a message. Returns whether it is later than all others of its clerk.
    pub(crate) fn admit(&mut self, by: Transmission) -> bool {
        self.heard.admit(by)
    }

    /// Installs a value if `put.version` is the version of the key, or 0 for a key that does not exist.
    fn put_at_version(&mut self, put: &Put) -> Effects {
        let stored = self.entries.get(&put.key).map_or(0, |entry| entry.version);
        if put.version != stored && !bugs::ignores_version(self.bugs, put.version, stored) {
            let rejection = if stored == 0 { Rejection::NoKey } else { Rejection::Version };
            return Effects { persist: None, reply: Some(Reply::Put(Err(rejection))) };
        }
        let version = stored.max(put.version) + 1;
        let (key, value, by) = (put.key.clone(), put.value.clone(), Some(put.by));
        self.entries.insert(key.clone(), Versioned { value: value.clone(), version });
        Effects {
            persist: Some(Record::Installed { key, value, version, by }),
            reply: Some(Reply::Put(Ok(()))),
        }
    }
}

/// The last message of each clerk, for a limited number of clerks.
#[derive(Debug, Clone)]
struct LastHeard {
    last: BTreeMap<u64, Transmission>,
    /// Clerks in the order of their first messages, which is the order in which they are forgotten.
    order: VecDeque<u64>,
    capacity: usize,
}

impl LastHeard {
    fn new(capacity: usize) -> Self {
        LastHeard { last: BTreeMap::new(), order: VecDeque::new(), capacity }
    }

    /// Records a message. Returns whether it is later than all others of its clerk.
    ///
    /// An earlier message that arrives late is treated like a copy. It counts as lost, which a network may
    /// always do, and so no Put takes effect after its clerk has moved on.
    fn admit(&mut self, by: Transmission) -> bool {
        if self.capacity == 0 {
            return true;
        }
        match self.last.get_mut(&by.clerk) {
            Some(last) if last.number >= by.number => return false,
            Some(last) => *last = by,
            None => {
                if self.order.len() == self.capacity {
                    self.order.pop_front().map(|clerk| self.last.remove(&clerk));
                }
                self.order.push_back(by.clerk);
                self.last.insert(by.clerk, by);
            }
        }
        true
    }

    fn iter(&self) -> impl Iterator<Item = Transmission> {
        self.order.iter().map(|clerk| self.last[clerk])
    }
}
