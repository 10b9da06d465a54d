//! Selfish mining: a miner that keeps its blocks back, so that the others waste their work (Eyal and Sirer, "Majority Is Not Enough:
//! Bitcoin Mining Is Vulnerable", 2014, Algorithm 1).

use stormglass_signature::Digest;

use super::Chain;

/// When a miner shows its blocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Strategy {
    /// At once.
    #[default]
    Honest,
    /// When the others are about to catch up.
    Selfish,
}

/// What a miner keeps back.
#[derive(Debug, Clone)]
pub(super) struct Withheld {
    strategy: Strategy,
    /// The end of the others' chain.
    others: Digest,
    /// Up to which height of the active chain the blocks are shown.
    shown: u64,
}

impl Withheld {
    pub(super) fn new(strategy: Strategy, tip: Digest) -> Withheld {
        Withheld { strategy, others: tip, shown: 0 }
    }

    /// Returns the last block of the active chain that others may see.
    pub(super) fn shown(&self, chain: &Chain) -> Digest {
        match self.strategy {
            Strategy::Honest => chain.tip(),
            Strategy::Selfish => chain.at(self.shown).unwrap_or_else(|| chain.tip()),
        }
    }

    /// Notes that the active chain is that of the others.
    pub(super) fn adopt(&mut self, chain: &Chain) {
        (self.others, self.shown) = (chain.tip(), chain.height());
    }

    /// Notes that the miner has found a block, which follows `before`.
    pub(super) fn mined(&mut self, chain: &Chain, before: Digest) {
        let others = chain.headers().height(self.others);
        // Both chains were equally long, and known to all: with this block the miner wins. Or they are so now, if the others have just found a
        // block, too.
        if self.others != before && others >= chain.headers().height(before) {
            self.shown = chain.height();
        }
    }

    /// Notes that the others have found a block. Returns whether that is a reason to show more.
    pub(super) fn found_by_others(&mut self, chain: &Chain, id: Digest) -> bool {
        let headers = chain.headers();
        if chain.is_active(id) {
            // Two miners with the same owners can find the same block.
            self.shown = self.shown.max(headers.height(id));
            return false;
        }
        if self.strategy == Strategy::Honest || headers.work(id) <= headers.work(self.others) {
            return false;
        }
        self.others = id;
        let found = headers.height(id);
        let lead = chain.height().checked_sub(found);
        self.shown = match lead {
            // The others win.
            None => return false,
            // They may win the next time: show all.
            Some(0 | 1) => chain.height(),
            // Show as many blocks as they have. They may not have got those yet that were shown before.
            Some(_) => found.max(self.shown),
        };
        true
    }
}
