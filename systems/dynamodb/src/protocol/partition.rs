//! The items of a partition: writes, and the storage nodes' part of transactions (Idziorek et al., section 4).

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Change, Item, ItemWrite, Outcome, Partition, Pending, Timestamp, Vote, WriteId, WriteItem,
};

/// The number of clients whose last write a partition remembers.
const CLIENTS: usize = 10_000;

/// Returns the partition that group `index` serves at first, if the table is split at these keys.
pub fn initial(split_at: &[String], index: u32) -> Option<Partition> {
    let index = index as usize;
    let from = if index == 0 { String::new() } else { split_at.get(index - 1)?.clone() };
    let share = split_at.len() as u32 + 1;
    Some(Partition { from, to: split_at.get(index).cloned(), share, ..Partition::default() })
}

impl ItemWrite {
    /// Returns whether the condition holds for this list.
    pub fn condition_holds(&self, list: &[i64]) -> bool {
        self.expected.as_ref().is_none_or(|expected| expected == list)
    }
}

impl Timestamp {
    /// Returns a later time that a write without a transaction can have.
    pub fn next(self) -> Timestamp {
        Timestamp { time: self.time + 1, coordinator: 0 }
    }
}

impl Partition {
    /// Returns whether a key belongs to the partition.
    pub fn has(&self, key: &str) -> bool {
        *self.from <= *key && self.to.as_ref().is_none_or(|to| key < to.as_str())
    }

    /// Returns about how many bytes the partition needs in a message.
    pub fn size(&self) -> usize {
        self.items.iter().map(|(key, item)| 50 + key.len() + 10 * item.list.len()).sum()
    }

    /// Returns an item. One that does not exist has the time and the log sequence number of the last deletion: it may have
    /// been that item.
    pub fn item(&self, key: &str) -> Item {
        let absent = || Item { timestamp: self.max_delete, lsn: self.last_delete, ..Item::default() };
        self.items.get(key).cloned().unwrap_or_else(absent)
    }

    /// Executes a write outside of transactions, once.
    pub(super) fn write(&mut self, request: &WriteItem, bugs: Bugs) -> Outcome {
        let mut results = std::mem::take(&mut self.results);
        let WriteItem { id, write } = request;
        if results.get(id.session).is_none() || bugs.has(Bug::ForgetsClients) {
            results.open(id.session, self.lsn, CLIENTS);
        }
        let status = results.once(*id, self.lsn, || self.write_now(write, bugs));
        self.results = results;
        match status {
            stormglass_base::rsm::WriteStatus::Done(outcome) => outcome,
            // A late copy, whose reply no client waits for.
            _ => Outcome::Conflict,
        }
    }

    /// Executes a write, at the next time after that of the item. If a transaction is pending, the write takes effect before it,
    /// which is possible unless the transaction depends on the item as it is.
    fn write_now(&mut self, write: &ItemWrite, bugs: Bugs) -> Outcome {
        let item = self.item(&write.key);
        if !write.condition_holds(&item.list) {
            return Outcome::ConditionFailed;
        }
        let timestamp = item.timestamp.next();
        let is_possible = |pending: &Pending| {
            timestamp < pending.timestamp
                && (pending.write.expected.is_none() || bugs.has(Bug::IgnoresPendingCondition))
        };
        if !item.pending.as_ref().is_none_or(is_possible) {
            return Outcome::Conflict;
        }
        self.apply(item, write, timestamp, bugs);
        Outcome::Written
    }

    /// Promises to execute the write of a transaction, if that is possible.
    pub(super) fn prepare(&mut self, asked: &Pending, bugs: Bugs) -> Vote {
        let mut item = self.item(&asked.write.key);
        let latest = item.timestamp;
        let is_late = if bugs.has(Bug::AcceptsEqualTimes) {
            asked.timestamp < latest
        } else {
            asked.timestamp <= latest
        };
        // For a copy nothing has changed since the promise: the same write is accepted again.
        let holder = item.pending.as_ref().map(|pending| pending.id).filter(|holder| *holder != asked.id);
        if holder.is_some() || is_late {
            return Vote::Conflict { latest, holder };
        }
        if !asked.write.condition_holds(&item.list) {
            return Vote::ConditionFailed;
        }
        item.pending = Some(asked.clone());
        self.items.insert(asked.write.key.clone(), item);
        Vote::Accepted
    }

    /// Executes the pending write of a transaction, or gives it up. Returns whether it was pending.
    pub(super) fn settle(&mut self, id: WriteId, key: &str, commits: bool, bugs: Bugs) -> bool {
        let mut item = self.item(key);
        let Some(pending) = item.pending.take_if(|pending| pending.id == id) else { return false };
        if commits {
            self.apply(item, &pending.write, pending.timestamp, bugs);
        } else {
            self.store(key, item, bugs);
        }
        true
    }

    /// Changes an item. Checking a condition counts as a read at `timestamp`: writes with earlier times are refused from then on.
    fn apply(&mut self, mut item: Item, write: &ItemWrite, timestamp: Timestamp, bugs: Bugs) {
        match write.change {
            Change::Check => {}
            Change::Append(number) => item.list.push(number),
            Change::Delete => item.list.clear(),
        }
        if write.change != Change::Check {
            item.lsn = self.lsn;
        }
        match write.change {
            Change::Check if bugs.has(Bug::ChecksLeaveNoTime) => {}
            _ => item.timestamp = timestamp,
        }
        self.store(&write.key, item, bugs);
    }

    /// Stores an item, or removes one that does not exist any more.
    fn store(&mut self, key: &str, item: Item, bugs: Bugs) {
        if !item.list.is_empty() || item.pending.is_some() {
            self.items.insert(key.to_owned(), item);
            return;
        }
        self.items.remove(key);
        self.last_delete = self.last_delete.max(item.lsn);
        if !bugs.has(Bug::ForgetsDeletions) {
            self.max_delete = self.max_delete.max(item.timestamp);
        }
    }
}
