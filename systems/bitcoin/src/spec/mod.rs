//! The promises of the system, one function per property. They are those of the honest nodes: lying ones are not observed.

mod ghost;
mod ledger;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use stormglass_base::probe::{self, Property, ensure};
use stormglass_signature::Digest;

use crate::message::{OutPoint, Transaction};
use crate::protocol::{Event, State};

pub use ghost::{Ghost, Observation, Op};
pub use ledger::{Account, Ledger};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("B1 blocks_are_valid", blocks_are_valid),
    ("B2 most_work", most_work),
    ("B3 work_grows", work_grows),
    ("B4 coins_follow", coins_follow),
    ("B5 nothing_is_forgotten", nothing_is_forgotten),
    ("B6 accepted_is_deep", accepted_is_deep),
    ("B7 wallets_spend_once", wallets_spend_once),
    ("B8 waiting_is_possible", waiting_is_possible),
];

/// Returns the node, the end of its active chain and its state, if this is what was observed.
fn active(seen: &Observation) -> Option<(&str, Digest, &State)> {
    match seen {
        Observation::Node(node, Event::Active(tip, state)) => Some((node, *tip, state)),
        _ => None,
    }
}

/// B1: the active chain of a node has only valid blocks: with proofs of work for the right difficulty, and transactions that spend
/// existing outputs of those who have signed, and create nothing but the reward.
pub fn blocks_are_valid(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, _)) = active(seen) else { return Ok(()) };
    match past.ledger().reason(tip) {
        Some(reason) => Err(format!("{node} adopted the invalid block {tip} as its tip: {reason}")),
        None => Ok(()),
    }
}

/// B2: of all valid chains whose blocks a node has, the active one has the most work.
pub fn most_work(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, _)) = active(seen) else { return Ok(()) };
    let best = past.best(node);
    let works = (past.work(tip), past.work(best));
    ensure(works.0 >= works.1, || {
        format!("the tip of {node} is {tip} with total work {}, but {best} has {}", works.0, works.1)
    })
}

/// B3: a node leaves its chain only for one with more work, and does not fall back when it restarts. So of two chains with the same work
/// the first one counts, and what it has told others is durable.
pub fn work_grows(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, _)) = active(seen) else { return Ok(()) };
    let Some(before) = past.tip(node).filter(|before| *before != tip) else { return Ok(()) };
    let works = (past.work(before), past.work(tip));
    ensure(works.1 > works.0, || {
        format!(
            "{node} switched from tip {before} (total work {}) to {tip} (total work {})",
            works.0, works.1
        )
    })
}

/// B4: the coins of a node are what the transactions of its active chain have left.
pub fn coins_follow(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, state)) = active(seen) else { return Ok(()) };
    // Usually they are equal, which takes less time to find out than where they differ.
    let Some(account) = past.ledger().get(tip).filter(|account| *account.coins != state.coins) else {
        return Ok(());
    };
    let mut places = state.coins.keys().chain(account.coins.keys());
    match places.find(|place| state.coins.get(place) != account.coins.get(place)) {
        None => Ok(()),
        Some(place) => {
            let (has, right) = (state.coins.get(place), account.coins.get(place));
            Err(format!("{node} has {has:?} for output {place:?} after block {tip}; expected: {right:?}"))
        }
    }
}

/// B5: a transaction of a block that has lost waits for another one, unless it cannot be in one any longer, or the node restarts.
pub fn nothing_is_forgotten(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, state)) = active(seen) else { return Ok(()) };
    let waiting: BTreeSet<Digest> = state.waiting.iter().map(Transaction::id).collect();
    let inputs = state.waiting.iter().flat_map(|waiting| &waiting.inputs);
    let spent: BTreeSet<OutPoint> = inputs.map(|input| input.spends).collect();
    let can_wait = |transaction: &Transaction| {
        let mut inputs = transaction.inputs.iter().map(|input| input.spends);
        let is_free = |place: OutPoint| {
            // A reward may have to mature once more.
            let coin = state.coins.get(&place);
            coin.is_some_and(|coin| past.is_mature(coin, tip)) && !spent.contains(&place)
        };
        !transaction.inputs.is_empty() && inputs.all(is_free)
    };
    let removed = past.removed(node, tip);
    match removed.iter().find(|(id, removed)| !waiting.contains(id) && can_wait(removed)) {
        None => Ok(()),
        Some((id, _)) => {
            Err(format!("{node} has forgotten transaction {id}, which was in a block before {tip}"))
        }
    }
}

/// B6: a wallet accepts a payment when it is as deep as the wallet demands, in a chain that was the active one of a node.
pub fn accepted_is_deep(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Accepted(id, demanded) = seen else { return Ok(()) };
    let depth = past.depth(*id);
    ensure(depth >= *demanded, || {
        format!(
            "a wallet has accepted transaction {id} as {demanded} blocks deep, but its depth was at most {depth}"
        )
    })
}

/// B7: a wallet does not spend what it has spent in a payment that may still be confirmed.
pub fn wallets_spend_once(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Sent { payment, waiting } = seen else { return Ok(()) };
    let spends = |one: &Transaction, place| one.inputs.iter().any(|input| input.spends == place);
    let twice = payment.inputs.iter().find(|input| waiting.iter().any(|other| spends(other, input.spends)));
    ensure(twice.is_none(), || format!("a wallet spent one output in two pending payments: {twice:?}"))
}

/// B8: the transactions that wait at a node can all be in the next blocks, in their order: each spends what exists or what an earlier one
/// creates, and no two spend the same.
pub fn waiting_is_possible(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Some((node, tip, state)) = active(seen) else { return Ok(()) };
    let (mut created, mut spent) = (BTreeSet::new(), BTreeSet::new());
    for transaction in &state.waiting {
        let id = transaction.id();
        for place in transaction.inputs.iter().map(|input| input.spends) {
            let is_coin = state.coins.get(&place).is_some_and(|coin| past.is_mature(coin, tip));
            ensure((is_coin || created.contains(&place)) && spent.insert(place), || {
                format!("transaction {id} is pending at {node}, but cannot spend {place:?} after block {tip}")
            })?;
        }
        created
            .extend((0..transaction.outputs.len() as u32).map(|index| OutPoint { transaction: id, index }));
    }
    Ok(())
}
