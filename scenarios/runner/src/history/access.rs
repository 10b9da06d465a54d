//! Classifies operations by what they read and write, since each workload names them differently.

use std::collections::BTreeMap;

use stormglass_checker::Sort;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// Returns the whole value of its key.
    Read,
    /// Returns or consumes part of the state without storing data, like `contains` or `dequeue`.
    Lookup,
    Write,
    CompareAndSet,
    /// Adds an element or an amount.
    Add,
    /// Deletes a key, or removes an element.
    Remove,
    Transfer,
    /// Any other operation, which may both observe and change the state.
    Other,
}

impl Verb {
    pub(crate) fn of(name: &str) -> Verb {
        match name {
            "r" | "read" | "get" => Verb::Read,
            "contains" | "scan" | "poll" | "assign" | "dequeue" | "pop" | "drain" => Verb::Lookup,
            "w" | "write" | "put" | "set" => Verb::Write,
            "cas" => Verb::CompareAndSet,
            "add" | "append" | "inc" | "broadcast" | "enqueue" | "push" | "deposit" | "send" => Verb::Add,
            "delete" | "remove" => Verb::Remove,
            "transfer" => Verb::Transfer,
            _ => Verb::Other,
        }
    }
}

/// An operation on one key, or one step of a transaction.
pub(crate) struct KeyAccess<'a> {
    pub(crate) key: Option<String>,
    pub(crate) verb: Verb,
    /// The argument, or the result of a read.
    pub(crate) value: &'a Value,
}

/// Returns the steps of a transaction, or else the only access of an operation.
///
/// The key of a step is JSON, so a text keeps its quotes, which the messages about transactions show. No history mixes
/// such keys with the `canonical` ones of other operations.
pub(crate) fn accesses(operation: &Operation) -> Vec<KeyAccess<'_>> {
    fn step(step: &Value) -> Option<KeyAccess<'_>> {
        let [verb, key, rest @ ..] = step.items()? else { return None };
        Some(KeyAccess {
            key: Some(key.to_json()),
            verb: Verb::of(verb.name()?),
            value: rest.first().unwrap_or(&Value::Nil),
        })
    }
    if operation.f == "txn" {
        let steps = operation.answer().and_then(Value::items).or(operation.value.items());
        return steps.unwrap_or_default().iter().filter_map(step).collect();
    }
    let verb = Verb::of(&operation.f);
    let value = match operation.answer() {
        Some(answer) if verb == Verb::Read => answer,
        _ => &operation.value,
    };
    vec![KeyAccess { key: operation.key.as_ref().map(canonical), verb, value }]
}

/// Converts a value to a string for loose comparison: 4 and "4" give the same string.
pub(crate) fn canonical(value: &Value) -> String {
    match value {
        Value::List(_) | Value::Set(_) | Value::Map(_) => value.to_json(),
        _ => value.text().unwrap_or_default(),
    }
}

/// Returns whether the reply says that the operation changed nothing, as for a transfer from an empty account.
pub(crate) fn is_refusal(operation: &Operation) -> bool {
    let Some(answer) = operation.answer() else { return false };
    let is_conditional = matches!(Verb::of(&operation.f), Verb::CompareAndSet | Verb::Transfer);
    let is_wrong_version = matches!(answer.get("result").and_then(Value::name), Some("version" | "no-key"));
    answer.get("ok") == Some(&Value::Bool(false))
        || is_conditional && *answer == Value::Bool(false)
        || is_wrong_version
}

/// Returns whether the reply reveals something about the stored data, unlike a plain acknowledgement.
pub fn observes(operation: &Operation) -> bool {
    accesses(operation).iter().any(|access| access.observes(operation))
}

/// Returns whether the operation may store or delete data.
pub fn changes(operation: &Operation) -> bool {
    let is_write = |verb| !matches!(verb, Verb::Read | Verb::Lookup);
    // This is asked several times for each operation, and only a transaction needs the list of its accesses.
    if operation.f == "txn" {
        accesses(operation).iter().any(|it| is_write(it.verb))
    } else {
        is_write(Verb::of(&operation.f))
    }
}

impl KeyAccess<'_> {
    fn observes(&self, operation: &Operation) -> bool {
        if matches!(self.verb, Verb::Read | Verb::Lookup | Verb::CompareAndSet | Verb::Other) {
            return true;
        }
        // The reply to a write may have data too, such as the old value. That of a transaction belongs to its reads,
        // and the offset of a new message says nothing about the earlier ones.
        let has_data =
            |answer: &Value| !matches!(answer, Value::Nil | Value::Bool(true)) && *answer != operation.value;
        let is_send = operation.f == "send" && self.key.is_some();
        operation.f != "txn" && !is_send && operation.answer().is_some_and(has_data)
    }
}

/// Counts how many writes were later read back. Losing a write that is never read goes unnoticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCoverage {
    pub acknowledged: u64,
    /// The number of acknowledged writes whose key was never read afterwards.
    pub unread: u64,
}

impl ReadCoverage {
    pub fn of(history: &[Operation]) -> Self {
        Self::counting(history, false)
    }

    /// With `replies_count`, a write whose reply contains data, such as a dequeue, needs no later read.
    pub(crate) fn counting(history: &[Operation], replies_count: bool) -> Self {
        let mut answered: Vec<_> = history.iter().filter(|op| op.answer().is_some()).collect();
        answered.order_by_key(|op| op.returned_at());
        let mut acknowledged = 0;
        let mut unread: BTreeMap<Option<String>, u64> = BTreeMap::new();
        for operation in answered {
            let accesses = accesses(operation);
            // A keyless operation may touch any key, so any read covers such a write, and such a read covers all.
            for read in accesses.iter().filter(|access| access.observes(operation)) {
                unread.remove(&None);
                unread.remove(&read.key);
                if read.key.is_none() {
                    unread.clear();
                }
            }
            if is_refusal(operation) {
                continue;
            }
            let is_write = |verb| !matches!(verb, Verb::Read | Verb::Lookup | Verb::Other);
            for write in accesses.into_iter().filter(|access| is_write(access.verb)) {
                acknowledged += 1;
                let is_read = replies_count && write.observes(operation);
                *unread.entry(write.key).or_default() += u64::from(!is_read);
            }
        }
        Self { acknowledged, unread: unread.values().sum() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_with_data_can_count_as_a_read() {
        let write = |answer| [Operation::new(0, "write", Value::Nil, 0).ok(1, answer)];
        let unread =
            [Value::Nil, Value::Int(1)].map(|answer| ReadCoverage::counting(&write(answer), true).unread);
        assert_eq!(unread, [1, 0]);
    }
}
