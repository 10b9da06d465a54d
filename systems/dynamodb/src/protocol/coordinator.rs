//! The decisions of a transaction's coordinator, and its clock.

use std::collections::BTreeSet;

use crate::bugs::{Bug, Bugs};
use crate::message::{Item, ItemWrite, Outcome, Timestamp, Vote};

/// Returns whether a transaction can be executed: it names no item twice.
pub fn is_valid(writes: &[ItemWrite]) -> bool {
    writes.iter().map(|write| &write.key).collect::<BTreeSet<_>>().len() == writes.len()
}

/// Proposes a decision. `None` stands for a storage node that did not vote in time.
pub fn propose(votes: &[Option<Vote>], bugs: Bugs) -> Outcome {
    let missing = if bugs.has(Bug::SilenceIsConsent) { Vote::Accepted } else { Vote::ConditionFailed };
    if votes.iter().all(|vote| vote.unwrap_or(missing) == Vote::Accepted) {
        Outcome::Written
    } else if votes.contains(&Some(Vote::ConditionFailed)) {
        Outcome::ConditionFailed
    } else {
        Outcome::Conflict
    }
}

/// Returns whether the items that two rounds of reads found existed together at a moment between them: none was changed
/// since the first, and none is about to be.
pub fn is_snapshot(first: &[Item], second: &[Item], bugs: Bugs) -> bool {
    let is_same = |(first, second): (&Item, &Item)| {
        second.lsn == first.lsn && (second.pending.is_none() || bugs.has(Bug::ReadsPendingItems))
    };
    first.iter().zip(second).all(is_same)
}

/// A clock that returns each time once, and is never behind the times that it has learned of.
#[derive(Debug, Default)]
pub struct TransactionClock {
    latest: u64,
    /// How far it goes ahead of the coordinator's own clock, in microseconds.
    ahead: u64,
}

impl TransactionClock {
    /// Returns a time for a transaction. `clock` is the coordinator's own clock, in microseconds since 1970.
    pub fn next(&mut self, clock: u64, coordinator: u32) -> Timestamp {
        self.latest = (clock + self.ahead).max(self.latest + 1);
        Timestamp { time: self.latest, coordinator }
    }

    /// Notes the time of an item for which a transaction was too old. The clocks that set it may be ahead of this one, also
    /// when the next transaction begins.
    pub fn learn(&mut self, timestamp: Timestamp, clock: u64) {
        self.ahead = self.ahead.max((timestamp.time + 1).saturating_sub(clock));
    }
}
