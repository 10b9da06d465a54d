//! The algorithm, without I/O, clocks and `async`: commands in, effects out.
//!
//! [`Group`] is the replicated state of a group's servers: shards that are served, frozen or absent, each
//! with the number of the configuration for which it last moved. [`Controller`] is the replicated state of
//! the controller's servers: all configurations; `balance` computes the next one. [`PutCall`] is the clerk's
//! part of a versioned put. [`Lease`] is the lease that the controllers of 2025 may share.

mod balance;
mod call;
mod content;
mod controller;
mod group;
mod lease;
mod moves;
#[cfg(test)]
mod tests;

pub use balance::shard_of;
pub use call::{PutCall, PutError};
pub use content::{Limits, Outcome};
pub use controller::Controller;
pub use group::{Answer, Arriving, Command, Effect, Effects, Group, Phase, Slot};
pub use lease::{Grant, Lease, LeaseConfig, LeaseStep};
pub(super) use moves::unchanged;
pub use moves::{Outgoing, Progress};
