//! The shared disk: the objects that the machine has written, and one flag for each generation.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{DiskWrite, Object, TestAndSet};

/// A record of the disk's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A host goes on alone.
    Won(TestAndSet),
    /// A write of the machine.
    Written(DiskWrite),
}

/// The content of the disk.
#[derive(Debug, Default)]
pub struct Disk {
    /// The last generation whose flag is set, and the host that has set it.
    won: Option<TestAndSet>,
    /// The number of the last write.
    written: u64,
    /// The last write of each object, by its key.
    objects: BTreeMap<String, DiskWrite>,
    bugs: Bugs,
}

impl Disk {
    /// Creates an empty disk.
    pub fn new(bugs: Bugs) -> Disk {
        Disk { bugs, ..Disk::default() }
    }

    /// Returns whether the host may go on alone, with the record of that if it is new.
    pub fn test_and_set(&mut self, test: TestAndSet) -> (bool, Option<Record>) {
        let next = self.won.map_or(0, |won| won.generation + 1);
        let is_free = test.generation == next && !(next > 1 && self.bugs.has(Bug::OneFlag));
        if is_free {
            self.won = Some(test);
        }
        (self.is_winner(test, is_free), is_free.then_some(Record::Won(test)))
    }

    /// Returns whether a host has set the flag, now or earlier: the reply to its first message may be lost.
    fn is_winner(&self, test: TestAndSet, is_free: bool) -> bool {
        self.won == Some(test) && (is_free || !self.bugs.has(Bug::LosesToItself))
    }

    /// Executes the writes that are new, and returns their records; `None` if earlier ones are missing.
    pub fn write(&mut self, writes: Vec<DiskWrite>) -> Option<Vec<Record>> {
        if writes.first().is_some_and(|write| write.number > self.written + 1) {
            return None;
        }
        let new = writes.into_iter().filter(|write| write.number > self.written);
        let records: Vec<Record> = new.map(Record::Written).collect();
        records.iter().for_each(|record| self.replay(record.clone()));
        Some(records)
    }

    /// Returns the number of the last write, and the last one of each object.
    pub fn content(&self) -> (u64, BTreeMap<String, DiskWrite>) {
        (self.written, self.objects.clone())
    }

    /// Returns an object.
    pub fn object(&self, key: &str) -> Option<&Object> {
        self.objects.get(key).map(|write| &write.object)
    }
}

impl Logged for Disk {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Won(test) => self.won = Some(test),
            Record::Written(write) => {
                self.written = self.written.max(write.number);
                self.objects.insert(write.key.clone(), write);
            }
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let writes = self.objects.values().cloned().map(Record::Written);
        self.won.map(Record::Won).into_iter().chain(writes).collect()
    }
}
