//! TrueTime (section 3): the time as an interval that certainly contains it.

use std::time::{Duration, SystemTime};

use stormglass_sim::time::{sleep, system_now};

use crate::message::Timestamp;
use crate::protocol::{Interval, nanos};

/// The clock of a node, whose error has a bound.
#[derive(Debug, Clone, Copy)]
pub struct TrueTime {
    /// The bound: ε in the paper.
    pub uncertainty: Duration,
}

impl TrueTime {
    /// Returns the interval that contains the present (`TT.now`).
    pub fn now(self) -> Interval {
        let now = system_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Interval::around(nanos(now), nanos(self.uncertainty))
    }

    /// Waits until a time has certainly passed (`TT.after`).
    pub async fn passes(self, time: Timestamp) {
        loop {
            let earliest = self.now().earliest;
            if earliest > time {
                return;
            }
            sleep(Duration::from_nanos(time - earliest + 1)).await;
        }
    }
}
