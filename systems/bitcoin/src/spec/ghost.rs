//! What was observed: the blocks and chains of all honest nodes.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};
use stormglass_signature::{Digest, PublicKey};

use super::{ALL, Ledger};
use crate::message::{OutPoint, Transaction};
use crate::protocol::{Coin, Event, Rules};

/// A payment that a wallet makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Op {
    /// To whom.
    pub to: PublicKey,
    /// How much.
    pub value: u64,
}

/// One observed event.
#[derive(Debug, Clone)]
pub enum Observation {
    /// The network has these rules. This is observed first.
    Began(Rules),
    /// Something happened in the node with this name.
    Node(String, Event),
    /// This node has started. It knows no waiting transactions, and may have stored blocks that it has not reported.
    Started(String),
    /// The disk of this node was replaced by an empty one.
    LostDisk(String),
    /// A wallet accepts the transaction as this deep.
    Accepted(Digest, u64),
    /// A wallet makes a payment.
    Sent {
        /// The payment.
        payment: Transaction,
        /// Its earlier payments that are not confirmed.
        waiting: Vec<Transaction>,
    },
    /// A payment has ended.
    Paid,
}

/// What is known about a node.
#[derive(Debug, Clone, Copy)]
struct View {
    tip: Digest,
    /// The block with the most work that it has.
    best: Digest,
}

/// The record of all observations.
#[derive(Debug, Default)]
pub struct Ghost {
    rules: Option<Rules>,
    ledger: Ledger,
    nodes: BTreeMap<String, View>,
    /// The nodes that have started, and not reported their chain since.
    started: BTreeSet<String>,
    /// All blocks with which a chain has ever ended.
    tips: BTreeSet<Digest>,
    /// What wallets have spent.
    spent: BTreeSet<OutPoint>,
}

impl Ghost {
    /// Returns all blocks.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Returns whether a wallet has made a payment that spends this.
    pub fn is_spent(&self, place: &OutPoint) -> bool {
        self.spent.contains(place)
    }

    /// Returns the end of a node's active chain.
    pub fn tip(&self, node: &str) -> Option<Digest> {
        self.nodes.get(node).map(|view| view.tip)
    }

    /// Returns the work of the chain that ends with this block; 0 if it is invalid.
    pub(super) fn work(&self, id: Digest) -> u128 {
        self.ledger.get(id).map_or(0, |account| account.work)
    }

    /// Returns the number of blocks before this one.
    pub fn height(&self, id: Digest) -> u64 {
        self.ledger.get(id).map_or(0, |account| account.height)
    }

    /// Returns whether the block after this one can spend a coin.
    pub(super) fn is_mature(&self, coin: &Coin, tip: Digest) -> bool {
        let maturity = self.rules.as_ref().map_or(0, |rules| rules.maturity);
        coin.reward_of.is_none_or(|reward_of| reward_of + maturity <= self.height(tip) + 1)
    }

    /// Returns the end of the chain with the most work that a node has.
    pub(super) fn best(&self, node: &str) -> Digest {
        self.nodes.get(node).map(|view| view.best).unwrap_or_default()
    }

    /// Returns the transactions that are no longer in blocks if a node's chain now ends with this block. None after a start.
    pub(super) fn removed(&self, node: &str, tip: Digest) -> Vec<&(Digest, Transaction)> {
        let follows = |before: &Digest| {
            tip == *before || self.ledger.get(tip).is_some_and(|account| account.header.previous == *before)
        };
        let Some(before) = self.tip(node).filter(|before| !follows(before) && !self.started.contains(node))
        else {
            return Vec::new();
        };
        let blocks: BTreeSet<Digest> = self.ledger.chain(tip).map(|(id, _)| id).collect();
        let former = self.ledger.chain(before).take_while(|(id, _)| !blocks.contains(id));
        let removed: Vec<_> = former.flat_map(|(_, account)| &account.transactions).collect();
        if removed.is_empty() {
            return removed;
        }
        let kept = self.ledger.chain(tip).flat_map(|(_, account)| &account.transactions);
        let kept: BTreeSet<Digest> = kept.map(|(id, _)| *id).collect();
        removed.into_iter().filter(|(id, _)| !kept.contains(id)).collect()
    }

    /// Returns how deep a transaction has ever been in the chain of a node.
    pub fn depth(&self, transaction: Digest) -> u64 {
        let depth = |tip: &Digest| {
            let mut chain = (1..).zip(self.ledger.chain(*tip));
            chain.find(|(_, (_, account))| account.transactions.iter().any(|(id, _)| *id == transaction))
        };
        self.tips.iter().filter_map(depth).map(|(depth, _)| depth).max().unwrap_or(0)
    }

    /// Returns whether a transaction is in the chain of a node.
    pub fn has(&self, node: &str, transaction: Digest) -> bool {
        let chain = self.tip(node).into_iter().flat_map(|tip| self.ledger.chain(tip));
        chain.flat_map(|(_, account)| &account.transactions).any(|(id, _)| *id == transaction)
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Digest;

    const PROPERTIES: &'static [(&'static str, Property<Self>)] = &ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Began(rules) => {
                self.ledger.begin(&rules);
                self.rules = Some(rules);
            }
            Observation::Node(node, Event::Stored(body)) => {
                let id = body.block.header.id();
                if let Some(rules) = &self.rules {
                    self.ledger.add(rules, &body);
                }
                let work = self.work(id);
                match self.nodes.get_mut(&node) {
                    Some(view) if self.ledger.get(view.best).is_none_or(|best| best.work < work) => {
                        view.best = id
                    }
                    _ => {}
                }
            }
            Observation::Node(node, Event::Active(tip, _)) => {
                self.tips.insert(tip);
                self.started.remove(&node);
                self.nodes.entry(node).or_insert(View { tip, best: tip }).tip = tip;
            }
            Observation::Started(node) => _ = self.started.insert(node),
            Observation::LostDisk(node) => _ = self.nodes.remove(&node),
            Observation::Sent { payment, .. } => {
                self.spent.extend(payment.inputs.iter().map(|input| input.spends));
            }
            Observation::Accepted(..) | Observation::Paid => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Node(_, Event::Active(tip, _)) = seen else { return None };
        Some(format!("adopts block {tip} as its tip"))
    }

    fn returned(_: &Op, _: &Digest) -> Observation {
        Observation::Paid
    }

    fn describe(op: &Op, outcome: Option<&Digest>) -> String {
        let Op { to, value } = op;
        match outcome {
            None => format!("pay {value} to {to:?}"),
            Some(id) => format!("pay {value} to {to:?}: in transaction {id}"),
        }
    }
}
