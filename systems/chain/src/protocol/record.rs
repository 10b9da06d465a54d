//! The log of a server, which a restarted one reads.

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::Server;
use crate::message::{Store, Version};

/// A record of a server's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The server has an update, which is in process.
    Accepted(Version),
    /// All updates up to this one are committed.
    Committed(u64),
    /// Committed updates came from another server, by their effect.
    Copied(Store),
    /// The server has dropped the updates in process.
    Left,
}

impl Logged for Server {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Accepted(version) => self.pending.push_back(version),
            Record::Committed(through) => self.execute(through),
            Record::Copied(copy) => self.install(copy),
            Record::Left => self.pending.clear(),
        }
        self.durable = self.last();
    }

    fn snapshot(&self) -> Vec<Record> {
        let pending = self.pending.iter().cloned().map(Record::Accepted);
        [Record::Copied(self.store.clone())].into_iter().chain(pending).collect()
    }
}
