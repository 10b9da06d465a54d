use std::collections::VecDeque;

use stormglass_signature::SecretKey;

use super::*;

/// The time between two blocks of a test, in milliseconds.
const STEP: u64 = 1000;

fn key(number: u64) -> SecretKey {
    SecretKey::simulated(number)
}

fn rules() -> Rules {
    Rules { maturity: 1, ..Rules::simulated() }
}

/// Nodes whose messages arrive in the order in which they are sent. Node N mines for the key N.
struct Network {
    rules: Rules,
    nodes: Vec<Node>,
    now: u64,
    /// Nodes that get no messages.
    cut: Vec<usize>,
    /// The number of messages so far.
    sent: usize,
}

impl Network {
    fn new(rules: Rules, strategies: &[Strategy]) -> Network {
        let node = |strategy: &Strategy| Node::new(rules.clone(), strategies.len(), *strategy, false);
        let nodes = strategies.iter().map(node).collect();
        Network { nodes, rules, now: 0, cut: Vec::new(), sent: 0 }
    }

    fn honest(count: usize) -> Network {
        Network::new(rules(), &vec![Strategy::Honest; count])
    }

    /// Delivers messages until there are no more.
    fn deliver(&mut self) {
        let mut waiting = VecDeque::new();
        loop {
            for (from, node) in self.nodes.iter_mut().enumerate() {
                let effects = std::mem::take(&mut node.effects);
                waiting
                    .extend(effects.messages.into_iter().map(|(to, message)| (from, to as usize, message)));
            }
            let Some((from, to, message)) = waiting.pop_front() else { return };
            // A node is among its own peers here, since the numbers are those of all nodes.
            if from == to {
                continue;
            }
            self.sent += 1;
            if !self.cut.contains(&from) && !self.cut.contains(&to) {
                self.nodes[to].receive(from as u32, message, self.now);
            }
        }
    }

    /// Lets a node mine a block, and returns its hash.
    fn mine(&mut self, node: usize) -> Digest {
        self.now += STEP;
        let mut block = self.nodes[node].candidate(&[key(node as u64).public()], self.now);
        self.rules.complete(&mut block);
        let id = block.header.id();
        self.nodes[node].mined(block, self.now);
        self.deliver();
        id
    }

    fn tips(&self) -> Vec<Digest> {
        self.nodes.iter().map(|node| node.chain().tip()).collect()
    }

    fn tick(&mut self, times: usize) {
        for _ in 0..times {
            self.nodes.iter_mut().for_each(Node::tick);
            self.deliver();
        }
    }

    /// Pays with the first coin of a node's key. The rest is the fee.
    fn pay(&mut self, from: usize, to: usize, value: u64) -> Transaction {
        let (place, _) = self.nodes[from].coins_of(key(from as u64).public())[0];
        let output = Output { value, owner: key(to as u64).public() };
        Transaction::new(&key(from as u64), vec![place], vec![output])
    }
}

#[test]
fn blocks_and_payments_reach_all() {
    let mut network = Network::honest(3);
    network.mine(0);
    let payment = network.pay(0, 1, 4000);
    assert_eq!(network.nodes[2].submit(payment.clone()), Ok(()));
    network.deliver();
    let before = network.sent;
    let block = network.mine(1);
    assert_eq!(network.tips(), [block; 3]);
    // Two announcements, two questions, two blocks, and the two others tell each other.
    assert_eq!(network.sent - before, 8);
    let owns =
        |node: u64| network.nodes[0].coins_of(key(node).public()).iter().map(|(_, value)| value).sum::<u64>();
    assert_eq!([owns(0), owns(1)], [0, 4000 + 5000 + 1000], "a payment, a reward, and a fee");
    let place = network.nodes[0].chain().place(payment.id()).unwrap();
    let root = network.nodes[0].chain().headers().get(block).unwrap().header.merkle_root;
    assert_eq!(root_of_branch(payment.id(), place.index, &place.branch), root);
    assert_eq!(network.nodes[0].submit(payment), Ok(()), "it is done");
    assert_eq!(network.nodes[0].pool().all().count(), 0);
}

#[test]
fn the_chain_with_the_most_work_wins() {
    let mut network = Network::honest(2);
    network.mine(0);
    let payment = network.pay(0, 1, 10);
    let other = network.pay(0, 0, 20);
    network.cut = vec![1];
    network.nodes[0].submit(payment.clone()).unwrap();
    let old = network.mine(0);
    network.nodes[1].submit(other.clone()).unwrap();
    let same = network.mine(1);
    network.cut.clear();
    network.tick(10);
    assert_eq!(network.tips(), [old, same], "with the same work each node keeps what it had first");
    assert!(network.nodes[0].chain().has(same), "but it has both");
    let new = network.mine(1);
    assert_eq!(network.tips(), [new; 2]);
    let node = &network.nodes[0];
    assert_eq!((node.chain().place(payment.id()), node.chain().place(other.id()).is_some()), (None, true));
    assert_eq!(node.pool().all().count(), 0, "the payment spends what is spent");
    assert_eq!(node.chain().coins().all(), network.nodes[1].chain().coins().all());
}

#[test]
fn a_payment_waits_again_when_its_block_loses() {
    let mut network = Network::honest(2);
    network.mine(0);
    network.cut = vec![1];
    let payment = network.pay(0, 1, 10);
    network.nodes[0].submit(payment.clone()).unwrap();
    network.mine(0);
    network.mine(1);
    network.mine(1);
    network.cut.clear();
    network.tick(10);
    assert_eq!(network.nodes[0].pool().all().collect::<Vec<_>>(), [&payment]);
    network.mine(0);
    assert!(network.nodes[1].chain().place(payment.id()).is_some());
}

#[test]
fn a_node_catches_up() {
    let mut network = Network::honest(3);
    network.cut = vec![2];
    (0..250).for_each(|_| _ = network.mine(0));
    network.cut.clear();
    network.sent = 0;
    network.nodes[2].start();
    network.deliver();
    assert_eq!(network.tips(), [network.tips()[0]; 3]);
    // Each block once, in requests for eight or more, and two hundred headers at a time.
    assert!((250..300).contains(&network.sent), "{} messages", network.sent);
    network.tick(30);
    network.sent = 0;
    network.tick(30);
    // Each node asks one other in ten ticks, and gets an answer; one of its turns is its own.
    assert!((12..=18).contains(&network.sent), "{} messages at rest", network.sent);
}

#[test]
fn an_unanswered_question_goes_to_another_node() {
    let mut network = Network::honest(3);
    network.cut = vec![2];
    let block = network.mine(0);
    network.cut.clear();
    let header = network.nodes[0].chain().headers().get(block).unwrap().header;
    for from in [0, 1] {
        network.nodes[2].receive(from, Message::Headers(vec![header]), network.now);
    }
    let asked = |node: &mut Node| {
        let messages = std::mem::take(&mut node.effects).messages;
        let asked = messages.into_iter().filter(|(_, message)| matches!(message, Message::GetData(_)));
        asked.map(|(to, _)| to).collect::<Vec<_>>()
    };
    let node = &mut network.nodes[2];
    let first = asked(node);
    assert_eq!(first.len(), 1);
    let mut later = Vec::new();
    (0..4).for_each(|_| {
        node.tick();
        later.extend(asked(node));
    });
    assert_eq!(later, [1 - first[0]]);
}

#[test]
fn a_restarted_node_has_the_same_chain() {
    let mut network = Network::honest(2);
    network.cut = vec![1];
    network.mine(0);
    let first = network.mine(0);
    (0..2).for_each(|_| _ = network.mine(1));
    network.cut.clear();
    network.tick(20);
    let restart = |node: &Node| {
        let mut restarted = Node::new(rules(), 2, Strategy::Honest, false);
        node.snapshot().into_iter().for_each(|block| restarted.replay(block));
        restarted
    };
    assert_eq!(network.nodes[0].snapshot().len(), 4);
    assert_eq!(restart(&network.nodes[0]).chain().tip(), first, "the one that it had first");
}

#[test]
fn the_difficulty_follows_the_time_that_blocks_take() {
    let rules = Rules { adjust_every: 10, ..rules() };
    let mut network = Network::new(rules, &[Strategy::Honest]);
    let difficulty = |network: &Network| {
        let chain = network.nodes[0].chain();
        chain.headers().next_difficulty(chain.tip())
    };
    (0..11).for_each(|_| _ = network.mine(0));
    assert_eq!(difficulty(&network), 1000, "ten blocks took the intended time");
    // Each takes twice as long.
    for _ in 0..10 {
        assert_eq!(difficulty(&network), 1000);
        network.now += STEP;
        network.mine(0);
    }
    assert_eq!(difficulty(&network), 500);
    network.now += 1_000_000;
    (0..10).for_each(|_| _ = network.mine(0));
    assert_eq!(difficulty(&network), 125, "it changes by a factor of four at most");
    let work = network.nodes[0].chain().headers().work(network.tips()[0]);
    assert_eq!(work, 21 * 1000 + 10 * 500);
}

/// Returns why a node refuses a block that a miner has changed.
fn refusal(change: impl FnOnce(&mut Network, &mut Block)) -> Option<Refusal> {
    let mut network = Network::new(Rules::simulated(), &[Strategy::Honest]);
    (0..5).for_each(|_| _ = network.mine(0));
    network.now += STEP;
    let mut block = network.nodes[0].candidate(&[key(0).public()], network.now);
    change(&mut network, &mut block);
    network.rules.complete(&mut block);
    let (node, id) = (&mut network.nodes[0], block.header.id());
    let before = (node.chain.tip(), node.chain.coins().all().clone());
    let added =
        node.chain.add_header(block.header, network.now).and_then(|_| node.chain.add(id, block.clone()));
    if added.is_err() {
        assert_eq!((node.chain.tip(), node.chain.coins().all().clone()), before, "nothing has changed");
    }
    added.err()
}

#[test]
fn a_block_must_follow_all_rules() {
    let coin = |network: &Network| network.nodes[0].coins_of(key(0).public())[0];
    let spend = |signer: u64, spends: Vec<OutPoint>, values: &[u64]| {
        let outputs = values.iter().map(|value| Output { value: *value, owner: key(1).public() }).collect();
        Transaction::new(&key(signer), spends, outputs)
    };
    let invalid = |reason| Some(Refusal::Invalid(reason));
    assert_eq!(refusal(|_, _| ()), None);
    let with = |signer, values: &'static [u64]| {
        refusal(move |network, block| {
            block.transactions.push(spend(signer, vec![coin(network).0], values));
        })
    };
    assert_eq!(with(0, &[2000, 3000]), None);
    assert_eq!(with(0, &[2000, 3001]), invalid("it creates more than it spends"));
    assert_eq!(with(0, &[u64::MAX, 1]), invalid("its outputs are too large"));
    assert_eq!(with(0, &[]), invalid("it has no inputs or no outputs"));
    assert_eq!(with(1, &[1]), invalid("it has no signature of an owner"));
    let twice = refusal(|network, block| {
        let (place, _) = coin(network);
        block.transactions.push(spend(0, vec![place, place], &[1]));
    });
    assert_eq!(twice, invalid("it spends an output twice"));
    let in_two = refusal(|network, block| {
        let (place, _) = coin(network);
        block.transactions.extend([spend(0, vec![place], &[1]), spend(0, vec![place], &[2])]);
    });
    assert_eq!(in_two, invalid("it spends an output that does not exist, or no longer"));
    let early = |age: u64| {
        refusal(move |network, block| {
            let body = network.nodes[0].chain.block(network.nodes[0].chain.at(6 - age).unwrap()).unwrap();
            let place = OutPoint { transaction: body.ids[0], index: 0 };
            block.transactions.push(spend(0, vec![place], &[1]));
        })
    };
    assert_eq!((early(3), early(2)), (None, invalid("it spends a reward too early")));

    let reward = |change: fn(&mut Transaction)| refusal(move |_, block| change(&mut block.transactions[0]));
    assert_eq!(reward(|reward| reward.outputs[0].value += 1), invalid("its reward is too large"));
    assert_eq!(reward(|reward| reward.outputs[0].value -= 1), None);
    let is_no_reward = invalid("its first transaction is not its reward");
    assert_eq!(reward(|reward| reward.reward_of = Some(5)), is_no_reward);
    let second = refusal(|_, block| block.transactions.push(block.transactions[0].clone()));
    assert_eq!(second, Some(Refusal::Garbled), "two equal neighbours");
    let second = refusal(|_, block| {
        let mut second = block.transactions[0].clone();
        second.outputs[0].value = 1;
        block.transactions.push(second);
    });
    assert_eq!(second, invalid("it creates a reward"));
    let many = refusal(|network, block| {
        network.nodes[0].rules.max_transactions = 1;
        let (place, _) = coin(network);
        block.transactions.extend((0..100).map(|value| spend(0, vec![place], &[value])));
    });
    assert_eq!(many, invalid("it has too many transactions"));
}

#[test]
fn a_header_must_follow_all_rules() {
    let header = |change: fn(&mut Header)| refusal(move |_, block| change(&mut block.header));
    // The blocks before it have the times 1000 to 5000, and the first one has 0.
    assert_eq!(header(|header| header.time = 3001), None);
    let is_old = Some(Refusal::Invalid("its time is before that of the blocks before it"));
    assert_eq!(header(|header| header.time = 3000), is_old);
    assert_eq!(header(|header| header.time = 8000), None);
    assert_eq!(header(|header| header.time = 8001), Some(Refusal::Early));
    assert_eq!(header(|header| header.difficulty += 1), Some(Refusal::Invalid("its difficulty is wrong")));
    assert_eq!(header(|header| header.previous = Digest::default()), Some(Refusal::Unconnected));
}

#[test]
fn no_block_follows_an_invalid_one() {
    let mut network = Network::honest(2);
    network.mine(0);
    network.cut = vec![0];
    let mut wrong = network.nodes[1].candidate(&[key(1).public()], network.now + 1);
    wrong.transactions[0].outputs[0].value += 1;
    network.rules.complete(&mut wrong);
    let mut child = network.nodes[1].candidate(&[key(1).public()], network.now + 2);
    child.header.previous = wrong.header.id();
    child.transactions[0].reward_of = Some(3);
    network.rules.complete(&mut child);
    let tip = network.nodes[0].chain().tip();
    let node = &mut network.nodes[1];
    // The child comes first, so that both are known when the first one turns out to be wrong.
    node.receive(0, Message::Headers(vec![wrong.header, child.header]), network.now);
    node.receive(0, Message::Block(child.clone()), network.now);
    node.receive(0, Message::Block(wrong), network.now);
    assert_eq!(node.chain().tip(), tip);
    assert!(node.wanted.is_empty());
    node.receive(0, Message::Headers(vec![child.header]), network.now);
    assert!(node.wanted.is_empty());
}

#[test]
fn a_block_with_repeated_transactions_condemns_no_other() {
    let mut network = Network::honest(2);
    network.mine(0);
    network.cut = vec![1];
    let payments = [network.pay(0, 1, 1), network.pay(0, 1, 2)];
    // The second one spends the first.
    let output = OutPoint { transaction: payments[0].id(), index: 0 };
    let second = Transaction::new(&key(1), vec![output], vec![Output { value: 1, owner: key(0).public() }]);
    network.nodes[0].submit(payments[0].clone()).unwrap();
    network.nodes[0].submit(second).unwrap();
    assert!(network.nodes[0].submit(payments[1].clone()).is_err(), "it spends the same");
    let id = network.mine(0);
    let right = network.nodes[0].chain().block(id).unwrap().block.clone();
    assert_eq!(right.transactions.len(), 3);
    let mut wrong = right.clone();
    wrong.transactions.push(right.transactions[2].clone());
    let node = &mut network.nodes[1];
    node.receive(0, Message::Headers(vec![right.header]), network.now);
    node.receive(0, Message::Block(wrong), network.now);
    assert_ne!(node.chain().tip(), id);
    node.receive(0, Message::Block(right), network.now);
    assert_eq!(node.chain().tip(), id);
}

/// Algorithm 1 of the paper on selfish mining.
#[test]
fn a_selfish_miner_shows_its_blocks_when_others_catch_up() {
    let mut network = Network::new(rules(), &[Strategy::Selfish, Strategy::Honest]);
    let begin = network.mine(1);
    assert_eq!(network.tips(), [begin; 2]);
    // A lead of one: with the others' block both are equally long, and known.
    let hidden = network.mine(0);
    assert_eq!(network.tips(), [hidden, begin]);
    let honest = network.mine(1);
    assert_eq!(network.tips(), [hidden, honest]);
    assert!(!network.nodes[1].chain().has(hidden), "it has one with the same work");
    // Who finds the next block wins.
    let won = network.mine(0);
    assert_eq!(network.tips(), [won; 2]);
    // A lead of three: it shows one block for each of the others, and all when these are only one behind.
    let hidden = [0, 0, 0].map(|node| network.mine(node));
    assert_eq!(network.tips()[1], won);
    network.mine(1);
    let shown = network.nodes[0].headers_after(&[won]);
    assert_eq!(shown.iter().map(Header::id).collect::<Vec<_>>(), hidden[..1]);
    network.mine(1);
    assert_eq!(network.tips(), [hidden[2]; 2]);
    // The others win.
    let honest = network.mine(1);
    assert_eq!(network.tips(), [honest; 2]);
}
