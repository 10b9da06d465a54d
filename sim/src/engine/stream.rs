//! Random streams for tests and stories.

use std::ops::Range;

use super::{with_shared_world, with_world};
use crate::model::link::{exp, ln};
use crate::model::random::{DecisionKind, Ratio, StreamId, mix, scale};

/// A named random stream of the current world, for workloads, faults and other decisions of a test.
///
/// [`World::stream`](crate::World::stream) opens one. Its decisions are derived from the seed, can be
/// overridden, and do not affect other streams.
#[derive(Clone, Copy, Debug)]
pub struct Stream(pub(crate) StreamId);

impl Stream {
    fn decide(self, kind: DecisionKind, calm: u64, value: impl FnOnce(u64) -> u64) -> u64 {
        with_shared_world(|world| world.chance.decide(self.0, kind, calm, value))
    }

    /// Returns a uniform number in `0..n`. The calm value is 0.
    ///
    /// # Panics
    /// If `n` is 0.
    pub fn below(self, n: u64) -> u64 {
        assert!(n > 0, "Stream::below(0): the range is empty");
        self.decide(DecisionKind::Below, 0, |raw| scale(raw, n)).min(n - 1)
    }

    /// Makes the decision of [`below`](Stream::below) with a value that the caller has chosen. Overrides and redraws
    /// replace it like any other.
    #[doc(hidden)]
    pub fn preset_below(self, n: u64, value: u64) -> u64 {
        if with_world(|world| world.chance.has_redrawn()) {
            return self.below(n);
        }
        self.decide(DecisionKind::Below, 0, |_| value).min(n - 1)
    }

    /// Returns a uniform number in the range. The calm value is its start.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn range(self, range: Range<u64>) -> u64 {
        range.start + self.below(range.end.checked_sub(range.start).expect("an empty range"))
    }

    /// Returns true with probability `ratio`. The calm value is false.
    pub fn chance(self, ratio: Ratio) -> bool {
        self.decide(DecisionKind::Chance, 0, |raw| ratio.admits(raw) as u64) != 0
    }

    /// Returns a uniform number in `0..n` with probability `ratio`, otherwise `None`, which is the calm value. This
    /// is one decision, so that an override keeps or removes an event together with its details.
    ///
    /// # Panics
    /// If `n` is 0.
    pub fn rarely_below(self, ratio: Ratio, n: u64) -> Option<u64> {
        assert!(n > 0, "Stream::rarely_below(0): the range is empty");
        let drawn = |raw| if ratio.admits(raw) { 1 + scale(mix(raw), n) } else { 0 };
        self.decide(DecisionKind::Below, 0, drawn).min(n).checked_sub(1)
    }

    /// Returns whether a planned step takes place. It is always true in a run without overrides; the calm
    /// value is false, so that an override can leave the step out of a failing run.
    pub fn happens(self) -> bool {
        // The value does not depend on the order of steps, so this is not an access to shared state.
        with_world(|world| world.chance.decide(self.0, DecisionKind::Happens, 0, |_| 1)) != 0
    }

    /// Returns one of `items`, or `None` if there are none. The calm value is the first.
    pub fn pick<T>(self, items: &[T]) -> Option<&T> {
        (!items.is_empty()).then(|| &items[self.below(items.len() as u64) as usize])
    }

    /// Returns a log-uniform number in `low..=high`: every order of magnitude is equally likely. The calm
    /// value is `low`.
    ///
    /// # Panics
    /// If not `0 < low <= high`.
    pub fn log_uniform(self, low: f64, high: f64) -> f64 {
        assert!(low > 0.0 && low <= high, "log_uniform needs 0 < low ≤ high, got {low}..={high}");
        let position =
            self.decide(DecisionKind::LogUniform, 0, |raw| raw >> 11) as f64 / (1_u64 << 53) as f64;
        low * exp(position * ln(high / low))
    }

    /// Returns 64 uniform bits. The calm value is 0.
    pub fn next_u64(self) -> u64 {
        self.decide(DecisionKind::U64, 0, |raw| raw)
    }

    /// Shuffles the items (Fisher–Yates). The calm value leaves them in order.
    pub fn shuffle<T>(self, items: &mut [T]) {
        for i in (1..items.len()).rev() {
            // The offset counts down from `i`, so that the calm value 0 swaps nothing.
            let down = self.below(i as u64 + 1) as usize;
            items.swap(i, i - down);
        }
    }
}
