//! Limits how long a client repeats a final read that lacks acknowledged writes, while its replica may catch up.

use std::cell::Cell;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(30);

/// The time that lagging replicas have in one round of final reads.
#[derive(Default)]
pub struct CatchUp {
    behind_since: Cell<Option<Duration>>,
}

impl CatchUp {
    /// Notes that a read is behind, and returns whether it may be repeated. Replicas get at most half of `deadline`.
    pub fn has_time(&self, now: Duration, deadline: Duration) -> bool {
        let since = self.behind_since.get().unwrap_or(now);
        self.behind_since.set(Some(since));
        now < since + LIMIT.min(deadline / 2)
    }

    /// Begins another round.
    pub fn reset(&self) {
        self.behind_since.set(None);
    }
}
