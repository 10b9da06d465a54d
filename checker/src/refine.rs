//! Breaks ties between equal times by program order: a client calls only after its last reply.
//!
//! Intervals are closed, so two operations of which one returns when the other is called are concurrent. But
//! if both are of one client, the one that returned came first. If exactly one client received a reply and
//! called again at an instant, the instant is divided:
//!
//! ```text
//! calls of all others < its reply < its next call < returns of all others
//! ```
//!
//! This orders the two operations and no others: all other operations at that instant still overlap both. If
//! several clients did so at one instant, times cannot express their orders. Let `a` and then `b` be
//! operations of one client, and `c` and then `d` of another. Intervals that put `a` before `b` and `c`
//! before `d` also put `a` before `d` or `c` before `b` (Fishburn 1970). In that case the intervals stay
//! closed, and the instant is counted.
//!
//! If operations of a client overlap, equal times of that client imply no order. Several operations without a
//! duration at one instant may have had any order.

use crate::history::Operation;
use crate::sort::Sort;
use rustc_hash::FxHashMap;

/// The result of [`refine`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refined {
    /// The number of instants at which clients had an order that times cannot express. A check of this
    /// history may miss a violation there.
    pub coarse: usize,
    /// The original times of call and return of each operation; empty if none was changed.
    before: Vec<(u64, Option<u64>)>,
}

impl Refined {
    /// Restores the original times.
    pub fn restore<I, O>(self, operations: &mut [Operation<I, O>]) {
        for (operation, (call, ret)) in operations.iter_mut().zip(self.before) {
            operation.call = call;
            set_return(operation, ret);
        }
    }
}

fn set_return<I, O>(operation: &mut Operation<I, O>, ret: Option<u64>) {
    if let (Some(returned), Some(at)) = (&mut operation.returned, ret) {
        returned.at = at;
    }
}

/// The times within an instant that was divided.
const CALLED: u64 = 0;
const REPLIED: u64 = 1;
/// Operations without a duration, and those of unknown outcome, which the client may have given up at once.
const WITHIN: u64 = 2;
const WITHIN_OVER: u64 = 3;
const CALLED_NEXT: u64 = 4;
const RETURNED: u64 = 5;

/// Changes the times of operations so that an operation which was called when the last one of its client
/// returned comes after it, as far as times can express that. No other order is added, and none is lost.
/// Times keep their order, but not their distances. If no client called at the instant of its last reply,
/// nothing is changed.
///
/// ```
/// use stormglass_checker::{Operation, check, refine, models::register::{Input, Output, Register}};
///
/// let mut stale = [
///     Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 1),
///     Operation::completed(0, Input::write("x", "2"), 1, Output::Done, 2),
///     Operation::completed(0, Input::read("x"), 2, Output::Value(Some("1".into())), 3),
/// ];
/// assert!(check(&Register, &stale, Default::default()).is_linearizable());
/// assert_eq!(refine(&mut stale).coarse, 0);
/// assert!(check(&Register, &stale, Default::default()).is_violation());
/// ```
pub fn refine<I, O>(operations: &mut [Operation<I, O>]) -> Refined {
    let (ties, mut coarse) = ties(operations);
    // Each divided instant shifts all later times.
    let room = RETURNED.saturating_mul(ties.len() as u64 + 1);
    let latest = operations.iter().map(|operation| operation.returned_at().unwrap_or(operation.call)).max();
    if ties.is_empty() || latest.is_some_and(|latest| latest >= u64::MAX - room) {
        return Refined { coarse: coarse + ties.len(), before: Vec::new() };
    }
    let before = operations.iter().map(|operation| (operation.call, operation.returned_at())).collect();
    let mut within: FxHashMap<u64, (usize, usize)> = FxHashMap::default();
    for operation in &mut *operations {
        let (call, ret) = (operation.call, operation.returned_at());
        let owns = |at: u64| ties.binary_search(&(at, operation.client)).is_ok();
        let inside = ret.is_none_or(|ret| ret == call) && owns(call);
        if inside {
            let (short, open) = within.entry(call).or_default();
            *(if ret.is_some() { short } else { open }) += 1;
        }
        let place_of_call = if inside {
            WITHIN
        } else if owns(call) {
            CALLED_NEXT
        } else {
            CALLED
        };
        let place_of_return = |ret: u64| {
            if inside {
                WITHIN_OVER
            } else if owns(ret) {
                REPLIED
            } else {
                RETURNED
            }
        };
        let ret = ret.map(|ret| moved(&ties, ret, place_of_return(ret)));
        operation.call = moved(&ties, call, place_of_call);
        set_return(operation, ret);
    }
    coarse += within.values().filter(|(short, open)| *short > 0 && short + open > 1).count();
    Refined { coarse, before }
}

/// Returns a time after the divisions before it; `place` is added if its own instant is divided.
fn moved(ties: &[(u64, u64)], time: u64, place: u64) -> u64 {
    let split_before = ties.partition_point(|(at, _)| *at < time);
    let is_split = ties.get(split_before).is_some_and(|(at, _)| *at == time);
    time + RETURNED * split_before as u64 + if is_split { place } else { 0 }
}

/// The latest events of a client.
#[derive(Default)]
struct Client {
    /// The time of its latest return.
    through: Option<u64>,
    /// The time of its latest call without a return.
    open: Option<u64>,
    /// Whether two of its operations overlap.
    overlaps: bool,
}

/// Returns the instants, in order, at which exactly one client received a reply and called again, with that
/// client, and the number of instants at which several clients did.
fn ties<I, O>(operations: &[Operation<I, O>]) -> (Vec<(u64, u64)>, usize) {
    let mut clients: FxHashMap<u64, Client> = FxHashMap::default();
    let mut ties = Vec::new();
    let mut note = |operation: &Operation<I, O>| {
        let client = clients.entry(operation.client).or_default();
        let at_once = client.open == Some(operation.call) && operation.returned_at() == client.open;
        if client.through == Some(operation.call) || at_once {
            ties.push((operation.call, operation.client));
        }
        client.overlaps |= client.through.is_some_and(|through| operation.call < through);
        match operation.returned_at() {
            None => client.open = Some(operation.call),
            ret => client.through = client.through.max(ret),
        }
    };
    // An operation without a return sorts before others with the same call, which may have followed it at
    // once.
    let key = |operation: &Operation<I, O>| (operation.call, operation.returned_at());
    if operations.is_sorted_by_key(key) {
        operations.iter().for_each(&mut note);
    } else {
        let mut order: Vec<u32> = (0..operations.len() as u32).collect();
        order.order_by_key(|at| key(&operations[*at as usize]));
        order.iter().for_each(|at| note(&operations[*at as usize]));
    }
    ties.retain(|(_, client)| !clients[client].overlaps);
    ties.sort_unstable();
    ties.dedup();
    let instants = || ties.chunk_by(|one, other| one.0 == other.0);
    let alone = instants().filter(|at| at.len() == 1).map(|at| at[0]).collect();
    (alone, instants().filter(|at| at.len() > 1).count())
}
