//! Sets with removals, of which all elements are read: one attempt to find a linearization.
//!
//! Each operation takes effect as late as possible: when it returns, or when a read needs it. Before that, the
//! reads in flight are placed that it would make impossible. Each step is legal, so a complete order is a
//! linearization. If the attempt fails, the search decides.

use super::super::{Entry, Role, Ruling};
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

struct Attempt<'e, 'a> {
    entries: &'e [Entry<'a>],
    by_call: &'e [usize],
    set: BTreeSet<&'a str>,
    /// The operations that were called and are not placed; the adds and removals by element.
    reads: Vec<usize>,
    writes: FxHashMap<&'a str, Vec<usize>>,
    order: Vec<usize>,
}

/// Returns the element of an add or a removal, and whether it is then in the set.
fn effect<'a>(entry: &Entry<'a>) -> Option<(&'a str, bool)> {
    match entry.role {
        Role::Add(element) => Some((element, true)),
        Role::Remove(element) => Some((element, false)),
        _ => None,
    }
}

/// Returns whether a read has found an element, if it shows that.
fn finds(entry: &Entry<'_>, element: &str) -> Option<bool> {
    match entry.role {
        Role::Members(seen) => Some(seen.contains(element)),
        Role::Contains(own, is_in) => (own == element).then_some(is_in),
        _ => None,
    }
}

pub(super) fn rule(entries: &[Entry<'_>]) -> Ruling {
    let mut by_call = Vec::from_iter((0..entries.len()).filter(|at| entries[*at].role != Role::Look));
    by_call.order_by_key(|at| entries[*at].call);
    let mut by_return = Vec::from_iter(by_call.iter().copied().filter(|at| entries[*at].completed));
    by_return.order_by_key(|at| entries[*at].ret);
    let (set, reads, writes, order) = Default::default();
    let mut attempt = Attempt { entries, by_call: &by_call, set, reads, writes, order };
    let mut calls = by_call.iter().copied().peekable();
    for at in by_return {
        while let Some(called) = calls.next_if(|called| entries[*called].call <= entries[at].ret) {
            match effect(&entries[called]) {
                Some((element, _)) => attempt.writes.entry(element).or_default().push(called),
                None => attempt.reads.push(called),
            }
        }
        match effect(&entries[at]) {
            Some((element, is_in)) => attempt.end_write(at, element, is_in),
            None if attempt.end_read(at) => {}
            None => return Ruling::Unsure,
        }
    }
    Ruling::Holds(attempt.order)
}

impl<'a> Attempt<'_, 'a> {
    /// Returns the elements in which a read differs from the set, sorted.
    fn difference(&self, read: usize) -> Vec<&'a str> {
        let seen = match self.entries[read].role {
            Role::Members(seen) => seen,
            Role::Contains(element, is_in) if self.set.contains(element) != is_in => return vec![element],
            _ => return Vec::new(),
        };
        let (mut different, mut own) = (Vec::new(), self.set.iter().copied().peekable());
        for element in seen {
            different.extend(std::iter::from_fn(|| own.next_if(|own| *own < &**element)));
            if own.next_if(|own| *own == &**element).is_none() {
                different.push(element);
            }
        }
        different.extend(own);
        different
    }

    /// Returns the write in flight with this effect that returns first.
    fn write(&self, element: &str, is_in: bool) -> Option<usize> {
        let fits = |at: &usize| effect(&self.entries[*at]) == Some((element, is_in));
        self.writes.get(element)?.iter().copied().filter(fits).min_by_key(|at| self.entries[*at].ret)
    }

    fn place_write(&mut self, at: usize) {
        let Some((element, is_in)) = effect(&self.entries[at]) else { return };
        let writes = self.writes.entry(element).or_default();
        if writes.extract_if(.., |other| *other == at).count() > 0 {
            _ = if is_in { self.set.insert(element) } else { self.set.remove(element) };
            self.order.push(at);
        }
    }

    /// Places those reads in flight that `is_due` selects by their difference, the nearest first, each after the
    /// writes that it needs. A read stays in flight if one of these was not called yet.
    fn place_reads(&mut self, reads: Vec<usize>, is_due: impl Fn(&[&str]) -> bool) {
        let differences = reads.into_iter().map(|read| (self.difference(read), read));
        let mut due = Vec::from_iter(differences.filter(|(different, _)| is_due(different)));
        due.order_by_key(|(different, _)| different.len());
        for (_, read) in due {
            let needed = self.difference(read).into_iter().map(|it| self.write(it, !self.set.contains(it)));
            if let Some(writes) = needed.collect::<Option<Vec<usize>>>() {
                writes.into_iter().for_each(|write| self.place_write(write));
                self.reads.retain(|other| *other != read);
                self.order.push(read);
            }
        }
    }

    /// Places a read, after those on the way to its set. Returns whether that is possible.
    fn end_read(&mut self, at: usize) -> bool {
        if self.reads.contains(&at) {
            let own = self.difference(at);
            self.place_reads(self.reads.clone(), |other| {
                other.iter().all(|it| own.binary_search(it).is_ok())
            });
        }
        !self.reads.contains(&at)
    }

    fn end_write(&mut self, at: usize, element: &str, is_in: bool) {
        if !self.writes[element].contains(&at) {
            return;
        }
        let entries = self.entries;
        let before =
            self.reads.iter().copied().filter(|read| finds(&entries[*read], element) == Some(!is_in));
        self.place_reads(before.collect(), |_| true);
        // The next read tells whether an opposite write in flight comes first.
        if let Some(other) = self.write(element, !is_in).filter(|other| entries[*other].completed) {
            let later =
                &self.by_call[self.by_call.partition_point(|it| entries[*it].call <= entries[other].ret)..];
            if later.iter().find_map(|read| finds(&entries[*read], element)) == Some(is_in) {
                self.place_write(other);
            }
        }
        self.place_write(at);
    }
}
