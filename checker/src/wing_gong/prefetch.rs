//! Tells an external model which steps the search is about to try, so that it can batch them.

use super::depth_first::{Configuration, DepthFirst};
use super::used::Used;

/// The maximum number of optional operations in a batch. The first legal one often leads to a
/// linearization, and the answers for the others are then wasted.
const OPTIONAL_BATCH: usize = 32;

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Announces the operations that may be placed next.
    #[cold]
    pub(super) fn prefetch(&self, at: &Configuration<N, U>) {
        let place = &at.place;
        let in_flight = self.window.reads(place.base).iter().chain(self.window.writes(place.base));
        let unplaced = in_flight.copied().filter(|id| !place.ahead.has(self.window.slot(*id)));
        // Optional operations are tried last. That is likely only while the search backs out of a dead end.
        let count =
            if self.deepest.is_at_or_after(place.base) { self.window.optional(place.base) } else { 0 };
        let unused = (0..count).filter(|which| !at.used.has(*which)).take(OPTIONAL_BATCH);
        let optional = unused.map(|which| (self.window.completed + which) as u32);
        self.states.prefetch(place.state, unplaced.chain(optional), &self.window.operations);
    }
}
