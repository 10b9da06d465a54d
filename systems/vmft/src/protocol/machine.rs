//! The virtual machine: a deterministic program that stores objects. The same log leads every copy of it to the same state.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::message::{Change, DiskWrite, Entry, Event, Object, Query, Update};

/// The memory of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The number of the last event.
    pub executed: u64,
    /// The clock at the last event, in milliseconds.
    pub clock: u64,
    /// The number of timer interrupts.
    pub ticks: u64,
    /// The objects by their keys.
    pub objects: BTreeMap<String, Object>,
    /// For each client the number of its last update, by which a repeated one is recognised.
    pub clients: BTreeMap<u64, u64>,
    /// The writes that are not on the disk yet, in order.
    pub writes: VecDeque<DiskWrite>,
    /// The number of the last write.
    pub written: u64,
}

impl Machine {
    /// Executes the next event. Returns the value that the machine sends to the client whose packet it was.
    pub fn execute(&mut self, entry: &Entry) -> Option<String> {
        (self.executed, self.clock) = (entry.number, entry.clock);
        match &entry.event {
            Event::Update(update) => self.update(update, entry),
            Event::Query(Query { key }) => return self.objects.get(key).map(|object| object.value.clone()),
            Event::Timer => self.ticks += 1,
            Event::DiskDone(number) => self.writes.retain(|write| write.number > *number),
        }
        None
    }

    fn update(&mut self, Update { id, key, change }: &Update, entry: &Entry) {
        let last = self.clients.entry(id.session).or_default();
        if *last >= id.number {
            return;
        }
        *last = id.number;
        let object = self.objects.entry(key.clone()).or_default();
        match change {
            Change::Put(value) => object.value.clone_from(value),
            Change::Append(value) => object.value.push_str(value),
        }
        (object.ticks, object.clock, object.tag) = (self.ticks, entry.clock, entry.random);
        self.written += 1;
        let (number, key, object) = (self.written, key.clone(), object.clone());
        self.writes.push_back(DiskWrite { number, entry: entry.number, key, object });
    }
}
