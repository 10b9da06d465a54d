//! The pass of the shrinker that removes a cancellation together with the retry that follows it.
//!
//! Each call of `maybe_cancel` takes the next decision of its stream. A program that retries makes one call fewer once a
//! cancellation is gone, so the later cancellations would hit other calls, unless they move up by one.

use stormglass_sim::chance::Decision;

use super::search::{PassResult, Shrinker, keep_only};
use crate::support::{CANCELLATION, RandomStream};

impl Shrinker<'_> {
    pub(super) fn remove_retried_cancellations(&mut self) -> PassResult {
        // The last one has no other to move, so the ordinary passes remove it.
        for position in (0..self.active_decisions(is_cancellation).len().saturating_sub(1)).rev() {
            let all = self.active_decisions(is_cancellation);
            if self.candidates.is_exhausted() || position >= all.len() {
                continue;
            }
            let mut kept = all.clone();
            let removed = kept.remove(position);
            for later in kept[position..].iter_mut().filter(|later| later.stream == removed.stream) {
                later.index -= 1;
            }
            self.adopt(keep_only(&self.overrides, &all, &kept))?;
        }
        Ok(())
    }
}

fn is_cancellation(decision: &Decision) -> bool {
    RandomStream::from(decision.stream.as_str()) == RandomStream::StoryFault(CANCELLATION)
}
