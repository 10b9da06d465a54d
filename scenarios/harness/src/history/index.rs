//! Finds, for each key, which writes a read contains and which it misses.
//!
//! A write is a *put*, which replaces the value, or an *addition* of an element, a suffix or an amount. A value that
//! was read consists of a *base*, which was put or is the empty initial value, and the additions since.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use stormglass_checker::Sort;
use stormglass_checker::models::Text;

use super::entry::{IndexedOp, KeyEffect, OpSpan, ReadValue, ValueEffect};

/// A time after all others.
pub(crate) const NEVER: u64 = u64::MAX;

#[derive(Default)]
pub(crate) struct HistoryIndex {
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
    sources: FxHashMap<Text, ValueWrites>,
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
    /// The time at which the write became known to have taken effect, by its acknowledgement or by a read.
    pub(crate) visible_at: u64,
    /// The value that its transaction had read from the key.
    pub(super) observed: Option<Text>,
}

pub(crate) struct IndexedRead {
    pub(crate) operation: usize,
    pub(crate) span: OpSpan,
    pub(crate) seen: ReadValue,
    /// Whether writes explain all that it has returned.
    pub(crate) is_written: bool,
    /// The possible bases of the value. There are several if it can be split into writes in several ways.
    bases: Vec<Text>,
    /// How often it has each element or suffix, at most.
    added: FxHashMap<Text, usize>,
    /// Whether the value can be split into writes in more than one way.
    is_ambiguous: bool,
    /// The time by which the put of its base had taken effect, or `None` if the base is the initial value.
    based_at: Option<u64>,
}

impl HistoryIndex {
    pub(crate) fn new(history: &[IndexedOp]) -> Self {
        let mut index = Self::of_writes(history);
        for (operation, entry) in history.iter().enumerate() {
            for KeyEffect { key, effect } in &entry.effects {
                if let (ValueEffect::Read(seen), Some(key)) = (effect, index.keys.get_mut(key)) {
                    key.reads.push(key.read(operation, entry.span, seen.clone()));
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
                        visible_at: span.end.filter(|_| span.is_acknowledged).unwrap_or(NEVER),
                        observed: latest_read(&effects[..nth], name),
                    }),
                    ValueEffect::Read(_) => {}
                    _ if span.has_failed => {}
                    ValueEffect::Remove(Some(element)) => {
                        key.sources.entry(element.clone()).or_default().is_removed = true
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
    effects.iter().rev().find_map(|it| match &it.effect {
        ValueEffect::Read(ReadValue::Value(value)) if it.key == *key => Some(value.clone()),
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
            ReadValue::Value(text) if !self.is_written && !is_put => text.matches(value).count(),
            ReadValue::Value(text) if is_put => {
                usize::from(text == value || self.bases.iter().any(|it| it == value))
            }
            _ => self.added.get(value).copied().unwrap_or(0),
        }
    }

    pub(crate) fn has(&self, write: &IndexedWrite) -> bool {
        self.occurrences(&write.value, write.is_put) > 0
    }
}

impl KeyHistory {
    fn index_writes(&mut self) {
        self.writes.order_by_key(|write| write.span.call);
        for (index, write) in self.writes.iter().enumerate().filter(|(_, it)| !it.span.has_failed) {
            let sources = self.sources.entry(write.value.clone()).or_default();
            let (writes, lengths) = match write.is_put {
                true => (&mut sources.puts, &mut self.put_lengths),
                false => (&mut sources.additions, &mut self.added_lengths),
            };
            writes.push(index);
            if !write.value.is_empty() && !lengths.contains(&write.value.len()) {
                lengths.push(write.value.len());
            }
            self.has_puts |= write.is_put;
        }
        self.accumulate_visibility();
    }

    fn accumulate_visibility(&mut self) {
        for sources in self.sources.values_mut() {
            let mut latest = 0;
            sources.puts_visible_at.clear();
            for put in &sources.puts {
                latest = self.writes[*put].visible_at.max(latest);
                sources.puts_visible_at.push(latest);
            }
        }
    }

    /// Makes each write visible from the first read that has returned it, if no other write has its value.
    fn note_first_reads(&mut self) {
        let mut reads = std::mem::take(&mut self.reads);
        reads.order_by_key(IndexedRead::end);
        for read in reads.iter().filter(|it| !it.is_ambiguous && !matches!(it.seen, ReadValue::Taken(_))) {
            for value in read.bases.iter().chain(read.added.keys()).filter(|it| !it.is_empty()) {
                if let Some(write) = self.only_write(value).map(|index| &mut self.writes[index])
                    && write.span.call < read.end()
                {
                    write.visible_at = write.visible_at.min(read.end());
                }
            }
        }
        self.accumulate_visibility();
        reads.iter_mut().for_each(|read| read.based_at = self.based_at(read));
        self.reads = reads;
    }

    fn only_write(&self, value: &str) -> Option<usize> {
        match (self.writes_of(value, true), self.writes_of(value, false)) {
            ([only], []) | ([], [only]) => Some(*only),
            _ => None,
        }
    }

    /// Returns the indices of the puts, or else the additions, that may have written a value.
    pub(super) fn writes_of(&self, value: &str, are_puts: bool) -> &[usize] {
        self.sources.get(value).map_or(&[], |it| if are_puts { &it.puts } else { &it.additions })
    }

    /// Returns how often a value may have been written.
    pub(crate) fn possible_writes(&self, value: &str) -> usize {
        self.writes_of(value, true).len() + self.writes_of(value, false).len()
    }

    /// Finds the writes in the result of a read.
    pub(super) fn read(&self, operation: usize, span: OpSpan, seen: ReadValue) -> IndexedRead {
        let mut read = IndexedRead {
            operation,
            span,
            seen,
            is_written: true,
            bases: Vec::new(),
            added: FxHashMap::default(),
            is_ambiguous: false,
            based_at: None,
        };
        if let ReadValue::Value(text) = &read.seen {
            self.split(&text.clone(), &mut read);
        } else {
            for element in read.seen.values() {
                *read.added.entry(element.clone()).or_default() += 1;
                read.is_written &= !self.writes_of(element, false).is_empty();
            }
        }
        read.based_at = self.based_at(&read);
        read
    }

    /// Splits a value, in all possible ways, into a put and the suffixes that were appended to it.
    fn split(&self, text: &str, read: &mut IndexedRead) {
        let end = read.end();
        let is_written = |part: Option<&str>, is_put| {
            part.and_then(|it| self.writes_of(it, is_put).first())
                .is_some_and(|it| self.writes[*it].span.call < end)
        };
        let puts = self.put_lengths.iter().copied().filter(|length| is_written(text.get(..*length), true));
        let base_lengths = Vec::from_iter(puts.chain([0]));
        // First find the offsets that a base and suffixes can reach, then keep the parts that lead to the end.
        let mut is_reached = vec![false; text.len() + 1];
        base_lengths.iter().for_each(|length| is_reached[*length] = true);
        let mut suffixes = Vec::new();
        for start in 0..text.len() {
            for part in self.added_lengths.iter().map(|length| start..start + length) {
                if is_reached[start] && is_written(text.get(part.clone()), false) {
                    is_reached[part.end] = true;
                    suffixes.push(part);
                }
            }
        }
        let mut leads_to_end = vec![false; text.len() + 1];
        leads_to_end[text.len()] = true;
        for part in suffixes.into_iter().rev() {
            if leads_to_end[part.end] {
                read.is_ambiguous |= std::mem::replace(&mut leads_to_end[part.start], true);
                *read.added.entry(text[part].into()).or_default() += 1;
            }
        }
        read.bases.extend(
            base_lengths.into_iter().filter(|it| leads_to_end[*it]).map(|it| Text::from(&text[..it])),
        );
        read.is_ambiguous |= read.bases.len() > 1;
        read.is_written = !read.bases.is_empty();
    }

    fn based_at(&self, read: &IndexedRead) -> Option<u64> {
        let of_base = |base: &Text| {
            let sources = self.sources.get(base)?;
            let begun = sources.puts.partition_point(|put| self.writes[*put].span.call < read.end());
            sources.puts_visible_at[..begun].last().copied()
        };
        let latest = read.bases.iter().filter_map(of_base).max()?;
        // The base came before each suffix.
        let suffixes = read.added.keys().filter(|_| !read.is_ambiguous).filter_map(|it| self.only_write(it));
        // A suffix that was visible before its base was called has been applied again, at an unknown time.
        let base = read.bases.first().filter(|it| !it.is_empty()).and_then(|it| self.only_write(it));
        let called = base.map_or(0, |it| self.writes[it].span.call);
        Some(suffixes.map(|it| self.writes[it].visible_at).filter(|at| *at >= called).fold(latest, u64::min))
    }

    /// Returns whether a write would show in a read that came after it, since nothing can have replaced or removed it.
    fn would_show(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        let is_removed =
            self.has_unknown_removal || self.sources.get(&write.value).is_some_and(|it| it.is_removed);
        let can_show = match read.seen {
            ReadValue::Value(_) => write.is_put || !write.value.is_empty(),
            ReadValue::List(_) | ReadValue::Set(_) => !self.has_puts,
            ReadValue::Count(_) | ReadValue::Taken(_) => false,
        };
        can_show && !is_removed && !write.span.has_failed && read.based_at < Some(write.span.call)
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
        let first = self.writes.partition_point(|write| Some(write.span.call) <= read.based_at);
        let begun = self.writes[first..].iter().take_while(move |write| write.span.call < time);
        // A value that was added `n` times must occur `n` times, except in a set.
        let mut due = FxHashMap::<Text, usize>::default();
        begun.filter(move |write| write.visible_at < time && self.would_show(read, write)).filter(
            move |write| {
                let count = due.entry(write.value.clone()).or_default();
                *count = if matches!(read.seen, ReadValue::Set(_)) { 1 } else { *count + 1 };
                write.is_put || read.occurrences(&write.value, false) < *count
            },
        )
    }

    /// Returns whether a read has an element or a suffix more often than it was written.
    pub(super) fn has_duplicate(&self, read: &IndexedRead) -> bool {
        !read.is_ambiguous
            && read.added.iter().any(|(value, count)| (1..*count).contains(&self.possible_writes(value)))
    }
}
