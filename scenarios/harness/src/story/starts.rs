//! Groups the seeds whose runs share the same startup phase.

/// Assigns seeds to the starts that they share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedStarts {
    /// The number of seeds that share each start.
    pub seeds: u64,
    /// The number of starts among which consecutive seeds alternate, so that a short campaign has
    /// several. With 1, consecutive seeds share a start.
    pub interleaved: u64,
}

impl SharedStarts {
    /// Returns the number of consecutive seeds after which new starts are used.
    pub(crate) fn block(self) -> u64 {
        self.seeds * self.interleaved
    }

    /// Returns the seed that determines the shared startup phase of `seed`.
    pub(crate) fn start_of(self, seed: u64) -> u64 {
        seed - seed % self.block() + seed % self.interleaved
    }
}
