//! What a report needs to know about a violated history: the operations that contradict each other, and the value that
//! they disagree about. Nothing here affects a verdict.

mod patterns;
#[cfg(test)]
mod tests;
mod value;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_checker::workloads::Operation;

pub(crate) use self::patterns::patterns;
pub(crate) use self::value::{DisputedValue, ReadEvidence};
pub use super::Contradiction;
use super::entry::{IndexedOp, OpSpan};

/// The operations and the value that explain a violation. The trace stores them in its line `order`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Dispute {
    #[serde(flatten)]
    pub(crate) named: Contradiction,
    /// Where the operations are in the trace. If this is empty, the trace has exactly the operations of the history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) stamps: Vec<TraceTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) disputed: Option<DisputedValue>,
    /// The acknowledged writes that the last read of their key lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) missing: Vec<usize>,
    /// Whether the run's first failure is something other than this violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_secondary: bool,
    /// Whether the run has searched its messages and files for the disputed value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_searched: bool,
    /// Whether the check calls the operations `T0`, `T1` and so on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_transactions: bool,
}

/// The time by which an operation is found in the trace: that of its end, if it has one, because a call may be
/// backdated.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct TraceTime {
    pub(crate) operation: usize,
    pub(crate) client: Option<u64>,
    pub(crate) at: u64,
    pub(crate) is_end: bool,
}

impl Dispute {
    /// Examines a history of untyped operations.
    pub(crate) fn of_workload(history: &[Operation], named: Contradiction) -> Dispute {
        let entries: Vec<_> = history.iter().map(IndexedOp::of).collect();
        let has_transactions = history.iter().all(|op| op.f == "txn");
        Dispute { has_transactions, ..Dispute::new(&entries, named) }
    }

    /// Creates a dispute among `transactions`, which are indices into `calls`, the call times of all transactions.
    pub fn of_transactions(calls: &[u64], transactions: Vec<usize>) -> Dispute {
        let stamp = |&operation: &usize| {
            Some(TraceTime { operation, client: None, at: *calls.get(operation)?, is_end: false })
        };
        let stamps = transactions.iter().filter_map(stamp).collect();
        Dispute {
            stamps,
            has_transactions: true,
            named: Contradiction::among(transactions),
            ..Dispute::default()
        }
    }

    pub(crate) fn new(history: &[IndexedOp], mut named: Contradiction) -> Dispute {
        named.operations.retain(|index| *index < history.len());
        let latest = named.operations.iter().copied().max_by_key(|index| history[*index].span.end);
        // If the checker blames no single operation, take the cited one that ended last.
        named.culprit = named.culprit.or(latest);
        let keys = value::TraceableKeys::of(history);
        let (disputed, missing) = (keys.disputed(&named), keys.missing_writes());
        let of_value = disputed
            .iter()
            .flat_map(|value| value.reads.iter().map(|read| &read.operation).chain(&value.write));
        let mut stamps = BTreeMap::new();
        for &operation in named.operations.iter().chain(&named.order).chain(&missing).chain(of_value) {
            let Some(OpSpan { client, call, end, .. }) = history.get(operation).map(|entry| &entry.span)
            else {
                continue;
            };
            let at = end.unwrap_or(*call);
            let stamp = TraceTime { operation, client: Some(*client), at, is_end: end.is_some() };
            stamps.insert(operation, stamp);
        }
        Dispute { named, stamps: stamps.into_values().collect(), disputed, missing, ..Dispute::default() }
    }

    /// Returns the disputed value, if it can be recognised in network and disk bytes.
    pub(crate) fn searchable_value(&self) -> Option<String> {
        self.disputed.as_ref().filter(|value| value.is_distinctive).map(|value| value.value.clone())
    }
}
