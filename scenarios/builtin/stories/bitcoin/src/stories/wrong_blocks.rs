//! Blocks that each break one rule, as little as possible.

use stormglass_bitcoin::message::{Block, Header, OutPoint, Output, Transaction};
use stormglass_signature::SecretKey;

use super::played::Author;
use super::rules::Answer;

/// A wrong block: its mistake in words, what a node must do with it, and the block itself.
type Wrong = (&'static str, Answer, Block);

/// Returns wrong versions of a right block, which has a reward and one payment.
pub(super) fn wrong_blocks(author: &Author, right: &Block) -> Vec<Wrong> {
    let mut all = wrong_headers(author, right);
    all.extend(wrong_rewards(author, right));
    all.extend(wrong_payments(author, right));
    all
}

/// Returns a changed block with the proof that its work was done.
fn changed(author: &Author, right: &Block, change: impl FnOnce(&mut Block)) -> Block {
    let mut block = right.clone();
    change(&mut block);
    author.rules.complete(&mut block);
    block
}

fn wrong_headers(author: &Author, right: &Block) -> Vec<Wrong> {
    let Header { previous, time, difficulty, .. } = right.header;
    let header = |change: fn(&mut Header, u64), value: u64| {
        changed(author, right, |block| change(&mut block.header, value))
    };
    let mut unproven = right.clone();
    unproven.header.nonce ^= 1;
    let headers = [
        (
            "has a difficulty that is too high",
            header(|header, value| header.difficulty = value, difficulty + 1),
        ),
        (
            "has a difficulty that is too low",
            header(|header, value| header.difficulty = value, difficulty - 1),
        ),
        ("is too old", header(|header, value| header.time = value, author.ledger.median_time(previous))),
        // The other wrong blocks take less than a minute.
        ("is from the future", header(|header, value| header.time = value, time + 60_000)),
        ("has no proof", unproven),
    ];
    headers.into_iter().map(|(what, block)| (what, Answer::Ignores, block)).collect()
}

fn wrong_rewards(author: &Author, right: &Block) -> Vec<Wrong> {
    let reward = |change: fn(&mut Transaction, &Transaction)| {
        changed(author, right, |block| {
            let payment = block.transactions[1].clone();
            change(&mut block.transactions[0], &payment);
        })
    };
    let rewards = [
        ("takes too much", reward(|reward, _| reward.outputs[0].value += 1)),
        (
            "has the reward of the next one",
            reward(|reward, _| reward.reward_of = reward.reward_of.map(|of| of + 1)),
        ),
        ("has a payment in place of its reward", reward(|reward, _| reward.reward_of = None)),
        ("has a reward that spends", reward(|reward, payment| reward.inputs.clone_from(&payment.inputs))),
        ("has no transactions", changed(author, right, |block| block.transactions.clear())),
    ];
    rewards.into_iter().map(|(what, block)| (what, Answer::Refuses, block)).collect()
}

fn wrong_payments(author: &Author, right: &Block) -> Vec<Wrong> {
    let (tip, owner) = (right.header.previous, author.key.public());
    let (coin, value) = author.coins(tip)[1];
    let with =
        |payments: Vec<Transaction>| changed(author, right, |block| block.transactions.extend(payments));
    let first = |transaction: &Transaction| OutPoint { transaction: transaction.id(), index: 0 };
    let reward_of = right.transactions[0].reward_of;
    let second_reward =
        Transaction { reward_of, inputs: Vec::new(), outputs: vec![Output { value: 0, owner }] };
    let stolen = Transaction::new(&SecretKey::simulated(2), vec![coin], vec![Output { value, owner }]);
    let (young, _) = author.reward(tip, author.rules.maturity - 1);
    let parent = author.pay(vec![coin], &[value]);
    let child = author.pay(vec![first(&parent)], &[value]);
    let grandchild = author.pay(vec![first(&child)], &[value]);
    let payments = [
        ("has two rewards", vec![second_reward]),
        ("creates more than it spends", vec![author.pay(vec![coin], &[value + 1])]),
        ("creates more than numbers can say", vec![author.pay(vec![coin], &[u64::MAX, value + 1])]),
        ("spends money for nothing", vec![author.pay(vec![coin], &[])]),
        ("spends nothing", vec![author.pay(Vec::new(), &[0])]),
        ("spends the money of another owner", vec![stolen]),
        ("spends an output twice", vec![author.pay(vec![coin, coin], &[value])]),
        ("spends an output in two payments", vec![parent.clone(), author.pay(vec![coin], &[1])]),
        ("spends a reward too early", vec![author.pay(vec![young], &[1])]),
        ("spends what does not exist", vec![author.pay(vec![OutPoint { index: 9, ..coin }], &[0])]),
        ("spends what is created later", vec![child.clone(), parent.clone()]),
        ("has too many transactions", vec![parent, child, grandchild]),
    ];
    payments.into_iter().map(|(what, payments)| (what, Answer::Refuses, with(payments))).collect()
}
