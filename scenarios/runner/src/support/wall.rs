//! Real time, for progress, `--time` and the detection of hanging runs. Nothing inside a world reads it.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the harness runs outside every world"
)]

use std::time::{Duration, Instant};

/// A stopwatch on the machine's monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts a stopwatch.
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    /// Returns the time since the start.
    pub fn elapsed(self) -> Duration {
        self.0.elapsed()
    }
}
