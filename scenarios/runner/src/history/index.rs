//! Finds, for each key, which writes a read contains and which it misses.
//!
//! A write is a *put*, which replaces the value, or an *addition* of an element, a suffix or an amount. A value that
//! was read consists of a *base*, which was put or is the empty initial value, and the additions since. A write is
//! *visible* once it is known to have taken effect, because it was acknowledged or a read has returned it.
//!
//! Fields named `operation` are indices into the history, and times are in nanoseconds.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use stormglass_checker::Sort;
use stormglass_checker::models::Text;

use super::entry::{IndexedOp, KeyEffect, OpSpan, ReadValue, ValueEffect};

/// A time after all others.
pub(crate) const NEVER: u64 = u64::MAX;

#[derive(Default)]
pub(crate) struct HistoryIndex {
    /// The operations without a key are under `None`.
    pub(crate) keys: BTreeMap<Option<Text>, KeyHistory>,
}

/// The operations on one key.
#[derive(Default)]
pub(crate) struct KeyHistory {
    /// In the order of their calls.
    pub(crate) writes: Vec<IndexedWrite>,
    /// In the order of their ends.
    pub(crate) reads: Vec<IndexedRead>,
    /// The operations that may have had an effect which is not understood here.
    pub(super) opaque: Vec<usize>,
    pub(crate) has_puts: bool,
    /// Whether an operation may have removed an unknown element, as an unanswered dequeue does.
    has_unknown_removal: bool,
    by_value: FxHashMap<Text, ValueWrites>,
    /// The distinct lengths of the values that were put, and of those that were added.
    put_lengths: Vec<usize>,
    added_lengths: Vec<usize>,
}

/// The writes of one value that have not failed, as indices into `KeyHistory::writes`.
#[derive(Default)]
struct ValueWrites {
    puts: Vec<usize>,
    additions: Vec<usize>,
    /// For each put, the time by which it and all earlier ones were visible.
    puts_visible_at: Vec<u64>,
    is_removed: bool,
}

pub(crate) struct IndexedWrite {
    pub(crate) operation: usize,
    pub(crate) span: OpSpan,
    pub(crate) value: Text,
    pub(crate) is_put: bool,
    pub(crate) visible_at: u64,
    /// The value that its transaction had read from the key before.
    pub(super) observed: Option<Text>,
}

pub(crate) struct IndexedRead {
    pub(crate) operation: usize,
    pub(crate) span: OpSpan,
    pub(crate) seen: ReadValue,
    /// Whether all that it has returned was written by some client.
    pub(crate) is_explained: bool,
    /// The possible bases of the value. There are several if it can be split into writes in several ways.
    bases: Vec<Text>,
    /// How often it has each element or suffix, at most.
    added: FxHashMap<Text, usize>,
    /// Whether the value can be split into writes in more than one way.
    is_ambiguous: bool,
    /// The time by which the put of its base had taken effect, or `None` if the base is the initial value.
    base_visible_at: Option<u64>,
}

impl HistoryIndex {
    /// Indexes the writes, finds them in the result of each read, and then lets the reads make them visible.
    pub(crate) fn new(history: &[IndexedOp]) -> Self {
        let mut index = Self::of_writes(history);
        for (operation, entry) in history.iter().enumerate() {
            for KeyEffect { key, effect } in &entry.effects {
                if let (ValueEffect::Read(seen), Some(key)) = (effect, index.keys.get_mut(key)) {
                    key.reads.push(key.analyze_read(operation, entry.span, seen.clone()));
                }
            }
        }
        index.keys.values_mut().for_each(KeyHistory::note_first_reads);
        index
    }

    /// Creates an index without reads, in which only its acknowledgement makes a write visible.
    pub(super) fn of_writes(history: &[IndexedOp]) -> Self {
        let mut index = Self::default();
        for (operation, IndexedOp { span, effects, .. }) in history.iter().enumerate() {
            for (nth, KeyEffect { key: name, effect }) in effects.iter().enumerate() {
                let key = index.keys.entry(name.clone()).or_default();
                match effect {
                    ValueEffect::Put(value) | ValueEffect::Add(value) => key.writes.push(IndexedWrite {
                        operation,
                        span: *span,
                        value: value.clone(),
                        is_put: matches!(effect, ValueEffect::Put(_)),
                        visible_at: if span.is_acknowledged { span.end.unwrap_or(NEVER) } else { NEVER },
                        observed: latest_read(&effects[..nth], name),
                    }),
                    ValueEffect::Read(_) => {}
                    _ if span.has_failed => {}
                    ValueEffect::Remove(Some(element)) => {
                        key.by_value.entry(element.clone()).or_default().is_removed = true
                    }
                    ValueEffect::Remove(None) => key.has_unknown_removal = true,
                    ValueEffect::Opaque => key.opaque.push(operation),
                }
            }
        }
        index.keys.values_mut().for_each(KeyHistory::index_writes);
        index
    }
}

fn latest_read(effects: &[KeyEffect], key: &Option<Text>) -> Option<Text> {
    effects.iter().rev().find_map(|earlier| match &earlier.effect {
        ValueEffect::Read(ReadValue::Value(value)) if earlier.key == *key => Some(value.clone()),
        _ => None,
    })
}

impl IndexedRead {
    pub(crate) fn end(&self) -> u64 {
        self.span.end.unwrap_or(NEVER)
    }

    /// Returns how often the result contains `value`: as its base if `is_put`, and otherwise as an addition.
    pub(crate) fn occurrences(&self, value: &str, is_put: bool) -> usize {
        match &self.seen {
            // The text could not be split into writes, so search it.
            ReadValue::Value(text) if !self.is_explained && !is_put => text.matches(value).count(),
            ReadValue::Value(text) if is_put => {
                usize::from(text == value || self.bases.iter().any(|base| base == value))
            }
            _ => self.added.get(value).copied().unwrap_or(0),
        }
    }

    pub(crate) fn has(&self, write: &IndexedWrite) -> bool {
        self.occurrences(&write.value, write.is_put) > 0
    }
}

impl KeyHistory {
    /// Sorts the writes, and groups those that have not failed by their values.
    fn index_writes(&mut self) {
        self.writes.order_by_key(|write| write.span.call);
        for (index, write) in self.writes.iter().enumerate().filter(|(_, write)| !write.span.has_failed) {
            let of_value = self.by_value.entry(write.value.clone()).or_default();
            let writes = if write.is_put { &mut of_value.puts } else { &mut of_value.additions };
            let lengths = if write.is_put { &mut self.put_lengths } else { &mut self.added_lengths };
            writes.push(index);
            if !write.value.is_empty() && !lengths.contains(&write.value.len()) {
                lengths.push(write.value.len());
            }
            self.has_puts |= write.is_put;
        }
        self.update_puts_visible_at();
    }

    fn update_puts_visible_at(&mut self) {
        for of_value in self.by_value.values_mut() {
            let mut latest = 0;
            of_value.puts_visible_at.clear();
            for put in &of_value.puts {
                latest = self.writes[*put].visible_at.max(latest);
                of_value.puts_visible_at.push(latest);
            }
        }
    }

    /// Makes each write visible from the first read that has returned it, if no other write has its value.
    fn note_first_reads(&mut self) {
        let mut reads = std::mem::take(&mut self.reads);
        reads.order_by_key(IndexedRead::end);
        for read in &reads {
            if read.is_ambiguous || matches!(read.seen, ReadValue::Taken(_)) {
                continue;
            }
            for value in read.bases.iter().chain(read.added.keys()).filter(|value| !value.is_empty()) {
                if let Some(write) = self.only_write(value).map(|index| &mut self.writes[index])
                    && write.span.call < read.end()
                {
                    write.visible_at = write.visible_at.min(read.end());
                }
            }
        }
        self.update_puts_visible_at();
        for read in &mut reads {
            read.base_visible_at = self.base_visible_at(read);
        }
        self.reads = reads;
    }

    fn only_write(&self, value: &str) -> Option<usize> {
        match (self.puts_of(value), self.additions_of(value)) {
            ([only], []) | ([], [only]) => Some(*only),
            _ => None,
        }
    }

    pub(super) fn puts_of(&self, value: &str) -> &[usize] {
        self.by_value.get(value).map_or(&[], |writes| &writes.puts)
    }

    fn additions_of(&self, value: &str) -> &[usize] {
        self.by_value.get(value).map_or(&[], |writes| &writes.additions)
    }

    /// Returns how often a value may have been written.
    pub(crate) fn write_count(&self, value: &str) -> usize {
        self.puts_of(value).len() + self.additions_of(value).len()
    }

    /// Finds the writes in the result of a read.
    pub(super) fn analyze_read(&self, operation: usize, span: OpSpan, seen: ReadValue) -> IndexedRead {
        let mut read = IndexedRead {
            operation,
            span,
            seen,
            is_explained: true,
            bases: Vec::new(),
            added: FxHashMap::default(),
            is_ambiguous: false,
            base_visible_at: None,
        };
        if let ReadValue::Value(text) = &read.seen {
            self.split(&text.clone(), &mut read);
        } else {
            for element in read.seen.values() {
                *read.added.entry(element.clone()).or_default() += 1;
                read.is_explained &= !self.additions_of(element).is_empty();
            }
        }
        read.base_visible_at = self.base_visible_at(&read);
        read
    }

    /// Splits a value, in all possible ways, into a put and the suffixes that were appended to it.
    fn split(&self, text: &str, read: &mut IndexedRead) {
        let end = read.end();
        let has_begun = |writes: &[usize]| writes.first().is_some_and(|at| self.writes[*at].span.call < end);
        let is_base = |length: &usize| text.get(..*length).is_some_and(|base| has_begun(self.puts_of(base)));
        let is_suffix = |part: &str| has_begun(self.additions_of(part));
        // The length 0 is that of the initial value.
        let base_lengths: Vec<_> = self.put_lengths.iter().copied().filter(is_base).chain([0]).collect();
        // Going forwards, find the offsets that a base and suffixes can reach.
        let mut is_reached = vec![false; text.len() + 1];
        for length in &base_lengths {
            is_reached[*length] = true;
        }
        let mut suffixes = Vec::new();
        for start in 0..text.len() {
            for part in self.added_lengths.iter().map(|length| start..start + length) {
                if is_reached[start] && text.get(part.clone()).is_some_and(is_suffix) {
                    is_reached[part.end] = true;
                    suffixes.push(part);
                }
            }
        }
        // Going backwards, keep the parts that lead to the end of the text.
        let mut leads_to_end = vec![false; text.len() + 1];
        leads_to_end[text.len()] = true;
        for part in suffixes.into_iter().rev() {
            if leads_to_end[part.end] {
                read.is_ambiguous |= leads_to_end[part.start];
                leads_to_end[part.start] = true;
                *read.added.entry(text[part].into()).or_default() += 1;
            }
        }
        let usable = base_lengths.into_iter().filter(|length| leads_to_end[*length]);
        read.bases = usable.map(|length| Text::from(&text[..length])).collect();
        read.is_ambiguous |= read.bases.len() > 1;
        read.is_explained = !read.bases.is_empty();
    }

    /// Returns the time by which the base of a read had certainly been put. A later write cannot be hidden by that put.
    fn base_visible_at(&self, read: &IndexedRead) -> Option<u64> {
        let puts_visible_at = |base: &Text| {
            let of_base = self.by_value.get(base)?;
            let begun = of_base.puts.partition_point(|put| self.writes[*put].span.call < read.end());
            of_base.puts_visible_at[..begun].last().copied()
        };
        let latest = read.bases.iter().filter_map(puts_visible_at).max()?;
        if read.is_ambiguous {
            return Some(latest);
        }
        // The base came before each suffix, so a suffix that was visible earlier gives a better bound. But one that was
        // visible before the base was even called has been applied again, at an unknown time.
        let base = read.bases.first().filter(|base| !base.is_empty());
        let called = base.and_then(|base| self.only_write(base)).map_or(0, |put| self.writes[put].span.call);
        let suffixes = read.added.keys().filter_map(|suffix| self.only_write(suffix));
        let bounds = suffixes.map(|write| self.writes[write].visible_at).filter(|at| *at >= called);
        Some(bounds.fold(latest, u64::min))
    }

    /// Returns whether a write would show in a read that came after it, since nothing can have replaced or removed it.
    fn would_show(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        let is_removed = self.has_unknown_removal
            || self.by_value.get(&write.value).is_some_and(|writes| writes.is_removed);
        let can_show = match read.seen {
            ReadValue::Value(_) => write.is_put || !write.value.is_empty(),
            ReadValue::List(_) | ReadValue::Set(_) => !self.has_puts,
            ReadValue::Count(_) | ReadValue::Taken(_) => false,
        };
        can_show && !is_removed && !write.span.has_failed && read.base_visible_at < Some(write.span.call)
    }

    /// Returns whether a read shows a state before a write that had begun.
    pub(crate) fn lacks(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        read.operation != write.operation
            && write.span.call <= read.end()
            && self.would_show(read, write)
            && !read.has(write)
    }

    /// Returns the writes that were visible before `time`, and that a read lacks.
    pub(super) fn missed<'a>(
        &'a self,
        read: &'a IndexedRead,
        time: u64,
    ) -> impl Iterator<Item = &'a IndexedWrite> {
        let first = self.writes.partition_point(|write| Some(write.span.call) <= read.base_visible_at);
        let begun = self.writes[first..].iter().take_while(move |write| write.span.call < time);
        let due = begun.filter(move |write| write.visible_at < time && self.would_show(read, write));
        // A value that was added `n` times must occur `n` times, except in a set.
        let mut expected = FxHashMap::<Text, usize>::default();
        due.filter(move |write| {
            let count = expected.entry(write.value.clone()).or_default();
            *count = if matches!(read.seen, ReadValue::Set(_)) { 1 } else { *count + 1 };
            write.is_put || read.occurrences(&write.value, write.is_put) < *count
        })
    }

    /// Returns whether a read has an element or a suffix more often than it was written.
    pub(super) fn has_duplicate(&self, read: &IndexedRead) -> bool {
        !read.is_ambiguous
            && read.added.iter().any(|(value, count)| (1..*count).contains(&self.write_count(value)))
    }
}
