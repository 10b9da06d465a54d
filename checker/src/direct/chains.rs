//! Chains of operations that must be contiguous, and the order of the chains.
//!
//! A *chain* is a set of operations that is contiguous in every linearization. It has *levels*, each of which
//! comes before the next; the operations of one level may stand in any order. For example, a write and the
//! reads of its value are a chain of two levels. Whole chains may stand in any order, except that one chain
//! may have to be *first*: that of the operations that saw the initial state. Then a history is linearizable
//! exactly if
//!
//! 1. in no chain an operation of a lower level was called after one of a higher level returned, and
//! 2. there are no two chains of which each must precede the other.
//!
//! *Proof* (after Gibbons & Korach 1997, §4.1; the zones of Golab, Li & Shah 2011). Both conditions are
//! necessary. Let `f` be the first return of a chain and `s` its last call. A must precede B exactly if
//! `f(A) < s(B)`; for the first chain, `f` is before all time. Suppose that this relation has a cycle, and
//! let A have the least `f` in it. Every chain on the cycle must follow one whose `f` is no less than `f(A)`,
//! so A must precede all of them. That includes its own predecessor, which must precede A: a pair that
//! violates 2. So without such a pair the chains can be sorted.
//!
//! *The order.* Sort by the earlier of `f` and `s`; of two equal ones, one with `s <= f` first. If A must
//! precede B and not B precede A, then A is sorted before B: with `f(A) < s(A)` and `f(B) < s(B)`,
//! `s(A) <= f(B)` holds and so `f(A) < f(B)`; with `f(A) < s(A)` and `s(B) <= f(B)`, `f(A) < s(B)`; with
//! `s(A) <= f(A)` and `f(B) < s(B)`, `s(A) <= f(B)`; else `s(A) <= f(A) < s(B)`. So chains that are out of
//! order after sorting are a pair that violates 2. Within a level, operations are sorted by their calls.

use super::{Entry, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;

/// The chain and the level of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) chain: usize,
    pub(super) level: usize,
}

/// The number of the chain that must be first, which may be empty.
pub(super) const FIRST: usize = 0;

/// A chain, with the times that determine its place among the others. All fields but the times are indices
/// into `placed`.
#[derive(Clone, Copy)]
struct Zone {
    start: usize,
    end: usize,
    first_return: usize,
    last_call: usize,
    /// The time of the first return.
    f: u64,
    /// The time of the last call.
    s: u64,
}

/// Buffers that are reused from check to check.
#[derive(Default)]
pub(super) struct Room {
    /// The operations to order.
    pub(super) placed: Vec<(Place, usize)>,
    zones: Vec<Zone>,
    /// The memory of the next result.
    pub(super) order: Vec<usize>,
}

/// Returns a linearization of the placed operations, or the replies that contradict each other. A chain with
/// an operation of unknown outcome must have a completed operation at a later level, which shows that the
/// first one took effect.
pub(super) fn order(entries: &[Entry<'_>], placed: Vec<(Place, usize)>, fault: Fault) -> Ruling {
    order_in(entries, &mut Room { placed, ..Room::default() }, fault)
}

/// Does the same for the operations in `room`.
pub(super) fn order_in(entries: &[Entry<'_>], room: &mut Room, fault: Fault) -> Ruling {
    let Room { placed, zones, order } = room;
    placed.order_by_key(|(place, at)| (*place, entries[*at].call, *at));
    let placed = &placed[..];
    zones.clear();
    for (at, (place, entry)) in placed.iter().enumerate() {
        let (call, ret) = (entries[*entry].call, entries[*entry].ret);
        let zone = match zones.last_mut() {
            Some(zone) if placed[at - 1].0.chain == place.chain => zone,
            _ => {
                zones.push(Zone { start: at, end: at + 1, first_return: at, last_call: at, f: ret, s: call });
                continue;
            }
        };
        zone.end = at + 1;
        if ret < zone.s && fault != Fault::LevelsUnordered {
            let zone = *zone;
            return wrong(entries, placed, &[zone.last_call, at], &[grown(placed, zone)]);
        }
        if ret < zone.f {
            (zone.first_return, zone.f) = (at, ret);
        }
        if call > zone.s {
            (zone.last_call, zone.s) = (at, call);
        }
    }
    let is_first = |zone: &Zone| placed[zone.start].0.chain == FIRST;
    let rank = |zone: &Zone| (!is_first(zone), zone.f.min(zone.s), zone.f < zone.s, zone.start);
    sort_nearly_sorted(zones, |a, b| rank(a) < rank(b));
    let mut latest: Option<Zone> = None;
    for zone in &*zones {
        if let Some(before) = latest.filter(|before| zone.f < before.s) {
            let skipped = fault == Fault::BackwardZonesIgnored && (zone.s <= zone.f || before.s <= before.f);
            if !skipped {
                let pairs = [before.first_return, before.last_call, zone.first_return, zone.last_call];
                return wrong(entries, placed, &pairs, &[before, *zone]);
            }
        }
        if latest.is_none_or(|before| before.s < zone.s) {
            latest = Some(*zone);
        }
    }
    let mut order = std::mem::take(order);
    order.clear();
    order.extend(zones.iter().flat_map(|zone| &placed[zone.start..zone.end]).map(|(_, at)| *at));
    Ruling::Holds(order)
}

/// Insertion sort, while that is cheap: chains arrive in the order of their writes, and few move far.
fn sort_nearly_sorted(zones: &mut [Zone], before: impl Fn(&Zone, &Zone) -> bool) {
    let mut moves = 16 * zones.len();
    for at in 1..zones.len() {
        let zone = zones[at];
        let mut to = at;
        while to > 0 && before(&zone, &zones[to - 1]) {
            zones[to] = zones[to - 1];
            to -= 1;
        }
        zones[to] = zone;
        moves = moves.saturating_sub(at - to);
        if moves == 0 {
            return zones.sort_unstable_by(|a, b| before(b, a).cmp(&before(a, b)));
        }
    }
}

/// Returns the whole chain of which `zone` is a prefix.
fn grown(placed: &[(Place, usize)], zone: Zone) -> Zone {
    let chain = placed[zone.start].0.chain;
    Zone { end: placed.partition_point(|(place, _)| place.chain <= chain), ..zone }
}

/// Returns the violation that these operations show. It also needs the last reply of each chain, which shows
/// what comes before it.
fn wrong(entries: &[Entry<'_>], placed: &[(Place, usize)], of: &[usize], chains: &[Zone]) -> Ruling {
    let last = |zone: &Zone| (zone.start..zone.end).rev().find(|at| entries[placed[*at].1].completed);
    let all = of.iter().copied().chain(chains.iter().filter_map(last));
    let mut replies: Vec<usize> = all.map(|at| placed[at].1).filter(|at| entries[*at].completed).collect();
    replies.sort_unstable();
    replies.dedup();
    Ruling::Wrong(replies)
}
