//! Fork-linearizability: the guarantee that clients can get from a Byzantine server.
//!
//! If a server shows different histories to different clients, the clients alone cannot detect it. But after
//! it has hidden an operation from a client, it must never show that client the later operations of the
//! others (Mazières & Shasha, PODC 2002). By Cachin, Shelat & Shraer (PODC 2007) a history is
//! *fork-linearizable* if each client has a *view*, a sequence of operations, such that
//!
//! 1. it has all completed operations of its client, and is legal from the initial state;
//! 2. two operations in it, of which one returned before the other was called, are in that order;
//! 3. an operation that is in two views has the same operations before it in both (*no join*).
//!
//! An operation of unknown outcome is in no view, or in that of its client and perhaps in others.
//!
//! By the third condition, views are the paths through a tree: they have a common prefix and then branch, and
//! no operation is in two branches. So each branch after a fork only has operations of its own clients. With
//! a single branch, the history is linearizable, which is checked first. Otherwise a depth-first search
//! decides, over the operations placed, the states and the group of clients that still share a view. Where no
//! operation is legal, it tries every split of the group into two. The search is exact within its budget. If
//! there is no fork to find, each additional client may double its time.

mod search;

use super::session::{self, Guarantee, SessionFault, Sessions};
use crate::combine::linearization;
use crate::history::Operation;
use crate::model::Model;
use crate::object::{Modelled, Object, malformed};
use crate::sort::{CollectByInsert, Sort};
use crate::verdict::{Budget, Why};
use search::Search;
use std::collections::BTreeMap;

/// The result of a check of fork-linearizability. Operations are indices into the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forks {
    /// The history is fork-linearizable.
    Hold {
        /// By client, its view.
        views: BTreeMap<u64, Vec<usize>>,
    },
    /// The history is not fork-linearizable.
    Violated {
        /// Operations whose replies contradict each other with all other replies forgotten, in the order of
        /// the history.
        operations: Vec<usize>,
        /// Whether there are views if any one of these replies is forgotten; `false` if the budget ran out
        /// first.
        minimal: bool,
    },
    /// The check did not finish. This is not a pass.
    Undecided {
        /// The number of configurations entered.
        explored: u64,
        /// The reason.
        why: Why,
    },
    /// There are more than 64 clients, which the search cannot represent. This is not a pass.
    TooManyClients {
        /// The number of clients.
        clients: usize,
    },
}

impl Forks {
    /// Returns whether the history is fork-linearizable.
    pub fn hold(&self) -> bool {
        matches!(self, Forks::Hold { .. })
    }
}

/// Faults that the checker's own tests plant.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ForkFault {
    /// No fault.
    #[default]
    None,
    /// Does not fork.
    NeverForks,
    /// Lets views join after a fork.
    ViewsJoin,
    /// Treats operations of unknown outcome as failed.
    UnknownTakenAsFailed,
    /// Leaves the states out of the memo's key.
    MemoWithoutState,
    /// Ignores real time.
    TimeForgotten,
}

/// Checks whether a history is fork-linearizable.
///
/// ```
/// use stormglass_checker::consistency::fork_linearizable;
/// use stormglass_checker::models::register::{Input, Output, Register};
/// use stormglass_checker::{Budget, Operation};
///
/// let read = |value: Option<&str>, at| {
///     Operation::completed(1, Input::read("x"), at, Output::Value(value.map(Into::into)), at + 1)
/// };
/// let write = Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 1);
/// // The server hides the write from c1.
/// let mut history = vec![write, read(None, 10)];
/// assert!(fork_linearizable(&Register, &history, Budget::default()).hold());
/// // Now it shows the write after all.
/// history.push(read(Some("1"), 20));
/// assert!(!fork_linearizable(&Register, &history, Budget::default()).hold());
/// ```
pub fn fork_linearizable<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> Forks {
    fork_linearizable_with(model, history, budget, ForkFault::None)
}

/// Checks with a planted fault.
#[doc(hidden)]
pub fn fork_linearizable_with<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    fault: ForkFault,
) -> Forks {
    check(&Modelled::new(model, history), budget, fault)
}

fn check(object: &dyn Object, budget: Budget, fault: ForkFault) -> Forks {
    if let Some(operation) = malformed(object) {
        return Forks::Undecided { explored: 0, why: Why::Malformed { operation } };
    }
    if fault == ForkFault::None
        && let Some(order) = linearization(object, Budget { states: budget.states / 4, ..budget })
    {
        // All clients may have the same view.
        let views = (0..object.len()).map(|at| (object.client(at), order.clone())).collect_by_insert();
        return Forks::Hold { views };
    }
    let completed = |at: &usize| object.view(*at).has_reply;
    let all: Vec<usize> = (0..object.len()).filter(completed).collect();
    // Replies that break a session guarantee are likely to conflict here too. Forgetting the others only
    // permits more, so if these have no views, neither has the whole history.
    let suspects = match session::check(object, &Guarantee::ALL, SessionFault::None) {
        Sessions::Violated(found) => Some(found.operations.into_iter().filter(completed).collect()),
        _ => None,
    };
    let quarter = Budget { states: budget.states / 4, ..budget };
    let (kept, explored) = match suspects.and_then(|few| refuted(object, few, quarter, fault)) {
        Some(refuted) => refuted,
        None => {
            let mut search = match Search::new(object, &all, fault) {
                Ok(search) => search,
                Err(clients) => return Forks::TooManyClients { clients },
            };
            match search.run(budget) {
                Ok(Some(views)) => return Forks::Hold { views },
                Ok(None) => (all, search.explored),
                Err(why) => return Forks::Undecided { explored: search.explored, why },
            }
        }
    };
    minimized(object, kept, Budget { states: 4 * explored + 1000, ..budget }, fault)
}

/// Returns these replies and the number of configurations entered, if no views explain them with all others
/// forgotten.
fn refuted(
    object: &dyn Object,
    kept: Vec<usize>,
    budget: Budget,
    fault: ForkFault,
) -> Option<(Vec<usize>, u64)> {
    let mut search = Search::new(object, &kept, fault).ok()?;
    matches!(search.run(budget), Ok(None)).then_some((kept, search.explored))
}

/// Returns the violation with as few conflicting replies as possible. `each` is the budget for dropping one
/// of them, a small multiple of the cost of finding the violation.
fn minimized(object: &dyn Object, mut kept: Vec<usize>, each: Budget, fault: ForkFault) -> Forks {
    /// The total budget for the searches below, in explored states multiplied by operations,
    /// because a search examines every operation in each state.
    const WORK: u64 = 10_000_000;
    /// Creating a search is charged as this many explored states.
    const SETUP_STATES: u64 = 16;
    let mut left = WORK / object.len().max(1) as u64;
    let mut minimal = true;
    kept.order_by_key(|at| (object.view(*at).ret, *at));
    // Last replies first: a reply that is dropped stays dropped.
    for at in kept.clone().into_iter().rev() {
        if left == 0 {
            minimal = false;
            break;
        }
        let less: Vec<usize> = kept.iter().copied().filter(|other| *other != at).collect();
        let mut search = Search::new(object, &less, fault).expect("these clients were searched before");
        match search.run(Budget { states: each.states.min(left), ..each }) {
            Ok(None) => kept = less,
            Ok(Some(_)) => {}
            Err(_) => minimal = false,
        }
        left = left.saturating_sub(search.explored + SETUP_STATES);
    }
    kept.sort_unstable();
    Forks::Violated { operations: kept, minimal }
}
