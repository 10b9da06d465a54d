//! The transactions that wait for a block.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_signature::Digest;

use super::coins::{self, Coin, Coins};
use super::rules::Rules;
use crate::bugs::Bug;
use crate::message::{OutPoint, Transaction};

/// How many transactions can wait.
const MAX_WAITING: usize = 1000;

/// The reason why a transaction is refused that may be accepted later.
pub const FULL: &str = "too many transactions wait";

/// Transactions that can all be in the next blocks, in this order. Of two that spend the same, the first one counts.
#[derive(Debug, Clone, Default)]
pub struct Pool {
    waiting: Vec<Digest>,
    /// With their fees.
    transactions: BTreeMap<Digest, (Transaction, u64)>,
    spent: BTreeSet<OutPoint>,
}

impl Pool {
    /// Returns a transaction.
    pub fn get(&self, id: Digest) -> Option<&Transaction> {
        self.transactions.get(&id).map(|(transaction, _)| transaction)
    }

    /// Returns all transactions in their order.
    pub fn all(&self) -> impl Iterator<Item = &Transaction> {
        self.waiting.iter().filter_map(|id| self.get(*id))
    }

    /// Returns the first transactions, and the sum of their fees.
    pub fn first(&self, count: usize) -> (Vec<Transaction>, u64) {
        let first = self.waiting.iter().take(count).filter_map(|id| self.transactions.get(id));
        let (transactions, fees): (Vec<_>, Vec<u64>) = first.cloned().unzip();
        (transactions, fees.iter().sum())
    }

    /// Returns whether a waiting transaction spends this.
    pub fn is_spent(&self, place: &OutPoint) -> bool {
        self.spent.contains(place)
    }

    /// Adds a transaction that can be in a block at this height. It may spend what others create that wait.
    pub fn add(
        &mut self,
        rules: &Rules,
        transaction: Transaction,
        coins: &Coins,
        height: u64,
    ) -> Result<(), &'static str> {
        let id = transaction.id();
        if self.transactions.contains_key(&id) {
            return Ok(());
        }
        if self.waiting.len() == MAX_WAITING {
            return Err(FULL);
        }
        if transaction.inputs.iter().any(|input| self.is_spent(&input.spends)) {
            return Err("another transaction spends the same");
        }
        let coin = |place: &OutPoint| coins.get(place).or_else(|| self.created(place));
        let fee = coins::check(rules, &transaction, height, coin)?;
        self.spent.extend(transaction.inputs.iter().map(|input| input.spends));
        self.waiting.push(id);
        self.transactions.insert(id, (transaction, fee));
        Ok(())
    }

    /// Returns an output of a waiting transaction.
    fn created(&self, place: &OutPoint) -> Option<Coin> {
        let output = *self.get(place.transaction)?.outputs.get(place.index as usize)?;
        Some(Coin { output, reward_of: None })
    }

    /// Keeps what can be in the next block at this height, after the active chain has changed. Transactions that are in no block any
    /// longer wait again, before the others.
    pub fn renew(&mut self, rules: &Rules, removed: Vec<Transaction>, coins: &Coins, height: u64) {
        let Pool { waiting, mut transactions, .. } = std::mem::take(self);
        let waiting = waiting.iter().filter_map(|id| Some(transactions.remove(id)?.0));
        let removed = removed.into_iter().filter(|_| !rules.bugs.has(Bug::ForgetsRemoved));
        for transaction in removed.chain(waiting) {
            // Fails if it is in a block, or one that spends the same, or if it was the reward of a block.
            _ = self.add(rules, transaction, coins, height);
        }
    }
}
