//! Convergence: after the last write, all reads return the same, and everything that was acknowledged.
//!
//! Only what real time makes certain counts, whatever order the system chose. An element must be in a set if
//! an acknowledged add of it was called after every remove of it had returned, and must not be there in the
//! opposite case. A value must be in a list as often as its appends were acknowledged, and may be there once
//! more for each append of unknown outcome.

use super::{Decider, Decision};
use crate::consistency::{Bound, Convergence, converged};
use crate::models::shown;
use crate::object::{Object, View};
use crate::role::Role;
use crate::sort::CollectByInsert;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Formatter};

/// An element, which is compared in full, but shortened in sentences.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Element<'a>(&'a str);

impl Display for Element<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(&shown(Some(self.0)))
    }
}

/// The writes to one key, and its reads.
#[derive(Default)]
struct Key<'a> {
    writes: BTreeMap<Element<'a>, Writes>,
    unknown: usize,
    /// The time at which the last write was acknowledged.
    last_write: Option<u64>,
    reads: Vec<Read<'a>>,
    lookups: Vec<Lookup<'a>>,
}

struct Read<'a> {
    index: usize,
    call: u64,
    client: u64,
    seen: Vec<Element<'a>>,
}

/// An answered `contains`.
struct Lookup<'a> {
    index: usize,
    call: u64,
    client: u64,
    value: Element<'a>,
    is_in: bool,
}

/// The writes of one value.
#[derive(Default)]
struct Writes {
    /// The position in the history of the last of them.
    latest: Option<usize>,
    appended: Count,
    added: Count,
    removed: Count,
}

#[derive(Default)]
struct Count {
    acknowledged: usize,
    unknown: usize,
    /// The last call and the last return of those that were acknowledged.
    last: Option<(u64, u64)>,
}

impl Decider<'_> {
    /// Checks the final reads of each key: those called after the last acknowledged write of the key.
    pub(super) fn convergence(&self, object: &dyn Object) -> Decision {
        let mut keys: BTreeMap<Element<'_>, Key<'_>> = BTreeMap::new();
        for view in object.views() {
            let key = keys.entry(Element(object.key(view.index).unwrap_or_default())).or_default();
            key.add(view, object.client(view.index), object.role(&view));
        }
        let mut undecided = None;
        for (name, key) in keys {
            let found = match key.wrong_lookup().unwrap_or_else(|| key.check()) {
                diverged @ Convergence::Diverged { .. } if key.unknown > 0 => {
                    key.wrong_alone().unwrap_or(diverged)
                }
                found => found,
            };
            let sentence = || format!("{name}: {}", found.describe(self.clients));
            let why = match found {
                Convergence::Converged => continue,
                Convergence::Unread => {
                    format!("{name}: no read was called after the last acknowledged write")
                }
                Convergence::Diverged { .. } if key.unknown > 0 => {
                    sentence() + ", but writes of unknown outcome may have taken effect between the reads"
                }
                _ => return self.contradiction(sentence(), key.operations_of(&found)),
            };
            undecided.get_or_insert(why);
        }
        undecided.map(Decision::undecided).unwrap_or_default()
    }
}

impl Count {
    fn add(&mut self, call: u64, ret: Option<u64>) {
        let Some(ret) = ret else {
            self.unknown += 1;
            return;
        };
        self.acknowledged += 1;
        let (last_call, last_ret) = self.last.unwrap_or_default();
        self.last = Some((call.max(last_call), ret.max(last_ret)));
    }

    /// Whether one of these was certainly the last: called after each of the others had returned.
    fn was_last(&self, others: &Count) -> bool {
        let after = |(call, _)| others.last.is_none_or(|(_, ret)| ret < call);
        others.unknown == 0 && self.last.is_some_and(after)
    }
}

impl Writes {
    fn bound<'a>(&self, value: Element<'a>) -> Bound<Element<'a>> {
        let Self { appended, added, removed, .. } = self;
        let may_be_in = added.acknowledged + added.unknown > 0 && !removed.was_last(added);
        let least = appended.acknowledged + usize::from(added.was_last(removed));
        let most = appended.acknowledged + appended.unknown + usize::from(may_be_in);
        Bound { value, least, most }
    }
}

impl<'a> Key<'a> {
    fn add(&mut self, View { index, call, ret, .. }: View, client: u64, role: Role<'a>) {
        let mut read = |seen| self.reads.push(Read { index, call, client, seen });
        let (value, count): (_, fn(&mut Writes) -> &mut Count) = match role {
            Role::Elements(list) => return read(list.iter().map(|it| Element(it)).collect()),
            Role::Members(set) => return read(set.iter().map(|it| Element(it)).collect()),
            Role::Contains(value, is_in) => {
                return self.lookups.push(Lookup { index, call, client, value: Element(value), is_in });
            }
            Role::AppendElement(value) => (value, |writes| &mut writes.appended),
            Role::Add(value) => (value, |writes| &mut writes.added),
            Role::Remove(value) => (value, |writes| &mut writes.removed),
            _ => return,
        };
        let writes = self.writes.entry(Element(value)).or_default();
        writes.latest = Some(index);
        count(writes).add(call, ret);
        self.last_write = self.last_write.max(ret);
        self.unknown += usize::from(ret.is_none());
    }

    fn final_reads(&self) -> impl Iterator<Item = &Read<'a>> {
        self.reads.iter().filter(|read| self.last_write < Some(read.call))
    }

    fn finals(&self) -> Vec<(u64, &[Element<'a>])> {
        self.final_reads().map(|read| (read.client, &read.seen[..])).collect()
    }

    /// Returns the two reads that differ, or else the write of the wrong element and a read that shows it.
    fn operations_of(&self, wrong: &Convergence<Element<'a>>) -> Vec<usize> {
        let (Convergence::Lost { value, counts: [_, seen] }
        | Convergence::Unfounded { value, counts: [_, seen] }) = wrong
        else {
            let first = self.final_reads().next();
            let other = self.final_reads().find(|read| first.is_some_and(|first| first.seen != read.seen));
            return first.into_iter().chain(other).map(|read| read.index).collect();
        };
        let read =
            self.final_reads().find(|read| read.seen.iter().filter(|it| *it == value).count() == *seen);
        let lookup = self.lookups.iter().rfind(|it| it.value == *value && usize::from(it.is_in) == *seen);
        let write = self.writes.get(value).and_then(|writes| writes.latest);
        write.into_iter().chain(read.map(|it| it.index).or(lookup.map(|it| it.index))).collect()
    }

    fn bounds(&self) -> Vec<Bound<Element<'a>>> {
        let mut bounds: Vec<_> = self.writes.iter().map(|(value, writes)| writes.bound(*value)).collect();
        let read: BTreeSet<&Element<'a>> =
            self.finals().into_iter().flat_map(|(_, seen)| seen).collect_by_insert();
        let unwritten = read.into_iter().filter(|value| !self.writes.contains_key(*value));
        bounds.extend(unwritten.map(|value| Bound { value: *value, least: 0, most: 0 }));
        bounds
    }

    fn check(&self) -> Convergence<Element<'a>> {
        converged(&self.bounds(), &self.finals())
    }

    /// Returns what is wrong with a `contains` after the last write, as a read of that one element.
    fn wrong_lookup(&self) -> Option<Convergence<Element<'a>>> {
        let finals =
            self.lookups.iter().filter(|lookup| self.last_write.is_none_or(|last| last < lookup.call));
        let mut checked = finals.map(|Lookup { client, value, is_in, .. }| {
            let bound = self.writes.get(value).unwrap_or(&Writes::default()).bound(*value);
            converged(&[bound], &[(*client, if *is_in { std::slice::from_ref(value) } else { &[] })])
        });
        checked.find(|found| *found != Convergence::Converged)
    }

    /// Returns what is wrong with one read, whatever the others returned.
    fn wrong_alone(&self) -> Option<Convergence<Element<'a>>> {
        let bounds = self.bounds();
        let alone = self.finals().into_iter().map(|read| converged(&bounds, &[read]));
        alone.into_iter().find(|found| *found != Convergence::Converged)
    }
}
