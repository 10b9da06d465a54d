//! One operation at a time works on a chunk.

use stormglass_sim::sync::{Mutex, MutexGuard};

use crate::message::ChunkHandle;

/// A lock for each chunk. Some chunks share theirs.
pub(super) struct Locks([Mutex<()>; 64]);

impl Default for Locks {
    fn default() -> Self {
        Locks(std::array::from_fn(|_| Mutex::new(())))
    }
}

impl Locks {
    /// Waits for the lock of a chunk.
    pub(super) async fn lock(&self, chunk: ChunkHandle) -> MutexGuard<'_, ()> {
        self.0[chunk as usize % self.0.len()].lock().await
    }
}
