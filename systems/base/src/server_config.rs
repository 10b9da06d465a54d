//! The configuration of a server that keeps its data in memory.

use std::fmt;

use crate::bugs::{Bugs, Known};
use crate::probe::{Ghost, Probe};

/// What a server needs to run, for a system with the bugs `B` and the observer `G`.
pub struct ServerConfig<B, G: Ghost> {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Planted bugs.
    pub bugs: Bugs<B>,
    /// The observer.
    pub probe: Probe<G>,
}

impl<B: Known, G: Ghost> Default for ServerConfig<B, G> {
    /// Port 7000, without bugs and observer.
    fn default() -> Self {
        ServerConfig { address: ":7000".into(), bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

impl<B, G: Ghost> Clone for ServerConfig<B, G> {
    fn clone(&self) -> Self {
        ServerConfig { address: self.address.clone(), bugs: self.bugs, probe: self.probe.clone() }
    }
}

impl<B: Known, G: Ghost> fmt::Debug for ServerConfig<B, G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerConfig").field("address", &self.address).field("bugs", &self.bugs).finish()
    }
}
