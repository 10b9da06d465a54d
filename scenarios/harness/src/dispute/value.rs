//! Chooses the value that the operations of a contradiction disagree about, and the reads that show its fate.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use stormglass_checker::Sort;
use stormglass_checker::difference::{first_difference, list_around};

use super::Contradiction;
use super::entry::{Effect, Entry, Seen};
use super::patterns::is_recognisable;
use crate::support::terminal::cut;

const NEVER: u64 = u64::MAX;

/// The maximum number of a contradiction's operations that are examined.
const MAX_EXAMINED: usize = 12;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Disputed {
    pub(crate) value: String,
    pub(crate) key: Option<String>,
    /// Whether bytes that match the value can be taken for a copy of it.
    pub(crate) is_distinctive: bool,
    /// The operation that wrote it, if there is one.
    pub(crate) write: Option<usize>,
    /// The time at which that operation was called.
    pub(crate) since: u64,
    pub(crate) reads: Vec<Reading>,
}

/// What a read has seen of the disputed value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reading {
    pub(crate) operation: usize,
    pub(crate) occurrences: usize,
    /// The part of the result around the value, or around the place where it is missing.
    pub(crate) excerpt: String,
    /// Whether this is the first read that shows the anomaly.
    pub(crate) is_first_wrong: bool,
}

/// Why a value is disputed, the strongest reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// A read has it more often than it can have been written.
    Surplus,
    /// A read lacks it after it had become visible, and another named operation has it.
    MissedAndNamed,
    /// A read lacks it, and another named operation has it.
    Named,
    Missed,
    /// A named operation has written it.
    Written,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate<'a> {
    reason: Reason,
    /// Whether the check does not name its write.
    is_unnamed: bool,
    since: u64,
    key: Option<&'a str>,
    /// The position among the writes of the key.
    write: Option<usize>,
    value: &'a str,
}

struct Write<'a> {
    operation: usize,
    entry: &'a Entry<'a>,
    value: &'a str,
    is_put: bool,
    /// The time at which it was acknowledged or first read.
    visible_at: u64,
}

struct Read<'a> {
    operation: usize,
    entry: &'a Entry<'a>,
    seen: &'a Seen<'a>,
    /// The value of the put with which its text begins, if the key also has appends.
    base: Option<&'a str>,
}

#[derive(Default)]
struct Key<'a> {
    writes: Vec<Write<'a>>,
    /// The positions in `writes` of each value.
    sources: FxHashMap<&'a str, Vec<usize>>,
    /// In the order of their ends.
    reads: Vec<Read<'a>>,
    removed: Vec<&'a str>,
    has_puts: bool,
}

pub(super) struct Keys<'a>(BTreeMap<Option<&'a str>, Key<'a>>);

impl<'a> Keys<'a> {
    pub(super) fn of(history: &'a [Entry<'a>]) -> Keys<'a> {
        let mut keys = BTreeMap::<Option<&str>, Key<'_>>::new();
        for (operation, entry) in history.iter().enumerate() {
            for access in &entry.accesses {
                keys.entry(access.key.as_deref()).or_default().add(operation, entry, &access.effect);
            }
        }
        keys.retain(|_, key| !key.is_counter());
        keys.values_mut().for_each(Key::note_first_reads);
        Keys(keys)
    }

    pub(super) fn disputed(&self, named: &Contradiction) -> Option<Disputed> {
        let mut examined = Vec::from_iter(named.operations.iter().rev().take(MAX_EXAMINED).copied());
        examined.extend(named.culprit);
        let best = self.0.iter().flat_map(|(name, key)| key.candidates(*name, &examined)).min()?;
        let key = &self.0[&best.key];
        let similar = self.0.values().flat_map(|key| &key.writes).filter(|it| it.value.contains(best.value));
        Some(Disputed {
            value: best.value.to_owned(),
            key: best.key.map(str::to_owned),
            is_distinctive: is_recognisable(best.value) && best.write.is_some() && similar.count() <= 1,
            write: best.write.map(|write| key.writes[write].operation),
            since: best.since,
            reads: key.readings(&best, &examined),
        })
    }

    /// Returns the acknowledged writes that the last read of their key lacks.
    pub(super) fn missing_writes(&self) -> Vec<usize> {
        let mut missing = Vec::new();
        for key in self.0.values() {
            let Some(last) = key.reads.last() else { continue };
            let writes = key.writes.iter().filter(|it| it.entry.end.is_some() && key.misses(last, it));
            missing.extend(writes.map(|write| write.operation));
        }
        missing
    }
}

impl<'a> Read<'a> {
    fn values(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let values = match self.seen {
            Seen::Value(value) => std::slice::from_ref(value),
            Seen::Elements(elements) => &elements[..],
        };
        values.iter().map(|it| &**it).filter(|it| !it.is_empty())
    }

    fn occurrences(&self, value: &str, is_suffix: bool) -> usize {
        match self.seen {
            Seen::Value(text) if is_suffix => text.matches(value).count(),
            _ if self.base == Some(value) && !value.is_empty() => 1,
            _ => self.values().filter(|it| *it == value).count(),
        }
    }

    fn has(&self, write: &Write<'_>) -> bool {
        self.occurrences(write.value, !write.is_put) > 0
    }

    /// Formats the result around `value`, or else around the first difference from a read that has it.
    fn excerpt(&self, value: &str, other: Option<&Read<'_>>) -> String {
        let own = Vec::from_iter(self.values());
        match self.seen {
            Seen::Value(text) if text.is_empty() => "nothing".to_owned(),
            Seen::Value(text) => {
                let [own, other] = [text, value].map(|it| Vec::from_iter(it.chars()));
                let start =
                    if own.len() > 60 { first_difference(&own, &other).saturating_sub(20) } else { 0 };
                cut(&String::from_iter((start > 0).then_some(&'…').into_iter().chain(&own[start..])), 60)
            }
            Seen::Elements(_) => {
                let difference = other.map(|other| first_difference(&own, &Vec::from_iter(other.values())));
                let at = own.iter().rposition(|it| *it == value).or(difference).unwrap_or(own.len());
                list_around(&Vec::from_iter(own.iter().map(|it| cut(it, 40))), at)
            }
        }
    }
}

impl<'a> Key<'a> {
    fn add(&mut self, operation: usize, entry: &'a Entry<'a>, effect: &'a Effect<'a>) {
        match effect {
            Effect::Read(seen) => self.reads.push(Read { operation, entry, seen, base: None }),
            Effect::Remove(element) => self.removed.push(element),
            Effect::Put(value) | Effect::Add(value) => {
                let is_put = matches!(effect, Effect::Put(_));
                let visible_at = entry.end.filter(|_| !entry.has_failed).unwrap_or(NEVER);
                self.has_puts |= is_put;
                self.sources.entry(value).or_default().push(self.writes.len());
                self.writes.push(Write { operation, entry, value, is_put, visible_at });
            }
        }
    }

    /// Returns whether reads return sums, in which no single write can be recognised.
    fn is_counter(&self) -> bool {
        let is_number = |read: &Read<'_>| matches!(read.seen, Seen::Value(it) if it.parse::<i64>().is_ok());
        self.writes.is_empty() || !self.has_puts && !self.reads.is_empty() && self.reads.iter().all(is_number)
    }

    fn note_first_reads(&mut self) {
        self.reads.order_by_key(|read| read.entry.end);
        let has_appends = self.writes.iter().any(|write| !write.is_put);
        for read in &mut self.reads {
            if let Seen::Value(text) = read.seen
                && has_appends
            {
                let puts = self.writes.iter().filter(|it| it.is_put && text.starts_with(it.value));
                read.base = Some(puts.map(|it| it.value).max_by_key(|it| it.len()).unwrap_or_default());
            }
            for sources in
                read.values().filter_map(|value| self.sources.get(value)).filter(|it| it.len() == 1)
            {
                let write = &mut self.writes[sources[0]];
                write.visible_at = write.visible_at.min(read.entry.end.unwrap_or(NEVER));
            }
        }
    }

    fn writes_of(&self, value: &str) -> impl Iterator<Item = &Write<'a>> {
        self.sources.get(value).into_iter().flatten().map(|write| &self.writes[*write])
    }

    /// Returns whether a read lacks a write, and has not seen one that may have replaced or removed it.
    fn lacks(&self, read: &Read<'_>, write: &Write<'_>) -> bool {
        if write.entry.has_failed
            || read.operation == write.operation
            || read.entry.end < Some(write.entry.call)
        {
            return false;
        }
        let may_replace = |put: &Write<'_>| {
            put.is_put
                && !put.entry.has_failed
                && put.visible_at > write.entry.call
                && Some(put.entry.call) < read.entry.end
        };
        let is_replaced = match read.seen {
            _ if read.base.is_some() => read.base.iter().flat_map(|it| self.writes_of(it)).any(may_replace),
            Seen::Value(value) if self.sources.contains_key(&**value) || value.is_empty() => {
                self.writes_of(value).any(may_replace)
            }
            _ => self.has_puts && self.writes.iter().any(may_replace),
        };
        !is_replaced && !read.has(write) && !self.removed.contains(&write.value)
    }

    fn misses(&self, read: &Read<'_>, write: &Write<'_>) -> bool {
        write.visible_at < read.entry.call && self.lacks(read, write)
    }

    fn possible_writes(&self, value: &str) -> usize {
        self.writes_of(value).filter(|write| !write.entry.has_failed).count()
    }

    fn candidates(&self, key: Option<&'a str>, named: &[usize]) -> Vec<Candidate<'a>> {
        let reads = Vec::from_iter(self.reads.iter().filter(|read| named.contains(&read.operation)));
        let candidate = |reason, value, write: Option<usize>| Candidate {
            reason,
            is_unnamed: write.is_none_or(|it| !named.contains(&self.writes[it].operation)),
            since: write.map_or(0, |it| self.writes[it].entry.call),
            key,
            value,
            write,
        };
        let mut candidates = Vec::new();
        for (position, write) in self.writes.iter().enumerate().filter(|(_, it)| !it.value.is_empty()) {
            let is_written = named.contains(&write.operation);
            let is_named =
                is_written || self.sources[write.value].len() == 1 && reads.iter().any(|it| it.has(write));
            let is_missed = reads.iter().any(|read| self.misses(read, write));
            // A short suffix may also occur inside another value.
            let is_suffix = !write.is_put && is_recognisable(write.value);
            let reason = if reads
                .iter()
                .any(|it| it.occurrences(write.value, is_suffix) > self.possible_writes(write.value))
            {
                Reason::Surplus
            } else if is_missed {
                if is_named { Reason::MissedAndNamed } else { Reason::Missed }
            } else if is_named && reads.iter().any(|read| self.lacks(read, write)) {
                Reason::Named
            } else if is_written {
                Reason::Written
            } else {
                continue;
            };
            candidates.push(candidate(reason, write.value, Some(position)));
        }
        // A value without a write may be the initial state, so it is the last resort.
        if candidates.is_empty() {
            let unwritten =
                reads.iter().flat_map(|read| read.values()).find(|it| !self.sources.contains_key(it));
            candidates.extend(unwritten.map(|value| candidate(Reason::Written, value, None)));
        }
        candidates
    }

    /// Returns the named reads, the first wrong read, and the nearest reads before and after it that have the value.
    fn readings(&self, disputed: &Candidate<'_>, named: &[usize]) -> Vec<Reading> {
        let write = disputed.write.map(|write| &self.writes[write]);
        let occurrences =
            |read: &Read<'_>| read.occurrences(disputed.value, write.is_some_and(|it| !it.is_put));
        let is_wrong = |read: &Read<'_>| match write {
            Some(write) if disputed.reason != Reason::Surplus => self.misses(read, write),
            _ => occurrences(read) > self.possible_writes(disputed.value),
        };
        let is_right = |at: &usize| occurrences(&self.reads[*at]) > 0 && !is_wrong(&self.reads[*at]);
        let first_wrong = self.reads.iter().position(is_wrong);
        let before = first_wrong.and_then(|wrong| (0..wrong).rfind(is_right));
        let after = first_wrong.and_then(|wrong| (wrong..self.reads.len()).find(is_right));
        let other = (0..self.reads.len()).find(is_right).map(|at| &self.reads[at]);
        let chosen = self.reads.iter().enumerate().filter(|(at, read)| {
            named.contains(&read.operation) || [before, first_wrong, after].contains(&Some(*at))
        });
        let reading = |(at, read): (usize, &Read<'_>)| Reading {
            operation: read.operation,
            occurrences: occurrences(read),
            excerpt: read.excerpt(disputed.value, other),
            is_first_wrong: first_wrong == Some(at),
        };
        chosen.map(reading).collect()
    }
}
