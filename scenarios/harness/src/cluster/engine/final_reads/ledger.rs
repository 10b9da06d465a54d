//! Indexes a history's writes by key, and finds the writes that a read has certainly missed.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::CollectByInsert;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;

use super::access::{Access, Verb, accesses, canonical, is_refusal};
use super::balances;

/// The data type that is stored under each key of a history.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Data {
    Registers(WriteOrder),
    /// Sets or lists.
    Elements,
    Counters,
    Balances,
}

/// The condition under which a later write to a register must overwrite an earlier one, which
/// depends on the consistency level. Each variant includes the conditions listed before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteOrder {
    /// No order is guaranteed, so the system may keep either write.
    Unknown,
    /// The transaction that made the second write had read the value of the first.
    Observed,
    /// One client made both writes.
    Session,
    /// The first write had been acknowledged when the second began.
    RealTime,
}

/// A write to one key that either succeeded or has an unknown outcome.
pub(super) struct Change {
    /// The index in the history of the operation that made this change.
    pub(super) index: usize,
    pub(super) verb: Verb,
    value: String,
    /// The value that the same transaction read from the key before making this change.
    observed: Option<String>,
    /// Whether the change was acknowledged before the final phase. If so, every final read must
    /// reflect the change.
    pub(super) is_due: bool,
}

/// The writes of a history, grouped by key. It need not be rebuilt when reads are appended.
pub struct Ledger {
    pub(super) data: Data,
    changes: BTreeMap<Option<String>, Vec<Change>>,
}

impl Ledger {
    pub fn new(data: Data, history: &[Operation]) -> Ledger {
        let mut changes: BTreeMap<Option<String>, Vec<Change>> = BTreeMap::new();
        for (index, operation) in history.iter().enumerate() {
            if operation.has_failed() || is_refusal(operation) {
                continue;
            }
            let is_due = operation.answer().is_some() && !operation.is_final;
            let mut reads = BTreeMap::new();
            for Access { key, verb, value } in accesses(operation) {
                match verb {
                    Verb::Read => _ = reads.insert(key, value),
                    Verb::Lookup => {}
                    _ => {
                        let observed =
                            reads.get(&key).copied().filter(|_| verb == Verb::Write).map(canonical);
                        changes.entry(key).or_default().push(Change {
                            index,
                            verb,
                            value: canonical(value),
                            observed,
                            is_due,
                        });
                    }
                }
            }
        }
        Ledger { data, changes }
    }

    /// Returns whether the completed `read` is stale, that is, misses an acknowledged write.
    pub fn is_behind(&self, history: &[Operation], read: &Operation) -> bool {
        let mut reads = accesses(read).into_iter().filter(|access| access.verb == Verb::Read);
        reads.any(|access| !self.missed(history, &access).is_empty())
    }

    /// Returns the history indices of the acknowledged writes that a final read misses. A wrong
    /// counter or balance does not show which are missing, so all of that key's acknowledged writes
    /// are returned.
    pub(super) fn missed(&self, history: &[Operation], read: &Access<'_>) -> BTreeSet<usize> {
        let changes = self.changes.get(&read.key).map_or(&[][..], Vec::as_slice);
        let due = changes.iter().filter(|change| change.is_due);
        let missed = match self.data {
            Data::Registers(order) => overwrites(history, changes, read.value, order),
            Data::Elements => missing_elements(changes, read.value),
            Data::Counters if is_too_low(changes, read.value) == Some(true) => due.collect(),
            Data::Balances if balances::is_possible(history, changes, read) == Some(false) => due.collect(),
            Data::Counters | Data::Balances => Vec::new(),
        };
        missed.into_iter().map(|change| change.index).collect_by_insert()
    }
}

/// Returns the acknowledged writes that should have replaced the value that was read.
fn overwrites<'a>(
    history: &[Operation],
    changes: &'a [Change],
    seen: &Value,
    order: WriteOrder,
) -> Vec<&'a Change> {
    let seen = canonical(seen);
    // Find the writes that could have produced the value. An append to a string only has to match
    // the end of the value.
    let is_source =
        |change: &&Change| change.value == seen || change.verb == Verb::Add && seen.ends_with(&change.value);
    let sources = Vec::from_iter(changes.iter().filter(is_source));
    if sources.iter().any(|source| source.verb == Verb::Add) {
        return Vec::new();
    }
    let replaces = |change: &Change, source: &Change| {
        let [first, second] = [source, change].map(|change| &history[change.index]);
        let is_later = first.returned_at().is_some_and(|at| at < second.call);
        // Check whether the transaction behind `change` read what `source` wrote. Equal values
        // prove that only if the value was written once and is not the initial, empty one.
        let has_read = sources.len() == 1 && !seen.is_empty() && change.observed.as_ref() == Some(&seen);
        is_later
            && match order {
                WriteOrder::Unknown => false,
                WriteOrder::Observed => has_read,
                WriteOrder::Session => has_read || first.client == second.client,
                WriteOrder::RealTime => true,
            }
    };
    changes
        .iter()
        .filter(|change| change.is_due && sources.iter().rev().all(|source| replaces(change, source)))
        .collect()
}

/// Returns the acknowledged adds whose elements were not read, and that no client tried to remove.
fn missing_elements<'a>(changes: &'a [Change], seen: &Value) -> Vec<&'a Change> {
    let mut accounted: BTreeSet<String> =
        seen.items().unwrap_or_default().iter().map(canonical).collect_by_insert();
    accounted.extend(
        changes.iter().filter(|change| change.verb == Verb::Remove).map(|change| change.value.clone()),
    );
    changes.iter().filter(|change| change.is_due && !accounted.contains(&change.value)).collect()
}

/// Returns whether the counter value `seen` is lower than the acknowledged changes allow, even if
/// all uncertain decrements took effect. Returns `None` if a value is not a number.
fn is_too_low(changes: &[Change], seen: &Value) -> Option<bool> {
    let least = |change: &Change| {
        let amount = i128::from(change.value.parse::<i64>().ok()?);
        Some(if change.is_due { amount } else { amount.min(0) })
    };
    Some(canonical(seen).parse::<i128>().ok()? < changes.iter().map(least).sum::<Option<i128>>()?)
}
