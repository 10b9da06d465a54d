//! Convergence: after the last write, all reads return the same, and everything that was acknowledged.
//!
//! Only what real time makes certain counts, whatever order the system chose. An element must be in a set if
//! an acknowledged add of it was called after every remove of it had returned, and must not be there in the
//! opposite case. A value must be in a list as often as its appends were acknowledged, and may be there once
//! more for each append of unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::CollectByInsert;
use stormglass_checker::consistency::{Bound, Convergence, converged};
use stormglass_checker::format::fields::{Fields, Lines};
use stormglass_checker::format::value::Value;

use super::Level;
use super::initial::show;
use super::objects::File;
use super::result::FileResult;

/// The writes to one key, and its reads.
#[derive(Default)]
struct Key {
    writes: BTreeMap<String, Writes>,
    unknown: usize,
    /// The time at which the last write was acknowledged.
    last_write: Option<u64>,
    reads: Vec<Read>,
    lookups: Vec<Lookup>,
}

struct Read {
    index: usize,
    call: u64,
    client: u64,
    seen: Vec<String>,
}

/// An answered `contains`.
struct Lookup {
    index: usize,
    call: u64,
    client: u64,
    value: String,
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

/// Checks the final reads of each key: those called after the last acknowledged write of the key.
pub(super) fn check<M: Lines>(file: &str, imported: &File<M>) -> FileResult {
    let mut keys: BTreeMap<String, Key> = BTreeMap::new();
    for (index, operation) in imported.history.operations.iter().enumerate() {
        let mut fields = Fields::default();
        M::encode(&mut fields, &operation.input, operation.output());
        let key = fields.key.as_deref().unwrap_or_default();
        let key = keys.entry(show(&key.into())).or_default();
        if fields.op == "read" && operation.returned.is_some() {
            let seen = match &fields.output {
                Some(Value::List(items)) => items.iter().map(show).collect(),
                _ => Vec::new(),
            };
            key.reads.push(Read { index, call: operation.call, client: operation.client, seen });
        }
        let value = fields.value.as_ref().map(show).unwrap_or_default();
        if let ("contains", Some(is_in)) = (&*fields.op, fields.ok) {
            key.lookups.push(Lookup { index, call: operation.call, client: operation.client, value, is_in });
            continue;
        }
        let count: fn(&mut Writes) -> &mut Count = match fields.op.as_str() {
            "append" => |writes| &mut writes.appended,
            "add" => |writes| &mut writes.added,
            "remove" => |writes| &mut writes.removed,
            _ => continue,
        };
        let ret = operation.returned_at();
        let writes = key.writes.entry(value).or_default();
        writes.latest = Some(index);
        count(writes).add(operation.call, ret);
        key.last_write = key.last_write.max(ret);
        key.unknown += usize::from(ret.is_none());
    }
    let violated = |key: &str, writes: &Key, wrong: &Convergence<String>| {
        let sentence = format!("{key}: {}", wrong.describe(&imported.clients));
        super::sessions::contradicts(
            FileResult::violated(file, Level::Convergence, sentence),
            imported,
            writes.operations_of(wrong),
        )
    };
    let mut undecided = None;
    for (key, writes) in keys {
        match writes.wrong_lookup().unwrap_or_else(|| writes.check()) {
            Convergence::Converged => {}
            Convergence::Unread => {
                _ = undecided
                    .get_or_insert(format!("{key}: no read was called after the last acknowledged write"));
            }
            diverged @ Convergence::Diverged { .. } if writes.unknown > 0 => {
                if let Some(wrong) = writes.wrong_alone() {
                    return violated(&key, &writes, &wrong);
                }
                let diverged = diverged.describe(&imported.clients);
                let unknown = "writes of unknown outcome may have taken effect between the reads";
                _ = undecided.get_or_insert(format!("{key}: {diverged}, but {unknown}"));
            }
            wrong => return violated(&key, &writes, &wrong),
        }
    }
    match undecided {
        Some(why) => FileResult::undecided(file, Level::Convergence, why),
        None => FileResult::holds(file, Level::Convergence, Vec::new()),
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
    fn bound(&self, value: &str) -> Bound<String> {
        let Self { appended, added, removed, .. } = self;
        let may_be_in = added.acknowledged + added.unknown > 0 && !removed.was_last(added);
        let least = appended.acknowledged + usize::from(added.was_last(removed));
        let most = appended.acknowledged + appended.unknown + usize::from(may_be_in);
        Bound { value: value.to_owned(), least, most }
    }
}

impl Key {
    fn final_reads(&self) -> impl Iterator<Item = &Read> {
        self.reads.iter().filter(|read| self.last_write < Some(read.call))
    }

    fn finals(&self) -> Vec<(u64, &[String])> {
        self.final_reads().map(|read| (read.client, &read.seen[..])).collect()
    }

    /// Returns the two reads that differ, or else the write of the wrong element and a read that shows it.
    fn operations_of(&self, wrong: &Convergence<String>) -> Vec<usize> {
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

    fn bounds(&self) -> Vec<Bound<String>> {
        let mut bounds: Vec<_> = self.writes.iter().map(|(value, writes)| writes.bound(value)).collect();
        let read: BTreeSet<&String> =
            self.finals().into_iter().flat_map(|(_, seen)| seen).collect_by_insert();
        let unwritten = read.into_iter().filter(|value| !self.writes.contains_key(*value));
        bounds.extend(unwritten.map(|value| Bound { value: value.clone(), least: 0, most: 0 }));
        bounds
    }

    fn check(&self) -> Convergence<String> {
        converged(&self.bounds(), &self.finals())
    }

    /// Returns what is wrong with a `contains` after the last write, as a read of that one element.
    fn wrong_lookup(&self) -> Option<Convergence<String>> {
        let finals =
            self.lookups.iter().filter(|lookup| self.last_write.is_none_or(|last| last < lookup.call));
        let mut checked = finals.map(|Lookup { client, value, is_in, .. }| {
            let bound = self.writes.get(value).unwrap_or(&Writes::default()).bound(value);
            converged(&[bound], &[(*client, if *is_in { std::slice::from_ref(value) } else { &[] })])
        });
        checked.find(|found| *found != Convergence::Converged)
    }

    /// Returns what is wrong with one read, whatever the others returned.
    fn wrong_alone(&self) -> Option<Convergence<String>> {
        let bounds = self.bounds();
        let alone = self.finals().into_iter().map(|read| converged(&bounds, &[read]));
        alone.into_iter().find(|found| *found != Convergence::Converged)
    }
}
