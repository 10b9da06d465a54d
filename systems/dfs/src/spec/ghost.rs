//! What an observer has seen: the versions of files, and who has which page.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{Access, WriteId};
use crate::protocol::files::Record;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The file server has started.
    Started {
        /// The number of the last change on its disk.
        last: u64,
    },
    /// The server has executed a call.
    Executed {
        /// The call.
        id: WriteId,
        /// What has changed.
        record: Record,
        /// The number of the last change.
        last: u64,
    },
    /// The server replies to a call.
    Replied {
        /// The number of the last change.
        last: u64,
    },
    /// A client that has a copy of a file decides whether to use it without asking the server.
    Used {
        /// The path.
        path: String,
        /// The version of the copy; `None` if it says that there is no file.
        version: Option<u64>,
        /// Whether it does so.
        is_used: bool,
    },
    /// A node has this access to a page from now on.
    Holds {
        /// The node.
        node: u64,
        /// The page.
        page: u64,
        /// The access.
        access: Access,
    },
    /// An operation of a client has returned.
    Returned(Op),
}

/// Versions of files; `None` if there was none.
type Versions = Vec<(String, Option<u64>)>;

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    executed: BTreeSet<(u64, u64)>,
    /// The changes that a crash may take back, with their numbers.
    recent: Vec<(u64, WriteId, Versions)>,
    versions: BTreeMap<String, u64>,
    replied: u64,
    holders: BTreeMap<(u64, u64), Access>,
}

impl Ghost {
    /// Returns whether a call was executed.
    pub fn was_executed(&self, id: WriteId) -> bool {
        self.executed.contains(&(id.session, id.number))
    }

    /// Returns the number of the last change to which the server has replied.
    pub fn replied(&self) -> u64 {
        self.replied
    }

    /// Returns the last version of a file, if it exists.
    pub fn version(&self, path: &str) -> Option<u64> {
        self.versions.get(path).copied()
    }

    /// Returns the nodes that have used a page, with their access.
    pub fn holders(&self, page: u64) -> impl Iterator<Item = (u64, Access)> {
        self.holders.range((page, 0)..=(page, u64::MAX)).map(|((_, node), access)| (*node, *access))
    }

    fn set(&mut self, path: &str, version: Option<u64>) {
        match version {
            Some(version) => _ = self.versions.insert(path.to_owned(), version),
            None => _ = self.versions.remove(path),
        }
    }

    /// Undoes the changes that were not on the disk of a server that has started.
    fn restart(&mut self, last: u64) {
        while let Some((_, id, former)) = self.recent.pop_if(|(number, ..)| *number > last) {
            self.executed.remove(&(id.session, id.number));
            former.iter().rev().for_each(|(path, version)| self.set(path, *version));
        }
        self.recent.clear();
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { last } => self.restart(last),
            Observation::Executed { id, record: Record::Executed(_, result, changes), last } => {
                if !result {
                    return;
                }
                self.executed.insert((id.session, id.number));
                let mut former = Vec::new();
                for (path, file) in changes {
                    former.push((path.clone(), self.version(&path)));
                    self.set(&path, file.map(|file| file.version));
                }
                self.recent.push((last, id, former));
            }
            Observation::Replied { last } => self.replied = last.max(self.replied),
            Observation::Holds { node, page, access } => _ = self.holders.insert((page, node), access),
            Observation::Executed { .. } | Observation::Used { .. } | Observation::Returned(_) => {}
        }
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
