//! The settings of a server.

use std::time::Duration;

use stormglass_paxos as paxos;
use stormglass_paxos::message::ServerId;

use crate::bugs::Bugs;
use crate::spec::Probe;

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The index of its group.
    pub group: u32,
    /// For each group the addresses of its servers, which have the ids 1, 2, … in this order. All servers and clients have the
    /// same list.
    pub groups: Vec<Vec<String>>,
    /// The settings of the group's log.
    pub paxos: paxos::server::Config,
    /// The bound of the clocks' error, the same at all servers and clients.
    pub uncertainty: Duration,
    /// How long a leader leads without an extension. After its failure the next one has to wait for the rest of this time.
    pub lease: Duration,
    /// The age at which a transaction is aborted, unless it is prepared.
    pub max_age: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the default settings of server `id` of a group: clocks that are wrong by at most 4 ms, a lease of 2 s, and an
    /// age of 10 s. The address and the directory are those of [`paxos`].
    ///
    /// # Panics
    /// Panics if there is no such group.
    pub fn new(group: u32, id: ServerId, groups: Vec<Vec<String>>) -> Config {
        let peers = (1..).zip(groups[group as usize].iter().cloned()).collect();
        Config {
            group,
            groups,
            paxos: paxos::server::Config::new(id, peers),
            uncertainty: Duration::from_millis(4),
            lease: Duration::from_secs(2),
            max_age: Duration::from_secs(10),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}
