//! The algorithms as functions without I/O.

pub mod objects;
pub mod registers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use objects::{Delta, Objects, State};
use registers::{Replica, Served};
use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Missing, RequestId, Update, Updated};

/// Returns the number of replicas of which any two groups have one in common.
pub fn majority(replicas: usize) -> usize {
    replicas / 2 + 1
}

/// All that a replica has on its disk.
#[derive(Debug)]
pub struct Storage {
    /// Its random number, drawn at its first start.
    pub id: u64,
    /// The registers.
    pub registers: Replica,
    /// The objects that converge.
    pub objects: Objects,
    /// For each client the number of the last request that has changed an object.
    executed: BTreeMap<u64, u64>,
    bugs: Bugs,
}

/// A record in the log of a replica.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Record {
    /// The random number of the replica.
    Id(u64),
    /// A change of the registers.
    Registers(Served),
    /// A change of an object by another replica.
    Delta(Delta),
    /// A change of an object by this replica, and the request that it has executed.
    Own(Delta, RequestId),
    /// All objects.
    Objects(State),
    /// The number of the last executed request of each client.
    Executed(BTreeMap<u64, u64>),
}

impl Storage {
    /// Creates the storage of a replica that starts for the first time, with this random number. It keeps `kept` changes of
    /// objects for others.
    pub fn new(id: u64, kept: usize, bugs: Bugs) -> Storage {
        Storage {
            id,
            registers: Replica::new(bugs),
            objects: Objects::new(id, kept, bugs),
            executed: BTreeMap::new(),
            bugs,
        }
    }

    /// Executes a request to change an object, unless it was executed before. Returns the reply, and what must be on disk
    /// before it.
    pub fn update(&mut self, update: Update) -> (Updated, Option<Record>) {
        let Update { replica, id, object, change, seen } = update;
        if replica != self.id {
            return (Updated::Another, None);
        }
        let is_executed = self.executed.get(&id.client).is_some_and(|last| *last >= id.number);
        if is_executed && !self.bugs.has(Bug::ExecutesAgain) {
            return (Updated::Done(self.objects.state().version.clone()), None);
        }
        if !self.objects.state().version.includes(&seen) {
            return (Updated::Behind, None);
        }
        let delta = self.objects.change(object, change);
        self.executed.insert(id.client, id.number);
        (Updated::Done(self.objects.state().version.clone()), Some(Record::Own(delta, id)))
    }

    /// Takes in changes of another replica. Returns the records for the log.
    pub fn take_in(&mut self, missing: Missing) -> Vec<Record> {
        match missing {
            Missing::Deltas(deltas) => {
                deltas.iter().for_each(|delta| self.objects.apply(delta.clone()));
                deltas.into_iter().map(Record::Delta).collect()
            }
            Missing::State(state, recent) => {
                self.objects.catch_up(state.clone(), recent);
                vec![Record::Objects(state)]
            }
        }
    }
}

impl Logged for Storage {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Id(id) => {
                self.id = id;
                self.objects.replica = id;
            }
            Record::Registers(served) => self.registers.replay(served),
            Record::Delta(delta) => self.objects.apply(delta),
            Record::Own(delta, request) => {
                self.executed.insert(request.client, request.number);
                self.objects.apply(delta);
            }
            Record::Executed(executed) => self.executed = executed,
            Record::Objects(state) => self.objects.join(state),
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        vec![
            Record::Id(self.id),
            Record::Registers(self.registers.served()),
            Record::Objects(self.objects.state().clone()),
            Record::Executed(self.executed.clone()),
        ]
    }
}
