//! Version vectors: which changes a replica has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The identity of a change: the random number of the replica that made it, and its number there, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// The random number of the replica.
    pub replica: u64,
    /// The number of the change at that replica.
    pub number: u64,
}

/// A set of changes: for each replica the number of the last one. A replica that has a change has all that it depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version(pub BTreeMap<u64, u64>);

impl Version {
    /// Returns whether this set has a change.
    pub fn has(&self, dot: Dot) -> bool {
        dot.number <= self.last(dot.replica)
    }

    /// Returns whether this set has all changes of another one.
    pub fn includes(&self, other: &Version) -> bool {
        other.0.iter().all(|(replica, number)| self.last(*replica) >= *number)
    }

    /// Returns the number of the last change of a replica.
    pub fn last(&self, replica: u64) -> u64 {
        self.0.get(&replica).copied().unwrap_or_default()
    }

    /// Adds a change, and all earlier ones of its replica.
    pub fn add(&mut self, dot: Dot) {
        let last = self.0.entry(dot.replica).or_default();
        *last = dot.number.max(*last);
    }

    /// Adds all changes of another set.
    pub fn join(&mut self, other: &Version) {
        other.0.iter().for_each(|(replica, number)| self.add(Dot { replica: *replica, number: *number }));
    }
}
