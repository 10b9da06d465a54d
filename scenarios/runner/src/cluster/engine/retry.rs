//! The one loop of the checks that give a system time to recover. Each check brings a function that *measures* how the
//! system does, and one that decides whether such a sample is healthy, usually by comparing it with the rehearsal.
//!
//! Only the probes have their rounds in `recovery/probes.rs`, because recordings make them without a simulated world.

use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::time::sleep;

/// How the pauses between two measurements grow.
#[derive(Clone, Copy)]
pub(super) enum Backoff {
    Constant,
    DoubleUpTo(Duration),
    /// Each is longer by this factor, but none lasts beyond the deadline.
    Multiply(u32),
}

/// The deadline of a check, and its pauses.
pub(super) struct Retry {
    world: World,
    pub(super) deadline: Duration,
    pub(super) next_pause: Duration,
    backoff: Backoff,
    /// A measurement sets this to get one more after it, even if the deadline has passed by then.
    pub(super) needs_another: bool,
}

impl Retry {
    pub(super) fn new(world: World, timeout: Duration, first_pause: Duration, backoff: Backoff) -> Self {
        Self {
            world,
            deadline: world.now() + timeout,
            next_pause: first_pause,
            backoff,
            needs_another: false,
        }
    }

    /// Measures until a sample is healthy or the deadline has passed, and returns the last sample.
    pub(super) async fn run<S>(
        mut self,
        mut measure: impl AsyncFnMut(&mut Self) -> S,
        is_healthy: impl Fn(&S) -> bool,
    ) -> S {
        loop {
            self.needs_another = false;
            let sample = measure(&mut self).await;
            if is_healthy(&sample) || self.is_overdue() && !self.needs_another {
                return sample;
            }
            self.pause().await;
        }
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.world.now() >= self.deadline
    }

    pub(super) async fn pause(&mut self) {
        let (pause, time_left) = (self.next_pause, self.deadline.saturating_sub(self.world.now()));
        let (pause, next) = match self.backoff {
            Backoff::Constant => (pause, pause),
            Backoff::DoubleUpTo(longest) => (pause, longest.min(2 * pause)),
            Backoff::Multiply(factor) => (pause.min(time_left), factor * pause),
        };
        self.next_pause = next;
        sleep(pause).await;
    }
}
