//! Waits for the workload to make progress, which is measured in acknowledged writes.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures::channel::oneshot;

use super::Injector;

/// A wait for at least this many writes asks the clients for a burst.
pub(super) const MANY_WRITES: u64 = 16;

/// A wait gives up if no write is acknowledged for the length of the storm divided by this.
const TIMEOUTS_PER_STORM: u32 = 5;

/// What a generated workload and its storm tell each other.
#[derive(Default)]
pub(crate) struct Progress {
    /// The number of acknowledged writes.
    pub(super) writes: u64,
    /// The latest time at which a write began that has been acknowledged.
    pub(crate) written_at: Rc<Cell<Duration>>,
    listener: Option<oneshot::Sender<()>>,
    /// Whether the clients should send a burst of writes now.
    pub(crate) wants_writes: bool,
}

impl Progress {
    /// Sets the number of acknowledged writes.
    pub(crate) fn update(&mut self, writes: u64) {
        if std::mem::replace(&mut self.writes, writes) < writes {
            self.listener = None;
        }
    }
}

impl Injector<'_> {
    /// Returns the number of writes that were acknowledged during this storm.
    pub(super) fn writes(&self) -> u64 {
        self.shared.borrow().progress.writes - self.earlier_writes
    }

    /// Waits for `count` further writes in a storm that ends at `end`. Returns whether they came.
    pub(super) async fn make_progress(&self, count: u64, end: Duration) -> bool {
        let goal = self.writes().saturating_add(count);
        self.shared.borrow_mut().progress.wants_writes = count >= MANY_WRITES;
        while self.writes() < goal {
            let (listener, written) = oneshot::channel();
            self.shared.borrow_mut().progress.listener = Some(listener);
            if self.before(end.min(self.now() + end / TIMEOUTS_PER_STORM), written).await.is_none() {
                break;
            }
        }
        self.shared.borrow_mut().progress.wants_writes = false;
        self.writes() >= goal
    }
}
