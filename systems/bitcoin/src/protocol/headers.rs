//! The tree of headers: which ones follow the rules, and how much work is in each chain.

use std::collections::BTreeMap;

use stormglass_signature::Digest;

use super::rules::Rules;
use crate::bugs::Bug;
use crate::message::Header;

/// How many earlier blocks the time of a block is compared with.
const MEDIAN_OF: usize = 11;

/// The most by which the difficulty changes at once.
const MAX_CHANGE: u64 = 4;

/// Why a header or a block is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The block before it is not known.
    #[error("the block before it is not known")]
    Unconnected,
    /// Its time is too far in the future. It may be accepted later.
    #[error("its time is in the future")]
    Early,
    /// It is not the block that its header names.
    #[error("its transactions are not those of its header")]
    Garbled,
    /// It breaks a rule.
    #[error("{0}")]
    Invalid(&'static str),
}

/// A header in its chain.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    /// The header.
    pub header: Header,
    /// The number of blocks before it.
    pub height: u64,
    /// The work of its chain, in expected hashes.
    pub work: u128,
}

/// All known headers that follow the rules. The first block is always known.
#[derive(Debug, Clone)]
pub struct Headers {
    rules: Rules,
    links: BTreeMap<Digest, Link>,
}

impl Headers {
    /// Creates the tree with the first block.
    pub fn new(rules: Rules) -> Headers {
        let header = rules.genesis();
        let links = BTreeMap::from([(header.id(), Link { header, height: 0, work: 0 })]);
        Headers { rules, links }
    }

    /// Returns a header.
    pub fn get(&self, id: Digest) -> Option<&Link> {
        self.links.get(&id)
    }

    /// Returns the height of a header, 0 if it is not known.
    pub fn height(&self, id: Digest) -> u64 {
        self.get(id).map_or(0, |link| link.height)
    }

    /// Returns the work of the chain that ends with this header.
    pub fn work(&self, id: Digest) -> u128 {
        self.get(id).map_or(0, |link| link.work)
    }

    /// Adds a header, unless it breaks a rule. `now` is the time by the node's clock, in milliseconds since 1970.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn add(&mut self, header: Header, now: u64) -> Result<Digest, Refusal> {
        let id = header.id();
        if self.links.contains_key(&id) {
            return Ok(id);
        }
        let parent = *self.get(header.previous).ok_or(Refusal::Unconnected)?;
        if header.difficulty != self.next_difficulty(header.previous) {
            return Err(Refusal::Invalid("its difficulty is wrong"));
        }
        if !self.rules.is_proven(&header) && !self.rules.bugs.has(Bug::TrustsHeaders) {
            return Err(Refusal::Invalid("its work is not proven"));
        }
        self.check_time(&header, now)?;
        let work = parent.work + self.work_of(&header);
        self.links.insert(id, Link { header, height: parent.height + 1, work });
        Ok(id)
    }

    /// Returns what a block adds to the work of its chain. The longest chain is the one with the most work, not with the most blocks.
    fn work_of(&self, header: &Header) -> u128 {
        if self.rules.bugs.has(Bug::CountsBlocks) { 1 } else { u128::from(header.difficulty) }
    }

    /// Checks the time of a header. If it could be earlier than those before it, miners could lower the difficulty at will.
    fn check_time(&self, header: &Header, now: u64) -> Result<(), Refusal> {
        if header.time <= self.median_time(header.previous) && !self.rules.bugs.has(Bug::IgnoresMedian) {
            return Err(Refusal::Invalid("its time is before that of the blocks before it"));
        }
        if header.time > now.saturating_add(self.rules.max_ahead) { Err(Refusal::Early) } else { Ok(()) }
    }

    /// Returns the difficulty of the next block after this one (section 4). It changes in steps, by the time that the last blocks took.
    pub fn next_difficulty(&self, id: Digest) -> u64 {
        let Some(last) = self.get(id) else { return 1 };
        let (every, difficulty) = (self.rules.adjust_every, last.header.difficulty);
        // The first block has no time. Each period begins with the block that ends the one before: otherwise no rule would limit the time
        // between the two, and miners could lower the difficulty at will (time warp).
        if last.height <= 1 || (last.height - 1) % every != 0 {
            return difficulty;
        }
        let first = self.chain(id).nth(every as usize).map_or(0, |(_, first)| first.header.time);
        let took = u128::from(last.header.time.saturating_sub(first).max(1));
        let expected = u128::from(every * self.rules.interval);
        let adjusted = u64::try_from(u128::from(difficulty) * expected / took).unwrap_or(u64::MAX);
        adjusted.clamp((difficulty / MAX_CHANGE).max(1), difficulty.saturating_mul(MAX_CHANGE))
    }

    /// Returns the median time of a block and the ten before it.
    pub fn median_time(&self, id: Digest) -> u64 {
        let mut times: Vec<u64> = self.chain(id).take(MEDIAN_OF).map(|(_, link)| link.header.time).collect();
        times.sort_unstable();
        times.get(times.len() / 2).copied().unwrap_or(0)
    }

    /// Returns the chain that ends with this block, from its end to the first block.
    pub fn chain(&self, id: Digest) -> impl Iterator<Item = (Digest, &Link)> {
        let first = self.get(id).map(|link| (id, link));
        std::iter::successors(first, |(_, link)| {
            Some((link.header.previous, self.get(link.header.previous)?))
        })
    }

    /// Returns the blocks that one has to add to the chain `from` to get the chain `to`, after those that they have in common.
    pub fn path(&self, from: Digest, to: Digest) -> Vec<Digest> {
        let mut old = self.chain(from).peekable();
        let is_new = |(id, link): &(Digest, &Link)| {
            while old.next_if(|(_, old)| old.height > link.height).is_some() {}
            old.peek().is_none_or(|(old, _)| old != id)
        };
        let mut path: Vec<Digest> = self.chain(to).take_while(is_new).map(|(id, _)| id).collect();
        path.reverse();
        path
    }

    /// Returns blocks of the chain that ends with this one, by which a node finds the last one that it has, too.
    pub fn locator(&self, id: Digest) -> Vec<Digest> {
        let chain: Vec<Digest> = self.chain(id).map(|(id, _)| id).collect();
        distances(self.height(id)).filter_map(|distance| chain.get(distance as usize).copied()).collect()
    }
}

/// Returns the distances of a locator's blocks from the last one: ten one by one, then ever fewer, and the first block at this height.
pub(super) fn distances(height: u64) -> impl Iterator<Item = u64> {
    let next = |distance: &u64| Some(if *distance < 10 { distance + 1 } else { 2 * distance });
    std::iter::successors(Some(0), next).take_while(move |distance| *distance < height).chain([height])
}
