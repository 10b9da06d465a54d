//! The facts that a history shows directly: the writer of each value, the transactions that certainly
//! committed, and the version that each read saw.

use super::Initial;
use super::anomaly::{Anomaly, Beyond, Phenomenon, Why};
use super::faults::Fault;
use super::history::{Op, Saw, Scalar, Status, Transaction};
use super::reads;
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// A micro-operation. Its indices have 32 bits, since there are several of these for each one in the history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct At {
    txn: u32,
    op: u32,
}

impl At {
    /// Returns the micro-operation `op` of the transaction `txn`.
    pub(super) fn new(txn: usize, op: usize) -> Self {
        Self { txn: txn as u32, op: op as u32 }
    }

    /// Returns the index of the transaction in the history.
    pub(super) fn txn(self) -> usize {
        self.txn as usize
    }

    /// Returns the index of the micro-operation in the transaction.
    pub(super) fn op(self) -> usize {
        self.op as usize
    }
}

/// A read by a committed transaction of what others wrote.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sight {
    pub(super) at: At,
    /// The last write that it saw; `None` for the initial version.
    pub(super) version: Option<At>,
    /// For a list, the length of the prefix of [`Key::order`] that it saw.
    pub(super) seen: u32,
}

/// The accesses to a key.
#[derive(Default)]
pub(super) struct Key {
    pub(super) is_list: bool,
    /// For a list, the appends that a read saw, the oldest first. All reads are prefixes of one list, so this
    /// is the order of the versions.
    pub(super) order: Vec<At>,
    pub(super) sights: Vec<Sight>,
    /// The last write of each committed transaction, sorted by transaction.
    pub(super) writes: Vec<At>,
}

/// The facts that a history shows.
pub(super) struct Facts<'a> {
    pub(super) history: &'a [Transaction],
    pub(super) initial: &'a Initial,
    pub(super) fault: Fault,
    /// By transaction, whether it committed: its status says so, or a read saw what it wrote.
    pub(super) committed: Vec<bool>,
    pub(super) keys: Vec<Key>,
    pub(super) writers: FxHashMap<(u32, &'a Scalar), At>,
    /// For each value that was written to a key several times, or that it began with, the writes that a read
    /// may have seen: of a list all, of a register the last ones of their transactions. None of them aborted.
    pub(super) repeated: FxHashMap<(u32, &'a Scalar), Vec<At>>,
    /// The first value that was written twice.
    pub(super) first_repeat: Option<Why>,
    /// Whether a read was left out, since it does not show which write it saw.
    pub(super) has_unclear_reads: bool,
    /// The last write of each transaction to each key.
    pub(super) last: FxHashMap<(u32, u32), u32>,
    /// For each write, the previous one of its transaction to its key, if there is one.
    pub(super) previous: FxHashMap<At, u32>,
    /// The anomalies that do not depend on the order of the transactions; the first one of each kind.
    pub(super) anomalies: BTreeMap<Phenomenon, Anomaly>,
}

impl<'a> Facts<'a> {
    pub(super) fn gather(
        initial: &'a Initial,
        history: &'a [Transaction],
        fault: Fault,
    ) -> Result<Self, Why> {
        check_times(history)?;
        let mut facts = Self {
            history,
            initial,
            fault,
            committed: history.iter().map(|txn| takes_effect(txn, fault)).collect(),
            keys: Vec::new(),
            writers: FxHashMap::default(),
            repeated: FxHashMap::default(),
            first_repeat: None,
            has_unclear_reads: false,
            last: FxHashMap::default(),
            previous: FxHashMap::default(),
            anomalies: BTreeMap::new(),
        };
        let numbers = facts.number_keys()?;
        facts.index_writes(&numbers);
        facts.index_repeated_writes(&numbers);
        reads::check(&mut facts, &numbers);
        facts.list_writes(&numbers);
        // What follows does not need them, and they are large.
        (facts.writers, facts.repeated, facts.last, facts.previous) = Default::default();
        Ok(facts)
    }

    fn number_keys(&mut self) -> Result<FxHashMap<&'a Scalar, usize>, Why> {
        let mut numbers = FxHashMap::default();
        let mut kinds: Vec<Option<bool>> = Vec::new();
        for (txn, transaction) in self.history.iter().enumerate() {
            for op in &transaction.ops {
                let number = *numbers.entry(op.key()).or_insert(self.keys.len());
                if number == self.keys.len() {
                    self.keys.push(Key::default());
                    kinds.push(None);
                }
                let kind = match op {
                    Op::Append { .. } | Op::Read { saw: Some(Saw::List(_)), .. } => Some(true),
                    Op::Write { .. } | Op::Read { saw: Some(Saw::Value(_)), .. } => Some(false),
                    Op::Read { .. } => None,
                };
                let known = &mut kinds[number];
                if known.is_some() && kind.is_some() && *known != kind {
                    return Err(Why::MixedKey { key: op.key().clone(), transaction: txn });
                }
                *known = known.or(kind);
            }
        }
        self.keys.iter_mut().zip(kinds).for_each(|(key, kind)| key.is_list = kind == Some(true));
        Ok(numbers)
    }

    /// Finds the writer of each value. A value of an aborted transaction may be written again.
    fn index_writes(&mut self, numbers: &FxHashMap<&'a Scalar, usize>) {
        for (txn, transaction) in self.history.iter().enumerate() {
            for (op, micro) in transaction.ops.iter().enumerate() {
                let Some(value) = micro.written() else { continue };
                let key = numbers[micro.key()];
                let at = At::new(txn, op);
                if let Some(previous) = self.last.insert((txn as u32, key as u32), op as u32) {
                    self.previous.insert(at, previous);
                }
                let known = *self.writers.entry((key as u32, value)).or_insert(at);
                if known == at {
                    continue;
                }
                let failed = |txn: usize| self.history[txn].status == Status::Fail;
                if failed(known.txn()) {
                    self.writers.insert((key as u32, value), at);
                } else if !failed(txn) {
                    self.repeated.entry((key as u32, value)).or_default();
                    self.first_repeat.get_or_insert_with(|| Why::RepeatedWrite {
                        key: micro.key().clone(),
                        value: value.clone(),
                        transactions: [known.txn(), txn],
                    });
                }
            }
        }
    }

    fn index_repeated_writes(&mut self, numbers: &FxHashMap<&'a Scalar, usize>) {
        for (key, value) in self.initial {
            if let Some(key) = numbers.get(key).filter(|key| !self.keys[**key].is_list) {
                self.repeated.entry((*key as u32, value)).or_default();
            }
        }
        if self.repeated.is_empty() {
            return;
        }
        for (txn, transaction) in
            self.history.iter().enumerate().filter(|(_, txn)| txn.status != Status::Fail)
        {
            for (op, micro) in transaction.ops.iter().enumerate() {
                let key = numbers[micro.key()];
                if let Some(writes) =
                    micro.written().and_then(|value| self.repeated.get_mut(&(key as u32, value)))
                    && (self.keys[key].is_list || self.last[&(txn as u32, key as u32)] == op as u32)
                {
                    writes.push(At::new(txn, op));
                }
            }
        }
    }

    /// Returns whether a key can have got a value in several ways.
    pub(super) fn is_repeated(&self, key: usize, value: &Scalar) -> bool {
        !self.repeated.is_empty() && self.repeated.contains_key(&(key as u32, value))
    }

    fn list_writes(&mut self, numbers: &FxHashMap<&'a Scalar, usize>) {
        for (txn, transaction) in self.history.iter().enumerate().filter(|(txn, _)| self.committed[*txn]) {
            for (op, micro) in transaction.ops.iter().enumerate().filter(|(_, op)| op.written().is_some()) {
                let key = numbers[micro.key()];
                if self.last[&(txn as u32, key as u32)] == op as u32 {
                    self.keys[key].writes.push(At::new(txn, op));
                }
            }
        }
        if self.fault == Fault::UnobservedForgotten {
            for key in self.keys.iter_mut().filter(|key| key.is_list) {
                key.writes.retain(|at| key.order.contains(at));
            }
        }
    }

    /// Records an anomaly, unless there is one of the same kind.
    pub(super) fn wrong(&mut self, phenomenon: Phenomenon, transactions: &[usize], sentence: String) {
        self.anomalies.entry(phenomenon).or_insert_with(|| {
            let mut transactions = transactions.to_vec();
            transactions.sort_unstable();
            transactions.dedup();
            Anomaly { phenomenon, beyond: Beyond::Nothing, transactions, cycle: Vec::new(), sentence }
        });
    }
}

/// Returns whether the status of a transaction alone shows that it committed.
fn takes_effect(transaction: &Transaction, fault: Fault) -> bool {
    match transaction.status {
        Status::Ok => true,
        Status::Fail => fault == Fault::AbortedTakenAsCommitted,
        Status::Unknown => false,
    }
}

fn check_times(history: &[Transaction]) -> Result<(), Why> {
    let returns_early = |txn: &Transaction| txn.returned.is_some_and(|returned| returned < txn.call);
    if let Some(transaction) = history.iter().position(returns_early) {
        return Err(Why::ReturnsBeforeCall { transaction });
    }
    for (client, session) in sessions(history) {
        for pair in session.windows(2) {
            if history[pair[0]].returned.is_some_and(|returned| returned > history[pair[1]].call) {
                return Err(Why::Overlapping { client, transactions: [pair[0], pair[1]] });
            }
        }
    }
    Ok(())
}

/// Returns the transactions of each client in their order.
pub(super) fn sessions(history: &[Transaction]) -> BTreeMap<u64, Vec<usize>> {
    let mut sessions: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (txn, transaction) in history.iter().enumerate() {
        sessions.entry(transaction.client).or_default().push(txn);
    }
    for session in sessions.values_mut() {
        session.order_by_key(|txn| {
            (history[*txn].call, history[*txn].returned.unwrap_or(history[*txn].call), *txn)
        });
    }
    sessions
}
