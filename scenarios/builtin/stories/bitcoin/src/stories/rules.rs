//! Which blocks a node accepts: right ones next to the limits of the rules, and none beyond them.

use std::time::Duration;

use stormglass_bitcoin::message::{Block, Header, Message, OutPoint, Transaction};
use stormglass_bitcoin::protocol::Rules;
use stormglass_harness::{Stage, Story};
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::chance::Stream;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Plan};
use super::played::{Author, Peer, answer, now};
use super::wrong_blocks::wrong_blocks;

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/rules",
        "A node accepts exactly the blocks that follow the rules, and a wrong one changes nothing",
        run,
    )
    .requires_fair_schedule()
}

const PEER: &str = "author:7000";

/// The kinds of right blocks: see `Judge::right`.
const KINDS: u64 = 7;

/// What a node does with a block that a peer offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// It does not ask for the block, since the header is wrong.
    Ignores,
    /// It gets the block, and its chain stays as it was.
    Refuses,
    /// The block is the end of its chain.
    Accepts,
}

/// All blocks come from the story, with times that make the difficulty change much.
async fn run(stage: Stage) {
    let mut plan = Plan::new(&stage, 1, 1);
    (plan.rates, plan.played) = (vec![0], vec![PEER.to_owned()]);
    plan.rules =
        Rules { adjust_every: 4, first_difficulty: 3, halve_every: 6, max_transactions: 4, ..plan.rules };
    let cluster = Cluster::new(&stage, plan);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let judged = cluster.clone();
    cluster.clients.start_named("author", async move |_| {
        let stream = judged.stage.world().stream("blocks");
        let author = Author::new(&judged.rules, SecretKey::simulated(1));
        let (peer, tip) = (Peer::start(PEER, &judged.names[0]).await, judged.rules.genesis().id());
        let mut judge = Judge { cluster: judged, author, peer, tip, stream };
        for _ in 0..5 {
            judge.accept(0).await;
        }
        let mut kinds: Vec<u64> = (0..KINDS).collect();
        stream.shuffle(&mut kinds);
        let (wrong, forks) = (stream.below(KINDS), stream.below(KINDS));
        for (index, kind) in (0..).zip(kinds) {
            if index == wrong {
                judge.refuse_all().await;
            }
            if index == forks {
                judge.refuse_fork().await;
                judge.accept_fork().await;
            }
            judge.accept(kind).await;
        }
    });
    cluster.finish().await;
}

struct Judge {
    cluster: Cluster,
    author: Author,
    peer: Peer,
    tip: Digest,
    stream: Stream,
}

impl Judge {
    fn now(&self) -> u64 {
        now(self.cluster.stage.world())
    }

    /// Offers a block as an honest peer does: its header, and the block itself if the node asks for it.
    async fn offer(&self, block: &Block) -> Answer {
        let id = block.header.id();
        self.peer.send(vec![Message::Headers(vec![block.header])]);
        answer().await;
        if self.peer.take() != [Message::GetData(vec![id])] {
            return Answer::Ignores;
        }
        self.peer.send(vec![Message::Block(block.clone())]);
        answer().await;
        if self.cluster.tip(0) == id { Answer::Accepts } else { Answer::Refuses }
    }

    async fn expect(&self, block: &Block, expected: Answer, what: &str) {
        let found = self.offer(block).await;
        self.cluster.stage.claim(found == expected, "a node follows the rules", || {
            format!("{block} {what}; the node's answer was {found:?} instead of {expected:?}")
        });
    }

    /// Lets the node accept a right block of some kind, after a short or a long time.
    async fn accept(&mut self, kind: u64) {
        sleep(Duration::from_millis([0, 0, 1000, 8000][self.stream.below(4) as usize])).await;
        let block = self.right(kind);
        if kind == 6 {
            // The repeated transaction changes neither the header nor, therefore, the hash of the block.
            let mut copy = block.clone();
            copy.transactions.extend(block.transactions.last().cloned());
            self.expect(&copy, Answer::Refuses, "repeats a transaction").await;
            self.peer.send(vec![Message::Block(block.clone())]);
            answer().await;
            let is_accepted = self.cluster.tip(0) == block.header.id();
            self.cluster.stage.claim(is_accepted, "a copy with a mistake condemns no block", || {
                format!("the node does not accept {block} after an invalid copy of it")
            });
        } else {
            self.expect(&block, Answer::Accepts, &format!("is right (kind {kind})")).await;
        }
        self.tip = self.author.keep(&block);
    }

    /// Returns a right block that is next to a limit.
    fn right(&self, kind: u64) -> Block {
        let (author, tip, now) = (&self.author, self.tip, self.now());
        let coins = author.coins(tip);
        let place = |transaction: &Transaction, index| OutPoint { transaction: transaction.id(), index };
        match kind {
            0 => author.next(tip, now, Vec::new(), 0),
            // It may take less than it could.
            1 => {
                let mut block = author.next(tip, now, Vec::new(), 0);
                block.transactions[0].outputs[0].value -= 1;
                author.rules.complete(&mut block);
                block
            }
            // The reward that has just matured, without a fee.
            2 => {
                let (coin, value) = author.reward(tip, author.rules.maturity);
                author.next(tip, now, vec![author.pay(vec![coin], &[value])], 0)
            }
            3 => author.next(tip, author.ledger.median_time(tip) + 1, Vec::new(), 0),
            4 => author.next(tip, now + author.rules.max_ahead - 100, Vec::new(), 0),
            // As many transactions as possible, or one less. Each spends what the one before creates.
            _ => {
                let (coin, value) = coins[0];
                let first = author.pay(vec![coin], &[value / 2, value - value / 2 - 1]);
                let second = author.pay(vec![place(&first, 1), coins[1].0], &[1]);
                let fees = 1 + (value - value / 2 - 1) + coins[1].1 - 1;
                let third = author.pay(vec![place(&first, 0), place(&second, 0)], &[value / 2, 1]);
                let count = if kind == 5 { 3 } else { 2 };
                let payments = [first, second, third].into_iter().take(count).collect();
                author.next(tip, now, payments, fees)
            }
        }
    }

    /// Offers blocks that each break one rule, and then the right one.
    async fn refuse_all(&mut self) {
        let coin = self.author.coins(self.tip)[0];
        let payment = self.author.pay(vec![coin.0], &[coin.1 - 1]);
        let right = self.author.next(self.tip, self.now(), vec![payment], 1);
        for (what, expected, block) in wrong_blocks(&self.author, &right) {
            self.expect(&block, expected, what).await;
        }
        self.expect(&right, Answer::Accepts, "is right").await;
        self.tip = self.author.keep(&right);
    }

    /// Returns the headers of the last two blocks, and the hash of the one before them.
    fn last(&self) -> (Digest, [Header; 2]) {
        let chain: Vec<Header> =
            self.author.ledger.chain(self.tip).take(2).map(|(_, it)| it.header).collect();
        (chain[1].previous, [chain[1], chain[0]])
    }

    /// Returns two blocks that could replace the last two. They have the same times, and so the same work, and take `less` than they could.
    fn rivals(&mut self, less: u64) -> [Block; 2] {
        let (mut previous, last) = self.last();
        last.map(|header| {
            let mut block = self.author.next(previous, header.time, Vec::new(), 0);
            block.transactions[0].outputs[0].value -= less;
            self.author.rules.complete(&mut block);
            previous = self.author.keep(&block);
            block
        })
    }

    /// Offers a longer chain, all blocks in any order.
    async fn offer_chain(&self, blocks: &[Block]) {
        self.peer.send(vec![Message::Headers(blocks.iter().map(|block| block.header).collect())]);
        answer().await;
        let wanted = vec![Message::GetData(blocks.iter().map(|block| block.header.id()).collect())];
        let got = self.peer.take();
        self.cluster.stage.claim(got == wanted, "a node asks for the blocks of a longer chain", || {
            format!("it sent {got:?}; expected: {wanted:?}")
        });
        let mut messages: Vec<Message> = blocks.iter().cloned().map(Message::Block).collect();
        self.stream.shuffle(&mut messages);
        self.peer.send(messages);
        answer().await;
    }

    /// Offers a longer chain whose second block is wrong, which the node finds out when it has already left its own one.
    async fn refuse_fork(&mut self) {
        let [first, mut second] = self.rivals(2);
        second.transactions[0].outputs[0].value += 3;
        self.author.rules.complete(&mut second);
        let child = |time: u64| {
            let mut child = self.author.next(self.tip, time, Vec::new(), 0);
            child.header.previous = second.header.id();
            self.author.rules.complete(&mut child);
            child
        };
        let (third, other) = (child(self.now()), child(self.now() + 1));
        self.offer_chain(&[first.clone(), second, third.clone()]).await;
        let stage = &self.cluster.stage;
        stage.claim(self.cluster.tip(0) == self.tip, "a node returns to its chain", || {
            format!("the node switched from block {} to a chain with an invalid block", self.tip)
        });
        self.expect(&other, Answer::Ignores, "follows a wrong block").await;
        self.expect(&third, Answer::Ignores, "was refused before").await;
        self.peer.send(vec![Message::GetData(vec![third.header.id(), first.header.id()])]);
        answer().await;
        let got = self.peer.take();
        stage.claim(got == [Message::Block(first)], "a node keeps no wrong block", || {
            format!("it gave {got:?}")
        });
    }

    /// Offers a right chain that is longer than that of the node.
    async fn accept_fork(&mut self) {
        let [first, second] = self.rivals(3);
        let third = self.author.next(second.header.id(), self.now(), Vec::new(), 0);
        self.tip = self.author.keep(&third);
        self.offer_chain(&[first, second, third]).await;
        self.cluster.stage.claim(self.cluster.tip(0) == self.tip, "a node follows the longer chain", || {
            format!("the node did not switch from its own block to block {}", self.tip)
        });
    }
}
