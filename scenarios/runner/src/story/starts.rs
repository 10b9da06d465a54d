//! Groups the seeds that continue from the same boot snapshot, a cluster that was started once for all of them.

/// The division of seeds among boot snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedStarts {
    /// The number of seeds that share each snapshot.
    pub seeds: u64,
    /// The number of snapshots that consecutive seeds cycle through, so that even a short campaign tests several. With
    /// 2, even seeds share one and odd seeds another.
    pub interleaved: u64,
}

/// In which seeds faults are to strike the setup of a story. That needs a control of its own.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub enum SetupFaults {
    Never,
    InSomeSeeds,
    Always,
}

impl SharedStarts {
    /// Returns the size of a block of consecutive seeds. Each block has its own snapshots.
    pub fn block(self) -> u64 {
        self.seeds * self.interleaved
    }

    /// Returns the seed that boots the snapshot of `seed`.
    pub fn start_of(self, seed: u64) -> u64 {
        seed - seed % self.block() + seed % self.interleaved
    }
}
