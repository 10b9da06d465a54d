//! Sets without removals.
//!
//! Each read returns all elements that an earlier one returned. So reads are ordered by size; those that
//! return the same set are a *class*. An element is *inserted* by the first of its adds. As any of them may
//! be the first, that happens between the first call and the first return of these: the add that was called
//! first has not returned by then. The insertion comes after all classes without the element and before the
//! first with it. Reads that missed the element come before the insertion, those that found it after.
//!
//! All these conditions say that one operation comes before another. So each operation takes effect as early
//! as possible: at the latest of its own call and the instants of those that must come before it. The set is
//! linearizable exactly if that is never after its return. An element that no reply shows and whose adds have
//! no replies is not inserted.

use super::super::{Entry, Role, Ruling};
use super::Indices;
use crate::fault::Fault;
use crate::sort::Sort;
use smol_str::SmolStr as Text;

use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct Element {
    adds: Indices,
    found: Indices,
    missed: Indices,
}

/// The earliest instant at which an operation can take effect, and the reply that is the reason.
type Earliest = (u64, Option<usize>);

struct Growing<'e, 'a> {
    entries: &'e [Entry<'a>],
    elements: BTreeMap<&'a str, Element>,
    /// The instant after the last class.
    from: Earliest,
    /// The instant, a number that orders operations at one instant, and the operation.
    points: Vec<(u64, usize, usize)>,
}

pub(super) fn rule(entries: &[Entry<'_>], of: Indices, fault: Fault) -> Ruling {
    let mut elements: BTreeMap<&str, Element> = BTreeMap::new();
    let mut reads: Vec<(&BTreeSet<Text>, usize)> = Vec::new();
    for at in of {
        match entries[at].role {
            Role::Add(value) => elements.entry(value).or_default().adds.push(at),
            Role::Contains(value, true) => elements.entry(value).or_default().found.push(at),
            Role::Contains(value, false) => elements.entry(value).or_default().missed.push(at),
            Role::Members(seen) => reads.push((seen, at)),
            _ => {}
        }
    }
    reads.order_by_key(|(seen, at)| (seen.len(), entries[*at].call, *at));
    let mut growing = Growing { entries, elements, from: (0, None), points: Vec::new() };
    match growing.run(&reads, fault) {
        Err(replies) => Ruling::Wrong(replies),
        Ok(()) => {
            growing.points.sort_unstable();
            Ruling::Holds(growing.points.into_iter().map(|(_, _, at)| at).collect())
        }
    }
}

impl<'a> Growing<'_, 'a> {
    fn run(&mut self, reads: &[(&'a BTreeSet<Text>, usize)], fault: Fault) -> Result<(), Indices> {
        let none = BTreeSet::new();
        let (mut before, mut shown_by) = (&none, None);
        let mut stage = 1;
        for class in reads.chunk_by(|one, other| one.0 == other.0) {
            let (seen, first) = class[0];
            if !before.is_subset(seen) {
                return Err([first].into_iter().chain(shown_by).collect());
            }
            let mut begun = self.from;
            for value in seen.difference(before) {
                // An element without an add has no entry.
                let element = self.elements.remove(&**value).unwrap_or_default();
                begun = begun.max(self.insert(element, Some(first), stage)?);
            }
            let mut over = begun;
            for (_, at) in class {
                let point = begun.max((self.entries[*at].call, Some(*at)));
                self.place(*at, point, begun, stage + 2)?;
                over = over.max(point);
            }
            if fault != Fault::ReadsUnordered {
                self.from = over;
            }
            (before, shown_by) = (seen, Some(first));
            stage += 3;
        }
        for (_, element) in std::mem::take(&mut self.elements) {
            self.insert(element, None, stage)?;
        }
        Ok(())
    }

    /// Inserts an element as early as possible. The error is replies that contradict each other.
    fn insert(&mut self, element: Element, read: Option<usize>, stage: usize) -> Result<Earliest, Indices> {
        let entries = self.entries;
        let Element { adds, found, missed } = element;
        for at in &missed {
            self.points.push((entries[*at].call, 0, *at));
        }
        let seen_by = read.or(found.first().copied());
        if seen_by.is_none() && !adds.iter().any(|at| entries[*at].completed) {
            return Ok(self.from);
        }
        let Some(first) = adds.iter().copied().min_by_key(|at| (entries[*at].call, *at)) else {
            return Err(seen_by.into_iter().collect());
        };
        let missed = missed.iter().map(|at| (entries[*at].call, Some(*at))).max();
        let inserted = self.from.max(missed.unwrap_or_default()).max((entries[first].call, None));
        self.place(first, inserted, inserted, stage)?;
        for at in adds.into_iter().filter(|at| *at != first && entries[*at].completed).chain(found) {
            self.place(at, inserted.max((entries[at].call, None)), inserted, stage + 1)?;
        }
        Ok(inserted)
    }

    /// Places an operation at an instant. The error is the contradiction if it returned before; `late` is the
    /// reason for the instant.
    fn place(&mut self, at: usize, point: Earliest, late: Earliest, stage: usize) -> Result<(), Indices> {
        if self.entries[at].ret < point.0 {
            return Err([Some(at), late.1]
                .into_iter()
                .flatten()
                .filter(|at| self.entries[*at].completed)
                .collect());
        }
        self.points.push((point.0, stage, at));
        Ok(())
    }
}
