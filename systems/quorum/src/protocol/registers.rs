//! A replica of the registers, and what a client concludes from the replies of several.

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Registers, Tagged, Timestamp};

/// What a replica serves, or a change of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The epoch; 0 before the first one.
    pub epoch: u64,
    /// Whether the epoch has ended.
    pub is_sealed: bool,
    /// The registers.
    pub registers: Registers,
}

/// One replica.
#[derive(Debug, Default)]
pub struct Replica {
    served: Served,
    bugs: Bugs,
}

impl Replica {
    /// Creates a replica that serves no epoch yet.
    pub fn new(bugs: Bugs) -> Replica {
        Replica { served: Served::default(), bugs }
    }

    /// Returns what the replica serves.
    pub fn served(&self) -> Served {
        self.served.clone()
    }

    /// Returns whether the replica serves this epoch.
    fn serves(&self, epoch: u64) -> bool {
        let Served { epoch: own, is_sealed, .. } = self.served;
        epoch == own && (!is_sealed || self.bugs.has(Bug::ServesSealed))
    }

    /// Returns the content of a register, or `None` in another epoch.
    pub fn query(&self, epoch: u64, key: &str) -> Option<Tagged> {
        self.serves(epoch).then(|| self.served.registers.get(key).cloned().unwrap_or_default())
    }

    /// Keeps the content if it is later than the present one. Returns whether the epoch is served, and what must be on disk
    /// before the reply.
    pub fn store(&mut self, epoch: u64, key: String, tagged: Tagged) -> (bool, Option<Served>) {
        if !self.serves(epoch) {
            return (false, None);
        }
        let present = self.served.registers.get(&key);
        if present.is_some_and(|present| *present >= tagged) && !self.bugs.has(Bug::StoresAlways) {
            return (true, None);
        }
        let change = Served { epoch, is_sealed: false, registers: [(key, tagged)].into() };
        self.served.registers.extend(change.registers.clone());
        (true, Some(change))
    }

    /// Ends an epoch. Returns all registers, unless the replica has not reached the epoch, and what must be on disk before the
    /// reply.
    pub fn seal(&mut self, epoch: u64) -> (Option<Registers>, Option<Served>) {
        let Served { epoch: own, is_sealed, .. } = self.served;
        if own < epoch {
            return (None, None);
        }
        let is_new = own == epoch && !is_sealed;
        self.served.is_sealed |= is_new;
        let change = Served { epoch, is_sealed: true, registers: Registers::new() };
        (Some(self.served.registers.clone()), is_new.then_some(change))
    }

    /// Begins an epoch with these registers, unless it has begun already. Returns what must be on disk before the reply.
    pub fn install(&mut self, epoch: u64, registers: Registers) -> Option<Served> {
        if epoch <= self.served.epoch {
            return None;
        }
        let registers = if self.bugs.has(Bug::InstallsEmpty) { Registers::new() } else { registers };
        let change = Served { epoch, is_sealed: false, registers };
        self.replay(change.clone());
        Some(change)
    }

    /// Repeats a change.
    pub fn replay(&mut self, change: Served) {
        let Served { epoch, is_sealed, registers } = change;
        self.served.is_sealed = is_sealed || (epoch == self.served.epoch && self.served.is_sealed);
        self.served.epoch = epoch;
        merge(&mut self.served.registers, registers);
    }
}

/// Adds registers to others. For each key the later content counts.
pub fn merge(into: &mut Registers, from: Registers) {
    for (key, tagged) in from {
        let present = into.entry(key).or_default();
        *present = tagged.max(std::mem::take(present));
    }
}

/// Returns the latest of the contents that a quorum has returned, and whether all of them have it.
pub fn latest(replies: Vec<Tagged>) -> (Tagged, bool) {
    let latest = replies.iter().max().cloned().unwrap_or_default();
    let is_everywhere = replies.iter().all(|tagged| *tagged == latest);
    (latest, is_everywhere)
}

/// Returns the timestamp of a new write by `writer`, after this one.
pub fn next(after: Timestamp, writer: u64) -> Timestamp {
    Timestamp { number: after.number + 1, writer }
}
