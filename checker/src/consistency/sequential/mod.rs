//! Sequential consistency: one order of all operations that respects the order of each client's operations.

mod search;

use super::programs::programs;
use super::transactional;
use crate::combine::linearization;
use crate::history::Operation;
use crate::model::Model;
use crate::object::{Modelled, Object, malformed};
use crate::verdict::{Budget, Why};
use search::Search;
use std::collections::BTreeMap;

/// The result of a check of sequential consistency. Operations are indices into the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is sequentially consistent.
    Holds {
        /// An order that shows it: every completed operation, and those of unknown outcome that took effect.
        order: Vec<usize>,
    },
    /// The history is not sequentially consistent.
    Violated {
        /// The longest order found that explains a part of the history.
        explained: Vec<usize>,
        /// The next operation of each client after these, none of which is legal.
        waiting: Vec<usize>,
    },
    /// The check did not finish. This is not a pass.
    Undecided {
        /// The number of configurations entered.
        explored: u64,
        /// The reason.
        why: Why,
    },
}

impl Verdict {
    /// Returns whether the history is sequentially consistent.
    pub fn holds(&self) -> bool {
        matches!(self, Verdict::Holds { .. })
    }
}

/// Faults that the checker's own tests plant.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    #[default]
    None,
    /// Ignores the order of a client's operations.
    ProgramOrderForgotten,
    /// Treats operations of unknown outcome as failed.
    UnknownTakenAsFailed,
    /// Leaves the states out of the memo's key.
    MemoWithoutState,
    /// Checks each key independently.
    KeysByThemselves,
    /// Accepts every linearization as a sequentially consistent order.
    ClientsReordered,
    /// Lets a transaction precede its client's previous one if it was called at the instant of that one's
    /// return.
    TiesUnordered,
}

impl Fault {
    /// Returns whether the fault is in the search, so that no other algorithm may decide.
    fn is_of_search(self) -> bool {
        !matches!(self, Fault::None | Fault::ClientsReordered | Fault::TiesUnordered)
    }
}

/// Checks whether a history is sequentially consistent. The result is undecided if two operations of a client
/// overlap, or if both have no duration and the same time. An operation of unknown outcome takes effect at
/// any time after those that returned to its client before its call, or never.
pub fn sequential<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> Verdict {
    sequential_with(model, history, budget, Fault::None)
}

/// Checks with a planted fault.
#[doc(hidden)]
pub fn sequential_with<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    fault: Fault,
) -> Verdict {
    check(&Modelled::new(model, history), budget, fault)
}

fn check(object: &dyn Object, budget: Budget, fault: Fault) -> Verdict {
    if let Some(operation) = malformed(object) {
        return Verdict::Undecided { explored: 0, why: Why::Malformed { operation } };
    }
    let programs = match programs(object) {
        Ok(programs) => programs,
        Err(operations) => return Verdict::Undecided { explored: 0, why: Why::Overlapping { operations } },
    };
    let mut search = Search::new(object, fault);
    if fault.is_of_search() {
        return search.run(budget);
    }
    match transactional::sequential(object, &programs, budget, fault) {
        Some(Some(order)) => return Verdict::Holds { order },
        Some(None) => {
            // There is no order; a short search finds how much can be explained.
            let few = (4 * object.len() as u64).min(budget.states);
            return match search.run(Budget { states: few, ..budget }) {
                Verdict::Undecided { .. } => search.violated(),
                Verdict::Holds { .. } if fault == Fault::TiesUnordered => search.violated(),
                verdict => verdict,
            };
        }
        None => {}
    }
    let first = Budget { states: budget.states / 4, ..budget };
    match in_real_time(object, &programs, first, fault == Fault::ClientsReordered) {
        Some(order) => Verdict::Holds { order },
        None => search.run(budget),
    }
}

/// Returns a sequentially consistent order that is a linearization, if one is found.
///
/// Intervals are closed, so a linearization may swap two operations of a client that touch. `reordered`, a
/// planted fault, accepts those too.
pub(super) fn in_real_time(
    object: &dyn Object,
    programs: &BTreeMap<u64, Vec<usize>>,
    budget: Budget,
    reordered: bool,
) -> Option<Vec<usize>> {
    linearization(object, budget).filter(|order| reordered || respects(object, programs, order))
}

/// Returns whether each operation in an order follows all that had returned to its client before.
fn respects(object: &dyn Object, programs: &BTreeMap<u64, Vec<usize>>, order: &[usize]) -> bool {
    let mut places = vec![None; object.len()];
    order.iter().enumerate().for_each(|(place, at)| places[*at] = Some(place));
    programs.values().all(|program| {
        let mut last = None;
        program.iter().filter(|at| places[**at].is_some()).all(|at| {
            let follows = places[*at] > last;
            if object.view(*at).has_reply {
                last = places[*at];
            }
            follows
        })
    })
}
