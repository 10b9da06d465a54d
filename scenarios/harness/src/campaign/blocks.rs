//! Gives the seeds that share a start to one worker, so that it boots their cluster once.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;

use crate::run::Unit;

pub(super) struct Blocks<I: Iterator> {
    open: Peekable<I>,
    /// The number of seeds in a block.
    seeds: u64,
    /// The rest of each worker's block.
    reserved: BTreeMap<u64, VecDeque<Unit>>,
}

impl<I: Iterator<Item = Unit>> Blocks<I> {
    pub(super) fn new(open: I, seeds: u64) -> Self {
        Blocks { open: open.peekable(), seeds, reserved: BTreeMap::new() }
    }

    /// Returns the next unit of a worker. When no block is left, it takes half of the longest rest.
    pub(super) fn next(&mut self, worker: u64) -> Option<Unit> {
        if self.seeds == 1 {
            return self.open.next();
        }
        if self.reserved.get(&worker).is_none_or(VecDeque::is_empty) {
            let units = self.next_block().or_else(|| {
                let longest = self.reserved.values_mut().max_by_key(|rest| rest.len())?;
                Some(longest.split_off(longest.len() / 2))
            })?;
            self.reserved.insert(worker, units);
        }
        self.reserved.get_mut(&worker)?.pop_front()
    }

    fn next_block(&mut self) -> Option<VecDeque<Unit>> {
        let block = self.open.peek()?.seed / self.seeds;
        Some(std::iter::from_fn(|| self.open.next_if(|unit| unit.seed / self.seeds == block)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_keep_to_their_blocks_and_then_share_the_rest() {
        let mut blocks = Blocks::new((2..8).map(|seed| Unit::new("a", seed, None)), 4);
        let seeds = [1, 2, 1, 1, 1, 1, 1, 2].into_iter().filter_map(|worker| Some(blocks.next(worker)?.seed));
        assert_eq!(Vec::from_iter(seeds), [2, 4, 3, 6, 7, 5]);
    }
}
