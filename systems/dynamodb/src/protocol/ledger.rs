//! The ledger: all transactions, with the decision on each.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Begin, Outcome, Transaction, WriteId};

/// The transactions by their tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    transactions: BTreeMap<WriteId, Transaction>,
    /// The complete ones, oldest first.
    complete: VecDeque<WriteId>,
}

impl Ledger {
    /// Enters a transaction, unless its token is known. Returns the entry.
    pub fn begin(&mut self, begin: &Begin, bugs: Bugs) -> Transaction {
        let Begin { id, timestamp, writes } = begin.clone();
        let new = Transaction { timestamp, writes, outcome: None, is_complete: false };
        if bugs.has(Bug::IgnoresTokens) {
            self.transactions.insert(id, new.clone());
        }
        self.transactions.entry(id).or_insert(new).clone()
    }

    /// Decides a transaction, unless it is decided. Returns the decision.
    pub fn decide(&mut self, id: WriteId, outcome: Outcome, bugs: Bugs) -> Outcome {
        // One that is unknown was complete long ago, and its client has the answer.
        let Some(transaction) = self.transactions.get_mut(&id) else { return Outcome::Conflict };
        if bugs.has(Bug::ReversesDecisions) {
            transaction.outcome = Some(outcome);
        }
        *transaction.outcome.get_or_insert(outcome)
    }

    /// Notes that all storage nodes have carried out the decision. Of such transactions the ledger keeps only the last `kept`.
    pub fn complete(&mut self, id: WriteId, kept: usize) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        if std::mem::replace(&mut transaction.is_complete, true) {
            return;
        }
        self.complete.push_back(id);
        if self.complete.len() > kept
            && let Some(oldest) = self.complete.pop_front()
        {
            self.transactions.remove(&oldest);
        }
    }

    /// Returns all transactions that are not complete, and the entries of `also`.
    pub fn scan(&self, also: &[WriteId]) -> Vec<(WriteId, Option<Transaction>)> {
        let open = self.transactions.iter().filter(|(_, transaction)| !transaction.is_complete);
        let open = open.map(|(id, transaction)| (*id, Some(transaction.clone())));
        let is_other = |id: &&WriteId| self.transactions.get(id).is_none_or(|entry| entry.is_complete);
        let also = also.iter().filter(is_other).map(|id| (*id, self.transactions.get(id).cloned()));
        open.chain(also).collect()
    }
}
