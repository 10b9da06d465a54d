//! The locks of one participant, with the bug that can be planted in them.

use stormglass_base::transactions;

use crate::bugs::{Bug, Bugs};
use crate::message::{Op, Tid};

/// For each locked key the transactions that hold its lock, by their identities, and whether they may write.
#[derive(Debug)]
pub struct Locks<T = Tid> {
    table: transactions::Locks<T>,
    bugs: Bugs,
}

impl<T> Default for Locks<T> {
    fn default() -> Self {
        Locks { table: transactions::Locks::default(), bugs: Bugs::NONE }
    }
}

impl<T: Copy + Ord> Locks<T> {
    /// Creates a table without locks.
    pub fn new(bugs: Bugs) -> Self {
        Locks { bugs, ..Locks::default() }
    }

    /// Returns the other transactions whose locks do not allow this step.
    pub fn conflicts(&self, tid: T, op: &Op) -> Vec<T> {
        if self.bugs.has(Bug::UpgradesWithoutLooking) && self.table.holds(tid, op.key()) {
            return Vec::new();
        }
        self.table.conflicts(tid, op)
    }

    /// Gives a transaction the lock for a step, which must have no [`conflicts`](Locks::conflicts).
    pub fn acquire(&mut self, tid: T, op: &Op) {
        self.table.acquire(tid, op);
    }

    /// Releases the locks of a transaction under which it has only read.
    pub fn release_reads(&mut self, tid: T) {
        self.table.release_reads(tid);
    }

    /// Releases all locks of a transaction.
    pub fn release(&mut self, tid: T) {
        self.table.release(tid);
    }
}
