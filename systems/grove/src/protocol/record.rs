//! The log of a server, which a restarted one reads.

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::Server;
use crate::message::{Config, State, Version};

/// A record of a server's log. The order and the fields of the variants are the format of its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The epoch of this configuration begins with this state. It is one record: a power loss must not leave a part of it.
    Began(Config, State),
    /// The server has an update.
    Accepted(Version),
    /// All servers have the updates up to this one.
    Committed(u64),
    /// The epoch has ended.
    Sealed,
}

impl Logged for Server {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Began(config, state) => self.begin(config, state),
            Record::Accepted(version) => self.pending.push_back(version),
            Record::Committed(through) => self.execute(through),
            Record::Sealed => self.is_sealed = true,
        }
        self.durable = self.last();
    }

    fn snapshot(&self) -> Vec<Record> {
        let state = State { store: self.store.clone(), versions: self.pending.iter().cloned().collect() };
        let sealed = self.is_sealed.then_some(Record::Sealed);
        [Record::Began(self.config.clone(), state)].into_iter().chain(sealed).collect()
    }
}
