//! Histories in which a read saw a value that was written to its key several times.
//!
//! Such a read does not show which write it saw, so that it has no edge in the dependency graph. If the other
//! reads violate nothing, the transactions are executed in all orders that the level allows: `steps` says
//! what each needs and does, `store` executes them, and `search` tries the orders. The answer is exact at
//! every level, for lists and registers.

mod search;
mod steps;
mod store;

use super::anomaly::{Anomaly, Beyond, Phenomenon, Verdict, Why};
use super::facts::Facts;
use super::faults::Fault;
use super::history::{Op, Status, Transaction};
use super::level::{Cycles, Level};
use crate::verdict::Budget;
use search::{Found, Search};
use steps::Steps;

/// The number of transactions up to which the level itself is tried at once, and a violation is minimized.
const SMALL: usize = 64;

/// The number of steps that may complete between the call of a transaction of unknown outcome and its commit,
/// in a first search.
const SOON: usize = 100;

/// Checks a history whose reads have no anomaly by themselves.
pub(super) fn decide(facts: &Facts<'_>, level: Level, budget: Budget) -> Verdict {
    let history = facts.history;
    let all = vec![true; history.len()];
    let mut spent = 0;
    if history.len() > SMALL && level != Level::ReadCommitted {
        for stronger in in_real_time(level) {
            let steps = Steps::new(facts, *stronger, &all);
            let mut search = Search::new(&steps, SOON);
            let found = search.run(Budget { states: budget.states / 4, ..budget });
            spent += search.explored();
            if let Found::Order(order) = found {
                return Verdict::Holds { order };
            }
        }
    }
    let tried = match level {
        Level::StrictSerializable if facts.fault == Fault::SerialTakenAsRealTime => Level::Serializable,
        level => level,
    };
    let steps = Steps::new(facts, tried, &all);
    let mut search = Search::new(&steps, usize::MAX);
    match search.run(Budget { states: budget.states.saturating_sub(spent), ..budget }) {
        Found::Order(order) => Verdict::Holds { order },
        Found::Exhausted => {
            let why = facts.first_repeat.clone().unwrap_or(Why::States);
            Verdict::Undecided { explored: spent + search.explored(), why }
        }
        Found::Impossible(_) if history.len() <= SMALL => {
            let states = search.explored().saturating_mul(4).saturating_add(100_000).min(budget.states);
            let readers = fewest_readers(facts, tried, Budget { states, ..budget });
            let sentence = format!("no order explains what {} read, {WHICHEVER}", names(&readers));
            violated(level, readers, sentence)
        }
        Found::Impossible(waiting) => {
            let next = names(&waiting);
            let sentence =
                format!("no order explains all reads, {WHICHEVER}; the longest ends before {next}");
            violated(level, waiting, sentence)
        }
    }
}

pub(super) const WHICHEVER: &str = "whichever of the equal writes they saw";

/// Returns levels of real time that imply this one. They leave few orders to try, however long the history
/// is.
fn in_real_time(level: Level) -> &'static [Level] {
    match level.cycles() {
        Cycles::Any => &[Level::StrictSerializable],
        _ => &[Level::StrictSerializable, Level::StrongSnapshotIsolation],
    }
}

/// Returns transactions whose reads have no order, with the reads of all others ignored.
fn fewest_readers(facts: &Facts<'_>, level: Level, budget: Budget) -> Vec<usize> {
    let reads = |transaction: &Transaction| {
        let is_read = |op: &Op| matches!(op, Op::Read { saw: Some(_), .. });
        transaction.status == Status::Ok && transaction.ops.iter().any(is_read)
    };
    let mut counts: Vec<bool> = facts.history.iter().map(reads).collect();
    let mut states = budget.states;
    for txn in (0..counts.len()).rev() {
        if std::mem::take(&mut counts[txn]) {
            let steps = Steps::new(facts, level, &counts);
            let mut search = Search::new(&steps, usize::MAX);
            let found = search.run(Budget { states: states / 4, ..budget });
            states = states.saturating_sub(search.explored());
            counts[txn] = !matches!(found, Found::Impossible(_));
        }
    }
    (0..counts.len()).filter(|txn| counts[*txn]).collect()
}

pub(super) fn names(transactions: &[usize]) -> String {
    transactions.iter().map(|txn| format!("T{txn}")).collect::<Vec<_>>().join(", ")
}

/// Returns a violation without a cycle. Each choice of the writes that the reads saw may have another one, so
/// it gets the name of the least serious anomaly that the level forbids.
fn violated(level: Level, transactions: Vec<usize>, sentence: String) -> Verdict {
    let (phenomenon, beyond) = match level.cycles() {
        Cycles::OfDependencies => (Phenomenon::G1c, Beyond::Nothing),
        Cycles::WithoutAdjacentAntiDependencies => (Phenomenon::GNonadjacent, level.beyond()),
        Cycles::Any => (Phenomenon::G2Item, level.beyond()),
    };
    Verdict::Violated {
        anomalies: vec![Anomaly { phenomenon, beyond, transactions, cycle: Vec::new(), sentence }],
    }
}
