//! How a node gets blocks and transactions from others (section 5), whatever messages are lost, and whichever peers fail or lie.
//!
//! A node announces the headers of new blocks. Who lacks blocks of a chain with at least as much work as its own asks for them, and asks
//! another peer if there is no answer in time. Besides, each node asks one of its peers from time to time for the headers that follow its
//! own: so it finds out what it has missed.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_signature::Digest;

use super::{Change, Event, MAX_HEADERS, Node, Refusal};
use crate::bugs::Bug;
use crate::message::{Block, Header, Message, Transaction};

/// The ticks after which an unanswered request is made to another peer.
const TIMEOUT: u64 = 4;

/// The ticks between two questions for new headers.
const POLL: u64 = 10;

/// The ticks after which a block that is still missing is forgotten, until a peer names it again.
const GIVE_UP: u64 = 60;

/// How many blocks a node asks one peer for at once.
const MAX_ASKED: usize = 16;

/// How many headers an announcement has at most.
const MAX_ANNOUNCED: usize = 10;

/// What a node knows about a peer.
#[derive(Debug, Clone, Default)]
pub(super) struct Peer {
    /// The end of the best chain that it is known to have.
    has: Digest,
    /// When it was asked for headers, until it answers.
    asked: Option<u64>,
    /// The transactions that it was asked for since the last tick.
    transactions: BTreeSet<Digest>,
}

/// A block that the node lacks.
#[derive(Debug, Clone, Default)]
pub(super) struct Wanted {
    /// The peers that have it.
    peers: BTreeSet<u32>,
    /// When it was first wanted.
    since: u64,
    /// Which peer was asked last, and when.
    asked: Option<(u32, u64)>,
    /// The block itself, if it has arrived before the one that it follows.
    block: Option<Block>,
}

impl Wanted {
    /// Returns the peer to ask. Several peers share the work, and who has not answered is not asked twice in a row.
    fn next_peer(&self, height: u64) -> u32 {
        let last = self.asked.map(|(last, _)| last);
        let next = last.and_then(|last| self.peers.range(last + 1..).next());
        let first = if last.is_some() { 0 } else { height as usize % self.peers.len() };
        next.or_else(|| self.peers.iter().nth(first)).copied().unwrap_or_default()
    }
}

impl Node {
    /// Receives a message of a peer. `now` is the time in milliseconds since 1970.
    pub fn receive(&mut self, from: u32, message: Message, now: u64) {
        match message {
            Message::GetHeaders(known) => {
                let headers = self.headers_after(&known);
                self.send(from, Message::Headers(headers));
                match known.first() {
                    Some(last) if self.chain.headers().get(*last).is_some() => self.peer_has(from, *last),
                    // The peer may have more.
                    _ => self.ask_headers(from, self.chain.tip()),
                }
            }
            Message::Headers(headers) => self.receive_headers(from, &headers, now),
            Message::Inv(ids) => self.ask_transactions(from, ids),
            Message::GetData(ids) => {
                for id in ids.into_iter().take(MAX_ASKED) {
                    if let Some(body) = self.chain.block(id).filter(|_| self.is_shown(id)) {
                        self.send(from, Message::Block(body.block.clone()));
                    } else if let Some(transaction) = self.pool.get(id) {
                        self.send(from, Message::Transaction(transaction.clone()));
                    }
                }
            }
            Message::Block(block) => self.receive_block(from, block, now),
            Message::Transaction(transaction) => self.receive_transaction(from, transaction),
        }
    }

    /// Repeats unanswered requests, and asks one peer for new headers from time to time.
    pub fn tick(&mut self) {
        self.ticks += 1;
        let poll = if self.rules.bugs.has(Bug::AsksOften) { 1 } else { POLL };
        if !self.peers.is_empty() && self.ticks.is_multiple_of(poll) {
            let next = (self.ticks / poll) % self.peers.len() as u64;
            self.ask_headers(next as u32, self.chain.tip());
        }
        self.peers.iter_mut().for_each(|peer| peer.transactions.clear());
        let oldest = self.ticks.saturating_sub(GIVE_UP);
        self.wanted.retain(|_, wanted| wanted.since >= oldest);
        self.ask_blocks();
    }

    /// Asks a peer for the headers that follow this chain, unless it has not answered the last question yet.
    pub(super) fn ask_headers(&mut self, peer: u32, tip: Digest) {
        let asked = &mut self.peers[peer as usize].asked;
        if asked.is_none_or(|asked| asked + TIMEOUT <= self.ticks) {
            *asked = Some(self.ticks);
            let known = self.chain.locator(tip);
            self.send(peer, Message::GetHeaders(known));
        }
    }

    /// Returns the headers that follow the first of these blocks that is in the active chain.
    pub(super) fn headers_after(&self, known: &[Digest]) -> Vec<Header> {
        let common = known.iter().find(|id| self.chain.is_active(**id));
        let first = common.map_or(0, |id| self.chain.headers().height(*id)) + 1;
        let ids = (first..).map_while(|height| self.chain.at(height)).take_while(|id| self.is_shown(*id));
        ids.take(MAX_HEADERS).filter_map(|id| Some(self.chain.headers().get(id)?.header)).collect()
    }

    fn receive_headers(&mut self, from: u32, headers: &[Header], now: u64) {
        self.peers[from as usize].asked = None;
        let mut last = None;
        for header in headers {
            match self.chain.add_header(*header, now) {
                Ok(id) => last = Some(id),
                Err(Refusal::Unconnected) if last.is_none() => {
                    return self.ask_headers(from, self.chain.tip());
                }
                Err(_) => break,
            }
        }
        let Some(last) = last else { return };
        self.peer_has(from, last);
        if headers.len() >= MAX_HEADERS {
            self.ask_headers(from, last);
        }
        if self.withheld.found_by_others(&self.chain, last) {
            self.announce();
        }
        self.want(from, last);
        self.ask_blocks();
    }

    /// Notes that a peer has the chain that ends with this block.
    fn peer_has(&mut self, peer: u32, id: Digest) {
        let (headers, known) = (self.chain.headers(), &mut self.peers[peer as usize].has);
        if headers.work(id) > headers.work(*known) {
            *known = id;
        }
    }

    /// Wants the missing blocks of a chain that a peer has, unless the active chain has more work.
    fn want(&mut self, peer: u32, last: Digest) {
        let headers = self.chain.headers();
        if headers.work(last) < headers.work(self.chain.tip()) || self.chain.follows_invalid(last) {
            return;
        }
        for (id, link) in headers.chain(last).take_while(|(id, _)| !self.chain.has(*id)) {
            let wanted = self.wanted.entry((link.height, id)).or_default();
            if wanted.peers.is_empty() {
                wanted.since = self.ticks;
            }
            wanted.peers.insert(peer);
        }
    }

    /// Asks for the missing blocks in the order of their heights, each from one peer that has it.
    fn ask_blocks(&mut self) {
        let (ticks, mut asked) = (self.ticks, vec![0; self.peers.len()]);
        let is_asked = |wanted: &Wanted| wanted.asked.filter(|(_, since)| since + TIMEOUT > ticks);
        for (peer, _) in self.wanted.values().filter(|wanted| wanted.block.is_none()).filter_map(is_asked) {
            asked[peer as usize] += 1;
        }
        // A peer that still has a lot to answer is asked later for several more at once.
        let mut free: Vec<usize> =
            asked.iter().map(|asked| if *asked > MAX_ASKED / 2 { 0 } else { MAX_ASKED - asked }).collect();
        let mut requests: BTreeMap<u32, Vec<Digest>> = BTreeMap::new();
        for ((height, id), wanted) in &mut self.wanted {
            let is_repeated = wanted.asked.is_some();
            if wanted.block.is_some()
                || is_asked(wanted).is_some()
                || (is_repeated && self.rules.bugs.has(Bug::AsksOnce))
            {
                continue;
            }
            let peer = wanted.next_peer(*height);
            if free[peer as usize] > 0 {
                free[peer as usize] -= 1;
                wanted.asked = Some((peer, ticks));
                requests.entry(peer).or_default().push(*id);
            }
        }
        for (peer, ids) in requests {
            self.send(peer, Message::GetData(ids));
        }
    }

    fn receive_block(&mut self, from: u32, block: Block, now: u64) {
        let id = block.header.id();
        if self.chain.has(id) {
            return;
        }
        match self.chain.add_header(block.header, now) {
            Ok(_) if self.chain.has(block.header.previous) => {
                self.peer_has(from, id);
                if self.add_blocks(id, block) {
                    self.withheld.adopt(&self.chain);
                    self.announce();
                }
                self.ask_blocks();
            }
            Ok(_) => {
                let height = self.chain.headers().height(id);
                if let Some(wanted) = self.wanted.get_mut(&(height, id)) {
                    wanted.block = Some(block);
                }
            }
            Err(Refusal::Unconnected) => self.ask_headers(from, self.chain.tip()),
            Err(_) => {}
        }
    }

    /// Adds a block whose predecessor the node has, and those that have waited for it. Returns whether the active chain has changed.
    pub(super) fn add_blocks(&mut self, id: Digest, block: Block) -> bool {
        let (before, mut next) = (self.chain.tip(), vec![(id, block)]);
        while let Some((id, block)) = next.pop() {
            let key = (self.chain.headers().height(id), id);
            let change = match self.chain.add(id, block) {
                Ok(change) => change,
                // Another peer may have the right transactions.
                Err(Refusal::Garbled) => continue,
                Err(_) => {
                    self.wanted.retain(|(_, id), _| !self.chain.follows_invalid(*id));
                    continue;
                }
            };
            self.wanted.remove(&key);
            if let Some(body) = self.chain.block(id) {
                self.effects.records.push(body.clone());
                if self.is_observed {
                    self.effects.events.push(Event::Stored(Rc::clone(body)));
                }
            }
            if let Change::Active(removed) = change {
                self.pool.renew(&self.rules, removed, self.chain.coins(), self.chain.height() + 1);
            }
            self.report();
            let following = self.wanted.range_mut((key.0 + 1, Digest::default())..);
            let following = following.take_while(|((height, _), _)| *height == key.0 + 1);
            next.extend(following.filter_map(|((_, child), wanted)| {
                Some((*child, wanted.block.take_if(|block| block.header.previous == id)?))
            }));
        }
        self.chain.tip() != before
    }

    /// Announces the end of the active chain to the peers that may not have it.
    pub(super) fn announce(&mut self) {
        let (headers, tip) = (self.chain.headers(), self.withheld.shown(&self.chain));
        if tip == self.announced {
            return;
        }
        let path = headers.path(self.announced, tip);
        let new = path[path.len().saturating_sub(MAX_ANNOUNCED)..].iter();
        let new: Vec<Header> = new.filter_map(|id| Some(headers.get(*id)?.header)).collect();
        let lacks = |peer: &Peer| headers.work(peer.has) < headers.work(tip);
        let receivers: Vec<u32> =
            (0..).zip(&self.peers).filter(|(_, peer)| lacks(peer)).map(|(index, _)| index).collect();
        self.announced = tip;
        for peer in receivers {
            self.send(peer, Message::Headers(new.clone()));
        }
    }

    /// Returns whether others may have a block: it is not one of those that a selfish miner keeps back.
    pub(super) fn is_shown(&self, id: Digest) -> bool {
        let headers = self.chain.headers();
        headers.height(id) <= headers.height(self.withheld.shown(&self.chain)) || !self.chain.is_active(id)
    }

    fn ask_transactions(&mut self, from: u32, ids: Vec<Digest>) {
        let is_asked = |id: &Digest| self.peers.iter().any(|peer| peer.transactions.contains(id));
        let is_new = |id: &Digest| self.pool.get(*id).is_none() && self.chain.place(*id).is_none();
        let new: Vec<Digest> =
            ids.into_iter().filter(|id| is_new(id) && !is_asked(id)).take(MAX_ASKED).collect();
        if !new.is_empty() {
            self.peers[from as usize].transactions.extend(&new);
            self.send(from, Message::GetData(new));
        }
    }

    fn receive_transaction(&mut self, from: u32, transaction: Transaction) {
        let id = transaction.id();
        let (coins, height) = (self.chain.coins(), self.chain.height() + 1);
        if self.pool.get(id).is_none() && self.pool.add(&self.rules, transaction, coins, height).is_ok() {
            self.announce_transactions(vec![id], Some(from));
        }
    }

    /// Announces transactions to all peers but the one from which they came.
    pub(super) fn announce_transactions(&mut self, ids: Vec<Digest>, except: Option<u32>) {
        for peer in (0..self.peers.len() as u32).filter(|peer| Some(*peer) != except) {
            self.send(peer, Message::Inv(ids.clone()));
        }
    }
}
