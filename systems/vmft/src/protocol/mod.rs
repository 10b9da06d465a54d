//! The algorithm as pure functions. Times are those of the host's clock.

mod backup;
mod channel;
mod disk;
mod host;
mod machine;
mod primary;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use disk::{Disk, Record};
pub use host::{Host, Role, View};
pub use machine::Machine;
pub use primary::{Output, Primary, Sent};

/// The time between two timer interrupts. Their log entries show that the primary lives.
pub const TICK: Duration = Duration::from_millis(50);

/// The silence after which a host considers the other failed.
pub const DETECT: Duration = Duration::from_millis(500);

/// The time that the backup may need to catch up. Beyond it the primary is slowed.
pub const LAG: Duration = Duration::from_secs(1);

/// The number of entries that the backup may still have to replay. Then the primary stops.
pub const BUFFER: usize = 1000;

/// The number of incomplete disk writes with which the machine accepts another update.
pub const QUEUE: usize = 100;
