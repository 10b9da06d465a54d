//! What was observed: the log entries that the groups have executed, and the tokens of global admission control.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_base::probe::{self, Property};
use stormglass_raft::message::Index;

use crate::message::{Command, Effect, Item, ItemWrite, NotServed, Outcome, Pending, Timestamp, WriteId};
use crate::protocol::Rate;

/// A range of keys: its first key, and the first one after it.
pub type Range = (String, Option<String>);

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// A read of a key, and whether it must be consistent.
    Get(String, bool),
    /// A write.
    Write(ItemWrite),
    /// Several writes, all or none.
    TransactWrite(Vec<ItemWrite>),
    /// A read of several keys at one moment.
    TransactGet(Vec<String>),
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Returned {
    /// The lists that were read.
    Read(Vec<Vec<i64>>),
    /// The outcome of a write or a transaction.
    Outcome(Outcome),
}

/// An observed event. Each server of a group reports the entries that it executes; the first report counts.
#[derive(Debug, Clone, PartialEq)]
pub enum Observation {
    /// A storage node executed a command.
    Executed {
        /// Its group.
        group: u32,
        /// The index of the entry.
        index: Index,
        /// The command.
        command: Command,
        /// Its effect.
        effect: Result<Effect, NotServed>,
        /// The item afterwards, if it is a command for one item.
        item: Box<Item>,
        /// The keys that the group serves afterwards.
        range: Option<Range>,
        /// Its partition is entitled to one of so many parts of the throughput; 0 without a partition.
        share: u32,
    },
    /// The ledger has a transaction.
    Begun {
        /// The index of the entry.
        index: Index,
        /// The token.
        id: WriteId,
        /// The writes.
        writes: Vec<ItemWrite>,
    },
    /// The ledger answered with this decision.
    Decided {
        /// The index of the entry.
        index: Index,
        /// The token.
        id: WriteId,
        /// The decision.
        outcome: Outcome,
    },
    /// All storage nodes have carried out the decision.
    Completed {
        /// The index of the entry.
        index: Index,
        /// The token.
        id: WriteId,
    },
    /// A storage node answered a read that need not be consistent.
    ReadEarlier {
        /// The key.
        key: String,
        /// What it found.
        list: Vec<i64>,
    },
    /// Global admission control started with a new bucket.
    BucketStarted,
    /// It gave tokens to a router.
    Granted {
        /// The time since its start.
        now: Duration,
        /// The number of tokens.
        tokens: u64,
        /// The provisioned throughput.
        rate: Rate,
    },
    /// A client received this outcome.
    Returned(Option<Outcome>),
}

/// What is known about an item.
#[derive(Debug, Default)]
pub struct ItemRecord {
    /// All states of the item, in order.
    pub lists: Vec<Vec<i64>>,
    /// The time of the last write.
    pub timestamp: Timestamp,
    /// The log sequence number of the last change.
    pub lsn: u64,
    writers: BTreeSet<WriteId>,
}

impl ItemRecord {
    /// Returns the current state.
    pub fn list(&self) -> &[i64] {
        self.lists.last().map_or(&[], Vec::as_slice)
    }
}

/// How often certain events occurred.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// Writes and transactions that took effect.
    pub written: u64,
    /// Those that failed because of a transaction.
    pub conflicts: u64,
    /// Splits of a partition that were completed.
    pub installed: u64,
    /// Writes that took effect before a pending transaction.
    pub before_pending: u64,
}

/// The record of a run.
#[derive(Debug, Default)]
pub struct Ghost {
    /// The last entry of each group that was observed. The metadata service is [`METADATA`].
    latest: BTreeMap<u32, Index>,
    ranges: BTreeMap<u32, Range>,
    shares: BTreeMap<u32, u32>,
    items: BTreeMap<String, ItemRecord>,
    transactions: BTreeMap<WriteId, Vec<String>>,
    accepted: BTreeMap<(WriteId, String), Pending>,
    decisions: BTreeMap<WriteId, Outcome>,
    /// The items whose storage nodes have heard of the decision.
    settled: BTreeSet<(WriteId, String)>,
    /// The complete transactions, oldest first.
    completed: Vec<WriteId>,
    granted: u64,
    counts: Counts,
}

/// The number of the metadata service among the groups.
const METADATA: u32 = u32::MAX;

impl Observation {
    /// Returns the group and the index of the entry whose execution was observed.
    fn entry(&self) -> Option<(u32, Index)> {
        match self {
            Observation::Executed { group, index, .. } => Some((*group, *index)),
            Observation::Begun { index, .. }
            | Observation::Decided { index, .. }
            | Observation::Completed { index, .. } => Some((METADATA, *index)),
            _ => None,
        }
    }
}

impl Ghost {
    /// Returns whether no server has reported this entry before.
    pub fn is_new(&self, seen: &Observation) -> bool {
        seen.entry().is_none_or(|(group, index)| self.latest.get(&group).is_none_or(|latest| *latest < index))
    }

    /// Returns another group that serves some of these keys.
    pub(super) fn overlap(&self, group: u32, range: &Range) -> Option<(u32, &Range)> {
        let is_below = |key: &String, end: &Option<String>| end.as_ref().is_none_or(|end| key < end);
        let overlaps = |theirs: &&Range| is_below(&range.0, &theirs.1) && is_below(&theirs.0, &range.1);
        let others = self.ranges.iter().filter(|(other, _)| **other != group);
        others.map(|(other, theirs)| (*other, theirs)).find(|(_, theirs)| overlaps(theirs))
    }

    /// Returns the part of the throughput to which all partitions together are entitled, if that of `group` has this share.
    pub(super) fn entitled(&self, group: u32, share: u32) -> f64 {
        let others = self.shares.iter().filter(|(other, _)| **other != group).map(|(_, share)| *share);
        others.chain([share]).filter(|share| *share > 0).map(|share| 1.0 / f64::from(share)).sum()
    }

    /// Returns the number of transactions that are not complete.
    pub fn unfinished(&self) -> usize {
        self.transactions.len() - self.completed.len()
    }

    /// Returns the complete transactions, oldest first.
    pub fn completed(&self) -> &[WriteId] {
        &self.completed
    }

    /// Returns whether the storage nodes of this item have heard of the decision on a transaction.
    pub fn is_settled(&self, id: WriteId, key: &str) -> bool {
        self.settled.contains(&(id, key.to_owned()))
    }

    /// Returns what is known about an item.
    pub fn item(&self, key: &str) -> Option<&ItemRecord> {
        self.items.get(key)
    }

    /// Returns whether this write or transaction has changed, or checked, an item.
    pub fn has_written(&self, id: WriteId, key: &str) -> bool {
        self.items.get(key).is_some_and(|item| item.writers.contains(&id))
    }

    /// Returns the accepted write of a transaction.
    pub fn accepted(&self, id: WriteId, key: &str) -> Option<&Pending> {
        self.accepted.get(&(id, key.to_owned()))
    }

    /// Returns the keys of a transaction.
    pub fn keys(&self, id: WriteId) -> impl Iterator<Item = &String> {
        self.transactions.get(&id).into_iter().flatten()
    }

    /// Returns the decision on a transaction.
    pub fn decision(&self, id: WriteId) -> Option<Outcome> {
        self.decisions.get(&id).copied()
    }

    /// Returns the number of tokens that global admission control has given away since its start.
    pub fn granted(&self) -> u64 {
        self.granted
    }

    /// Returns how often certain events occurred.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn record_write(&mut self, id: WriteId, key: &str, timestamp: Timestamp, item: Item) {
        let record = self.items.entry(key.to_owned()).or_default();
        if record.writers.insert(id) {
            record.timestamp = timestamp;
            self.counts.before_pending += u64::from(item.pending.is_some());
        }
        if record.list() != item.list {
            record.lsn = item.lsn;
            record.lists.push(item.list);
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Returned;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        if !self.is_new(&seen) {
            return;
        }
        if let Some((id, key, timestamp)) = super::written(self, &seen)
            && let Observation::Executed { item, .. } = &seen
        {
            self.record_write(id, key, timestamp, (**item).clone());
        }
        self.latest.extend(seen.entry());
        match seen {
            Observation::Executed { group, command, effect, range, share, .. } => {
                self.ranges.extend(range.map(|range| (group, range)));
                self.shares.insert(group, share);
                match command {
                    Command::Prepare(pending) if effect.as_ref().is_ok_and(super::is_promise) => {
                        let key = (pending.id, pending.write.key.clone());
                        self.accepted.insert(key, pending);
                    }
                    Command::Install(_) => self.counts.installed += 1,
                    Command::Commit(id, key) | Command::Cancel(id, key) if effect.is_ok() => {
                        self.settled.insert((id, key));
                    }
                    _ => {}
                }
            }
            Observation::Begun { id, writes, .. } => {
                self.transactions.insert(id, writes.into_iter().map(|write| write.key).collect());
            }
            Observation::Decided { id, outcome, .. } => _ = self.decisions.entry(id).or_insert(outcome),
            Observation::Completed { id, .. } if self.completed.contains(&id) => {}
            Observation::Completed { id, .. } => self.completed.push(id),
            Observation::BucketStarted => self.granted = 0,
            Observation::Granted { tokens, .. } => self.granted += tokens,
            Observation::Returned(Some(Outcome::Written)) => self.counts.written += 1,
            Observation::Returned(Some(Outcome::Conflict)) => self.counts.conflicts += 1,
            Observation::Returned(_) | Observation::ReadEarlier { .. } => {}
        }
    }

    fn returned(_: &Op, returned: &Returned) -> Observation {
        Observation::Returned(match returned {
            Returned::Outcome(outcome) => Some(*outcome),
            Returned::Read(_) => None,
        })
    }

    fn describe(op: &Op, returned: Option<&Returned>) -> String {
        match returned {
            Some(returned) => format!("{op:?} -> {returned:?}"),
            None => format!("{op:?}"),
        }
    }
}
