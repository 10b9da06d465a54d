//! The algorithm as pure functions. The time, where it matters, is an argument, in the clock of the caller.

mod master;
mod queries;
mod record;
mod server;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use master::Master;
pub use queries::Answer;
pub use record::Record;
pub use server::{Server, View, Written};

/// The time between two heartbeats.
pub const HEARTBEAT: Duration = Duration::from_millis(200);

/// The time for which a server may answer queries after it has sent a heartbeat.
pub const LEASE: Duration = Duration::from_secs(1);

/// The silence after which the master removes a server. It is longer than [`LEASE`] even if one clock is a tenth too
/// slow and the other a tenth too fast.
pub const SUSPECT_AFTER: Duration = Duration::from_millis(1500);

const _: () =
    assert!(SUSPECT_AFTER.as_millis() * 9 > LEASE.as_millis() * 11, "a removed server may have a lease");
