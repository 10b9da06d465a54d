//! What an observer has seen: all writes and changes, and what the replicas have.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{Change, Dot, Registers, RequestId, State, Tagged, Timestamp, Value, Version};
use crate::protocol::registers::merge;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A client is about to store a new value.
    Written {
        /// The key of the register.
        key: String,
        /// The content.
        tagged: Tagged,
    },
    /// The process of a replica has started.
    Started {
        /// The random number of the replica.
        replica: u64,
        /// The registers on its disk.
        registers: Registers,
        /// The objects on its disk.
        state: State,
    },
    /// A replica says that it keeps the content of a register.
    Kept {
        /// The random number of the replica.
        replica: u64,
        /// The key of the register.
        key: String,
        /// The content that it was to keep.
        tagged: Tagged,
        /// The content that it has.
        content: Tagged,
    },
    /// A replica has changed an object for a client.
    Changed {
        /// The identity of the change.
        dot: Dot,
        /// That of the request.
        id: RequestId,
        /// The name of the object.
        object: String,
        /// The change.
        change: Change,
        /// What the replica knew, with this change.
        version: Version,
    },
    /// The objects of a replica may have changed.
    Objects {
        /// The random number of the replica.
        replica: u64,
        /// Its objects.
        state: State,
    },
    /// A client has seen this version of the objects.
    Seen {
        /// The client.
        client: u64,
        /// The version.
        version: Version,
    },
    /// An operation on a register has returned.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    writes: BTreeMap<(String, Timestamp), Tagged>,
    kept: BTreeMap<u64, Registers>,
    changes: BTreeMap<Dot, Known>,
    executed: BTreeMap<RequestId, Dot>,
    objects: BTreeSet<String>,
    states: BTreeMap<u64, Version>,
    seen: BTreeMap<u64, Version>,
}

/// A change of an object.
#[derive(Debug)]
struct Known {
    object: String,
    change: Change,
    /// What its replica knew, with this change.
    version: Version,
}

impl Ghost {
    /// Returns the write to a register with this timestamp.
    pub fn written(&self, key: &str, timestamp: Timestamp) -> Option<&Tagged> {
        self.writes.get(&(key.to_owned(), timestamp))
    }

    /// Returns the registers that a replica has said to keep.
    pub fn kept(&self, replica: u64) -> Option<&Registers> {
        self.kept.get(&replica)
    }

    /// Returns the number of the last change by a replica that a client has seen.
    pub fn last_seen(&self, replica: u64) -> u64 {
        self.seen.values().map(|version| version.last(replica)).max().unwrap_or_default()
    }

    /// Returns the change by which a request was executed.
    pub fn executed(&self, id: RequestId) -> Option<Dot> {
        self.executed.get(&id).copied()
    }

    /// Returns the last version that a client has seen.
    pub fn seen(&self, client: u64) -> Option<&Version> {
        self.seen.get(&client)
    }

    /// Returns the names of all objects.
    pub fn objects(&self) -> impl Iterator<Item = &String> {
        self.objects.iter()
    }

    /// Returns the value to which a set of changes leads, by the definition of counters, sets and registers.
    pub fn value(&self, object: &str, version: &Version) -> Value {
        let changes: Vec<(&Dot, &Known)> =
            self.changes.iter().filter(|(dot, known)| known.object == object && version.has(**dot)).collect();
        // Whether a later change that has seen this one takes it back.
        let is_undone = |dot: &Dot, undoes: &dyn Fn(&Change) -> bool| {
            let mut others = changes.iter().filter(|(other, _)| *other != dot);
            others.any(|(_, other)| undoes(&other.change) && other.version.has(*dot))
        };
        let mut value = Value::default();
        for (dot, known) in &changes {
            match &known.change {
                Change::Add(amount) => value.sum += amount,
                Change::Insert(element) => {
                    if !is_undone(dot, &|change| *change == Change::Remove(element.clone())) {
                        value.items.insert(element.clone());
                    }
                }
                Change::Write(text) => {
                    if !is_undone(dot, &|change| matches!(change, Change::Write(_))) {
                        value.items.insert(text.clone());
                    }
                }
                Change::Remove(_) => {}
            }
        }
        value
    }

    /// Returns whether these replicas know all changes.
    pub fn has_converged(&self, replicas: usize) -> bool {
        let knows_all = |version: &&Version| self.changes.keys().all(|dot| version.has(*dot));
        self.states.values().filter(knows_all).count() >= replicas
    }

    /// Describes the replicas, for the message of a run that does not end.
    pub fn progress(&self) -> String {
        format!("{} changes; the replicas know {:?}", self.changes.len(), self.states)
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Written { key, tagged } => _ = self.writes.insert((key, tagged.timestamp), tagged),
            Observation::Started { replica, state, .. } => {
                // What no other process has seen did not take place.
                let is_lost = |dot: &Dot| dot.replica == replica && !state.version.has(*dot);
                self.changes.retain(|dot, _| !is_lost(dot));
                self.executed.retain(|_, dot| !is_lost(dot));
                self.states.insert(replica, state.version);
            }
            Observation::Kept { replica, key, tagged, .. } => {
                merge(self.kept.entry(replica).or_default(), [(key, tagged)].into());
            }
            Observation::Changed { dot, id, object, change, version } => {
                self.executed.insert(id, dot);
                self.objects.insert(object.clone());
                self.changes.insert(dot, Known { object, change, version });
            }
            Observation::Objects { replica, state } => _ = self.states.insert(replica, state.version),
            Observation::Seen { client, version } => _ = self.seen.insert(client, version),
            Observation::Returned(_) => {}
        }
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
