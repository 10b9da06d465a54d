//! What a report needs to know about a violated history: the operations that contradict each other, and the value that
//! they disagree about.

#[cfg(test)]
mod tests;
mod value;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stormglass_checker::CollectByInsert;
use stormglass_checker::workloads::Operation;

pub use self::value::{DisputedValue, ReadEvidence};
pub use super::Contradiction;
use super::entry::{IndexedOp, OpSpan};
use super::index::HistoryIndex;
pub(crate) use super::patterns::patterns;

/// The operations and the value that explain a violation. Operations are given as indices into the history.
///
/// A run appends it to its trace, as the JSON event `order`, from which the HTML report reads it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Dispute {
    /// The operations that the checker names as its evidence.
    #[serde(flatten)]
    pub named: Contradiction,
    /// The times by which a report finds the operations in the trace. If this is empty, their indices suffice, because
    /// the trace has exactly the operations of the history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stamps: Vec<OpStamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disputed: Option<DisputedValue>,
    /// The acknowledged writes that the last read of their key lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<usize>,
    /// Whether the run's first failure is something other than this violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_secondary: bool,
    /// Whether the run has searched its messages and files for the disputed value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_searched: bool,
    /// Whether the check calls the operations `T0`, `T1` and so on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_transactions: bool,
}

/// The timestamp of an operation. It is that of the reply if there is one, because a front end that hears of a call
/// late gives it an earlier time in the history than it has in the trace.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct OpStamp {
    pub operation: usize,
    pub client: Option<u64>,
    /// Virtual nanoseconds.
    pub at: u64,
    pub is_end: bool,
}

impl Dispute {
    /// Like [`new`](Self::new), for a history of untyped operations.
    pub(crate) fn of_workload(history: &[Operation], contradiction: Contradiction) -> Dispute {
        let entries: Vec<_> = history.iter().map(IndexedOp::of).collect();
        let has_transactions = history.iter().all(|op| op.f == "txn");
        Dispute { has_transactions, ..Dispute::new(&entries, contradiction) }
    }

    /// Creates a dispute among `transactions`, which are indices into `calls`, the call times of all transactions.
    pub fn of_transactions(calls: &[u64], transactions: Vec<usize>) -> Dispute {
        let stamp = |&operation: &usize| {
            Some(OpStamp { operation, client: None, at: *calls.get(operation)?, is_end: false })
        };
        let stamps = transactions.iter().filter_map(stamp).collect();
        let named = Contradiction::among(transactions);
        Dispute { named, stamps, has_transactions: true, ..Dispute::default() }
    }

    /// Adds the disputed value, the missing writes and the timestamps of their operations to the checker's evidence.
    pub(crate) fn new(history: &[IndexedOp], mut named: Contradiction) -> Dispute {
        named.operations.retain(|index| *index < history.len());
        // If the checker blames no single operation, take the one that ended last.
        let latest = named.operations.iter().copied().max_by_key(|index| history[*index].span.end);
        named.culprit = named.culprit.or(latest);
        let index = HistoryIndex::without_counters(history);
        let disputed = index.disputed_value(&named);
        let missing = index.missing_writes();
        let mut shown: BTreeSet<usize> =
            named.operations.iter().chain(&named.order).chain(&missing).collect_by_insert();
        if let Some(value) = &disputed {
            shown.extend(value.reads.iter().map(|read| read.operation).chain(value.write));
        }
        let stamp = |operation: usize| {
            let OpSpan { client, call, end, .. } = history.get(operation)?.span;
            let at = end.unwrap_or(call);
            Some(OpStamp { operation, client: Some(client), at, is_end: end.is_some() })
        };
        let stamps = shown.into_iter().filter_map(stamp).collect();
        Dispute { named, stamps, disputed, missing, ..Dispute::default() }
    }

    /// Returns the disputed value, if it can be recognised in network and disk bytes.
    pub(crate) fn searchable_value(&self) -> Option<String> {
        self.disputed.as_ref().filter(|value| value.is_distinctive).map(|value| value.value.clone())
    }
}
