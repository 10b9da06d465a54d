//! Read uncommitted: the writes of committed transactions have one order, and reads may see any write.
//!
//! Two things show that order. Without the appends that did not commit, a list that was read is a prefix of
//! the committed appends. And a transaction that read a committed value of a register and then wrote it
//! overwrote that value. A transaction of unknown outcome counts as aborted, which permits the most.

use super::anomaly::{Anomaly, Beyond, Phenomenon, Verdict, Why};
use super::describe::did;
use super::facts::{At, Facts};
use super::faults::Fault;
use super::graph::Graph;
use super::history::{Op, Saw, Scalar, Status, Transaction};
use super::level::Level;
use super::order::{Outcome, Search};
use super::repeated::{WHICHEVER, names};
use super::{Initial, check_level, cycles};
use crate::check::holds;
use crate::combine::linearization;
use crate::history::Operation;
use crate::model::{Model, Next};
use crate::object::Modelled;
use crate::verdict::Budget;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, BTreeSet};

/// The number of transactions that a violation without a cycle names.
const NAMED: usize = 12;

/// How often a value was written to a key.
#[derive(Clone, Copy, Default)]
struct Count {
    committed: usize,
    dirty: usize,
}

/// The writes of a history, and the reads that show their order.
struct Writes<'a> {
    initial: &'a Initial,
    counts: FxHashMap<(&'a Scalar, &'a Scalar), Count>,
    /// By key, the lists that committed transactions read.
    lists: FxHashMap<&'a Scalar, Vec<&'a [Scalar]>>,
    /// By transaction, the keys and committed values of the registers that it overwrote.
    overwritten: Vec<Vec<(&'a Scalar, &'a Scalar)>>,
    history: &'a [Transaction],
    /// The transactions with a read that does not show which writes it saw.
    unclear: BTreeSet<usize>,
    anomalies: BTreeMap<Phenomenon, Anomaly>,
}

pub(super) fn check(initial: &Initial, history: &[Transaction], budget: Budget) -> Verdict {
    let first_repeat = match Facts::gather(initial, history, Fault::None) {
        Ok(facts) => facts.first_repeat,
        Err(why) => return Verdict::Undecided { explored: 0, why },
    };
    let mut writes = Writes::new(initial, history);
    let clear: Vec<Transaction> = (0..history.len()).map(|txn| writes.without_dirty_reads(txn)).collect();
    let none = Initial::new();
    let facts = match Facts::gather(&none, &clear, Fault::None) {
        Ok(facts) => facts,
        Err(why) => return Verdict::Undecided { explored: 0, why },
    };
    let graph = Graph::of_writes(&facts);
    let mut anomalies: Vec<Anomaly> = writes.anomalies.values().cloned().collect();
    anomalies.extend(facts.anomalies.get(&Phenomenon::IncompatibleOrder).cloned());
    anomalies.extend(cycles::find(&facts, &graph, Level::ReadCommitted));
    if anomalies.is_empty() {
        match Search::new(&facts, graph, Level::ReadCommitted).run(budget) {
            Outcome::Order(order) if writes.unclear.is_empty() => return Verdict::Holds { order },
            Outcome::Cycle(_) => {
                anomalies.extend(cycles::any(&facts, &Graph::of_writes(&facts), Level::ReadCommitted));
            }
            Outcome::Order(_) | Outcome::Exhausted(_) => {
                let undecided = Verdict::Undecided { explored: 0, why: first_repeat.unwrap_or(Why::States) };
                return writes.try_orders(budget).unwrap_or(undecided);
            }
        }
    }
    anomalies.sort_by_key(|anomaly| anomaly.phenomenon);
    Verdict::Violated { anomalies }
}

impl<'a> Writes<'a> {
    fn new(initial: &'a Initial, history: &'a [Transaction]) -> Self {
        let mut counts: FxHashMap<_, Count> = FxHashMap::default();
        for transaction in history {
            for write in transaction.ops.iter().filter_map(|op| Some((op.key(), op.written()?))) {
                let count = counts.entry(write).or_default();
                *(if transaction.status == Status::Ok { &mut count.committed } else { &mut count.dirty }) +=
                    1;
            }
        }
        let (lists, overwritten) = (FxHashMap::default(), vec![Vec::new(); history.len()]);
        Self {
            initial,
            counts,
            lists,
            overwritten,
            history,
            unclear: BTreeSet::new(),
            anomalies: BTreeMap::new(),
        }
    }

    fn count(&self, key: &'a Scalar, value: &'a Scalar) -> Count {
        self.counts.get(&(key, value)).copied().unwrap_or_default()
    }

    fn wrong(&mut self, phenomenon: Phenomenon, at: At, why: &str) {
        let sentence = format!("{}, {why}", did(self.history, at));
        let (beyond, transactions, cycle) = (Beyond::Nothing, vec![at.txn()], Vec::new());
        self.anomalies.entry(phenomenon).or_insert(Anomaly {
            phenomenon,
            beyond,
            transactions,
            cycle,
            sentence,
        });
    }

    /// Returns a transaction with only those results of reads that show an order of committed writes.
    fn without_dirty_reads(&mut self, txn: usize) -> Transaction {
        let transaction = &self.history[txn];
        if transaction.status != Status::Ok {
            return Transaction { ops: Vec::new(), ..transaction.clone() };
        }
        let writes = transaction.ops.iter().enumerate().filter(|(_, op)| op.written().is_some());
        let first_writes: FxHashMap<&Scalar, usize> =
            writes.clone().rev().map(|(at, op)| (op.key(), at)).collect();
        let own: FxHashSet<_> = writes.filter_map(|(_, op)| Some((op.key(), op.written()?))).collect();
        let clear = |(op, micro): (usize, &'a Op)| {
            let Op::Read { key, saw: Some(saw) } = micro else { return micro.clone() };
            let at = At::new(txn, op);
            let saw = match saw {
                Saw::List(elements) => self.list(at, key, elements),
                Saw::Value(value) => {
                    let is_overwritten = first_writes.get(key).is_some_and(|write| *write > op);
                    self.value(at, (key, value), is_overwritten, own.contains(&(key, value)))
                }
                Saw::Null => {
                    if let Some(began) = self.initial.get(key) {
                        self.wrong(Phenomenon::GarbageRead, at, &format!("although {key} began as {began}"));
                    }
                    None
                }
            };
            Op::Read { key: key.clone(), saw }
        };
        Transaction { ops: transaction.ops.iter().enumerate().map(clear).collect(), ..*transaction }
    }

    /// Returns the committed elements of a list that was read, unless it is unclear which they are.
    fn list(&mut self, at: At, key: &'a Scalar, elements: &'a [Scalar]) -> Option<Saw> {
        self.lists.entry(key).or_default().push(elements);
        let mut seen: FxHashMap<&Scalar, usize> = FxHashMap::default();
        let (mut committed, mut is_clear) = (Vec::new(), true);
        for value in elements {
            let (count, times) = (self.count(key, value), seen.entry(value).or_default());
            let all = count.committed + count.dirty;
            *times += 1;
            if all == 0 {
                self.wrong(Phenomenon::GarbageRead, at, &format!("but {value} was not written"));
            } else if *times > all {
                self.wrong(
                    Phenomenon::DuplicateElements,
                    at,
                    &format!("with {value} more often than it was appended"),
                );
            } else if count.committed > 0 {
                committed.push(value.clone());
                is_clear &= all == 1;
            }
        }
        self.unclear.extend((!is_clear).then_some(at.txn()));
        is_clear.then_some(Saw::List(committed))
    }

    /// Returns the value of a register that was read, if it is of one committed write and the reader
    /// overwrote it.
    fn value(
        &mut self,
        at: At,
        read: (&'a Scalar, &'a Scalar),
        is_overwritten: bool,
        is_own: bool,
    ) -> Option<Saw> {
        let (key, value) = read;
        let count = self.count(key, value);
        if count.dirty > 0 || self.initial.get(key) == Some(value) {
            return None;
        }
        match count.committed {
            0 => self.wrong(Phenomenon::GarbageRead, at, &format!("but {value} was not written")),
            _ if !is_overwritten => {}
            1 if is_own => {
                self.wrong(
                    Phenomenon::Internal,
                    at,
                    &format!("with its own {value}, which it wrote only afterwards"),
                );
            }
            writers => {
                self.overwritten[at.txn()].push(read);
                self.unclear.extend((writers > 1).then_some(at.txn()));
                return (writers == 1).then(|| Saw::Value(value.clone()));
            }
        }
        None
    }

    /// Decides a history with unclear reads; `None` if the budget ran out.
    fn try_orders(&self, budget: Budget) -> Option<Verdict> {
        let is_committed = |txn: &usize| self.history[*txn].status == Status::Ok;
        let stronger = check_level(self.initial, self.history, Level::ReadCommitted, budget, Fault::None);
        if let Verdict::Holds { order } = stronger {
            return Some(Verdict::Holds { order: order.into_iter().filter(is_committed).collect() });
        }
        let committed: Vec<usize> = (0..self.history.len()).filter(is_committed).collect();
        let at_once: Vec<_> = committed.iter().map(|txn| Operation::completed(0, *txn, 0, (), 1)).collect();
        if let Some(order) = linearization(&Modelled::new(self, &at_once), budget) {
            return Some(Verdict::Holds { order: order.into_iter().map(|at| committed[at]).collect() });
        }
        holds(self, &at_once, budget)?;
        let transactions: Vec<usize> = self.unclear.iter().copied().take(NAMED).collect();
        let sentence = format!(
            "no order of the writes explains all reads with those of {}, {WHICHEVER}",
            names(&transactions)
        );
        let (phenomenon, beyond, cycle) = (Phenomenon::G0, Beyond::Nothing, Vec::new());
        Some(Verdict::Violated {
            anomalies: vec![Anomaly { phenomenon, beyond, transactions, cycle, sentence }],
        })
    }

    /// Returns whether a list that was read can be a prefix of committed appends that begin with these, mixed
    /// with appends that did not commit.
    fn fits(&self, key: &'a Scalar, read: &'a [Scalar], committed: &[&'a Scalar]) -> bool {
        let mut missing: BTreeMap<&Scalar, usize> = BTreeMap::new();
        read.iter().for_each(|value| *missing.entry(value).or_default() += 1);
        missing
            .iter_mut()
            .for_each(|(value, times)| *times = times.saturating_sub(self.count(key, value).dirty));
        let mut left: usize = missing.values().sum();
        let mut rest = read.iter();
        committed.iter().all(|value| {
            let is_next = left == 0 || rest.any(|element| element == *value);
            if let Some(times) = missing.get_mut(value).filter(|times| **times > 0) {
                (*times, left) = (*times - 1, left - 1);
            }
            is_next
        })
    }
}

/// The committed transactions, by number, as operations of one object.
impl<'a> Model for Writes<'a> {
    /// By key, the elements of a list, or the sorted values that a register has had.
    type State = BTreeMap<&'a Scalar, Vec<&'a Scalar>>;
    type Input = usize;
    type Output = ();

    fn init(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, txn: &usize, _: Option<&()>) -> Next<Self::State> {
        let was_written =
            |(key, value): &(&Scalar, &Scalar)| state.get(key).is_some_and(|all| all.contains(value));
        if !self.overwritten[*txn].iter().all(was_written) {
            return Next::Nowhere;
        }
        let mut next = state.clone();
        for op in &self.history[*txn].ops {
            match op {
                Op::Write { key, value } => {
                    let all = next.entry(key).or_default();
                    all.binary_search(&value).err().into_iter().for_each(|at| all.insert(at, value));
                }
                Op::Append { key, value } => {
                    let Some(reads) = self.lists.get(key) else { continue };
                    let all = next.entry(key).or_default();
                    all.push(value);
                    if !reads.iter().all(|read| self.fits(key, read, all)) {
                        return Next::Nowhere;
                    }
                }
                Op::Read { .. } => {}
            }
        }
        Next::One(next)
    }

    fn weight(&self, state: &Self::State) -> usize {
        state.values().map(|all| 2 * (size_of::<(&Scalar, Vec<&Scalar>)>() + size_of_val(&all[..]))).sum()
    }
}
