//! The algorithm as pure functions. The time, where it matters, is an argument, in the clock of the caller.

mod config_service;
mod reconfigurer;
mod record;
mod replication;
mod server;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use config_service::{Command, ConfigService, ConfigState};
pub use reconfigurer::next_servers;
pub use record::Record;
pub use server::{Reading, Server, View, Written};

/// The time for which a server may answer queries after it has asked for a lease.
pub const LEASE: Duration = Duration::from_secs(1);

/// The time after which a server has no lease once it gets no new one. It is longer than [`LEASE`] even if one clock is a tenth too
/// slow and the other a tenth too fast.
pub const LEASE_WAIT: Duration = Duration::from_millis(1500);

const _: () = assert!(LEASE_WAIT.as_millis() * 9 > LEASE.as_millis() * 11, "a lease may be left");
