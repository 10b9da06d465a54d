//! Counters whose increments are all equal.
//!
//! A read then shows the number of increments before it, but not which ones. Let increments be *late*: an
//! increment takes effect only when it must, either because it returns, or because a read returns a higher
//! count than there is so far. In the second case it is the one, of those called by then, that returns first.
//!
//! *No linearization has fewer increments before any instant.* Suppose that one has fewer at `t`, and at no
//! instant before. No read requires an increment at `t`, since it would in both orders. So an increment `x`
//! returned at `t`, and the other order has it by then in place of some `z` that returns after `t` and that a
//! read required at an earlier instant; take the last such instant. All increments that took effect after it
//! return by `t`, and like `x` they were not called before it, or one of them would have been taken in place
//! of `z`. So the other order has all of them after that instant as well, and `x` in addition, and no fewer
//! before it: a contradiction.
//!
//! So the counter is linearizable exactly if no read is called when more increments took effect than it
//! returned, and no read returns more than were called. A read stands right after the last increment that it
//! counts. An increment of unknown outcome has no return; it takes effect if a read requires it.
//!
//! **Different increments.** Finding those that stand before a read is a subset-sum problem, for
//! [`sums`]. But no read returns less than the sum of the increments that certainly precede it, nor more
//! than the sum of all that may.

use super::refusals::{self, Shows};
use super::{Entry, Role, Ruling, sums};
use crate::fault::Fault;
use crate::sort::Sort;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let mut steps = entries.iter().filter_map(|entry| match entry.role {
        Role::Increment(by) if by != 0 => Some(by),
        _ => None,
    });
    let step = steps.next().unwrap_or(1);
    if steps.any(|by| by != step) {
        return out_of_bounds(entries).map_or_else(|| sums::rule(entries), |at| Ruling::Wrong(vec![at]));
    }
    let mut events = Vec::with_capacity(2 * entries.len());
    for (at, entry) in entries.iter().enumerate() {
        match entry.role {
            Role::Increment(0) => {}
            Role::Increment(_) => {
                events.push((entry.call, Event::Called, at, 0));
                events.extend(entry.completed.then_some((entry.ret, Event::Ends, at, 0)));
            }
            Role::Count(seen) => {
                // 128 bits, since the least 64-bit number divided by -1 has no 64-bit result.
                let (seen, step) = (i128::from(seen), i128::from(step));
                let Some(count) = usize::try_from(seen / step).ok().filter(|_| seen % step == 0) else {
                    return Ruling::Wrong(vec![at]);
                };
                events.push((entry.call, Event::ReadCalled, at, count));
                events.push((entry.ret, Event::ReadEnds, at, count));
            }
            _ => {}
        }
    }
    events.sort_unstable();
    match late(entries, &events, fault) {
        Ok(order) => with_zeros(entries, order, fault),
        Err(replies) => Ruling::Wrong(replies),
    }
}

/// Events, in the order in which they count if they happen at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Called,
    ReadCalled,
    Ends,
    ReadEnds,
}

/// Returns the increments as late as possible, and each read after the last increment that it counts. The
/// error is replies that contradict each other.
fn late(
    entries: &[Entry<'_>],
    events: &[(u64, Event, usize, usize)],
    fault: Fault,
) -> Result<Vec<usize>, Vec<usize>> {
    // The increments that are called but not placed, by their returns.
    let mut open = BinaryHeap::new();
    let mut is_placed = vec![false; entries.len()];
    let mut placed = Vec::new();
    let mut reads: Vec<(usize, usize)> = Vec::new();
    // The number of increments that were placed before this instant.
    let (mut before, mut instant) = (0, 0);
    let mut most: Option<(usize, usize)> = None;
    for (time, event, at, count) in events.iter().copied() {
        if time > instant {
            (before, instant) = (placed.len(), time);
        }
        match event {
            Event::Called => open.push(Reverse((entries[at].ret, at))),
            Event::ReadCalled if before > count && fault != Fault::CountsUnordered => {
                let other = most.filter(|(most, _)| *most > count).map(|(_, at)| at);
                return Err([at].into_iter().chain(other).collect());
            }
            Event::ReadCalled => reads.push((count, at)),
            Event::Ends if is_placed[at] => {}
            Event::Ends => {
                is_placed[at] = true;
                placed.push(at);
            }
            Event::ReadEnds => {
                while placed.len() < count {
                    let Some(Reverse((_, at))) = open.pop() else { return Err(vec![at]) };
                    if !std::mem::replace(&mut is_placed[at], true) {
                        placed.push(at);
                    }
                }
                most = most.max(Some((count, at)));
            }
        }
    }
    // By count, and then by call, in which order they were added.
    reads.order_by_key(|(count, _)| *count);
    let mut order = Vec::with_capacity(entries.len());
    let mut reads = reads.into_iter().peekable();
    for count in 0..=placed.len() {
        while let Some((_, at)) = reads.next_if(|(seen, _)| *seen == count) {
            order.push(at);
        }
        order.extend(placed.get(count));
    }
    Ok(order)
}

/// Inserts increments by 0, which fit anywhere in their interval.
fn with_zeros(entries: &[Entry<'_>], order: Vec<usize>, fault: Fault) -> Ruling {
    let mut entries = entries.to_vec();
    entries.iter_mut().filter(|entry| !entry.completed).for_each(|entry| entry.role = Role::Look);
    let shows = |role: &Role<'_>| match role {
        Role::Increment(0) => Shows::IsNot(true),
        _ => Shows::Nothing,
    };
    refusals::insert(&entries, order, false, shows, fault)
}

type Time = fn(&Entry<'_>) -> u64;

/// Returns a read that returned less than the sum of what certainly precedes it, or more than the
/// sum of what may.
fn out_of_bounds(entries: &[Entry<'_>]) -> Option<usize> {
    let sums = |is_counted: fn(i64) -> bool, time: Time| {
        let of = |entry: &Entry<'_>| match entry.role {
            Role::Increment(by) if is_counted(by) => Some((time(entry), i128::from(by))),
            _ => None,
        };
        let mut sums: Vec<(u64, i128)> = entries.iter().filter_map(of).collect();
        sums.order();
        let mut sum = 0;
        sums.iter_mut().for_each(|(_, by)| {
            sum += *by;
            *by = sum;
        });
        sums
    };
    let until = |sums: &[(u64, i128)], is_before: &dyn Fn(u64) -> bool| {
        let count = sums.partition_point(|(time, _)| is_before(*time));
        count.checked_sub(1).map_or(0, |last| sums[last].1)
    };
    let [up, down] = [|by: i64| by > 0, |by: i64| by < 0];
    let (call, ret): (Time, Time) = (|entry| entry.call, |entry| entry.ret);
    let (up_called, up_ended) = (sums(up, call), sums(up, ret));
    let (down_called, down_ended) = (sums(down, call), sums(down, ret));
    for (at, entry) in entries.iter().enumerate() {
        let Role::Count(seen) = entry.role else { continue };
        let (called, ended) = (|time: u64| time <= entry.ret, |time: u64| time < entry.call);
        let least = until(&up_ended, &ended) + until(&down_called, &called);
        let most = until(&up_called, &called) + until(&down_ended, &ended);
        if !(least..=most).contains(&i128::from(seen)) {
            return Some(at);
        }
    }
    None
}
