//! First-in, first-out queues in which no element is enqueued twice.
//!
//! Let `E` and `D` be the intervals, from call to return, of the enqueue and the dequeue of an element. An
//! order of the elements must have `x` before `y` if `E(x)` returned before `E(y)` was called, or `D(x)`
//! before `D(y)` or `E(y)`. So the first element of an order has an `E` that was called by the first return
//! of any `E` and `D`, and a `D` that was called by the first return of any `D`. The algorithm removes such
//! elements one after the other. If there is none, let `x` have the first return of a `D`, and `y` the first
//! return of an `E`. Then `E(y)` returned before `E(x)` was called (otherwise `x` could be first) and `D(x)`
//! returned before `D(y)` was called (otherwise `y` could): the history is wrong, and these two elements show
//! it.
//!
//! An order of the elements is sufficient: each operation takes effect at the latest call up to it in the
//! order, for a dequeue including the calls of the enqueues. That is not after its own return, since the
//! order respects the conditions above.
//!
//! **Empty answers.** At an instant `q` the queue can be empty unless, for some element, one of `E` and `D`
//! returned before `q` and the other was called after `q`. So each element excludes an open interval. If
//! these cover the interval of an empty answer, the history is wrong. Otherwise the first instant that is
//! left becomes a *cut*: the elements with a return before `q` go before the others. Every element that must
//! precede one of these has a return before `q` as well, so that cuts contradict neither each other nor the
//! order above.
//!
//! An element that is not dequeued counts as dequeued after the end of time. These are the conditions of
//! Henzinger, Sezgin & Vafeiadis (CONCUR 2013, theorem 1), in time O(n log n) as in Lee & Mathur (OOPSLA
//! 2025).
//!
//! **Unknown outcomes.** An enqueue is left out unless its element was dequeued. A dequeue may have taken an
//! element that no reply shows. It never returns, so all that matters is whether it was called before the
//! element had to leave. Of two such elements, the one whose enqueue returned first has to leave no later. So
//! if any assignment has a linearization, the one has that gives the elements in this order to the dequeues
//! by call.

use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// An element of a queue or a stack.
#[derive(Clone, Copy, Debug)]
pub(super) struct Value {
    /// The enqueue or push.
    pub(super) into: usize,
    /// The dequeue or pop.
    pub(super) out: Option<usize>,
    pub(super) into_call: u64,
    pub(super) into_ret: u64,
    pub(super) out_call: u64,
    pub(super) out_ret: u64,
}

impl Value {
    /// Lets a dequeue or pop remove the element.
    pub(super) fn give_to(&mut self, entries: &[Entry<'_>], at: usize) {
        (self.out, self.out_call, self.out_ret) = (Some(at), entries[at].call, entries[at].ret);
    }

    /// Returns the time of the first return.
    pub(super) fn ended(&self) -> u64 {
        self.into_ret.min(self.out_ret)
    }

    /// Returns the time of the last call; `None` if the element stays.
    pub(super) fn begun(&self) -> Option<u64> {
        self.out.map(|_| self.into_call.max(self.out_call))
    }
}

/// An empty answer, and an instant at which the queue can be empty.
pub(super) type Cut = (u64, usize);

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let mut values = match values(entries) {
        Ok(values) => values,
        Err(ruling) => return ruling,
    };
    let ruling = rule_of(entries, &values, fault);
    let unknown = if matches!(ruling, Ruling::Wrong(_)) { unknown_removals(entries) } else { Vec::new() };
    if unknown.is_empty() {
        return ruling;
    }
    let staying = values.iter_mut().filter(|value| value.out.is_none());
    staying.zip(unknown).for_each(|(value, at)| value.give_to(entries, at));
    rule_of(entries, &values, fault)
}

/// Returns the dequeues and pops of unknown outcome, by call.
pub(super) fn unknown_removals(entries: &[Entry<'_>]) -> Vec<usize> {
    let is_unknown = |at: &usize| matches!(entries[*at].role, Role::Dequeue(None) | Role::Pop(None));
    let mut unknown: Vec<usize> = (0..entries.len()).filter(is_unknown).collect();
    unknown.order_by_key(|at| entries[*at].call);
    unknown
}

fn rule_of(entries: &[Entry<'_>], values: &[Value], fault: Fault) -> Ruling {
    let cuts = match cuts(entries, values, fault) {
        Ok(cuts) => cuts,
        Err(ruling) => return ruling,
    };
    // The number of cuts up to its first return.
    let block = |value: &Value| cuts.partition_point(|(instant, _)| *instant <= value.ended());
    let mut blocks: Vec<Vec<Value>> = vec![Vec::new(); cuts.len() + 1];
    values.iter().for_each(|value| blocks[block(value)].push(*value));
    let mut order = Vec::with_capacity(entries.len());
    for (at, block) in blocks.into_iter().enumerate() {
        let from = at.checked_sub(1).map(|cut| cuts[cut]);
        order.extend(from.map(|(_, empty)| empty));
        let elements = match in_order(block, fault) {
            Ok(elements) => elements,
            Err((first, second)) => return out_of_order(entries, &[first, second]),
        };
        lay_out(&elements, from.map_or(0, |(instant, _)| instant), &mut order);
    }
    Ruling::Holds(order)
}

/// Returns the elements, sorted by their first returns. The error is a violation that shows without the
/// order, or [`Ruling::Unsure`] if an element was added twice.
pub(super) fn values(entries: &[Entry<'_>]) -> Result<Vec<Value>, Ruling> {
    let mut by_name: FxHashMap<&str, Value> = FxHashMap::default();
    for (at, entry) in entries.iter().enumerate() {
        if let Role::Enqueue(name) | Role::Push(name) = entry.role {
            let (into_call, into_ret) = (entry.call, entry.ret);
            let value =
                Value { into: at, out: None, into_call, into_ret, out_call: u64::MAX, out_ret: u64::MAX };
            if by_name.insert(name, value).is_some() {
                return Err(Ruling::Unsure);
            }
        }
    }
    for (at, entry) in entries.iter().enumerate() {
        let (Role::Dequeue(Some(Some(name))) | Role::Pop(Some(Some(name)))) = entry.role else { continue };
        let Some(value) = by_name.get_mut(name).filter(|value| value.into_call <= entry.ret) else {
            return Err(Ruling::Wrong(vec![at]));
        };
        if let Some(before) = value.out {
            return Err(Ruling::Wrong(vec![before, at]));
        }
        value.give_to(entries, at);
    }
    let mut values: Vec<Value> = by_name.into_values().collect();
    values.retain(|value| value.out.is_some() || entries[value.into].completed);
    values.sort_unstable_by_key(|value| (value.ended(), value.into));
    Ok(values)
}

fn is_empty(entry: &Entry<'_>) -> bool {
    matches!(entry.role, Role::Dequeue(Some(None)) | Role::Pop(Some(None)))
}

/// Returns the first possible instant of each empty answer, in the order of the instants.
pub(super) fn cuts(entries: &[Entry<'_>], values: &[Value], fault: Fault) -> Result<Vec<Cut>, Ruling> {
    let mut empty: Vec<usize> = (0..entries.len()).filter(|at| is_empty(&entries[*at])).collect();
    empty.order_by_key(|at| (entries[*at].call, *at));
    let mut cuts: Vec<Cut> = Vec::with_capacity(empty.len());
    // The elements are sorted by the beginnings of the intervals that they exclude.
    let mut next = 0;
    let mut latest: Option<Value> = None;
    let mut instant = 0;
    let mut cover = Vec::new();
    let is_later = |value: &Value, than: &Value| match (value.begun(), than.begun()) {
        (_, None) => false,
        (None, _) => true,
        (value, than) => value > than,
    };
    for at in empty {
        let (call, ret) = (entries[at].call, entries[at].ret);
        // Everything from an earlier call to its instant is excluded.
        if call >= instant {
            instant = call;
            cover.clear();
        } else if instant > ret && fault != Fault::EmptyWherever {
            return Err(never_empty(entries, at, &cover));
        }
        loop {
            while next < values.len() && values[next].ended() < instant {
                if latest.is_none_or(|latest| is_later(&values[next], &latest)) {
                    latest = Some(values[next]);
                }
                next += 1;
            }
            let Some(over) = latest.filter(|value| value.begun().is_none_or(|begun| begun > instant)) else {
                break;
            };
            cover.push(over);
            match over.begun().filter(|begun| *begun <= ret) {
                Some(begun) => instant = begun,
                None if fault == Fault::EmptyWherever => break,
                None => return Err(never_empty(entries, at, &cover)),
            }
        }
        cuts.push((instant, at));
    }
    cuts.order_by_key(|(instant, at)| (*instant, entries[*at].call, *at));
    Ok(cuts)
}

fn never_empty(entries: &[Entry<'_>], at: usize, cover: &[Value]) -> Ruling {
    match out_of_order(entries, cover) {
        Ruling::Wrong(replies) => Ruling::Wrong([vec![at], replies].concat()),
        ruling => ruling,
    }
}

/// Returns the violation that these elements show. If no reply shows one of them as removed, that also needs
/// the replies of all dequeues, which removed others; and if a dequeue has none, those of all enqueues, whose
/// elements it may have been needed for.
pub(super) fn out_of_order(entries: &[Entry<'_>], of: &[Value]) -> Ruling {
    let mut replies: Vec<usize> =
        of.iter().flat_map(|value| [Some(value.into), value.out]).flatten().collect();
    if of.iter().any(|value| value.out.is_none_or(|out| !entries[out].completed)) {
        let needs_all = !unknown_removals(entries).is_empty();
        let is_needed =
            |at: &usize| needs_all || matches!(entries[*at].role, Role::Dequeue(_) | Role::Pop(_));
        replies.extend((0..entries.len()).filter(is_needed));
    }
    replies.retain(|at| entries[*at].completed);
    replies.sort_unstable();
    replies.dedup();
    Ruling::Wrong(replies)
}

/// Returns the elements in an order in which they can pass the queue. The error is two elements that
/// contradict each other. Those that are not dequeued come last, also after those that were dequeued at the
/// end of time.
fn in_order(mut values: Vec<Value>, fault: Fault) -> Result<Vec<Value>, (Value, Value)> {
    values.sort_unstable_by_key(|value| (value.into_call, value.into));
    let sorted = |end: fn(&Value) -> (u64, bool)| {
        let mut by_end: Vec<usize> = (0..values.len()).collect();
        by_end.sort_unstable_by_key(|at| (end(&values[*at]), *at));
        by_end
    };
    let by_into = sorted(|value| (value.into_ret, false));
    let by_out = sorted(|value| (value.out_ret, value.out.is_none()));
    let mut is_placed = vec![false; values.len()];
    let (mut first_into, mut first_out, mut called) = (0, 0, 0);
    let mut ready = BinaryHeap::new();
    let mut order = Vec::with_capacity(values.len());
    while order.len() < values.len() {
        while is_placed[by_into[first_into]] {
            first_into += 1;
        }
        while is_placed[by_out[first_out]] {
            first_out += 1;
        }
        let (x, y) = (values[by_out[first_out]], values[by_into[first_into]]);
        while called < values.len() && values[called].into_call <= y.into_ret.min(x.out_ret) {
            ready.push(Reverse((values[called].out_call, values[called].out.is_none(), called)));
            called += 1;
        }
        let fits = |at: usize| {
            let value: &Value = &values[at];
            value.out_call <= x.out_ret && (value.out.is_some() || x.out.is_none())
                || fault == Fault::QueueUnordered
        };
        match ready.pop().filter(|Reverse((.., at))| fits(*at)) {
            Some(Reverse((.., at))) => {
                is_placed[at] = true;
                order.push(values[at]);
            }
            None => return Err((x, y)),
        }
    }
    Ok(order)
}

/// Adds the operations on these elements to `order`, each at its earliest instant from `from` on.
fn lay_out(values: &[Value], from: u64, order: &mut Vec<usize>) {
    let (mut into, mut out) = (from, from);
    let mut spots = Vec::with_capacity(2 * values.len());
    for (rank, value) in values.iter().enumerate() {
        into = into.max(value.into_call);
        spots.push((into, false, rank, value.into));
        if let Some(at) = value.out {
            out = out.max(into).max(value.out_call);
            spots.push((out, true, rank, at));
        }
    }
    spots.sort_unstable();
    order.extend(spots.into_iter().map(|(_, _, _, at)| at));
}
