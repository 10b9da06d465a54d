//! The algorithm. Each server is an acceptor and may be a leader; [`Paxos`] is both.
//!
//! Times are those of the server's clock since it started.

mod acceptor;
mod leader;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use leader::{Leader, Scout};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Ballot, ServerId};

pub use acceptor::{Acceptor, Memory, Record};
pub use leader::{BATCH, Campaign};

/// Settings of a server, the same at all servers except for `id`.
#[derive(Debug, Clone)]
pub struct Config {
    /// The server's ID.
    pub id: ServerId,
    /// The IDs of all servers, this one included. They never change.
    pub servers: BTreeSet<ServerId>,
    /// How long a server that has accepted a leader promises nothing to others.
    pub lease: Duration,
    /// By how much the clocks of two servers may drift apart, in millionths of the time. Reads by lease rely on it.
    pub drift_ppm: u32,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Returns the default settings: a lease of half a second, and clocks that drift apart by a thousandth.
    pub fn new(id: ServerId, servers: BTreeSet<ServerId>) -> Config {
        Config { id, servers, lease: Duration::from_millis(500), drift_ppm: 1000, bugs: Bugs::NONE }
    }

    /// Returns the size of the smallest majority.
    pub fn majority(&self) -> usize {
        let count = self.servers.len();
        if self.bugs.has(Bug::HalfIsEnough) { count.div_ceil(2) } else { count / 2 + 1 }
    }
}

/// The state of one server.
#[derive(Debug)]
pub struct Paxos {
    config: Config,
    /// The acceptor, which also learns decisions.
    pub acceptor: Acceptor,
    /// The attempt to lead, if there is one.
    scout: Option<Scout>,
    /// What the server does as a leader. It has an effect only while its ballot is the highest that its own acceptor knows.
    leader: Option<Leader>,
    /// The highest ballot that other acceptors have named.
    heard: Ballot,
}

impl Paxos {
    /// Creates a server that has never run.
    pub fn new(config: Config) -> Paxos {
        let acceptor = Acceptor::new(config.lease, config.bugs);
        Paxos { config, acceptor, scout: None, leader: None, heard: Ballot::default() }
    }
}

impl Logged for Paxos {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        self.acceptor.replay(record);
    }

    fn snapshot(&self) -> Vec<Record> {
        self.acceptor.snapshot()
    }
}
