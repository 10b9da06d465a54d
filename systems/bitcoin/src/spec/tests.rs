use std::rc::Rc;

use stormglass_base::probe::Ghost as _;
use stormglass_signature::SecretKey;

use super::*;
use crate::message::{Block, Output};
use crate::protocol::{Node, Rules, Strategy};

fn rules() -> Rules {
    Rules { maturity: 1, ..Rules::simulated() }
}

fn key() -> SecretKey {
    SecretKey::simulated(0)
}

/// Lets a node mine a block that `change` has changed.
fn mine(node: &mut Node, change: impl FnOnce(&mut Block)) {
    let time = 1000 * (node.chain().height() + 1);
    let mut block = node.candidate(&[key().public()], time);
    change(&mut block);
    rules().complete(&mut block);
    node.mined(block, time);
}

/// Returns the events of a node so far.
fn events(node: &mut Node) -> Vec<Event> {
    std::mem::take(&mut node.effects).events
}

/// Returns the property that the last of these events violates.
fn violated(seen: impl IntoIterator<Item = Event>) -> Option<&'static str> {
    let mut ghost = Ghost::default();
    ghost.record(Observation::Began(rules()));
    let mut last = None;
    for event in seen {
        assert_eq!(last, None, "an earlier event violates it");
        last =
            ghost.observe(Observation::Node("a".to_owned(), event)).err().map(|violation| violation.clause);
    }
    last
}

fn node(rules: Rules) -> Node {
    let mut node = Node::new(rules, 0, Strategy::Honest, true);
    node.start();
    node
}

#[test]
fn a_node_that_follows_the_rules_violates_nothing() {
    let mut node = node(rules());
    mine(&mut node, |_| ());
    let coin = node.coins_of(key().public())[0];
    let output = Output { value: coin.1, owner: key().public() };
    node.submit(Transaction::new(&key(), vec![coin.0], vec![output])).unwrap();
    (0..50).for_each(|_| mine(&mut node, |_| ()));
    assert_eq!(violated(events(&mut node)), None);
}

#[test]
fn wrong_blocks_are_noticed() {
    use crate::bugs::Bug;
    let wrong = |bug: Bug, change: fn(&mut Block)| {
        let bugs = [bug].into_iter().collect();
        let mut node = node(Rules { bugs, ..rules() });
        (0..5).for_each(|_| mine(&mut node, |_| ()));
        mine(&mut node, change);
        assert_eq!(node.chain().height(), 6, "the node accepts it");
        violated(events(&mut node))
    };
    let is_invalid = Some("B1 blocks_are_valid");
    assert_eq!(wrong(Bug::TrustsRewards, |block| block.transactions[0].outputs[0].value += 1), is_invalid);
    assert_eq!(wrong(Bug::IgnoresMedian, |block| block.header.time = 1), is_invalid);
}

#[test]
fn a_node_keeps_the_chain_with_the_most_work() {
    let mut node = node(rules());
    (0..3).for_each(|_| mine(&mut node, |_| ()));
    let events = events(&mut node);
    let active = |at: usize| events[at].clone();
    // The first event is the start, then each block is stored and becomes the end of the chain.
    assert_eq!(events.len(), 7);
    assert_eq!(violated(events.iter().cloned()), None);
    assert_eq!(violated([active(0), active(1), active(0)]), Some("B2 most_work"));
    assert_eq!(violated([active(0), active(1), active(3), active(2)]), Some("B2 most_work"));
    assert_eq!(violated([active(0), active(2)]), Some("B1 blocks_are_valid"), "it was never stored");
}

#[test]
fn a_node_does_not_fall_back() {
    let mut first = node(rules());
    mine(&mut first, |_| ());
    let mut second = node(rules());
    mine(&mut second, |block| block.header.time += 1);
    let (first, second) = (events(&mut first), events(&mut second));
    let both = first.into_iter().chain(second.into_iter().skip(1));
    assert_eq!(violated(both), Some("B3 work_grows"), "both have the same work");
}

#[test]
fn coins_and_waiting_transactions_follow_from_the_blocks() {
    let mut node = node(rules());
    mine(&mut node, |_| ());
    let coin = node.coins_of(key().public())[0];
    let payment = Transaction::new(&key(), vec![coin.0], vec![Output { value: 1, owner: key().public() }]);
    let before = events(&mut node);
    let mut changed = before.clone();
    let Some(Event::Active(_, state)) = changed.last_mut() else { panic!("{changed:?}") };
    state.coins.clear();
    assert_eq!(violated(changed), Some("B4 coins_follow"));

    // One chain has the payment, the other one is longer.
    let mut other = self::node(rules());
    let Event::Stored(first) = &before[1] else { panic!("{before:?}") };
    other.mined(first.block.clone(), 1000);
    (0..2).for_each(|_| mine(&mut other, |block| block.header.time += 1));
    node.submit(payment.clone()).unwrap();
    mine(&mut node, |_| ());
    let longer = events(&mut other).split_off(3);
    let mut all: Vec<Event> = before.into_iter().chain(events(&mut node)).collect();
    // Without the one in which both are equally long.
    all.extend(longer.into_iter().enumerate().filter(|(index, _)| *index != 1).map(|(_, event)| event));
    assert_eq!(violated(all.clone()), Some("B5 nothing_is_forgotten"));
    let Some(Event::Active(_, state)) = all.last_mut() else { panic!("{all:?}") };
    state.waiting.push(payment);
    assert_eq!(violated(all), None);
}

#[test]
fn accepted_payments_are_deep() {
    let mut node = node(rules());
    (0..3).for_each(|_| mine(&mut node, |_| ()));
    let mut ghost = Ghost::default();
    ghost.record(Observation::Began(rules()));
    let events = events(&mut node);
    let Event::Stored(first) = &events[1] else { panic!("{events:?}") };
    let id = Rc::clone(first).ids[0];
    events.into_iter().for_each(|event| ghost.record(Observation::Node("a".to_owned(), event)));
    assert_eq!(ghost.check(&Observation::Accepted(id, 3)), Ok(()));
    let violation = ghost.check(&Observation::Accepted(id, 4)).map_err(|violation| violation.clause);
    assert_eq!(violation, Err("B6 accepted_is_deep"));
}

#[test]
fn a_wallet_that_spends_twice_is_noticed() {
    let spend = |index| {
        let place = OutPoint { transaction: Digest::default(), index };
        Transaction::new(&key(), vec![place], Vec::new())
    };
    let check = |payment, waiting| {
        let sent = Observation::Sent { payment, waiting };
        Ghost::default().check(&sent).map_err(|violation| violation.clause)
    };
    assert_eq!(check(spend(1), vec![spend(0), spend(2)]), Ok(()));
    assert_eq!(check(spend(1), vec![spend(0), spend(1)]), Err("B7 wallets_spend_once"));
}
