//! The settings of a range server.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_paxos as paxos;
use stormglass_paxos::message::ServerId;

use crate::bugs::Bugs;
use crate::message::Epoch;
use crate::spec::Probe;

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The index of its range, which only the observer needs.
    pub range: u32,
    /// The settings of the range's log. The lists that are not in use are on disk beside it.
    pub paxos: paxos::server::Config,
    /// The addresses of the epoch service.
    pub epochs: Vec<String>,
    /// The addresses of the transaction state store.
    pub store: Vec<String>,
    /// How many epochs a leader leads without an extension. After its failure the next one has to wait for the rest of them.
    pub lease: Epoch,
    /// After how many epochs a transaction is ended whose client says no more.
    pub max_age: Epoch,
    /// How long a list stays in memory without being used, at least. It is at most three times as long.
    pub keep: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings of server `id` of a range, for epochs of 10 ms: a lease of 1 s, an age of 5 s, and lists that
    /// stay in memory for 10 s. The address and the directory are those of [`paxos`].
    pub fn new(id: ServerId, peers: BTreeMap<ServerId, String>) -> Config {
        Config {
            range: 0,
            paxos: paxos::server::Config::new(id, peers),
            epochs: Vec::new(),
            store: Vec::new(),
            lease: 100,
            max_age: 500,
            keep: Duration::from_secs(10),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}
