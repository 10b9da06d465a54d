//! Gives each *block*, the seeds that share a boot snapshot, to one worker, which boots their cluster only once.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;

use crate::run::RunRequest;
use crate::story::starts::SharedStarts;

/// The number of seeds in a small block.
const SAMPLE: u64 = 2;

pub(super) struct SeedBlocks<I: Iterator> {
    ungrouped: Peekable<I>,
    /// Which seeds share a boot snapshot. `None` if none do, so that requests are handed out in order.
    starts: Option<SharedStarts>,
    /// Whether the next blocks are small. A campaign with a deadline begins this way, to try each snapshot in time.
    is_sampling: bool,
    /// The blocks that no worker has taken yet, by the seed of their snapshot.
    waiting: BTreeMap<u64, VecDeque<RunRequest>>,
    /// The rest of each worker's block.
    reserved: BTreeMap<u64, VecDeque<RunRequest>>,
}

impl<I: Iterator<Item = RunRequest>> SeedBlocks<I> {
    pub(super) fn new(ungrouped: I, starts: Option<SharedStarts>, has_deadline: bool) -> Self {
        SeedBlocks {
            ungrouped: ungrouped.peekable(),
            starts: starts.filter(|starts| starts.seeds > 1),
            is_sampling: has_deadline && starts.is_some_and(|starts| starts.interleaved > 1),
            waiting: BTreeMap::new(),
            reserved: BTreeMap::new(),
        }
    }

    /// Returns a worker's next request, if `admit` accepts it. If no block is left, it takes half of another's.
    pub(super) fn next_if(
        &mut self,
        worker: u64,
        admit: impl FnOnce(&RunRequest) -> bool,
    ) -> Option<RunRequest> {
        if self.starts.is_none() {
            return self.ungrouped.next_if(admit);
        }
        if self.reserved.get(&worker).is_none_or(VecDeque::is_empty) {
            let requests = self.next_block().or_else(|| self.steal_half())?;
            self.reserved.insert(worker, requests);
        }
        let rest = self.reserved.get_mut(&worker)?;
        if admit(rest.front()?) { rest.pop_front() } else { None }
    }

    fn steal_half(&mut self) -> Option<VecDeque<RunRequest>> {
        let longest = self.reserved.values_mut().max_by_key(|rest| rest.len())?;
        Some(longest.split_off(longest.len() / 2))
    }

    /// Takes the waiting block with the lowest seed.
    fn next_block(&mut self) -> Option<VecDeque<RunRequest>> {
        if self.waiting.is_empty() {
            // Seeds come in ranges of `starts.block()`, within which they alternate between `starts.interleaved`
            // snapshots. Group the rest of the current range.
            let starts = self.starts?;
            let first = self.ungrouped.peek()?.recipe.seed;
            let max_seeds = if self.is_sampling { SAMPLE * starts.interleaved } else { u64::MAX };
            self.is_sampling = false;
            let is_in_range = |request: &RunRequest| {
                request.recipe.seed / starts.block() == first / starts.block()
                    && request.recipe.seed - first < max_seeds
            };
            while let Some(request) = self.ungrouped.next_if(is_in_range) {
                self.waiting.entry(starts.start_of(request.recipe.seed)).or_default().push_back(request);
            }
        }
        let (&snapshot, _) = self.waiting.iter().min_by_key(|(_, requests)| requests[0].recipe.seed)?;
        self.waiting.remove(&snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::Recipe;

    #[test]
    fn interleaved_seeds_are_grouped_and_a_timed_campaign_samples_each_start_first() {
        for (has_deadline, expected) in
            [(false, [0, 2, 4, 6, 1, 3, 5, 7, 8]), (true, [0, 2, 1, 3, 4, 6, 5, 7, 8])]
        {
            let starts = Some(SharedStarts { seeds: 4, interleaved: 2 });
            let mut blocks = SeedBlocks::new(
                (0..9).map(|seed| Recipe::of_seed("a", seed, None).request()),
                starts,
                has_deadline,
            );
            assert_eq!(
                Vec::from_iter(std::iter::from_fn(|| Some(blocks.next_if(1, |_| true)?.recipe.seed))),
                expected
            );
        }
    }

    #[test]
    fn workers_keep_to_their_blocks_and_then_share_the_rest() {
        let mut blocks = SeedBlocks::new(
            (2..8).map(|seed| Recipe::of_seed("a", seed, None).request()),
            Some(SharedStarts { seeds: 4, interleaved: 1 }),
            false,
        );
        let seeds = [1, 2, 1, 1, 1, 1, 1, 2]
            .into_iter()
            .filter_map(|worker| Some(blocks.next_if(worker, |_| true)?.recipe.seed));
        assert_eq!(Vec::from_iter(seeds), [2, 4, 3, 6, 7, 5]);
    }
}
