//! Failed operations, such as compare-and-sets and requests for a lock, are inserted into an order of all
//! others.
//!
//! In an order without them, gap `i` is the place before the `i`-th operation. A failed operation may stand
//! in a gap if no operation before the gap was called after it returned, no operation after the gap returned
//! before it was called, and the state there is not the one in which it would have succeeded. The earliest
//! such gap is the best one: if they are inserted in the order of their calls, a failed operation is only
//! restricted by those that returned before it was called, which must not stand in a later gap. As they
//! change nothing, there are no other dependencies between them.

use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// What an operation shows of the state.
#[derive(Clone, Copy)]
pub(super) enum Shows<S> {
    /// The state after the operation.
    Becomes(S),
    /// A state in which the operation would not have failed.
    IsNot(S),
    /// Nothing.
    Nothing,
}

/// Inserts the failed operations into `order`, which starts in state `initial`. Returns [`Ruling::Unsure`] if
/// there is no place for one of them.
pub(super) fn insert<'a, S: Copy + Eq>(
    entries: &[Entry<'a>],
    order: Vec<usize>,
    initial: S,
    shows: impl Fn(&Role<'a>) -> Shows<S>,
    fault: Fault,
) -> Ruling {
    let refusal = |(at, entry): (usize, &Entry<'a>)| match shows(&entry.role) {
        Shows::IsNot(state) => Some((entry.call, at, state)),
        _ => None,
    };
    let mut refusals: Vec<(u64, usize, S)> = entries.iter().enumerate().filter_map(refusal).collect();
    if refusals.is_empty() {
        return Ruling::Holds(order);
    }
    let becomes = |at: &usize| match shows(&entries[*at].role) {
        Shows::Becomes(state) => Some(state),
        _ => None,
    };
    let gaps = Gaps::of(entries, &order, initial, becomes);
    refusals.order_by_key(|(call, at, _)| (*call, *at));
    let mut standing: Vec<(usize, usize)> = Vec::with_capacity(refusals.len());
    // The inserted operations that may not have returned yet, by return, and the last gap of those that have.
    let mut open = BinaryHeap::new();
    let mut earliest = 0;
    for (call, at, state) in refusals {
        let ret = entries[at].ret;
        while let Some(Reverse((_, gap))) = open.peek().copied().filter(|Reverse((ret, _))| *ret < call) {
            earliest = earliest.max(gap);
            open.pop();
        }
        let mut gap = gaps.first_after(call).max(earliest);
        while fault != Fault::FailedSwapsAnywhere && gaps.states.get(gap) == Some(&state) {
            gap = gaps.changes[gap];
        }
        if gap > order.len() || gaps.called[gap].is_some_and(|called| called > ret) {
            return Ruling::Unsure;
        }
        standing.push((gap, at));
        open.push(Reverse((ret, gap)));
    }
    standing.order_by_key(|(gap, _)| *gap);
    let mut whole = Vec::with_capacity(order.len() + standing.len());
    let mut standing = standing.into_iter().peekable();
    for gap in 0..=order.len() {
        while let Some((_, at)) = standing.next_if(|(before, _)| *before == gap) {
            whole.push(at);
        }
        whole.extend(order.get(gap));
    }
    Ruling::Holds(whole)
}

/// The gaps of an order. There is one more than there are operations.
struct Gaps<S> {
    /// By gap, the state.
    states: Vec<S>,
    /// By gap, the next one with another state; beyond the last gap if there is none.
    changes: Vec<usize>,
    /// By gap, the latest call before it.
    called: Vec<Option<u64>>,
    /// By gap, the earliest return after it.
    returns: Vec<u64>,
}

impl<S: Copy + Eq> Gaps<S> {
    fn of(entries: &[Entry<'_>], order: &[usize], initial: S, becomes: impl Fn(&usize) -> Option<S>) -> Self {
        let (mut states, mut called) = (vec![initial], vec![None]);
        let (mut state, mut latest) = (initial, None);
        for at in order {
            state = becomes(at).unwrap_or(state);
            latest = latest.max(Some(entries[*at].call));
            states.push(state);
            called.push(latest);
        }
        let mut changes = vec![order.len() + 1; order.len() + 1];
        let mut returns = vec![u64::MAX; order.len() + 1];
        for gap in (0..order.len()).rev() {
            changes[gap] = if states[gap] == states[gap + 1] { changes[gap + 1] } else { gap + 1 };
            returns[gap] = returns[gap + 1].min(entries[order[gap]].ret);
        }
        Self { states, changes, called, returns }
    }

    /// Returns the first gap after which no operation returned before `call`.
    fn first_after(&self, call: u64) -> usize {
        self.returns.partition_point(|ret| *ret < call)
    }
}
