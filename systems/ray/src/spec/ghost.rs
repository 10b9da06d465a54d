//! What an observer has seen: who refers to which object, and the values.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use stormglass_base::probe::{self, Property};

use crate::message::{ObjectId, WorkerId};
use crate::programs::Program;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A worker refers to an object of another one from now on, or no longer does.
    Refers {
        /// The worker.
        worker: WorkerId,
        /// The object.
        object: ObjectId,
        /// Whether it refers to the object from now on.
        refers: bool,
    },
    /// The owner has freed an object.
    Freed(ObjectId),
    /// A worker has got a value.
    Got {
        /// The object.
        object: ObjectId,
        /// The data in its value.
        data: Bytes,
    },
    /// A worker begins a task.
    Began {
        /// The object that it computes.
        object: ObjectId,
        /// The number of other tasks there that do not wait.
        running: isize,
        /// How many there may be.
        slots: isize,
    },
    /// An owner has accepted the result of a task.
    Finished {
        /// The object.
        object: ObjectId,
        /// The number of the attempt.
        attempt: u64,
        /// The number of the last attempt.
        last: u64,
    },
    /// A worker has started. An earlier one at the same address exists no longer.
    Started(WorkerId),
    /// A worker keeps so many entries and tasks.
    Size(WorkerId, usize),
    /// The control store takes a worker for failed.
    Failed(WorkerId),
    /// A driver begins a program again, because an object was lost.
    Repeated(Program),
    /// A program has ended with this result.
    Returned(Program, Bytes),
}

impl Observation {
    /// A worker refers to an object from now on, or no longer does.
    pub(crate) fn refers(worker: &WorkerId, object: &ObjectId, refers: bool) -> Observation {
        Observation::Refers { worker: worker.clone(), object: object.clone(), refers }
    }
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    users: BTreeMap<ObjectId, BTreeSet<WorkerId>>,
    values: BTreeMap<ObjectId, Bytes>,
    sizes: BTreeMap<WorkerId, usize>,
    failed: BTreeSet<WorkerId>,
    /// The last worker at each address.
    last: BTreeMap<String, WorkerId>,
    has_restarted: bool,
}

impl Ghost {
    /// Returns the workers that refer to an object of another one.
    pub fn users(&self, object: &ObjectId) -> impl Iterator<Item = &WorkerId> {
        self.users.get(object).into_iter().flatten().filter(|worker| !self.failed.contains(*worker))
    }

    /// Returns the data in the value of an object, if a worker has got it.
    pub fn value(&self, object: &ObjectId) -> Option<&Bytes> {
        self.values.get(object)
    }

    /// Returns whether any worker has failed or started again.
    pub fn has_failures(&self) -> bool {
        self.has_restarted || !self.failed.is_empty()
    }

    /// Returns the workers that exist and keep anything, with the number of entries and tasks.
    pub fn used(&self) -> BTreeMap<&WorkerId, usize> {
        let workers = self.last.values().filter(|worker| !self.failed.contains(*worker));
        let sizes = workers.map(|worker| (worker, self.sizes.get(worker).copied().unwrap_or_default()));
        sizes.filter(|(_, size)| *size > 0).collect()
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Program;
    type Outcome = Bytes;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Refers { worker, object, refers } => {
                let users = self.users.entry(object).or_default();
                if refers {
                    users.insert(worker)
                } else {
                    users.remove(&worker)
                };
            }
            Observation::Got { object, data } => _ = self.values.insert(object, data),
            Observation::Size(worker, size) => _ = self.sizes.insert(worker, size),
            Observation::Started(worker) => {
                self.has_restarted |= self.last.insert(worker.address.clone(), worker).is_some();
            }
            Observation::Failed(worker) => _ = self.failed.insert(worker),
            Observation::Freed(_)
            | Observation::Began { .. }
            | Observation::Finished { .. }
            | Observation::Repeated(_)
            | Observation::Returned(..) => {}
        }
    }

    fn returned(program: &Program, result: &Bytes) -> Observation {
        Observation::Returned(*program, result.clone())
    }

    fn describe(program: &Program, _: Option<&Bytes>) -> String {
        format!("{program:?}")
    }
}
