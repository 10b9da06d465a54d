//! Names what is wrong with a history that is not linearizable.
//!
//! The checker stops at its first counterexample, which may be a mild one. This module looks at
//! every read, so that a stale read does not hide lost data. It never decides a verdict.

use std::collections::BTreeMap;

use stormglass_checker::Sort;

use super::entry::{IndexedOp, ReadValue};
use super::index::{HistoryIndex, IndexedRead, IndexedWrite, KeyHistory, NEVER};
use crate::outcome::{Failure, FailureSignature, HistorySymptom};

/// For each symptom, the index of a read that shows it.
type SymptomReads = BTreeMap<HistorySymptom, usize>;

/// Splits the failure of a history that is not linearizable into one for each symptom. The final reads are the last
/// ones of each client that begin at `final_from` or later. If the model does not say what its operations read, the
/// failure stays as it is.
pub(crate) fn split(mut failure: Failure, history: &[IndexedOp], final_from: Option<u64>) -> Vec<Failure> {
    let mut keys = HistoryIndex::new(history).keys;
    // Skip the keys that were never read, or that have an operation whose effect is not understood.
    keys.retain(|_, key| key.opaque.is_empty() && !key.reads.is_empty());
    if keys.is_empty() {
        return vec![failure];
    }
    let mut examples = SymptomReads::new();
    keys.values().for_each(|key| examine(key, final_from.unwrap_or(NEVER), &mut examples));
    // The counterexample shows only one of several symptoms.
    for (symptom, read) in examples.iter().filter(|_| examples.len() > 1) {
        let read = &history[*read].description;
        failure.violation.witness += &format!("\n{}, for example in: {read:.120}", symptom.sentence());
    }
    // `Misordered` is a failure only if no other symptom is, because users' files of known failures list only the
    // others.
    let mut symptoms = Vec::from_iter(examples.into_keys().filter(|it| *it != HistorySymptom::Misordered));
    if symptoms.is_empty() {
        symptoms.push(HistorySymptom::Misordered);
    }
    symptoms
        .into_iter()
        .map(|symptom| failure.clone().refined(FailureSignature::History { symptom }))
        .collect()
}

/// Adds the wrong reads of one key to `examples`.
fn examine(key: &KeyHistory, final_from: u64, examples: &mut SymptomReads) {
    let acknowledged = CounterTotals::new(key, |write| write.visible_at, |amount| amount.max(0));
    let increments = CounterTotals::new(key, |write| write.span.call, |amount| amount.max(0));
    let decrements = CounterTotals::new(key, |write| write.span.call, |amount| amount.min(0));
    let is_written = |read: &IndexedRead| match read.seen {
        ReadValue::Count(count) => i128::from(count) <= increments.before(read.end()),
        _ => read.is_written,
    };
    // Whether a read lacks a write that was visible before `time`. `counts` filters the writes, except of a counter.
    let misses = |read: &IndexedRead, time, counts: fn(&IndexedWrite) -> bool| match read.seen {
        ReadValue::Count(count) => {
            i128::from(count) < acknowledged.before(time) + decrements.before(read.end())
        }
        _ => key.missed(read, time).any(counts),
    };
    let mut finals = Vec::<&IndexedRead>::new();
    for read in key.reads.iter().filter(|read| read.span.call >= final_from) {
        finals.retain(|earlier| earlier.span.client != read.span.client);
        finals.push(read);
    }
    let is_lost =
        !finals.is_empty() && finals.iter().all(|it| is_written(it) && misses(it, final_from, |_| true));
    // A write is undone, rather than lost, if it was read but never acknowledged.
    let loss = match finals.iter().all(|read| misses(read, final_from, |write| write.span.is_acknowledged)) {
        true => HistorySymptom::Lost,
        false => HistorySymptom::Undone,
    };
    for read in &key.reads {
        let symptom = match is_written(read) {
            false => HistorySymptom::NeverWritten,
            true if !misses(read, read.span.call, |_| true) => match key.has_duplicate(read) {
                true => HistorySymptom::Misordered,
                false => continue,
            },
            true if !is_lost => HistorySymptom::Stale,
            true if read.span.call >= final_from => loss,
            // The loss explains the earlier reads of its key.
            true => continue,
        };
        examples.entry(symptom).or_insert(read.operation);
    }
}

/// The running total of the amounts that were added to a counter.
struct CounterTotals {
    times: Vec<u64>,
    /// The total before each of the `times`, and after the last.
    sums: Vec<i128>,
}

impl CounterTotals {
    fn new(key: &KeyHistory, time: fn(&IndexedWrite) -> u64, term: fn(i64) -> i64) -> Self {
        let mut writes = Vec::from_iter(key.writes.iter().filter(|write| !write.is_put));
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
