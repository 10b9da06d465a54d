//! Derives many random numbers from a single recorded decision, which seeds a small generator.

use std::time::Duration;

use stormglass_sim::chance::split_mix;

/// A SplitMix64 generator. Each operation or fault draws its details from a separate generator, so
/// that `shrink` can remove one without changing the others.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SmallRng(pub u64);

impl SmallRng {
    /// Draws a number in `0..limit`. Returns 0 if `limit` is 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        ((u128::from(split_mix(&mut self.0)) * u128::from(limit)) >> 64) as u64
    }

    /// Returns true with a probability of this many percent.
    pub fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Draws one of the items.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.below(items.len() as u64) as usize).copied()
    }

    /// Draws an index below `count`. Each is twice as likely as the one before it.
    pub fn skewed(&mut self, count: usize) -> usize {
        let halvings = self.below(u64::MAX).leading_zeros() as usize;
        count - 1 - halvings % count
    }

    /// Draws a duration from `max / divisor` to `max` on a roughly logarithmic scale: the ranges `max/2..max`,
    /// `max/4..max/2` and so on are equally likely. `divisor` must be a power of two.
    pub fn divide_by_up_to(&mut self, max: Duration, divisor: u64) -> Duration {
        let halvings = self.below(divisor.ilog2().into());
        max / (2000 << halvings) * (1000 + self.below(1000) as u32)
    }
}
