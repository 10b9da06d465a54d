//! Lists and queues with repeated elements: conditions on the copies of each element.

use super::{earliest, latest};
use crate::direct::{Entry, Role};
use crate::fault::Fault;
use crate::sort::Sort;
use rustc_hash::FxHashMap;

/// The appends of one element.
#[derive(Default)]
struct Appends {
    by_call: Vec<usize>,
    /// Those that returned, by return.
    by_return: Vec<usize>,
    /// The number of copies seen so far in a list.
    met: usize,
}

/// A copy of an element that every later read has.
struct Settled<'a> {
    /// The time from which it is in the list.
    since: u64,
    /// The least length of a list with this copy.
    length: usize,
    element: &'a str,
    copy: usize,
}

/// Returns replies that contradict each other, for lists without removals of which all reads are prefixes of
/// the longest one.
///
/// The `k`-th copy of an element is in the list only after `k` of its appends were called: no read that
/// returned before has it. After `k` of them have returned, it is in the list: each read that is called later
/// has it.
pub(super) fn wrong_list(entries: &[Entry<'_>], fault: Fault) -> Option<Vec<usize>> {
    let mut reads: Vec<(usize, usize)> = Vec::new();
    let mut appends: FxHashMap<&str, Appends> = FxHashMap::default();
    let mut longest = &[][..];
    for (at, entry) in entries.iter().enumerate() {
        match entry.role {
            Role::Elements(seen) => {
                reads.push((seen.len(), at));
                longest = if seen.len() > longest.len() { seen } else { longest };
            }
            Role::AppendElement(element) => appends.entry(element).or_default().by_call.push(at),
            _ => {}
        }
    }
    reads.sort_unstable();
    for appends in appends.values_mut() {
        appends.by_call.order_by_key(|at| entries[*at].call);
        appends.by_return = appends.by_call.iter().copied().filter(|at| entries[*at].completed).collect();
        appends.by_return.order_by_key(|at| entries[*at].ret);
    }
    let mut settled = Vec::new();
    let (mut place, mut called) = (0, 0);
    for (length, read) in &reads {
        for element in &longest[place..*length] {
            place += 1;
            let Some(appends) = appends.get_mut(&**element) else { return Some(vec![*read]) };
            let copy = appends.met;
            appends.met += 1;
            let Some(at) = appends.by_call.get(copy) else { return Some(vec![*read]) };
            called = entries[*at].call.max(called);
            if let Some(at) = appends.by_return.get(copy) {
                settled.push(Settled { since: entries[*at].ret, length: place, element, copy });
            }
        }
        if called > latest(&entries[*read], fault) {
            return Some(vec![*read]);
        }
    }
    for (element, appends) in &appends {
        if let Some(at) = appends.by_return.get(appends.met) {
            let (since, copy) = (entries[*at].ret, appends.met);
            settled.push(Settled { since, length: usize::MAX, element, copy });
        }
    }
    let (read, lost) = lost(entries, &mut reads, &mut settled, fault)?;
    let all = reads.iter().max().map(|(_, at)| *at).filter(|all| *all != read);
    let of_element = appends[lost.element].by_return[..=lost.copy].iter().copied();
    Some(of_element.chain([read]).chain(all).collect())
}

/// Returns a read without a copy that was in the list when the read was called.
fn lost<'s, 'a>(
    entries: &[Entry<'_>],
    reads: &mut [(usize, usize)],
    settled: &'s mut [Settled<'a>],
    fault: Fault,
) -> Option<(usize, &'s Settled<'a>)> {
    reads.order_by_key(|(_, at)| (earliest(&entries[*at], fault), *at));
    settled.order_by_key(|copy| (copy.since, copy.length, copy.element));
    let mut settled = settled.iter().peekable();
    let mut last: Option<&Settled<'_>> = None;
    for (length, read) in reads {
        while let Some(copy) = settled.next_if(|copy| copy.since < earliest(&entries[*read], fault)) {
            last = last.filter(|last| last.length >= copy.length).or(Some(copy));
        }
        if let Some(lost) = last.filter(|last| last.length > *length) {
            return Some((*read, lost));
        }
    }
    None
}

/// The calls of an element's insertions, and the latest time at which each copy was taken.
type Copies = (Vec<u64>, Vec<(u64, usize)>);

/// Returns replies that contradict each other, for queues and stacks of any kind: the `k`-th copy of an
/// element is taken only after `k` of its insertions were called.
pub(super) fn wrong_take(entries: &[Entry<'_>], fault: Fault) -> Option<Vec<usize>> {
    let mut elements: FxHashMap<&str, Copies> = FxHashMap::default();
    for (at, entry) in entries.iter().enumerate() {
        match entry.role {
            Role::Enqueue(value) | Role::Push(value) | Role::Insert { value, .. } => {
                elements.entry(value).or_default().0.push(entry.call);
            }
            Role::Dequeue(Some(Some(value)))
            | Role::Pop(Some(Some(value)))
            | Role::TakeLeast(Some(Some(value))) => {
                elements.entry(value).or_default().1.push((latest(entry, fault), at));
            }
            _ => {}
        }
    }
    let wrong = elements.into_values().filter_map(|(mut calls, mut taken)| {
        calls.sort_unstable();
        taken.sort_unstable();
        let is_early = |copy: &usize| calls.get(*copy).is_none_or(|call| *call > taken[*copy].0);
        let copy = (0..taken.len()).find(is_early)?;
        Some(taken[..=copy].iter().map(|(_, at)| *at).collect::<Vec<_>>())
    });
    wrong.min()
}
