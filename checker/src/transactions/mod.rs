//! Checks histories of transactions against isolation levels, and names the anomalies.
//!
//! A transaction is a list of micro-operations, all of which take effect together or not at all: appends to
//! lists and reads of whole lists, or writes and reads of registers. If no value is written to a key
//! twice, every read shows which writes it saw, and a list shows their order as well (Kingsbury & Alvaro
//! 2020: Elle). Histories with repeated values are decided by trying orders, which takes longer. Keys begin
//! empty, unless [`check_from`] is given their values.
//!
//! ```
//! use stormglass_checker::Budget;
//! use stormglass_checker::transactions::{Level, Op, Transaction, check};
//!
//! let history = [
//!     Transaction::ok(0, 0, 10, vec![Op::null("x"), Op::append("y", 1)]),
//!     Transaction::ok(1, 5, 15, vec![Op::null("y"), Op::append("x", 2)]),
//!     Transaction::ok(2, 20, 30, vec![Op::list("x", [2]), Op::list("y", [1])]),
//! ];
//! let verdict = check(&history, Level::Serializable, Budget::default());
//! assert_eq!(
//!     verdict.anomalies()[0].to_string(),
//!     "write-skew: T0 read x = null before T1 appended 2 to x; T1 read y = null before T0 appended 1 to y"
//! );
//! assert!(check(&history, Level::SnapshotIsolation, Budget::default()).holds());
//! ```
//!
//! # Algorithm
//!
//! `facts` and `reads` check each read by itself: aborted, intermediate, garbage and internal reads. `graph`
//! builds the dependency graph (Adya 1999: ww, wr, rw; also sessions and real time), in which `cycles` finds
//! and names cycles. `order`, `repair` and `writes` then search for an order of the writes that the graph
//! leaves open. `repeated` decides histories with reads that do not show which write they saw.
//!
//! # Meaning of the answers
//!
//! - **Violated**: no explanation of this history satisfies the level. Every edge of the cycle holds in every
//!   explanation; the sentences say why. The name is that of the most serious cycle found. Cycles are the
//!   shortest of their kind, unless the graph is so dense that the search for shorter ones was cut off.
//! - **Holds**: the order in the verdict explains all reads: it was replayed. That says nothing about what
//!   was not read, and nothing about the next run.
//! - **Undecided**: the budget ran out, or the history breaks a rule (a key that is list and register, times
//!   that go backwards). Otherwise the answer is exact. Serializability over lists is decided in about linear
//!   time. Registers with blind writes, snapshot isolation with writes that no read shows, and repeated
//!   values can take exponentially long.
//!
//! From read committed on, no read may see an aborted transaction. The reads of aborted transactions and of
//! those of unknown outcome are not checked. A transaction of unknown outcome counts as committed if a read
//! saw it, else as absent. The predicates of queries are not in the history, so that G2 is G2-item here.
//!
//! Snapshot isolation is defined as by Cerone & Gotsman 2018: a transaction sees a prefix of the commits. In
//! the strong session variant the prefix includes the earlier transactions of its session, in the strong
//! variant those that returned before its call.

mod accesses;
mod anomaly;
mod conflicts;
mod cycles;
mod describe;
mod events;
mod export;
mod facts;
mod faults;
mod graph;
mod history;
mod isolation;
pub mod jsonl;
mod level;
mod order;
mod reads;
mod recorded;
mod repair;
mod repeated;
mod schedule;
mod uncommitted;
mod writers;
mod writes;

pub use anomaly::{Anomaly, Beyond, Dependency, Phenomenon, Step, Verdict, Why};
pub(crate) use events::transaction;
#[doc(hidden)]
pub use faults::Fault;
pub use history::{Op, Saw, Scalar, Status, Transaction};
pub use isolation::Isolation;
pub use level::Level;
pub use recorded::{Keys, Recorded, read};

use crate::sort::Sort;
use crate::verdict::Budget;
use facts::Facts;
use graph::Graph;
use order::{Outcome, Search};
use std::collections::BTreeMap;

/// The values of registers before the first transaction, by key. Other registers were never written.
pub type Initial = BTreeMap<Scalar, Scalar>;

/// Checks a history of transactions, which may be in any order. One transaction that is placed while trying
/// orders counts as one state of the budget. [`Budget::memo`] limits all memory that is not linear in the
/// history.
pub fn check(history: &[Transaction], level: Level, budget: Budget) -> Verdict {
    let verdict = check_with(history, level, budget, Fault::None);
    export::note_transactions(history, level, !verdict.anomalies().is_empty());
    verdict
}

/// Does the same as [`check`] for registers that begin with these values, and at any level.
///
/// ```
/// use stormglass_checker::Budget;
/// use stormglass_checker::transactions::{Initial, Isolation, Op, Transaction, check_from};
///
/// let history = [Transaction::ok(0, 0, 10, vec![Op::read("x", 0), Op::write("x", 1)])];
/// let zero = Initial::from([("x".into(), 0.into())]);
/// assert!(check_from(&zero, &history, Isolation::RepeatableRead, Budget::default()).holds());
/// assert!(!check_from(&Initial::new(), &history, Isolation::RepeatableRead, Budget::default()).holds());
/// ```
pub fn check_from(
    initial: &Initial,
    history: &[Transaction],
    isolation: Isolation,
    budget: Budget,
) -> Verdict {
    match isolation {
        Isolation::ReadUncommitted => uncommitted::check(initial, history, budget),
        Isolation::RepeatableRead => check_level(initial, history, Level::Serializable, budget, Fault::None),
        Isolation::Level(level) => check_level(initial, history, level, budget, Fault::None),
    }
}

/// Checks with a planted fault, for the checker's own tests.
#[doc(hidden)]
pub fn check_with(history: &[Transaction], level: Level, budget: Budget, fault: Fault) -> Verdict {
    check_level(&Initial::new(), history, level, budget, fault)
}

fn check_level(
    initial: &Initial,
    history: &[Transaction],
    level: Level,
    budget: Budget,
    fault: Fault,
) -> Verdict {
    let facts = match Facts::gather(initial, history, fault) {
        Ok(facts) => facts,
        Err(why) => return Verdict::Undecided { explored: 0, why },
    };
    let verdict = decide(&facts, level, budget);
    if !matches!(verdict, Verdict::Undecided { why: Why::States, .. }) {
        return verdict;
    }
    // The searches of the levels differ, so that of a weaker one may find a violation that this one misses.
    let mut weaker = level.weaker().map(|weaker| decide(&facts, weaker, budget));
    weaker.find(|verdict| matches!(verdict, Verdict::Violated { .. })).unwrap_or(verdict)
}

fn decide(facts: &Facts<'_>, level: Level, budget: Budget) -> Verdict {
    if !facts.has_unclear_reads {
        return check_facts(facts, level, budget);
    }
    // What the other reads violate stays violated, and has a cycle that shows it.
    match check_facts(facts, level, first(facts.history, budget)) {
        violated @ Verdict::Violated { .. } => violated,
        _ => repeated::decide(facts, level, budget),
    }
}

/// Checks a history in which no value was written to a key twice, and leaves others undecided.
pub(crate) fn check_by_reads(history: &[Transaction], level: Level, budget: Budget, fault: Fault) -> Verdict {
    match Facts::gather(&Initial::new(), history, fault) {
        Err(why) | Ok(Facts { first_repeat: Some(why), .. }) => Verdict::Undecided { explored: 0, why },
        Ok(facts) => check_facts(&facts, level, budget),
    }
}

/// Checks the reads that show which write they saw.
fn check_facts(facts: &Facts<'_>, level: Level, budget: Budget) -> Verdict {
    let graph = Graph::new(facts, level);
    let mut anomalies: Vec<Anomaly> = facts.anomalies.values().cloned().collect();
    anomalies.extend(cycles::find(facts, &graph, level));
    anomalies.retain(|anomaly| level.forbids(anomaly.phenomenon, anomaly.beyond));
    if !anomalies.is_empty() {
        anomalies.order_by_key(|anomaly| (anomaly.phenomenon, anomaly.beyond));
        return Verdict::Violated { anomalies };
    }
    let search = |graph: Graph| Search::new(facts, graph, level);
    // The table of all paths costs nothing if there are few transactions.
    let is_small = facts.history.len() <= SMALL;
    let few = if is_small { Budget { states: 0, ..budget } } else { first(facts.history, budget) };
    let found = match search(graph).run(few) {
        Outcome::Exhausted(_) => match satisfies_stronger(facts, level, few) {
            Some(order) => Outcome::Order(order),
            None => search(Graph::new(facts, level)).run_with_ordered_writes(budget),
        },
        outcome => outcome,
    };
    match found {
        Outcome::Order(order) => Verdict::Holds { order },
        Outcome::Exhausted(explored) => Verdict::Undecided { explored, why: Why::States },
        Outcome::Cycle(inferred) => {
            let mut graph = Graph::new(facts, level);
            inferred.into_iter().for_each(|edge| edge.add_to(&mut graph));
            let mut anomalies = cycles::find(facts, &graph, level);
            if anomalies.is_empty() {
                anomalies.extend(cycles::any(facts, &graph, level));
            }
            Verdict::Violated { anomalies }
        }
    }
}

/// The number of transactions for which the writes are ordered at once.
const SMALL: usize = 32;

/// The number of states per transaction after which stronger levels are tried.
const FIRST_STATES: u64 = 200;

/// Returns the part of the budget for a first try.
fn first(history: &[Transaction], budget: Budget) -> Budget {
    Budget { states: FIRST_STATES.saturating_mul(history.len() as u64 + 1).min(budget.states), ..budget }
}

/// Returns an order that satisfies a stronger level, if one is found with this budget for each. A stronger
/// level has more edges, which leave fewer orders to try.
fn satisfies_stronger(facts: &Facts<'_>, level: Level, budget: Budget) -> Option<Vec<usize>> {
    let levels = match facts.fault {
        Fault::WeakerTakenAsStronger => &[Level::ReadCommitted],
        _ => level.stronger(),
    };
    levels.iter().find_map(|stronger| {
        match Search::new(facts, Graph::new(facts, *stronger), *stronger).run(budget) {
            Outcome::Order(order) => Some(order),
            Outcome::Cycle(_) | Outcome::Exhausted(_) => None,
        }
    })
}
