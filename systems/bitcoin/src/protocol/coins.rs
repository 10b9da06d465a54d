//! The outputs that are not spent yet, and what a transaction must fulfil to spend them (section 2).

use std::collections::{BTreeMap, BTreeSet};

use stormglass_signature::{Digest, PublicKey};

use super::rules::Rules;
use crate::bugs::{Bug, Bugs};
use crate::message::{Input, OutPoint, Output, Transaction};

/// An output that is not spent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coin {
    /// The output.
    pub output: Output,
    /// The height of the block whose reward it is, if it is one.
    pub reward_of: Option<u64>,
}

/// All outputs that are not spent, by their places.
#[derive(Debug, Clone, Default)]
pub struct Coins(BTreeMap<OutPoint, Coin>);

/// The changes of one block in their order, each with the coin that was there before.
#[derive(Debug, Clone, Default)]
pub struct Undo(Vec<(OutPoint, Option<Coin>)>);

impl Coins {
    /// Returns a coin.
    pub fn get(&self, place: &OutPoint) -> Option<Coin> {
        self.0.get(place).copied()
    }

    /// Returns all coins.
    pub fn all(&self) -> &BTreeMap<OutPoint, Coin> {
        &self.0
    }

    /// Returns the coins of an owner.
    pub fn of(&self, owner: PublicKey) -> impl Iterator<Item = (OutPoint, Coin)> {
        let all = self.0.iter().map(|(place, coin)| (*place, *coin));
        all.filter(move |(_, coin)| coin.output.owner == owner)
    }

    /// Executes the transactions of a block, or changes nothing. `ids` are their hashes.
    pub fn connect(
        &mut self,
        rules: &Rules,
        height: u64,
        transactions: &[Transaction],
        ids: &[Digest],
    ) -> Result<Undo, &'static str> {
        let mut undo = Undo::default();
        match self.execute(rules, height, transactions, ids, &mut undo) {
            Ok(()) => Ok(undo),
            Err(reason) => {
                self.revert(undo, Bugs::NONE);
                Err(reason)
            }
        }
    }

    fn execute(
        &mut self,
        rules: &Rules,
        height: u64,
        transactions: &[Transaction],
        ids: &[Digest],
        undo: &mut Undo,
    ) -> Result<(), &'static str> {
        let (reward, others) = transactions.split_first().ok_or("it has no transactions")?;
        if reward.reward_of != Some(height) || !reward.inputs.is_empty() {
            return Err("its first transaction is not its reward");
        }
        let mut fees: u64 = 0;
        for (transaction, id) in others.iter().zip(&ids[1..]) {
            let fee = check(rules, transaction, height, |place| self.get(place))?;
            fees = fees.saturating_add(fee);
            for Input { spends, .. } in &transaction.inputs {
                self.change(*spends, None, undo);
            }
            for (place, output) in transaction.created(*id) {
                self.change(place, Some(Coin { output, reward_of: None }), undo);
            }
        }
        let most = rules.subsidy(height).saturating_add(fees);
        if total(reward, Bugs::NONE).is_none_or(|total| total > most) && !rules.bugs.has(Bug::TrustsRewards) {
            return Err("its reward is too large");
        }
        for (place, output) in reward.created(ids[0]) {
            self.change(place, Some(Coin { output, reward_of: Some(height) }), undo);
        }
        Ok(())
    }

    fn change(&mut self, place: OutPoint, coin: Option<Coin>, undo: &mut Undo) {
        let before = match coin {
            Some(coin) => self.0.insert(place, coin),
            None => self.0.remove(&place),
        };
        undo.0.push((place, before));
    }

    /// Takes back the changes of the last block.
    pub fn revert(&mut self, undo: Undo, bugs: Bugs) {
        for (place, before) in undo.0.into_iter().rev() {
            match before {
                Some(coin) if !bugs.has(Bug::RestoresNothing) => _ = self.0.insert(place, coin),
                _ => _ = self.0.remove(&place),
            }
        }
    }
}

/// Returns the fee of a transaction if it may be in a block at this height. `coin` finds what it spends.
pub(super) fn check(
    rules: &Rules,
    transaction: &Transaction,
    height: u64,
    coin: impl Fn(&OutPoint) -> Option<Coin>,
) -> Result<u64, &'static str> {
    if transaction.reward_of.is_some() {
        return Err("it creates a reward");
    }
    if transaction.inputs.is_empty() || transaction.outputs.is_empty() {
        return Err("it has no inputs or no outputs");
    }
    if !are_distinct(&transaction.inputs) && !rules.bugs.has(Bug::SpendsTwice) {
        return Err("it spends an output twice");
    }
    let (spending, mut spent) = (transaction.spending(), 0_u64);
    for Input { spends, signature } in &transaction.inputs {
        let coin = coin(spends).ok_or("it spends an output that does not exist, or no longer")?;
        if !is_mature(rules, &coin, height) {
            return Err("it spends a reward too early");
        }
        if !rules.verifier.verify(coin.output.owner, &spending, signature) {
            return Err("it has no signature of an owner");
        }
        spent = spent.saturating_add(coin.output.value);
    }
    let created = total(transaction, rules.bugs).ok_or("its outputs are too large")?;
    spent.checked_sub(created).ok_or("it creates more than it spends")
}

/// Returns whether a coin can be spent in a block at this height. A reward disappears if its block loses against another one, so it must
/// be some blocks deep.
pub(super) fn is_mature(rules: &Rules, coin: &Coin, height: u64) -> bool {
    let maturity = if rules.bugs.has(Bug::SpendsEarly) { 1 } else { rules.maturity };
    coin.reward_of.is_none_or(|reward_of| reward_of + maturity <= height)
}

fn are_distinct(inputs: &[Input]) -> bool {
    let places: BTreeSet<OutPoint> = inputs.iter().map(|input| input.spends).collect();
    places.len() == inputs.len()
}

/// Returns the sum of the outputs; `None` if it has more than 64 bits.
fn total(transaction: &Transaction, bugs: Bugs) -> Option<u64> {
    let mut values = transaction.outputs.iter().map(|output| output.value);
    if bugs.has(Bug::WrapsAround) {
        return Some(values.fold(0, u64::wrapping_add));
    }
    values.try_fold(0, u64::checked_add)
}
