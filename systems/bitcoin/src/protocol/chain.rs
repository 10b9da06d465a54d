//! The blocks of a node, and the chain among them that counts: the active one (section 5).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_signature::Digest;

use super::coins::{Coins, Undo};
use super::headers::{Headers, Refusal, distances};
use super::merkle;
use super::rules::Rules;
use crate::bugs::Bug;
use crate::message::{Block, Header, Place, Transaction};

/// A block with the hashes of its transactions.
#[derive(Debug)]
pub struct Body {
    /// The block.
    pub block: Block,
    /// The hashes.
    pub ids: Vec<Digest>,
}

/// The blocks, and the state after those of the active chain.
#[derive(Debug)]
pub struct Chain {
    rules: Rules,
    headers: Headers,
    blocks: BTreeMap<Digest, Rc<Body>>,
    /// The blocks in the order in which they arrived. Of two chains with the same work the first one counts.
    arrived: Vec<Digest>,
    invalid: BTreeSet<Digest>,
    /// The active chain by height. It begins with the first block, which has no transactions.
    active: Vec<Digest>,
    undo: Vec<Undo>,
    coins: Coins,
    /// The places of all transactions of the active chain: height and index.
    places: BTreeMap<Digest, (u64, u32)>,
}

/// What a new block has changed.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    /// Nothing: its chain has not more work than the active one.
    Stored,
    /// It is the end of the active chain. These transactions are in no block now, unless the new blocks have them, too.
    Active(Vec<Transaction>),
}

impl Chain {
    /// Creates a chain that has only the first block.
    pub fn new(rules: Rules) -> Chain {
        let (headers, active) = (Headers::new(rules.clone()), vec![rules.genesis().id()]);
        Chain {
            rules,
            headers,
            blocks: BTreeMap::new(),
            arrived: Vec::new(),
            invalid: BTreeSet::new(),
            active,
            undo: Vec::new(),
            coins: Coins::default(),
            places: BTreeMap::new(),
        }
    }

    /// Returns the headers, also of blocks that the node does not have.
    pub fn headers(&self) -> &Headers {
        &self.headers
    }

    /// Returns the last block of the active chain.
    pub fn tip(&self) -> Digest {
        self.active[self.active.len() - 1]
    }

    /// Returns the height of the last block of the active chain.
    pub fn height(&self) -> u64 {
        self.active.len() as u64 - 1
    }

    /// Returns the block of the active chain at a height.
    pub fn at(&self, height: u64) -> Option<Digest> {
        self.active.get(usize::try_from(height).ok()?).copied()
    }

    /// Returns whether a block is in the active chain.
    pub fn is_active(&self, id: Digest) -> bool {
        self.at(self.headers.height(id)) == Some(id)
    }

    /// Returns a block that may not be in the active chain, and blocks of this chain by which another node finds the last one that it has,
    /// too.
    pub fn locator(&self, last: Digest) -> Vec<Digest> {
        let active = distances(self.height()).filter_map(|distance| self.at(self.height() - distance));
        std::iter::once(last).chain(active.filter(|id| *id != last)).collect()
    }

    /// Returns the coins after the active chain.
    pub fn coins(&self) -> &Coins {
        &self.coins
    }

    /// Returns a block.
    pub fn block(&self, id: Digest) -> Option<&Rc<Body>> {
        self.blocks.get(&id)
    }

    /// Returns whether the node has a block. The first one it always has.
    pub fn has(&self, id: Digest) -> bool {
        self.blocks.contains_key(&id) || id == self.active[0]
    }

    /// Returns whether one of the missing blocks of this chain, or this block itself, is invalid.
    pub fn follows_invalid(&self, id: Digest) -> bool {
        let missing = self.headers.chain(id).take_while(|(id, _)| !self.has(*id));
        missing.map(|(id, _)| id).any(|id| self.invalid.contains(&id))
    }

    /// Returns all blocks in the order in which they arrived.
    pub fn arrived(&self) -> impl Iterator<Item = &Rc<Body>> {
        self.arrived.iter().filter_map(|id| self.blocks.get(id))
    }

    /// Returns where a transaction is in the active chain, with the proof.
    pub fn place(&self, transaction: Digest) -> Option<Place> {
        let (height, index) = *self.places.get(&transaction)?;
        let block = self.at(height)?;
        let branch = merkle::branch(&self.block(block)?.ids, index as usize);
        Some(Place { block, index, branch })
    }

    /// Adds a header.
    pub fn add_header(&mut self, header: Header, now: u64) -> Result<Digest, Refusal> {
        if self.invalid.contains(&header.previous) || self.invalid.contains(&header.id()) {
            return Err(Refusal::Invalid("it or the block before it is invalid"));
        }
        self.headers.add(header, now)
    }

    /// Adds a block whose header is known, and the block before it. If its chain has the most work, it becomes the active one.
    pub fn add(&mut self, id: Digest, block: Block) -> Result<Change, Refusal> {
        let body = self.body(id, block)?;
        self.blocks.insert(id, body);
        let change = if self.headers.work(id) > self.headers.work(self.tip()) - self.tolerance() {
            self.reorganise(id).map(Change::Active)
        } else {
            Ok(Change::Stored)
        };
        match change {
            Ok(_) => self.arrived.push(id),
            Err(_) => _ = self.blocks.remove(&id),
        }
        change
    }

    /// Returns how much less work than the active chain another one may have to replace it: none.
    fn tolerance(&self) -> u128 {
        u128::from(self.rules.bugs.has(Bug::PrefersNewer) && self.height() > 0)
    }

    /// Checks that the transactions are those of the header. If not, the block is not invalid: another node may have the right ones.
    fn body(&mut self, id: Digest, block: Block) -> Result<Rc<Body>, Refusal> {
        let ids: Vec<Digest> = block.transactions.iter().map(Transaction::id).collect();
        let (root, is_unique) = merkle::root(&ids);
        if root != block.header.merkle_root || !is_unique {
            if root == block.header.merkle_root && self.rules.bugs.has(Bug::CondemnsCopies) {
                self.invalid.insert(id);
            }
            return Err(Refusal::Garbled);
        }
        Ok(Rc::new(Body { block, ids }))
    }

    /// Makes the chain that ends with this block the active one. Returns the transactions of the blocks that are no longer in it. If a
    /// block is invalid, the former chain stays.
    fn reorganise(&mut self, tip: Digest) -> Result<Vec<Transaction>, Refusal> {
        let path = self.headers.path(self.tip(), tip);
        let fork = self.headers.height(tip) - path.len() as u64;
        let former = self.active[fork as usize + 1..].to_vec();
        former.iter().for_each(|_| self.disconnect());
        for (index, id) in path.iter().enumerate() {
            if let Err(refusal) = self.connect(*id) {
                self.invalid.extend(&path[index..]);
                while self.height() > fork {
                    self.disconnect();
                }
                // These were valid before, and so are again.
                former.iter().try_for_each(|id| self.connect(*id))?;
                return Err(refusal);
            }
        }
        let removed = former.iter().filter_map(|id| self.block(*id));
        Ok(removed.flat_map(|body| body.block.transactions.iter().cloned()).collect())
    }

    /// Adds a block to the end of the active chain.
    fn connect(&mut self, id: Digest) -> Result<(), Refusal> {
        let (height, body) = (self.active.len() as u64, self.blocks.get(&id).ok_or(Refusal::Unconnected)?);
        let Block { transactions, .. } = &body.block;
        if transactions.len() > self.rules.max_transactions {
            return Err(Refusal::Invalid("it has too many transactions"));
        }
        let undo = self.coins.connect(&self.rules, height, transactions, &body.ids);
        self.undo.push(undo.map_err(Refusal::Invalid)?);
        self.places.extend((0..).zip(&body.ids).map(|(index, transaction)| (*transaction, (height, index))));
        self.active.push(id);
        Ok(())
    }

    /// Removes the last block of the active chain, which is not the first block.
    fn disconnect(&mut self) {
        let (Some(id), Some(undo)) = (self.active.pop(), self.undo.pop()) else { return };
        self.coins.revert(undo, self.rules.bugs);
        for transaction in self.blocks.get(&id).into_iter().flat_map(|body| &body.ids) {
            self.places.remove(transaction);
        }
    }
}
