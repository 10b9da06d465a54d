//! The algorithm: the replicated state of a group, and what its leader decides.

mod group;
mod leader;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use group::{Command, Group, InDoubt, Lease, Step};
pub use leader::Leader;
pub use stormglass_base::lease::Interval;
pub use stormglass_base::transactions::participant_of as group_of;

/// Returns a duration in nanoseconds.
pub(super) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
