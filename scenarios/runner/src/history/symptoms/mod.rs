//! Names what is wrong with a history that is not linearizable.
//!
//! The checker stops at its first counterexample, which may be a mild one. This module looks at
//! every read, so that a stale read does not hide lost data. It never decides a verdict.

use std::collections::BTreeMap;

use stormglass_checker::Sort;

use super::ServerDisks;
use super::entry::{IndexedOp, ReadValue};
use super::index::{HistoryIndex, IndexedRead, IndexedWrite, KeyHistory, NEVER};
use crate::outcome::HistorySymptom::{self, Lost, Misordered, NeverWritten, Stale, Undone};
use crate::outcome::{Failure, FailureSignature, WriteFate};

/// The number of wrong reads of one symptom whose writes are sought on the disks.
const MAX_SOUGHT: usize = 20;

/// For each symptom, the reads that show it.
type SymptomReads<'a> = BTreeMap<HistorySymptom, Vec<WrongRead<'a>>>;

struct WrongRead<'a> {
    operation: usize,
    key: Option<&'a str>,
    /// The first write that the read should have seen, among those made since the disks began logging. It is `None` for
    /// a counter, whose value does not show which increment is missing.
    missed: Option<&'a IndexedWrite>,
}

/// Returns what became of the writes that these reads lack. A revived deletion is a case of `Written`, so it names the
/// cause only if no other write is missing.
fn common_fate(reads: &[WrongRead<'_>], disks: &ServerDisks) -> Option<WriteFate> {
    let fates = reads.iter().take(MAX_SOUGHT).filter_map(|read| disks.fate(read.key, read.missed?));
    fates.min_by_key(|fate| *fate as u8)
}

/// Splits the failure of a history that is not linearizable into one for each symptom. The *final reads* are the last
/// ones of each client that begin at the time `final_from` or later. If the model does not say what its operations
/// read, the failure stays as it is.
pub(crate) fn split(
    mut failure: Failure,
    history: &[IndexedOp],
    final_from: Option<u64>,
    disks: &ServerDisks,
) -> Vec<Failure> {
    let mut keys = HistoryIndex::new(history).keys;
    // Skip the keys that were never read, or that have an operation whose effect is not understood.
    keys.retain(|_, key| key.opaque.is_empty() && !key.reads.is_empty());
    if keys.is_empty() {
        return vec![failure];
    }
    let mut examples = SymptomReads::new();
    for (name, key) in &keys {
        examine(name.as_deref(), key, final_from.unwrap_or(NEVER), disks.since, &mut examples);
    }
    // The checker's counterexample shows only one of several symptoms.
    if examples.len() > 1 {
        for (symptom, reads) in &examples {
            let read = &history[reads[0].operation].description;
            failure.violation.witness += &format!("\n{}, for example in: {read:.120}", symptom.sentence());
        }
    }
    // `Misordered` is a failure only if it is the only symptom, because users' known failures list only the others.
    let mut causes = Vec::<(HistorySymptom, Option<WriteFate>)>::new();
    for (symptom, reads) in examples.iter().filter(|(symptom, _)| **symptom != Misordered) {
        let fate = common_fate(reads, disks);
        // A dropped write is lost, even if a later one has replaced it before the final reads.
        let symptom = if *symptom == Stale && fate == Some(WriteFate::Dropped) { Lost } else { *symptom };
        let kind = |fate| if fate == Some(WriteFate::Revived) { Some(WriteFate::Written) } else { fate };
        // Milder symptoms are effects of the same cause, unless their writes have had another fate.
        if causes.iter().all(|(_, graver)| graver.is_none() || fate.is_some() && kind(*graver) != kind(fate))
        {
            causes.push((symptom, fate));
        }
    }
    if causes.is_empty() {
        causes.push((Misordered, None));
    }
    failure.split(causes.into_iter().map(|(symptom, fate)| FailureSignature::History { symptom, fate }))
}

/// Adds the wrong reads of one key to `examples`. The final reads tell a lost write from a stale read.
fn examine<'a>(
    name: Option<&'a str>,
    key: &'a KeyHistory,
    final_from: u64,
    logged_from: u64,
    examples: &mut SymptomReads<'a>,
) {
    // A counter does not show single writes, so it is compared with the least and the most that it can be.
    let visible_increments = CounterTotals::new(key, |write| write.visible_at, |amount| amount.max(0));
    let called_increments = CounterTotals::new(key, |write| write.span.call, |amount| amount.max(0));
    let called_decrements = CounterTotals::new(key, |write| write.span.call, |amount| amount.min(0));
    let is_explained = |read: &IndexedRead| match read.seen {
        ReadValue::Count(count) => i128::from(count) <= called_increments.before(read.end()),
        _ => read.is_explained,
    };
    // Whether a read lacks a write that was visible before `time`, and that passes `filter`.
    let misses_such = |read: &IndexedRead, time, filter: fn(&IndexedWrite) -> bool| match read.seen {
        ReadValue::Count(count) => {
            i128::from(count) < visible_increments.before(time) + called_decrements.before(read.end())
        }
        _ => key.missed(read, time).any(filter),
    };
    let misses_any = |read: &IndexedRead, time| misses_such(read, time, |_| true);
    let mut finals = Vec::<&IndexedRead>::new();
    for read in key.reads.iter().filter(|read| read.span.call >= final_from) {
        finals.retain(|earlier| earlier.span.client != read.span.client);
        finals.push(read);
    }
    let is_lost =
        !finals.is_empty() && finals.iter().all(|read| is_explained(read) && misses_any(read, final_from));
    let was_acknowledged =
        finals.iter().all(|read| misses_such(read, final_from, |write| write.span.is_acknowledged));
    for read in &key.reads {
        let is_behind = misses_any(read, read.span.call);
        let symptom = if !is_explained(read) {
            NeverWritten
        } else if !is_behind && key.has_duplicate(read) {
            Misordered
        } else if is_behind && !is_lost {
            Stale
        } else if is_behind && read.span.call >= final_from {
            // A write is only undone if it was read, but never acknowledged.
            if was_acknowledged { Lost } else { Undone }
        } else {
            // The read is right, or the loss explains it.
            continue;
        };
        let has_writes =
            matches!(symptom, Lost | Undone | Stale) && !matches!(read.seen, ReadValue::Count(_));
        let missed = if has_writes {
            key.missed(read, read.span.call).take(MAX_SOUGHT).find(|it| it.span.call >= logged_from)
        } else {
            None
        };
        examples.entry(symptom).or_default().push(WrongRead { operation: read.operation, key: name, missed });
    }
}

/// The running total of the amounts that were added to a counter.
struct CounterTotals {
    times: Vec<u64>,
    /// The total before each of the `times`, and after the last.
    sums: Vec<i128>,
}

impl CounterTotals {
    /// Sums up the `term` of each amount, which counts from the `time` of its write on.
    fn new(key: &KeyHistory, time: fn(&IndexedWrite) -> u64, term: fn(i64) -> i64) -> Self {
        let mut writes: Vec<_> = key.writes.iter().filter(|write| !write.is_put).collect();
        writes.order_by_key(|write| time(write));
        let mut sums = vec![0];
        for (index, write) in writes.iter().enumerate() {
            sums.push(sums[index] + i128::from(write.value.parse().map_or(0, term)));
        }
        Self { times: writes.into_iter().map(time).collect(), sums }
    }

    fn before(&self, time: u64) -> i128 {
        self.sums[self.times.partition_point(|at| *at < time)]
    }
}

#[cfg(test)]
mod tests;
