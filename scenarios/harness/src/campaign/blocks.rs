//! Gives the seeds that share a boot snapshot to one worker, so that it boots their cluster only once.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;

use crate::run::RunRequest;
use crate::story::starts::SharedStarts;

pub(super) struct SeedBlocks<I: Iterator> {
    /// The requests that are not yet grouped into blocks.
    open: Peekable<I>,
    /// Which seeds share a boot snapshot. `None` if none do, so that requests are handed out in order.
    starts: Option<SharedStarts>,
    /// Whether the next blocks get only two seeds each. A campaign with a deadline begins this way,
    /// so that it tries each shared startup phase before time runs out.
    is_sampling: bool,
    /// The blocks that no worker has taken yet. A block holds the seeds that share one startup
    /// phase, and the key identifies that phase.
    waiting: BTreeMap<u64, VecDeque<RunRequest>>,
    /// The rest of each worker's block.
    reserved: BTreeMap<u64, VecDeque<RunRequest>>,
}

impl<I: Iterator<Item = RunRequest>> SeedBlocks<I> {
    pub(super) fn new(open: I, starts: Option<SharedStarts>, has_deadline: bool) -> Self {
        SeedBlocks {
            open: open.peekable(),
            starts: starts.filter(|starts| starts.seeds > 1),
            is_sampling: has_deadline && starts.is_some_and(|starts| starts.interleaved > 1),
            waiting: BTreeMap::new(),
            reserved: BTreeMap::new(),
        }
    }

    /// Returns the next request for a worker, if `admit` accepts it. When no block is left, the worker takes half of
    /// the seeds of the worker that has the most.
    pub(super) fn next_if(
        &mut self,
        worker: u64,
        admit: impl FnOnce(&RunRequest) -> bool,
    ) -> Option<RunRequest> {
        if self.starts.is_none() {
            return self.open.next_if(admit);
        }
        if self.reserved.get(&worker).is_none_or(VecDeque::is_empty) {
            let requests = self.next_block().or_else(|| {
                let longest = self.reserved.values_mut().max_by_key(|rest| rest.len())?;
                Some(longest.split_off(longest.len() / 2))
            })?;
            self.reserved.insert(worker, requests);
        }
        let rest = self.reserved.get_mut(&worker)?;
        if admit(rest.front()?) { rest.pop_front() } else { None }
    }

    fn next_block(&mut self) -> Option<VecDeque<RunRequest>> {
        if self.waiting.is_empty() {
            let (starts, first) = (self.starts?, self.open.peek()?.seed);
            // Group the next range of `starts.block()` seeds, which alternate between `starts.interleaved` snapshots.
            let most = if std::mem::take(&mut self.is_sampling) { 2 * starts.interleaved } else { u64::MAX };
            let is_near = |request: &RunRequest| {
                request.seed / starts.block() == first / starts.block() && request.seed - first < most
            };
            while let Some(request) = self.open.next_if(is_near) {
                self.waiting.entry(starts.start_of(request.seed)).or_default().push_back(request);
            }
        }
        let start = *self.waiting.iter().min_by_key(|(_, requests)| requests[0].seed)?.0;
        self.waiting.remove(&start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_seeds_are_grouped_and_a_timed_campaign_samples_each_start_first() {
        for (has_deadline, expected) in
            [(false, [0, 2, 4, 6, 1, 3, 5, 7, 8]), (true, [0, 2, 1, 3, 4, 6, 5, 7, 8])]
        {
            let starts = Some(SharedStarts { seeds: 4, interleaved: 2 });
            let mut blocks =
                SeedBlocks::new((0..9).map(|seed| RunRequest::new("a", seed, None)), starts, has_deadline);
            assert_eq!(
                Vec::from_iter(std::iter::from_fn(|| Some(blocks.next_if(1, |_| true)?.seed))),
                expected
            );
        }
    }

    #[test]
    fn workers_keep_to_their_blocks_and_then_share_the_rest() {
        let mut blocks = SeedBlocks::new(
            (2..8).map(|seed| RunRequest::new("a", seed, None)),
            Some(SharedStarts { seeds: 4, interleaved: 1 }),
            false,
        );
        let seeds = [1, 2, 1, 1, 1, 1, 1, 2]
            .into_iter()
            .filter_map(|worker| Some(blocks.next_if(worker, |_| true)?.seed));
        assert_eq!(Vec::from_iter(seeds), [2, 4, 3, 6, 7, 5]);
    }
}
