//! Priority queues into which no element is inserted twice.
//!
//! An element can be taken only while the queue has none with a lower priority number. So a take is to the
//! elements with lower numbers what an empty answer is to all elements. The algorithm goes from the lowest
//! number to the highest. An instant is *free* if the queue can be empty of all elements of the priorities so
//! far. For each element of the next priority:
//!
//! - The element is taken at a free instant between call and return of its take, after its insertion was
//!   called. Let `begun` be the first such instant and `last` the last one. If there is none, the history is
//!   wrong.
//! - The element is in the queue from `ended`, which is the return of its insertion or `last` if that is
//!   earlier, to `begun`. The instants `ended` and `begun` themselves stay free. An element that is not taken
//!   stays in the queue permanently.
//!
//! An empty answer needs an instant that is free of all priorities.
//!
//! *These conditions are sufficient.* Let `Q` be a set of instants that are free of the first `k` priorities.
//! By induction, the elements of these priorities have a linearization in which the queue is empty of them at
//! each instant of `Q`. An element of priority `k` whose `ended` is before `q` is inserted and taken before
//! `q`, any other after it. Between its neighbors in `Q`, it is taken at `begun`, or at the earlier neighbor
//! if that is later: both are free of the first `k - 1` priorities, and between call and return of its take.
//! Add these instants to `Q`. The elements with lower numbers have a linearization in which the queue is
//! empty of them at all of these instants, and the takes fit in there.
//!
//! The instants that are not free are stored as disjoint open intervals, so that the algorithm takes time O(n
//! log n), as in Lee & Mathur (OOPSLA 2025).
//!
//! **Unknown outcomes.** An element which no reply shows may have gone to a take of unknown outcome. It must
//! have left by the return of an empty answer, or of a take of a higher number, that cannot take effect until
//! its insertion has returned. If the takes were called too late for these deadlines, the history is wrong.
//! Otherwise the elements are given to them, the earliest deadline first. If that has no linearization, and
//! there is none even if each such take may remove any number of elements, the history is wrong. Else the
//! search decides.

use super::queues::Cut;
use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::{CollectByInsert, Sort};
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The end of time.
const NEVER: u64 = u64::MAX;

/// An element, and the times at which it is in the queue.
#[derive(Clone, Copy, Debug)]
struct Value {
    priority: i64,
    into: usize,
    out: Option<usize>,
    into_call: u64,
    into_ret: u64,
    begun: u64,
    ended: u64,
}

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    if entries.iter().any(|entry| entry.completed && entry.ret == NEVER) {
        return Ruling::Unsure;
    }
    let values = match values(entries) {
        Ok(values) => values,
        Err(ruling) => return ruling,
    };
    let wrong = match free(entries, values.clone(), NEVER, fault) {
        Ok((values, empty)) => return Ruling::Holds(lay_out(entries, &values, &empty)),
        Err(wrong) => wrong,
    };
    let mut takes: Vec<usize> =
        (0..entries.len()).filter(|at| entries[*at].role == Role::TakeLeast(None)).collect();
    takes.order_by_key(|at| (entries[*at].call, *at));
    let Some(perhaps) = takes.first().map(|at| entries[*at].call) else { return Ruling::Wrong(wrong) };
    let mut given = values.clone();
    let mut left = takes.iter().copied();
    let deadlines = match deadlines(entries, &values, fault) {
        Ok(deadlines) => deadlines,
        Err(wrong) => return Ruling::Wrong(wrong),
    };
    for (deadline, at) in deadlines {
        given[at].out = left.next().filter(|take| entries[*take].call <= deadline);
        if given[at].out.is_none() {
            return Ruling::Wrong(vec![given[at].into]);
        }
    }
    if let Ok((given, empty)) = free(entries, given, NEVER, fault) {
        return Ruling::Holds(lay_out(entries, &given, &empty));
    }
    free(entries, values, perhaps, fault).map_or_else(Ruling::Wrong, |_| Ruling::Unsure)
}

/// Returns the elements that must have left although no reply shows them, as places among `values`, each
/// after the time by which it must; sorted. The error is replies that contradict each other without these
/// elements.
fn deadlines(entries: &[Entry<'_>], values: &[Value], fault: Fault) -> Result<Vec<(u64, usize)>, Indices> {
    let taken = values.iter().filter(|value| value.out.is_some()).copied().collect();
    let (mut taken, empty) = free(entries, taken, NEVER, fault)?;
    // By the first instant of a take, its return. A take is left out if another begins no earlier and returns
    // no later.
    let mut takes: BTreeMap<u64, u64> = BTreeMap::new();
    let add = |takes: &mut BTreeMap<u64, u64>, begun: u64, ret: u64| {
        if takes.range(begun..).next().is_none_or(|(_, other)| ret < *other) {
            while let Some((earlier, _)) =
                takes.range(..=begun).next_back().filter(|(_, other)| ret <= **other)
            {
                takes.remove(&{ *earlier });
            }
            takes.insert(begun, ret);
        }
    };
    empty.into_iter().for_each(|(instant, at)| add(&mut takes, instant, entries[at].ret));
    let mut found = Vec::new();
    for (at, value) in values.iter().enumerate().rev().filter(|(_, value)| value.out.is_none()) {
        while let Some(higher) = taken.pop_if(|other| other.priority > value.priority) {
            higher.out.into_iter().for_each(|out| add(&mut takes, higher.begun, entries[out].ret));
        }
        found.extend(takes.range(value.into_ret + 1..).next().map(|(_, ret)| (*ret, at)));
    }
    found.order();
    Ok(found)
}

/// Returns the inserted elements by priority. The error is a violation that needs no times, or
/// [`Ruling::Unsure`].
fn values(entries: &[Entry<'_>]) -> Result<Vec<Value>, Ruling> {
    let mut by_name: FxHashMap<&str, Value> = FxHashMap::default();
    for (into, entry) in entries.iter().enumerate() {
        let Role::Insert { value: name, priority } = entry.role else { continue };
        let (into_call, into_ret, begun, ended) = (entry.call, entry.ret, NEVER, entry.ret);
        let value = Value { priority, into, out: None, into_call, into_ret, begun, ended };
        if by_name.insert(name, value).is_some() {
            return Err(Ruling::Unsure);
        }
    }
    for (at, entry) in entries.iter().enumerate() {
        let Role::TakeLeast(Some(Some(name))) = entry.role else { continue };
        let Some(value) = by_name.get_mut(name).filter(|value| value.into_call <= entry.ret) else {
            return Err(Ruling::Wrong(vec![at]));
        };
        if let Some(before) = value.out.replace(at) {
            return Err(Ruling::Wrong(vec![before, at]));
        }
    }
    let mut values: Vec<Value> = by_name.into_values().collect();
    values.retain(|value| value.out.is_some() || entries[value.into].completed);
    values.order_by_key(|value| (value.priority, value.into));
    Ok(values)
}

type Indices = Vec<usize>;

/// Computes the times at which each element is in the queue, and a free instant for each empty answer.
/// Elements that are not taken may leave from `perhaps` on. The error is replies that contradict each other.
fn free(
    entries: &[Entry<'_>],
    mut values: Vec<Value>,
    perhaps: u64,
    fault: Fault,
) -> Result<(Vec<Value>, Vec<Cut>), Indices> {
    let mut forbidden = Forbidden::default();
    for level in values.chunk_by_mut(|one, other| one.priority == other.priority) {
        for value in level.iter_mut() {
            let Some(out) = value.out else {
                value.begun = forbidden.first_free(perhaps.max(value.into_call));
                continue;
            };
            let (call, ret) = (entries[out].call.max(value.into_call), entries[out].ret);
            (value.begun, value.ended) = (forbidden.first_free(call), forbidden.last_free(ret));
            if fault == Fault::WorseFirst {
                (value.begun, value.ended) = (call, ret);
            }
            if value.begun == NEVER && !entries[out].completed {
                value.out = None;
                value.ended = value.into_ret;
                continue;
            }
            if value.begun > ret {
                return Err(vec![value.into, out]);
            }
            value.ended = value.ended.min(value.into_ret);
        }
        level.iter().for_each(|value| forbidden.forbid(value.ended, value.begun));
    }
    let mut empty = Vec::new();
    for (at, entry) in entries.iter().enumerate() {
        if entry.role == Role::TakeLeast(Some(None)) {
            let instant = forbidden.first_free(entry.call);
            if instant > entry.ret {
                return Err(vec![at]);
            }
            empty.push((instant, at));
        }
    }
    Ok((values, empty))
}

/// The instants that are not free, as disjoint open intervals from start to end.
#[derive(Default)]
struct Forbidden(BTreeMap<u64, u64>);

impl Forbidden {
    fn forbid(&mut self, mut start: u64, mut end: u64) {
        if start >= end {
            return;
        }
        while let Some((from, until)) = self.0.range(..end).next_back().map(|(from, until)| (*from, *until)) {
            if until <= start {
                break;
            }
            self.0.remove(&from);
            (start, end) = (start.min(from), end.max(until));
        }
        self.0.insert(start, end);
    }

    fn around(&self, instant: u64) -> Option<(u64, u64)> {
        let (start, end) = self.0.range(..instant).next_back()?;
        (*end > instant).then_some((*start, *end))
    }

    /// Returns the first free instant from `instant` on; [`NEVER`] if there is none.
    fn first_free(&self, instant: u64) -> u64 {
        self.around(instant).map_or(instant, |(_, end)| end)
    }

    /// Returns the last free instant up to `instant`.
    fn last_free(&self, instant: u64) -> u64 {
        self.around(instant).map_or(instant, |(start, _)| start)
    }
}

/// The sort key of an operation, and the operation. The key is, in this order: its instant; 0 before a cut, 1
/// for the cut, 2 after it; the priority, with the lowest numbers farthest from the cut on both sides;
/// insertions before takes.
type Spot = (u64, u8, i64, bool, usize);

/// Returns a linearization, from the instants at which the queue can be empty of all elements with lower
/// numbers.
fn lay_out(entries: &[Entry<'_>], values: &[Value], empty: &[Cut]) -> Indices {
    let mut cuts: BTreeSet<u64> = empty.iter().map(|(instant, _)| *instant).collect_by_insert();
    let mut spots: Vec<Spot> = empty.iter().map(|(instant, at)| (*instant, 1, 0, true, *at)).collect();
    for level in values.chunk_by(|one, other| one.priority == other.priority).rev() {
        let begin = spots.len();
        for value in level {
            let cut = cuts.range(..=value.ended).next_back().copied();
            let spot = |instant: u64, out: bool, at: usize| match cut {
                Some(cut) if cut == instant => (instant, 2, !value.priority, out, at),
                _ if out && cuts.contains(&instant) => (instant, 0, value.priority, out, at),
                _ => (instant, 1, 0, out, at),
            };
            let from = cut.unwrap_or(0);
            spots.push(spot(from.max(entries[value.into].call), false, value.into));
            spots.extend(value.out.map(|at| spot(from.max(value.begun), true, at)));
        }
        cuts.extend(spots[begin..].iter().filter(|(_, _, _, out, _)| *out).map(|(instant, ..)| *instant));
    }
    spots.sort_unstable();
    spots.into_iter().map(|(.., at)| at).collect()
}
