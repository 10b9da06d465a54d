//! Leases of the leader of a replicated group, under clocks with a known error.

use serde::{Deserialize, Serialize};

use crate::bugs::{Bugs, Known};
use crate::rsm::ServerId;

/// The planted bugs of a system that checks its leases against an uncertain clock.
pub trait LeaseBug: Known {
    /// The bug that ignores the clock's error.
    const TRUSTS_THE_CLOCK: Self;
}

/// An interval that contains the present (`TTinterval`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interval {
    /// The present is not earlier.
    pub earliest: u64,
    /// Nor later.
    pub latest: u64,
}

impl Interval {
    /// Returns the interval of a clock that shows `time`, and whose error is not greater than `uncertainty`.
    pub fn around(time: u64, uncertainty: u64) -> Interval {
        Interval { earliest: time.saturating_sub(uncertainty), latest: time.saturating_add(uncertainty) }
    }
}

/// The time during which one server leads the group. Those of different leaders do not overlap.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The random id of the leader. A server that restarts has another one.
    pub holder: u64,
    /// Its server.
    pub server: ServerId,
    /// The index of the log entry with which it began.
    pub term: u64,
    /// The end of the lease before this one.
    pub from: u64,
    /// Its end, unless it is extended. The leader assigns no timestamp after it.
    pub until: u64,
}

impl Lease {
    /// Extends the lease of this holder, or begins another one after it, by a command at this index of the log. Returns whether
    /// it is the same lease.
    pub fn claim(&mut self, index: u64, holder: u64, server: ServerId, until: u64) -> bool {
        let (is_same, from) = (holder == self.holder, self.until);
        if !is_same {
            *self = Lease { holder, server, term: index, from, until: from };
        }
        self.until = self.until.max(until);
        is_same
    }

    /// Returns whether the lease has certainly begun, and has certainly not ended.
    pub fn is_held<B: LeaseBug>(&self, now: Interval, bugs: Bugs<B>) -> bool {
        if bugs.has(B::TRUSTS_THE_CLOCK) {
            let middle = now.earliest.midpoint(now.latest);
            return middle > self.from && middle < self.until;
        }
        now.earliest > self.from && now.latest < self.until
    }
}
