//! The resource: values that clients change in the critical section. It protects itself with fencing tokens, because a client may
//! believe that it is still in the critical section when it no longer is.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Fenced, FencingToken, Read, Write};

/// A record of the resource's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Requests of earlier entries are refused.
    Fence(FencingToken),
    /// A value has changed.
    Value {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
}

/// The content of the resource.
#[derive(Debug, Default)]
pub struct Resource {
    /// The highest fencing token so far.
    fence: FencingToken,
    values: BTreeMap<String, String>,
    bugs: Bugs,
}

impl Resource {
    /// Creates an empty resource.
    pub fn new(bugs: Bugs) -> Resource {
        Resource { bugs, ..Resource::default() }
    }

    /// Returns a value, and the records that must be durable before the reply.
    pub fn read(&mut self, read: &Read) -> (Fenced<Option<String>>, Vec<Record>) {
        if let Err(refused) = self.check(read.token) {
            return (Err(refused), Vec::new());
        }
        // A later write of an earlier entry would not have been seen by this one.
        let records = if self.bugs.has(Bug::ReadsWithoutFence) { Vec::new() } else { self.raise(read.token) };
        (Ok(self.values.get(&read.key).cloned()), records)
    }

    /// Replaces a value. Returns the records that must be durable before the reply.
    pub fn write(&mut self, write: Write) -> (Fenced<()>, Vec<Record>) {
        let Write { token, key, value } = write;
        if let Err(refused) = self.check(token) {
            return (Err(refused), Vec::new());
        }
        let mut records = self.raise(token);
        // A repeated write changes nothing: no later entry has written since.
        if self.values.get(&key) != Some(&value) {
            self.values.insert(key.clone(), value.clone());
            records.push(Record::Value { key, value });
        }
        (Ok(()), records)
    }

    /// Refuses the requests of earlier entries than the last one.
    fn check(&self, token: FencingToken) -> Fenced<()> {
        if token < self.fence && !self.bugs.has(Bug::AcceptsOldEntries) { Err(self.fence) } else { Ok(()) }
    }

    fn raise(&mut self, token: FencingToken) -> Vec<Record> {
        if token <= self.fence {
            return Vec::new();
        }
        self.fence = token;
        if self.bugs.has(Bug::ForgetsFence) { Vec::new() } else { vec![Record::Fence(token)] }
    }
}

impl Logged for Resource {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Fence(fence) => self.fence = fence,
            Record::Value { key, value } => _ = self.values.insert(key, value),
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let value =
            |(key, value): (&String, &String)| Record::Value { key: key.clone(), value: value.clone() };
        [Record::Fence(self.fence)].into_iter().chain(self.values.iter().map(value)).collect()
    }
}
