//! Read uncommitted: the writes of committed transactions have one order, and reads may see any write.
//!
//! Two things show that order. Without the appends that did not commit, a list that was read is a prefix of
//! the committed appends. And the version that a read saw comes before its transaction's next write of the key,
//! and not before its previous one. A transaction of unknown outcome counts as aborted, which permits the most.

mod orders;

use super::anomaly::{Anomaly, Beyond, Phenomenon, Verdict, Why};
use super::describe::{did, had_done};
use super::facts::{At, Facts};
use super::faults::Fault;
use super::graph::Graph;
use super::history::{Op, Saw, Scalar, Status, Transaction};
use super::level::Level;
use super::order::{Outcome, Search};
use super::{Initial, cycles};
use crate::sort::Sort;
use crate::verdict::Budget;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The writes of one value to one key.
#[derive(Clone, Copy, Default)]
struct Count {
    committed: usize,
    dirty: usize,
    /// The first and the last committed write, in the order of the history.
    ends: Option<[At; 2]>,
}

/// A read, and the writes of its key by the same transaction.
#[derive(Clone, Copy)]
struct Read<'a, 'w> {
    at: At,
    key: &'a Scalar,
    earlier: &'w [Own<'a>],
    later: &'w [Own<'a>],
}

/// A write of the reading transaction.
struct Own<'a> {
    at: At,
    value: &'a Scalar,
}

/// What a read requires of the writes that are ordered before its transaction.
enum Needs<'a> {
    /// They include this value of the register.
    Written(&'a Scalar),
    /// They leave out one of the `writes` of this value by other transactions.
    Pending { value: &'a Scalar, writes: usize },
    /// With the transaction's appends so far, they are all in this list.
    Within(&'a [Scalar]),
    /// With the transaction's appends so far, they include all committed elements of this list.
    Covers(&'a [Scalar]),
}

/// The writes of a history, and the reads that show their order.
struct Writes<'a> {
    initial: &'a Initial,
    counts: FxHashMap<(&'a Scalar, &'a Scalar), Count>,
    /// By key, the lists that committed transactions read.
    lists: FxHashMap<&'a Scalar, Vec<&'a [Scalar]>>,
    /// By read.
    needs: FxHashMap<At, Vec<Needs<'a>>>,
    /// Pairs of writes of a register that a read has ordered.
    ordered: Vec<[At; 2]>,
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
    let graph = Graph::of_writes(&facts, &writes.ordered);
    let mut anomalies: Vec<Anomaly> = writes.anomalies.values().cloned().collect();
    anomalies.extend(facts.anomalies.get(&Phenomenon::IncompatibleOrder).cloned());
    anomalies.extend(cycles::find(&facts, &graph, Level::ReadCommitted));
    if anomalies.is_empty() {
        match Search::new(&facts, graph, Level::ReadCommitted).run(budget) {
            Outcome::Order(order) if writes.unclear.is_empty() => return Verdict::Holds { order },
            Outcome::Cycle(_) => {
                anomalies.extend(cycles::any(
                    &facts,
                    &Graph::of_writes(&facts, &writes.ordered),
                    Level::ReadCommitted,
                ));
            }
            Outcome::Order(_) | Outcome::Exhausted(_) => {
                let undecided = Verdict::Undecided { explored: 0, why: first_repeat.unwrap_or(Why::States) };
                return writes.try_orders(budget).unwrap_or(undecided);
            }
        }
    }
    anomalies.order_by_key(|anomaly| anomaly.phenomenon);
    Verdict::Violated { anomalies }
}

impl<'a> Writes<'a> {
    fn new(initial: &'a Initial, history: &'a [Transaction]) -> Self {
        let mut counts: FxHashMap<_, Count> = FxHashMap::default();
        for (txn, transaction) in history.iter().enumerate() {
            for (op, micro) in transaction.ops.iter().enumerate() {
                let Some(value) = micro.written() else { continue };
                let count = counts.entry((micro.key(), value)).or_default();
                if transaction.status == Status::Ok {
                    count.committed += 1;
                    count.ends.get_or_insert([At::new(txn, op); 2])[1] = At::new(txn, op);
                } else {
                    count.dirty += 1;
                }
            }
        }
        Self {
            initial,
            counts,
            lists: FxHashMap::default(),
            needs: FxHashMap::default(),
            ordered: Vec::new(),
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

    fn misses(&mut self, read: Read<'a, '_>, own: &Own<'a>) {
        let done = had_done(&self.history[own.at.txn()].ops[own.at.op()]);
        self.wrong(Phenomenon::Internal, read.at, &format!("although it had itself {done}"));
    }

    fn foresees(&mut self, read: Read<'a, '_>, value: &Scalar) {
        let why = format!("with its own {value}, which it wrote only afterwards");
        self.wrong(Phenomenon::Internal, read.at, &why);
    }

    /// Checks the reads of a transaction, and returns it with only the committed elements of lists as results.
    fn without_dirty_reads(&mut self, txn: usize) -> Transaction {
        let transaction = &self.history[txn];
        if transaction.status != Status::Ok {
            return Transaction { ops: Vec::new(), ..transaction.clone() };
        }
        let mut own: FxHashMap<&Scalar, Vec<Own<'a>>> = FxHashMap::default();
        for (op, micro) in transaction.ops.iter().enumerate() {
            let write = micro.written().map(|value| Own { at: At::new(txn, op), value });
            own.entry(micro.key()).or_default().extend(write);
        }
        let clear = |(op, micro): (usize, &'a Op)| {
            let Op::Read { key, saw: Some(saw) } = micro else { return micro.clone() };
            let (earlier, later) = own[key].split_at(own[key].partition_point(|write| write.at.op() < op));
            let read = Read { at: At::new(txn, op), key, earlier, later };
            match saw {
                Saw::List(elements) => return Op::Read { key: key.clone(), saw: self.list(read, elements) },
                Saw::Value(value) => self.value(read, value),
                Saw::Null => self.null(read),
            }
            Op::Read { key: key.clone(), saw: None }
        };
        Transaction { ops: transaction.ops.iter().enumerate().map(clear).collect(), ..*transaction }
    }

    fn null(&mut self, read: Read<'a, '_>) {
        if let Some(own) = read.earlier.last() {
            self.misses(read, own);
        } else if let Some(began) = self.initial.get(read.key) {
            self.wrong(Phenomenon::GarbageRead, read.at, &format!("although {} began as {began}", read.key));
        }
    }

    /// Returns the committed elements of a list that was read, unless it is unclear which they are.
    fn list(&mut self, read: Read<'a, '_>, elements: &'a [Scalar]) -> Option<Saw> {
        let Read { at, key, earlier, later } = read;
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
        if let Some(own) = earlier.iter().find(|own| !seen.contains_key(own.value)) {
            self.misses(read, own);
        }
        let has_every_append = |own: &&Own<'a>| {
            let count = self.count(key, own.value);
            seen.get(own.value) == Some(&(count.committed + count.dirty))
        };
        if let Some(own) = later.iter().find(has_every_append) {
            self.foresees(read, own.value);
        }
        let within = earlier.first().map(|_| Needs::Within(elements));
        for needs in within.into_iter().chain(later.first().map(|_| Needs::Covers(elements))) {
            self.needs.entry(at).or_default().push(needs);
        }
        self.unclear.extend((!is_clear).then_some(at.txn()));
        is_clear.then_some(Saw::List(committed))
    }

    /// Orders the write that a read of a register saw among those of the reader.
    fn value(&mut self, read: Read<'a, '_>, value: &'a Scalar) {
        let Read { at, key, earlier, later } = read;
        let count = self.count(key, value);
        let (previous, next) = (earlier.last(), later.first());
        if count.dirty > 0 || previous.map(|own| own.value).or(self.initial.get(key)) == Some(value) {
            return;
        }
        let Some(seen) = count.ends.into_iter().flatten().find(|write| write.txn() != at.txn()) else {
            return match previous {
                _ if later.iter().any(|own| own.value == value) => self.foresees(read, value),
                Some(own) if count.committed > 0 || self.initial.get(key) == Some(value) => {
                    self.misses(read, own)
                }
                _ => self.wrong(Phenomenon::GarbageRead, at, &format!("but {value} was not written")),
            };
        };
        let writes = count.committed - earlier.iter().chain(later).filter(|own| own.value == value).count();
        let needs = match (previous, next) {
            (None, None) => return,
            // A cycle, whichever of equal writes it saw.
            (Some(previous), Some(next)) => {
                return self.ordered.extend([[previous.at, seen], [seen, next.at]]);
            }
            (Some(previous), None) => {
                self.ordered.extend((writes == 1).then_some([previous.at, seen]));
                Needs::Pending { value, writes }
            }
            (None, Some(next)) => {
                self.ordered.extend((writes == 1).then_some([seen, next.at]));
                Needs::Written(value)
            }
        };
        self.needs.insert(at, vec![needs]);
        self.unclear.extend((writes > 1).then_some(at.txn()));
    }
}
