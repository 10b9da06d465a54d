//! Lists that only grow.
//!
//! In every linearization, all lists that were read are prefixes of the longest one. The longest one
//! determines the order of its appends, and each read stands between the last append that it shows and the
//! next one. No other operation takes effect before the longest read, so these operations are one chain,
//! which comes first; its levels are the lengths of the list. A completed append that no read shows is a
//! chain of its own after it. The chains are ordered as in [`chains`]. An append of unknown outcome that no
//! read shows is left out.
//!
//! If an element was appended several times, its appends are guessed for its places. A violation then counts only
//! if it remains without these appends.

use super::chains::{self, FIRST, Place};
use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use smol_str::SmolStr as Text;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let reads = || {
        entries.iter().enumerate().filter_map(|(at, entry)| match entry.role {
            Role::Elements(seen) => Some((at, seen)),
            _ => None,
        })
    };
    let (longest, all) = reads().max_by_key(|(_, seen)| seen.len()).unwrap_or((0, &[]));
    let mut placed = Vec::with_capacity(entries.len());
    for (at, seen) in reads() {
        if !all.starts_with(seen) && fault != Fault::ListsUnordered {
            return Ruling::Wrong(vec![at, longest]);
        }
        placed.push((Place { chain: FIRST, level: 2 * seen.len() + 1 }, at));
    }
    let mut appends = Appends::of(entries, all, reads().map(|(at, seen)| (seen.len(), entries[at].ret)));
    let mut seen = vec![false; entries.len()];
    for (before, element) in all.iter().enumerate() {
        // The element was not appended, or not that often.
        let Some(at) = appends.take(entries, element, before) else { return Ruling::Wrong(vec![longest]) };
        seen[at] = true;
        placed.push((Place { chain: FIRST, level: 2 * before + 2 }, at));
    }
    for (at, entry) in entries.iter().enumerate() {
        if matches!(entry.role, Role::AppendElement(_)) && entry.completed && !seen[at] {
            placed.push((Place { chain: at + 1, level: 0 }, at));
        }
    }
    let is_guessed = |at: &usize| match entries[*at].role {
        Role::AppendElement(element) => appends.by_element[element].is_guessed,
        _ => false,
    };
    let certain =
        appends.has_guessed.then(|| placed.iter().copied().filter(|(_, at)| !is_guessed(at)).collect());
    match (chains::order(entries, placed, fault), certain) {
        (Ruling::Wrong(_), Some(certain)) => match chains::order(entries, certain, fault) {
            Ruling::Holds(_) => Ruling::Unsure,
            ruling => ruling,
        },
        (ruling, _) => ruling,
    }
}

/// The appends of one element.
#[derive(Default)]
struct Copies {
    /// The appends that are left and were called too late so far, the last call first.
    later: Vec<usize>,
    /// The others that are left, by return.
    called: BinaryHeap<Reverse<(u64, usize)>>,
    is_guessed: bool,
}

/// Assigns appends to the places of the longest list.
struct Appends<'a> {
    by_element: FxHashMap<&'a str, Copies>,
    /// By place, the time by which its element is in the list.
    deadlines: Vec<u64>,
    has_guessed: bool,
}

impl<'a> Appends<'a> {
    /// `reads` are the length and the return of each read.
    fn of(entries: &[Entry<'a>], all: &[Text], reads: impl Iterator<Item = (usize, u64)>) -> Self {
        let mut by_element: FxHashMap<&str, Copies> = FxHashMap::default();
        for (at, entry) in entries.iter().enumerate() {
            if let Role::AppendElement(element) = entry.role {
                by_element.entry(element).or_default().later.push(at);
            }
        }
        by_element.values_mut().for_each(|copies| copies.later.order_by_key(|at| Reverse(entries[*at].call)));
        let mut deadlines = vec![u64::MAX; all.len() + 1];
        for (length, ret) in reads.filter(|(length, _)| *length > 0) {
            deadlines[length - 1] = deadlines[length - 1].min(ret);
        }
        for (place, element) in all.iter().enumerate().rev() {
            let own = match by_element.get(&**element).map(|copies| &copies.later[..]) {
                Some([only]) => entries[*only].ret,
                _ => u64::MAX,
            };
            deadlines[place] = deadlines[place].min(deadlines[place + 1]).min(own);
        }
        Self { by_element, deadlines, has_guessed: false }
    }

    /// Returns the append that returns first, of those that were called in time.
    fn take(&mut self, entries: &[Entry<'_>], element: &str, place: usize) -> Option<usize> {
        let copies = self.by_element.get_mut(element)?;
        copies.is_guessed |= copies.later.len() > 1;
        self.has_guessed |= copies.is_guessed;
        while let Some(at) =
            copies.later.pop_if(|at| copies.is_guessed && entries[*at].call <= self.deadlines[place])
        {
            copies.called.push(Reverse((entries[at].ret, at)));
        }
        copies.called.pop().map(|Reverse((_, at))| at).or_else(|| copies.later.pop())
    }
}
