//! The state that the servers of a range replicate, and the commands in their log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_paxos::message::ServerId;

use super::list::{Eviction, List, Versions};
use crate::message::{Decision, Epoch, Part, Tid};

pub use stormglass_base::lease::Lease;

/// A command in the log of a range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Extends the lease of its holder, or begins another one after it.
    Lease {
        /// The leader.
        holder: u64,
        /// Its server.
        server: ServerId,
        /// The end of the lease.
        until: Epoch,
    },
    /// A transaction can commit here, if the leader of this term still leads.
    Prepare {
        /// The term.
        term: u64,
        /// The transaction.
        tid: Tid,
        /// What it does here.
        part: Part,
    },
    /// A prepared transaction has ended.
    Finish {
        /// The transaction.
        tid: Tid,
        /// Its decision.
        decision: Decision,
    },
}

/// The replicated state of a range.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Range {
    /// Its times are epochs.
    lease: Lease,
    lists: BTreeMap<String, List>,
    prepared: BTreeMap<Tid, Part>,
    /// The number of files in the table on disk.
    #[serde(skip)]
    files: u64,
}

impl Range {
    /// Executes the command at this index of the log. Returns whether it had an effect.
    pub fn apply(&mut self, index: u64, command: &Command) -> bool {
        match command {
            Command::Lease { holder, server, until } => {
                self.lease.claim(index, *holder, *server, *until);
                true
            }
            Command::Prepare { term, tid, part } => {
                // The next leader does not know of these locks.
                let leads = *term == self.lease.term;
                if leads {
                    self.prepared.insert(*tid, part.clone());
                }
                leads
            }
            Command::Finish { tid, decision } => {
                let Some(part) = self.prepared.remove(tid) else { return false };
                if let Decision::Commit(epoch) = decision {
                    for (key, value) in part.appends {
                        self.lists.entry(key).or_default().append(*epoch, value);
                    }
                }
                true
            }
        }
    }

    /// Returns the lease. Its times are epochs.
    pub fn lease(&self) -> Lease {
        self.lease
    }

    /// Returns the transactions that wait for their decisions.
    pub fn prepared(&self) -> &BTreeMap<Tid, Part> {
        &self.prepared
    }

    /// Returns lists as they were before an epoch.
    ///
    /// # Errors
    /// Returns the keys whose lists are on disk, with the numbers of their files. They have to be [loaded](Range::load) first.
    pub fn read(&mut self, keys: &[String], before: Epoch) -> Result<Vec<Vec<i64>>, Vec<(String, u64)>> {
        let (mut found, mut absent) = (Vec::new(), Vec::new());
        for key in keys {
            match self.lists.get_mut(key).map_or(Ok(Vec::new()), |list| list.read(before)) {
                Ok(list) => found.push(list),
                Err(file) => absent.push((key.clone(), file)),
            }
        }
        if absent.is_empty() { Ok(found) } else { Err(absent) }
    }

    /// Takes a list into memory, with the content of its file. Returns whether that is what was written.
    pub fn load(&mut self, key: &str, versions: Versions) -> bool {
        self.lists.get_mut(key).is_none_or(|list| list.load(versions))
    }

    /// Removes the lists from memory that were not used since the last call. Returns those that have to be written first, with
    /// the numbers of their files.
    pub fn evict(&mut self) -> Vec<(String, u64, Versions)> {
        let mut changed = Vec::new();
        for (key, list) in &mut self.lists {
            if let Eviction::Write(versions) = list.evict() {
                if list.file == 0 {
                    self.files += 1;
                    list.file = self.files;
                }
                changed.push((key.clone(), list.file, versions));
            }
        }
        changed
    }

    /// Notes how many versions of a list are in its file now. If it has all of them, the list can leave memory.
    pub fn written(&mut self, key: &str, versions: usize) {
        if let Some(list) = self.lists.get_mut(key) {
            list.written(versions);
        }
    }

    /// Replaces the state by that of another server. Lists keep their files.
    pub fn restore(&mut self, mut other: Range) {
        for (key, list) in &self.lists {
            if let Some(other) = other.lists.get_mut(key) {
                other.file = list.file;
            }
        }
        *self = Range { files: self.files, ..other };
    }
}
