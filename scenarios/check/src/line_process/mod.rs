//! A child process that is spoken to in lines, with timeouts. Model programs are such processes, and so are the
//! adapters of a recording.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(not(unix), path = "unsupported.rs")]
mod host;

use std::time::Duration;

use stormglass_harness::internal::Stopwatch;

pub use self::host::LineProcess;

/// A point in real time.
#[derive(Clone, Copy)]
pub struct Deadline {
    start: Stopwatch,
    timeout: Duration,
}

impl Deadline {
    pub fn after(timeout: Duration) -> Deadline {
        Deadline { start: Stopwatch::start(), timeout }
    }

    pub fn left(self) -> Duration {
        self.timeout.saturating_sub(self.start.elapsed())
    }

    pub fn has_passed(self) -> bool {
        self.left().is_zero()
    }
}
