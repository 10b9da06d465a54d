//! The configuration service: numbers the epochs, and removes a server only when its lease has ended.
//!
//! Its servers execute the same commands, so they have the same state, with one exception: each measures by its own clock for how
//! long no leases have been granted.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::LEASE_WAIT;
use crate::bugs::{Bug, Bugs};
use crate::message::{Config, ConfigStatus};

/// A command in the log of the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Reserves the next epoch.
    Reserve,
    /// Grants no more leases to the servers that this configuration does not have.
    EndLeases(Config),
    /// Replaces the configuration. The servers that leave have no leases.
    Write(Config),
}

/// The replicated state of the service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigState {
    /// The last reserved epoch.
    pub reserved: u64,
    /// The configuration.
    pub config: Config,
    /// The servers that get no leases, because a reconfigurer wants to remove them.
    pub leaving: BTreeSet<u32>,
}

/// The service at one server.
#[derive(Debug, Default)]
pub struct ConfigService {
    state: ConfigState,
    /// When this server learned that the last of them leaves.
    ending: Duration,
    bugs: Bugs,
}

impl ConfigService {
    /// Creates a service without a configuration.
    pub fn new(bugs: Bugs) -> ConfigService {
        ConfigService { bugs, ..ConfigService::default() }
    }

    /// Returns the replicated state.
    pub fn state(&self) -> &ConfigState {
        &self.state
    }

    /// Replaces the state by that of another server.
    pub fn restore(&mut self, state: ConfigState, now: Duration) {
        (self.state, self.ending) = (state, now);
    }

    /// Reserves the next epoch. Returns it with the current configuration.
    pub fn reserve(&mut self) -> (u64, Config) {
        self.state.reserved += 1;
        (self.state.reserved, self.state.config.clone())
    }

    /// Grants no more leases to the servers that leave with this configuration. It can be written when the returned time is zero:
    /// at once if no server leaves.
    pub fn end_leases(&mut self, next: &Config, now: Duration) -> ConfigStatus {
        let Config { epoch, servers } = &self.state.config;
        if next.epoch == *epoch {
            return ConfigStatus::Written;
        }
        if self.is_stale(next.epoch) {
            return ConfigStatus::Stale;
        }
        let leaving: BTreeSet<u32> =
            servers.iter().copied().filter(|server| !next.servers.contains(server)).collect();
        if !leaving.is_subset(&self.state.leaving) {
            self.state.leaving.extend(&leaving);
            self.ending = now;
        }
        let waits = !leaving.is_empty() && !self.bugs.has(Bug::IgnoresLeases);
        let end = if waits { self.ending + LEASE_WAIT } else { now };
        ConfigStatus::Leased(end.saturating_sub(now))
    }

    /// Replaces the configuration, unless a later epoch is reserved. The servers that leave have no leases.
    pub fn write(&mut self, config: Config) -> ConfigStatus {
        if config == self.state.config {
            return ConfigStatus::Written;
        }
        if self.is_stale(config.epoch) {
            return ConfigStatus::Stale;
        }
        (self.state.config, self.state.leaving) = (config, BTreeSet::new());
        ConfigStatus::Written
    }

    fn is_stale(&self, epoch: u64) -> bool {
        let ConfigState { reserved, config, .. } = &self.state;
        epoch < if self.bugs.has(Bug::OverwritesConfig) { config.epoch } else { *reserved }
    }

    /// Returns whether a server has a lease from now on: it belongs to the configuration, and has begun its epoch or the next
    /// one. A server that has begun the next one has all that was committed before, and later commits need its disk.
    pub fn lease(&self, server: u32, epoch: u64) -> bool {
        let ConfigState { config, leaving, .. } = &self.state;
        let is_member = epoch >= config.epoch && config.servers.contains(&server);
        (is_member || self.bugs.has(Bug::LeasesOldEpochs)) && !leaving.contains(&server)
    }
}
