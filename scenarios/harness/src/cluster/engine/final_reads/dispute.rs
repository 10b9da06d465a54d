//! Describes untyped operations to the search for a disputed value.

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads;

use super::access::{Verb, accesses, canonical, is_refusal};
use crate::dispute::entry::{Access, Effect, Entry, Seen, Text};
use crate::dispute::{Contradiction, Dispute};

impl Dispute {
    /// Examines a history of untyped operations.
    pub fn of_workload(history: &[&workloads::Operation], named: Contradiction) -> Dispute {
        let entries = Vec::from_iter(history.iter().map(|it| entry(it)));
        Dispute { has_transactions: history.iter().all(|it| it.f == "txn"), ..Dispute::new(&entries, named) }
    }
}

fn entry(operation: &workloads::Operation) -> Entry<'static> {
    let text = |value: &Value| Text::from(canonical(value));
    let seen = |value: &Value| match value.items() {
        Some(items) => Seen::Elements(items.iter().map(text).collect()),
        None => Seen::Value(text(value)),
    };
    let accesses = accesses(operation).into_iter().filter_map(|access| {
        let effect = match access.verb {
            Verb::Read => operation.answer().map(|_| Effect::Read(seen(access.value)))?,
            Verb::Write => Effect::Put(text(access.value)),
            // The value is either the new one, or a pair of the old and the new one.
            Verb::CompareAndSet => {
                Effect::Put(text(access.value.items().and_then(<[_]>::last).unwrap_or(access.value)))
            }
            Verb::Add => Effect::Add(text(access.value)),
            Verb::Remove if *access.value == Value::Nil => Effect::Put("".into()),
            Verb::Remove => Effect::Remove(text(access.value)),
            Verb::Lookup | Verb::Transfer | Verb::Other => return None,
        };
        Some(Access { key: access.key.map(Text::from), effect })
    });
    Entry {
        client: operation.client,
        call: operation.call,
        end: operation.returned_at(),
        has_failed: operation.has_failed() || is_refusal(operation),
        accesses: accesses.collect(),
    }
}
