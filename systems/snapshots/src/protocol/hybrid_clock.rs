//! Hybrid logical clocks (Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks", 2014): close to the physical time, and later
//! than everything that happened before.

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};

/// A time of a hybrid clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HybridTime {
    /// The highest physical time that the process has heard of, in microseconds.
    pub physical: u64,
    /// Counts the events at this physical time.
    pub logical: u64,
}

/// The clock of one process.
#[derive(Debug, Default)]
pub struct HybridClock {
    last: HybridTime,
    bugs: Bugs,
}

impl HybridClock {
    /// Creates a clock.
    pub fn new(bugs: Bugs) -> HybridClock {
        HybridClock { last: HybridTime::default(), bugs }
    }

    /// Returns the time of an event without a message, or of a sent message. `now` is the physical clock, which may go back.
    pub fn tick(&mut self, now: u64) -> HybridTime {
        self.after(HybridTime::default(), now)
    }

    /// Returns the time of the receipt of a message.
    pub fn receive(&mut self, sent: HybridTime, now: u64) -> HybridTime {
        let sent = if self.bugs.has(Bug::IgnoresSentTime) { HybridTime::default() } else { sent };
        self.after(sent, now)
    }

    fn after(&mut self, sent: HybridTime, now: u64) -> HybridTime {
        let last = if self.bugs.has(Bug::TrustsPhysicalClock) { HybridTime::default() } else { self.last };
        let latest = last.max(sent);
        self.last = if now > latest.physical {
            HybridTime { physical: now, logical: 0 }
        } else {
            HybridTime { logical: latest.logical + 1, ..latest }
        };
        self.last
    }
}
