//! Transactions as steps of an execution, each with the versions that it needs and makes.
//!
//! A *version* is a value of a register, or a length of a list: all reads of a list are prefixes of the
//! longest one, so that its length says all that matters of a list.

use crate::grouped::Grouped;
use crate::sort::Sort;
use crate::transactions::anomaly::Beyond;
use crate::transactions::facts::{Facts, sessions};
use crate::transactions::history::{Op, Saw, Scalar, Status, Transaction};
use crate::transactions::level::{Cycles, Level};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// The part of a transaction that a step is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Whole,
    /// Under snapshot isolation: the reads. From here to its commit, no other transaction writes its keys.
    Snapshot,
    Commit,
}

/// A version that a step read.
#[derive(Clone, Copy)]
pub(super) struct Need {
    pub(super) key: usize,
    pub(super) version: usize,
    /// Whether it must be the current one; if not, it must have been that once.
    pub(super) is_current: bool,
}

/// All writes of a transaction to a key.
#[derive(Clone)]
pub(super) struct Write<'a> {
    pub(super) key: usize,
    /// Of a register, the new version.
    pub(super) version: Option<usize>,
    /// Of a list, the new elements.
    pub(super) elements: Vec<&'a Scalar>,
}

#[derive(Clone)]
pub(super) struct TxnPart<'a> {
    pub(super) txn: usize,
    pub(super) part: Part,
    /// The times of call and return, as far as the level respects them.
    pub(super) call: u64,
    pub(super) ret: u64,
    /// The step that must come before: its snapshot, or the previous commit of its session.
    pub(super) after: Option<usize>,
    pub(super) needs: Vec<Need>,
    pub(super) writes: Vec<Write<'a>>,
}

pub(super) struct Key<'a> {
    /// The initial version. Those of a list follow by length; the last stands for all that no read reached.
    pub(super) first: usize,
    /// Of a list, the longest read.
    pub(super) longest: Option<&'a [Scalar]>,
}

pub(super) struct Steps<'a> {
    /// The steps of committed transactions by return, then those of unknown outcome by call.
    pub(super) all: Vec<TxnPart<'a>>,
    /// The number of the former.
    pub(super) required: usize,
    pub(super) keys: Vec<Key<'a>>,
    /// By version, whether a step needs it.
    pub(super) is_read: Vec<bool>,
    /// By version, the steps that need it as the current one, and those that make it.
    pub(super) readers: Grouped<usize>,
    pub(super) writers: Grouped<usize>,
    /// Whether reads may see old versions.
    pub(super) reads_old: bool,
}

impl<'a> Steps<'a> {
    /// Lists the steps of a history. `counts` says by transaction whether its reads count.
    pub(super) fn new(facts: &Facts<'a>, level: Level, counts: &[bool]) -> Self {
        let history = facts.history;
        let counts = |txn: usize| counts[txn] && history[txn].status == Status::Ok;
        let reads_old = level.cycles() == Cycles::OfDependencies;
        let mut versions = Versions::new(facts, counts);
        let mut all = Vec::new();
        for (txn, transaction) in history.iter().enumerate().filter(|(_, txn)| txn.status != Status::Fail) {
            let mut step = versions.step(txn, transaction, counts(txn), reads_old);
            if level.beyond() == Beyond::RealTime {
                (step.call, step.ret) = (transaction.call, transaction.end().unwrap_or(u64::MAX));
            }
            let has_snapshot = level.cycles() == Cycles::WithoutAdjacentAntiDependencies;
            if has_snapshot && !step.needs.is_empty() && !step.writes.is_empty() {
                all.push(TxnPart { part: Part::Snapshot, ..step.clone() });
                (step.part, step.needs) = (Part::Commit, Vec::new());
            }
            all.push(step);
        }
        let mut is_read = vec![false; versions.count];
        all.iter().flat_map(|step| &step.needs).for_each(|need| is_read[need.version] = true);
        let is_optional = |step: &TxnPart<'_>| history[step.txn].status != Status::Ok;
        let may_be_read = |write: &Write<'_>| write.version.is_none_or(|version| is_read[version]);
        all.retain(|step| !is_optional(step) || step.writes.iter().any(may_be_read));
        all.order_by_key(|step| {
            let transaction = &history[step.txn];
            let time =
                if is_optional(step) { transaction.call } else { transaction.end().unwrap_or(u64::MAX) };
            (is_optional(step), time, step.txn, step.part)
        });
        link(&mut all, history, level);
        let needs = all.iter().enumerate().flat_map(|(id, step)| {
            step.needs.iter().filter(|need| need.is_current).map(move |need| (need.version as u32, id))
        });
        let made =
            all.iter().enumerate().filter(|(_, step)| step.part != Part::Snapshot).flat_map(|(id, step)| {
                step.writes.iter().filter_map(move |write| Some((write.version? as u32, id)))
            });
        let (readers, writers) = (Grouped::new(versions.count, needs), Grouped::new(versions.count, made));
        let required = all.partition_point(|step| !is_optional(step));
        Self { all, required, keys: versions.keys, is_read, readers, writers, reads_old }
    }
}

/// Gives each step the one that must come before it.
fn link(all: &mut [TxnPart<'_>], history: &[Transaction], level: Level) {
    let mut firsts: Vec<Option<usize>> = vec![None; history.len()];
    let mut lasts = firsts.clone();
    for (id, step) in all.iter_mut().enumerate() {
        firsts[step.txn].get_or_insert(id);
        step.after = lasts[step.txn].replace(id);
    }
    for session in sessions(history).into_values().filter(|_| level.beyond() >= Beyond::Process) {
        let mut before = None;
        for txn in session {
            firsts[txn].into_iter().for_each(|first| all[first].after = before);
            before = history[txn].end().and(lasts[txn]).or(before);
        }
    }
}

/// The numbers of keys and versions.
struct Versions<'a> {
    numbers: FxHashMap<&'a Scalar, usize>,
    keys: Vec<Key<'a>>,
    /// By key and value, the versions of registers.
    values: FxHashMap<(usize, Option<&'a Scalar>), usize>,
    count: usize,
}

impl<'a> Versions<'a> {
    fn new(facts: &Facts<'a>, counts: impl Fn(usize) -> bool) -> Self {
        let mut numbers = FxHashMap::default();
        let mut named: Vec<(&Scalar, Option<&[Scalar]>)> = Vec::new();
        for (txn, transaction) in facts.history.iter().enumerate() {
            for op in &transaction.ops {
                let number = *numbers.entry(op.key()).or_insert_with(|| {
                    named.push((op.key(), None));
                    named.len() - 1
                });
                let elements = match op {
                    Op::Read { saw: Some(Saw::List(elements)), .. } if counts(txn) => &elements[..],
                    Op::Append { .. } | Op::Read { saw: Some(Saw::List(_)), .. } => &[],
                    _ => continue,
                };
                let longest = &mut named[number].1;
                *longest = longest.filter(|longest| longest.len() >= elements.len()).or(Some(elements));
            }
        }
        let mut versions = Self { numbers, keys: Vec::new(), values: FxHashMap::default(), count: 0 };
        for (number, (name, longest)) in named.into_iter().enumerate() {
            versions.keys.push(Key { first: versions.count, longest });
            match longest {
                Some(longest) => versions.count += longest.len() + 2,
                None => _ = versions.of(number, facts.initial.get(name)),
            }
        }
        versions
    }

    /// Returns the version of a register with this value.
    fn of(&mut self, key: usize, value: Option<&'a Scalar>) -> usize {
        *self.values.entry((key, value)).or_insert_with(|| {
            self.count += 1;
            self.count - 1
        })
    }

    /// Returns a whole transaction as a step. That it sees its own writes was checked before.
    fn step(
        &mut self,
        txn: usize,
        transaction: &'a Transaction,
        counts: bool,
        reads_old: bool,
    ) -> TxnPart<'a> {
        let mut needs = Vec::new();
        let mut writes: BTreeMap<usize, Write<'a>> = BTreeMap::new();
        for op in &transaction.ops {
            let key = self.numbers[op.key()];
            let empty = Write { key, version: None, elements: Vec::new() };
            match op {
                Op::Append { value, .. } => writes.entry(key).or_insert(empty).elements.push(value),
                Op::Write { value, .. } => {
                    writes.insert(key, Write { version: Some(self.of(key, Some(value))), ..empty });
                }
                Op::Read { saw: Some(saw), .. } if counts => {
                    let own = writes.get(&key);
                    let version = if self.keys[key].longest.is_some() {
                        let appended = own.map_or(0, |own| own.elements.len());
                        self.keys[key].first + saw.elements().len().saturating_sub(appended)
                    } else if own.is_none() {
                        self.of(key, saw.elements().first())
                    } else {
                        continue;
                    };
                    needs.push(Need { key, version, is_current: !reads_old || own.is_some() });
                }
                Op::Read { .. } => {}
            }
        }
        let writes = writes.into_values().collect();
        TxnPart { txn, part: Part::Whole, call: 0, ret: u64::MAX, after: None, needs, writes }
    }
}
