//! A node as a pure state machine: messages, blocks and ticks go in, messages and records come out.
//!
//! | file | subject | section of the paper |
//! | --- | --- | --- |
//! | `rules` | what all nodes have in common; the proof of work; rewards | 4, 6 |
//! | `headers` | which headers are right, and how much work is in a chain | 3, 4 |
//! | `merkle` | the hash tree over transactions | 7, 8 |
//! | `coins` | what can be spent, and by whom | 2, 9 |
//! | `chain` | the chain that counts, and its change | 5 |
//! | `pool` | transactions that wait | 5 |
//! | `peers` | how nodes get blocks and transactions from each other | 5 |
//! | `withholding` | miners that keep their blocks back | |

mod chain;
mod coins;
mod headers;
mod merkle;
mod peers;
mod pool;
mod rules;
#[cfg(test)]
mod tests;
mod withholding;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use peers::{Peer, Wanted};
use stormglass_base::storage::journal::Logged;
use stormglass_signature::{Digest, PublicKey};
use withholding::Withheld;

use crate::message::{Block, GetProof, Header, Message, OutPoint, Output, Proof, Transaction};

pub use chain::{Body, Chain, Change};
pub use coins::{Coin, Coins};
pub use headers::{Headers, Link, Refusal};
pub(crate) use merkle::root_of_branch;
pub use pool::{FULL, Pool};
pub(crate) use rules::root;
pub use rules::{ProofOfWork, Rules};
pub use withholding::Strategy;

/// The unit of all timeouts.
pub const TICK: Duration = Duration::from_millis(250);

/// How many headers a message has at most.
pub const MAX_HEADERS: usize = 200;

/// What happened in a node, for the observer.
#[derive(Debug, Clone)]
pub enum Event {
    /// It has stored a block.
    Stored(Rc<Body>),
    /// Its active chain ends with this block. This is reported after each block, also if nothing changes.
    Active(Digest, State),
}

/// What follows from the active chain.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// The coins.
    pub coins: BTreeMap<OutPoint, Coin>,
    /// The transactions that wait for a block.
    pub waiting: Vec<Transaction>,
}

/// What the process must do after a step, in this order.
#[derive(Debug, Default)]
pub struct Effects {
    /// Blocks that must be durable before anything is sent.
    pub records: Vec<Rc<Body>>,
    /// Events to report.
    pub events: Vec<Event>,
    /// Messages with their receivers, by the index of the peer.
    pub messages: Vec<(u32, Message)>,
}

/// A node.
#[derive(Debug)]
pub struct Node {
    rules: Rules,
    chain: Chain,
    pool: Pool,
    peers: Vec<Peer>,
    /// Blocks that the node lacks, by height.
    wanted: BTreeMap<(u64, Digest), Wanted>,
    withheld: Withheld,
    /// The end of the chain that was announced last.
    announced: Digest,
    ticks: u64,
    /// Whether events are reported.
    is_observed: bool,
    /// What the process must do.
    pub effects: Effects,
}

impl Node {
    /// Creates a node with this number of peers, which knows only the first block.
    pub fn new(rules: Rules, peers: usize, strategy: Strategy, is_observed: bool) -> Node {
        let chain = Chain::new(rules.clone());
        Node {
            rules,
            announced: chain.tip(),
            withheld: Withheld::new(strategy, chain.tip()),
            chain,
            pool: Pool::default(),
            peers: vec![Peer::default(); peers],
            wanted: BTreeMap::new(),
            ticks: 0,
            is_observed,
            effects: Effects::default(),
        }
    }

    /// Returns its chain.
    pub fn chain(&self) -> &Chain {
        &self.chain
    }

    /// Returns the transactions that wait for a block.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Begins its work, after it has read its blocks: asks all peers for what it has missed.
    pub fn start(&mut self) {
        self.withheld.adopt(&self.chain);
        self.announced = self.chain.tip();
        if self.is_observed {
            self.effects.events.extend(self.chain.arrived().map(|body| Event::Stored(body.clone())));
        }
        self.report();
        for peer in 0..self.peers.len() as u32 {
            self.ask_headers(peer, self.chain.tip());
        }
    }

    /// Returns the block that a miner tries to complete: it shares the reward among these owners.
    pub fn candidate(&self, owners: &[PublicKey], now: u64) -> Block {
        let (previous, height) = (self.chain.tip(), self.chain.height() + 1);
        let (transactions, fees) = self.pool.first(self.rules.max_transactions - 1);
        let reward = self.rules.subsidy(height) + fees;
        let count = owners.len().max(1) as u64;
        let share = |(index, owner): (u64, &PublicKey)| {
            let rest = u64::from(index < reward % count);
            Output { value: reward / count + rest, owner: *owner }
        };
        let outputs = (0..).zip(owners).map(share).collect();
        let reward = Transaction { reward_of: Some(height), inputs: Vec::new(), outputs };
        let header = Header {
            previous,
            merkle_root: Digest::default(),
            // Also a miner whose clock is late can mine.
            time: now.max(self.chain.headers().median_time(previous) + 1),
            difficulty: self.chain.headers().next_difficulty(previous),
            nonce: 0,
        };
        Block { header, transactions: std::iter::once(reward).chain(transactions).collect() }
    }

    /// Takes a block that the node has mined. If it refuses its own block, because it lies or its clock is wrong, others may judge it.
    pub fn mined(&mut self, block: Block, now: u64) {
        let (id, before) = (block.header.id(), self.chain.tip());
        let added = self.chain.add_header(block.header, now);
        if added.is_ok() && self.chain.has(block.header.previous) && self.add_blocks(id, block.clone()) {
            self.withheld.mined(&self.chain, before);
            self.announce();
        } else {
            for peer in 0..self.peers.len() as u32 {
                self.send(peer, Message::Block(block.clone()));
            }
        }
    }

    /// Takes a transaction from a wallet. One that is already known is announced again, since the wallet has a reason to repeat it.
    pub fn submit(&mut self, transaction: Transaction) -> Result<(), &'static str> {
        let id = transaction.id();
        if self.chain.place(id).is_some() {
            return Ok(());
        }
        self.pool.add(&self.rules, transaction, self.chain.coins(), self.chain.height() + 1)?;
        self.announce_transactions(vec![id], None);
        Ok(())
    }

    /// Returns the coins that an owner can spend in the next block.
    pub fn coins_of(&self, owner: PublicKey) -> Vec<(OutPoint, u64)> {
        let height = self.chain.height() + 1;
        let coins = self.chain.coins().of(owner);
        let free = coins.filter(|(place, coin)| {
            coins::is_mature(&self.rules, coin, height) && !self.pool.is_spent(place)
        });
        free.map(|(place, coin)| (place, coin.output.value)).collect()
    }

    /// Returns the headers that a wallet lacks, and the place of a transaction (section 8).
    pub fn prove(&self, ask: &GetProof) -> Proof {
        let place = self.chain.place(ask.transaction).filter(|place| self.is_shown(place.block));
        Proof { headers: self.headers_after(&ask.known), place }
    }

    /// Reports the active chain to the observer.
    fn report(&mut self) {
        if self.is_observed {
            let coins = self.chain.coins().all().clone();
            let waiting = self.pool.all().cloned().collect();
            self.effects.events.push(Event::Active(self.chain.tip(), State { coins, waiting }));
        }
    }

    fn send(&mut self, to: u32, message: Message) {
        self.effects.messages.push((to, message));
    }
}

/// The log consists of the blocks in the order in which they arrived. All else follows from them.
impl Logged for Node {
    type Record = Block;

    fn replay(&mut self, block: Block) {
        let id = block.header.id();
        // All of them were accepted before.
        if self.chain.add_header(block.header, u64::MAX).is_ok() {
            _ = self.chain.add(id, block);
        }
    }

    fn snapshot(&self) -> Vec<Block> {
        self.chain.arrived().map(|body| body.block.clone()).collect()
    }
}
