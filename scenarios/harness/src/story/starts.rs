//! Groups the seeds whose runs share the same startup phase.

/// Divides seeds into groups whose runs share the same startup phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedStarts {
    /// The number of seeds that share each startup phase.
    pub seeds: u64,
    /// The number of startup phases that consecutive seeds cycle through, so that even a short
    /// campaign tests several. With 2, even seeds share one phase and odd seeds share another.
    pub interleaved: u64,
}

impl SharedStarts {
    /// Returns the size of a block of consecutive seeds. Each block has its own startup phases.
    pub(crate) fn block(self) -> u64 {
        self.seeds * self.interleaved
    }

    /// Returns the seed that determines the shared startup phase of `seed`.
    pub(crate) fn start_of(self, seed: u64) -> u64 {
        seed - seed % self.block() + seed % self.interleaved
    }
}
