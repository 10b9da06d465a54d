//! What a node says to its peers: the story plays both, and so knows each message that must come.

use std::time::Duration;

use stormglass_bitcoin::message::{Block, Header, Message};
use stormglass_bitcoin::protocol::{Rules, TICK};
use stormglass_harness::{Stage, Story};
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Plan};
use super::played::{Author, Peer, answer, now};

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/questions",
        "A node asks its peers once for each thing that it lacks, and tells them only what they lack",
        run,
    )
    .requires_fair_schedule()
}

const PEERS: [&str; 2] = ["peer:7001", "peer:7002"];

async fn run(stage: Stage) {
    let mut plan = Plan::new(&stage, 1, 1);
    (plan.rates, plan.played) = (vec![0], PEERS.map(str::to_owned).to_vec());
    plan.rules = Rules { adjust_every: 1000, ..plan.rules };
    let cluster = Cluster::new(&stage, plan);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let asked = cluster.clone();
    cluster.clients.start_named("peer", async move |_| {
        let node = &asked.names[0];
        let peers = [Peer::start(PEERS[0], node).await, Peer::start(PEERS[1], node).await];
        let author = Author::new(&asked.rules, SecretKey::simulated(1));
        // What the node has asked at its start is settled, and it asks nothing again before 2.5 s.
        sleep(Duration::from_millis(1100)).await;
        let mut talk = Talk {
            tip: asked.rules.genesis().id(),
            cluster: asked.clone(),
            author,
            peers,
            tick: Duration::ZERO,
        };
        talk.announce().await;
        talk.ask_another().await;
        talk.reorder().await;
        talk.lack_a_block().await;
        talk.offer_less().await;
        talk.give_up().await;
        talk.pay().await;
        talk.share().await;
        talk.restart().await;
        talk.ignore_strangers().await;
    });
    cluster.finish().await;
}

pub(super) struct Talk {
    pub(super) cluster: Cluster,
    pub(super) author: Author,
    pub(super) peers: [Peer; 2],
    pub(super) tip: Digest,
    /// When the node had a tick.
    tick: Duration,
}

pub(super) fn headers(blocks: &[Block]) -> Message {
    Message::Headers(blocks.iter().map(|block| block.header).collect())
}

fn ids(blocks: &[Block]) -> Vec<Digest> {
    blocks.iter().map(|block| block.header.id()).collect()
}

impl Talk {
    /// Makes the next blocks.
    fn blocks(&mut self, count: u64) -> Vec<Block> {
        let time = now(self.cluster.stage.world());
        let next = |index| {
            let block = self.author.next(self.tip, time + index, Vec::new(), 0);
            self.tip = self.author.keep(&block);
            block
        };
        (0..count).map(next).collect()
    }

    /// Checks what each peer has got since the last time.
    pub(super) async fn expect(&self, when: &str, expected: [Vec<Message>; 2]) {
        answer().await;
        for (peer, expected) in self.peers.iter().zip(expected) {
            let got = peer.take();
            self.cluster.stage.claim(got == expected, "a node says only what is needed", || {
                let list = |messages: &[Message]| {
                    messages.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
                };
                format!("{when}, a peer got [{}]; expected: [{}]", list(&got), list(&expected))
            });
        }
    }

    /// Checks that the chain of the node ends with the last block.
    pub(super) fn has_all(&self) {
        let (has, tip) = (self.cluster.tip(0), self.tip);
        self.cluster.stage.claim(has == tip, "a node accepts what it has asked for", || {
            format!("its chain ends with {has}, and not with {tip}")
        });
    }

    /// One peer has a new block, and then the other one asks for it.
    async fn announce(&mut self) {
        let (first, [one, other]) = (self.tip, self.peers.clone());
        let blocks = self.blocks(1);
        let (block, id) = (blocks[0].clone(), self.tip);
        one.send(vec![headers(&blocks)]);
        self.expect("after an announcement", [vec![Message::GetData(vec![id])], vec![]]).await;
        one.send(vec![Message::Block(block.clone())]);
        self.expect("after a block", [vec![], vec![headers(&blocks)]]).await;
        self.has_all();
        other.send(vec![Message::GetData(vec![Digest::default(), id])]);
        self.expect("asked for a block", [vec![], vec![Message::Block(block)]]).await;
        for (known, lacks) in [(vec![first], 1), (vec![Digest::default(), first], 1), (vec![id], 0)] {
            other.questions();
            let is_known = known[0] != Digest::default();
            other.send(vec![Message::GetHeaders(known)]);
            self.expect("asked for headers", [vec![], vec![headers(&blocks[..lacks])]]).await;
            let questions = other.questions();
            let expected = if is_known { vec![] } else { vec![vec![id, first]] };
            self.cluster.stage.claim(questions == expected, "a node asks who may have more", || {
                format!("it asked {questions:?}; expected: {expected:?}")
            });
        }
    }

    /// Both have a block, and neither answers. The node asks them in turn, once in four ticks.
    async fn ask_another(&mut self) {
        let blocks = self.blocks(1);
        self.peers[0].send(vec![headers(&blocks)]);
        sleep(Duration::from_millis(10)).await;
        self.peers[1].send(vec![headers(&blocks)]);
        sleep(Duration::from_millis(3400)).await;
        let question = || vec![Message::GetData(ids(&blocks)); 2];
        self.expect("after four questions", [question(), question()]).await;
        self.peers[1].send(vec![Message::Block(blocks[0].clone())]);
        self.expect("after a block that both have", [vec![], vec![]]).await;
        self.has_all();
    }

    /// The first of twelve blocks arrives last, while the other peer has a rival of it. Then that peer hears of the last ten.
    async fn reorder(&mut self) {
        let rival = vec![self.author.next(self.tip, now(self.cluster.stage.world()) + 100, Vec::new(), 0)];
        let (blocks, peers) = (self.blocks(12), self.peers.clone());
        peers[0].send(vec![headers(&blocks)]);
        self.expect("after twelve headers", [vec![Message::GetData(ids(&blocks))], vec![]]).await;
        // The header of a chain with less work than the wanted one, but with more than that of the node.
        peers[1].send(vec![headers(&rival)]);
        self.expect("after a rival", [vec![], vec![Message::GetData(ids(&rival))]]).await;
        peers[0].send(blocks.iter().rev().cloned().map(Message::Block).collect());
        self.expect("after twelve blocks", [vec![], vec![headers(&blocks[2..])]]).await;
        self.has_all();
        peers[1].send(vec![Message::Block(rival[0].clone())]);
        self.expect("after the rival itself", [vec![], vec![]]).await;
        self.has_all();
        peers[1].send(vec![Message::GetHeaders(vec![self.tip])]);
        self.expect("up to date", [vec![], vec![headers(&[])]]).await;
    }

    /// Waits for the regular question after a tick.
    async fn find_tick(&mut self) {
        self.peers[0].questions();
        while self.peers[0].questions().is_empty() {
            sleep(Duration::from_millis(1)).await;
        }
        self.tick = self.cluster.stage.world().now();
    }

    /// Waits until a tick is over, so that the next one is far enough.
    pub(super) async fn pass_tick(&self) {
        let since = (self.cluster.stage.world().now() - self.tick).as_millis() as u64;
        let tick = TICK.as_millis() as u64;
        sleep(Duration::from_millis(tick - since % tick + 5)).await;
    }

    /// A peer sends the second of two new blocks. The node asks what it has missed, once in four ticks.
    async fn lack_a_block(&mut self) {
        let (peer, blocks) = (self.peers[0].clone(), self.blocks(2));
        // Soon after a regular question no other one comes.
        peer.be_silent(true);
        self.find_tick().await;
        let asks = async |after: u64, is_asked: bool| {
            sleep(Duration::from_millis(after)).await;
            peer.questions();
            peer.send(vec![Message::Block(blocks[1].clone())]);
            sleep(Duration::from_millis(5)).await;
            let count = peer.questions().len();
            self.cluster.stage.claim(count == usize::from(is_asked), "a node waits for an answer", || {
                format!("{count} requests for headers came {after} ms later")
            });
        };
        asks(600, false).await;
        asks(405, true).await;
        peer.be_silent(false);
        peer.send(vec![headers(&blocks[1..])]);
        self.expect("after a header without the one before it", [vec![], vec![]]).await;
        let mut wrong = headers(&blocks);
        if let Message::Headers(headers) = &mut wrong {
            headers[1].nonce ^= 1;
        }
        peer.send(vec![wrong]);
        self.expect("after a wrong header", [vec![Message::GetData(ids(&blocks[..1]))], vec![]]).await;
        peer.send(vec![headers(&blocks)]);
        self.expect("after the right one", [vec![Message::GetData(ids(&blocks[1..]))], vec![]]).await;
        peer.send(blocks.iter().cloned().map(Message::Block).collect());
        let each = blocks.chunks(1).map(headers).collect();
        self.expect("after both blocks", [vec![], each]).await;
        self.has_all();
    }

    /// A peer has other blocks: one with as much work as the last one, which the node keeps, and one with less.
    async fn offer_less(&mut self) {
        let chain: Vec<Header> =
            self.author.ledger.chain(self.tip).take(2).map(|(_, it)| it.header).collect();
        let rival = |header: &Header| vec![self.author.next(header.previous, header.time + 1, Vec::new(), 0)];
        let (same, less) = (rival(&chain[0]), rival(&chain[1]));
        self.peers[1].send(vec![headers(&less)]);
        self.expect("after a shorter chain", [vec![], vec![]]).await;
        self.peers[1].send(vec![headers(&same)]);
        self.expect("after an equal chain", [vec![], vec![Message::GetData(ids(&same))]]).await;
        self.peers[1].send(vec![Message::Block(same[0].clone())]);
        self.expect("after its block", [vec![], vec![]]).await;
        self.has_all();
        self.peers[0].send(vec![Message::GetData(ids(&same))]);
        self.expect("asked for a block of another chain", [vec![Message::Block(same[0].clone())], vec![]])
            .await;
    }

    /// A peer names a block, and never gives it. The node stops to ask for it after a quarter of a minute.
    async fn give_up(&mut self) {
        let blocks = self.blocks(1);
        let question = Message::GetData(ids(&blocks));
        self.peers[0].send(vec![headers(&blocks)]);
        sleep(Duration::from_secs(20)).await;
        self.expect("after 20 s", [vec![question.clone(); 16], vec![]]).await;
        self.peers[0].send(vec![headers(&blocks)]);
        self.expect("after the block was named again", [vec![question], vec![]]).await;
        self.peers[0].send(vec![Message::Block(blocks[0].clone())]);
        self.expect("after the block", [vec![], vec![headers(&blocks)]]).await;
        self.has_all();
    }

    /// Both peers have forty blocks. The node asks each for a part of them, for at most sixteen at once.
    async fn share(&mut self) {
        let (blocks, peers) = (self.blocks(40), self.peers.clone());
        let serve = |peer: usize, blocks: &[Block]| {
            peers[peer].send(blocks.iter().cloned().map(Message::Block).collect());
        };
        let question = |blocks: &[Block]| Message::GetData(ids(blocks));
        peers[0].send(vec![headers(&blocks)]);
        self.expect("after forty headers", [vec![question(&blocks[..16])], vec![]]).await;
        let is_of_second = |block: &Block| self.author.height(block.header.id()) % 2 == 1;
        let (second, first): (Vec<Block>, Vec<Block>) = blocks[16..].iter().cloned().partition(is_of_second);
        peers[1].send(vec![headers(&blocks)]);
        self.expect("after another peer has them, too", [vec![], vec![question(&second)]]).await;
        serve(0, &blocks[..16]);
        // It asks again when less than half of what it has asked for is missing.
        let questions = vec![question(&first[..8]), question(&first[8..])];
        self.expect("after sixteen blocks", [questions, vec![]]).await;
        serve(1, &second);
        self.expect("after twelve blocks of the other peer", [vec![], vec![]]).await;
        serve(0, &first);
        self.expect("after all blocks", [vec![], vec![]]).await;
        self.has_all();
        peers[0].send(vec![question(&blocks[..20])]);
        let given = blocks[..16].iter().cloned().map(Message::Block).collect();
        self.expect("asked for twenty blocks", [given, vec![]]).await;
        let unknown: Vec<Digest> = (0..20).map(|number| Digest::of(&number)).collect();
        peers[0].send(vec![Message::Inv(unknown.clone())]);
        self.expect("after twenty payments", [vec![Message::GetData(unknown[..16].to_vec())], vec![]]).await;
        self.check_locator().await;
    }

    /// A node names its last ten blocks, and ever fewer of the others.
    async fn check_locator(&self) {
        let mut chain: Vec<(Digest, Header)> =
            self.author.ledger.chain(self.tip).map(|(id, account)| (id, account.header)).collect();
        let first = chain.len() - 1;
        let distances = (0..=10).chain([20, 40, first]);
        let right: Vec<Digest> = distances.map(|distance| chain[distance].0).collect();
        chain.truncate(first);
        let all = chain.iter().rev().map(|(_, header)| *header).collect();
        self.peers[0].questions();
        self.peers[0].send(vec![Message::GetHeaders(Vec::new())]);
        self.expect("asked for all headers", [vec![Message::Headers(all)], vec![]]).await;
        let questions = self.peers[0].questions();
        self.cluster.stage.claim(questions == [right], "a question for headers is short", || {
            format!("after {first} blocks, it was {questions:?}")
        });
    }

    /// The node starts again. It asks both peers for what it has missed, and knows which blocks it has announced.
    async fn restart(&mut self) {
        self.cluster.nodes.power_off(0);
        self.peers.iter().for_each(|peer| _ = peer.questions());
        self.cluster.nodes.restart(0);
        sleep(Duration::from_millis(100)).await;
        let questions = self.peers.clone().map(|peer| peer.questions().len());
        self.cluster.stage.claim(questions == [1, 1], "a node asks what it has missed", || {
            format!("after its start it asked {questions:?} times")
        });
        let blocks = self.blocks(1);
        self.peers[0].send(vec![Message::Block(blocks[0].clone())]);
        self.expect("after a block for the restarted node", [vec![], vec![headers(&blocks)]]).await;
        self.has_all();
    }

    /// Another host is none of the peers of the node.
    async fn ignore_strangers(&self) {
        let stranger = Peer::start("peer:7003", &self.cluster.names[0]).await;
        let block = self.author.next(self.tip, now(self.cluster.stage.world()), Vec::new(), 0);
        stranger.send(vec![
            headers(std::slice::from_ref(&block)),
            Message::GetHeaders(Vec::new()),
            Message::Block(block),
        ]);
        self.expect("after messages of a stranger", [vec![], vec![]]).await;
        let got = (stranger.take(), stranger.questions());
        let is_ignored = got == (vec![], vec![]);
        self.cluster
            .stage
            .claim(is_ignored, "a node does not answer strangers", || format!("one got {got:?}"));
        self.has_all();
    }
}
