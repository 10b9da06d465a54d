//! The messages between clients, servers, reconfigurers and the configuration service. Objects and their updates are those of
//! chain replication.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_base::pieces::Long;

pub use stormglass_base::objects::{Change, Query, Stamped, Store, Update, Version};
pub use stormglass_base::rsm::WriteId;

/// The servers of one epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// The number that a reconfigurer has reserved for it.
    pub epoch: u64,
    /// The indices of the servers. The first is the primary.
    pub servers: Vec<u32>,
}

/// Reconfigurer to configuration service: reserves the next epoch. The reply is that epoch, and the current configuration,
/// which has no servers in the beginning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReserveEpochAndGetConfig;

/// Reconfigurer to configuration service: reads the current configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetConfig;

/// Reconfigurer to configuration service: replaces the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TryWriteConfig {
    /// The new configuration, for an epoch that the sender has reserved.
    pub config: Config,
}

/// The reply to [`TryWriteConfig`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigStatus {
    /// It is the configuration.
    Written,
    /// A server that leaves may have a lease, for this time at most. It gets no new one.
    Leased(Duration),
    /// Another reconfigurer has reserved a later epoch.
    Stale,
}

/// Server to configuration service: asks for the right to answer queries during the next
/// [`LEASE`](crate::protocol::LEASE). The reply is whether it has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetLease {
    /// The server.
    pub server: u32,
    /// The epoch of the server.
    pub epoch: u64,
}

/// All updates that a server has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The effect of those of which it knows that they are committed.
    pub store: Store,
    /// The others, in order.
    pub versions: Vec<Version>,
}

/// Reconfigurer to a server of the old configuration: ends its work (*seals* it), and asks for its state. The reply is an
/// error with the epoch of the server if that is not an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetState {
    /// The epoch that the reconfigurer has reserved.
    pub epoch: u64,
}

/// Reconfigurer to each server of the new configuration: begins its epoch with this state. The reply is an error with the
/// epoch of the server if that is a later one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetState {
    /// The configuration, which is not written yet.
    pub config: Config,
    /// The state.
    pub state: Long<State>,
}

/// Reconfigurer to the first server of the new configuration, when that is written: executes updates from now on. The
/// reply is an error with the epoch of the server if it cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BecomePrimary {
    /// The epoch of the configuration.
    pub epoch: u64,
}

/// Primary to backup: the updates that the backup lacks. The reply is the number of the last update that it then has on
/// disk, or, as an error, its epoch if that is another or has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyAsBackup {
    /// The epoch of the primary.
    pub epoch: u64,
    /// The number of the last update that all servers have.
    pub committed: u64,
    /// The updates, in order.
    pub versions: Vec<Version>,
}

/// Reconfigurer to server: asks what it does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetStatus;

/// The reply to [`GetStatus`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The epoch of its state.
    pub epoch: u64,
    /// Whether it executes updates.
    pub is_primary: bool,
    /// Whether a reconfigurer has ended its work.
    pub is_sealed: bool,
}
