//! Named configurations of all links, such as the unreliable network of the MIT 6.5840 labs, from which a story may
//! choose.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::{NodeId, World};

/// The configuration of all links between nodes, by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// The reliable network of the MIT 6.5840 labs, without loss and delay. The delay here is 1 µs instead of
    /// 0, so that time passes.
    LabReliable,
    /// The labs' unreliable network: a request takes 0 to 26 ms, a reply takes no time, and 10 % of each are lost. As
    /// on a real network, the caller does not learn of a loss, whereas the labs' network returns an error at once.
    LabUnreliable,
    /// The labs' network with long reordering: it is unreliable, and two replies in three are 200 to 2200 ms late.
    LabReordering,
}

impl Profile {
    /// Configures every link between `clients` and `servers`: requests travel in one direction, replies in
    /// the other.
    pub fn set(self, world: World, clients: &[NodeId], servers: &[NodeId]) {
        for &client in clients {
            for &server in servers {
                world.link(client, server, self.requests());
                world.link(server, client, self.replies());
            }
        }
    }

    /// Configures every link between servers. Requests and replies share these links, so replies are delayed
    /// and lost like requests, and half as many replies are late.
    pub fn among(self, world: World, servers: &[NodeId]) {
        let config = match self {
            Profile::LabReliable | Profile::LabUnreliable => self.requests(),
            Profile::LabReordering => {
                let fast = (Duration::ZERO, Duration::from_millis(26));
                let slow = (Duration::from_millis(200), Duration::from_millis(2200));
                link(Latency::TwoHumped { fast, slow, slow_share: Ratio::new(1, 3) }, Ratio::percent(10))
            }
        };
        for &from in servers {
            for &to in servers.iter().filter(|&&to| to != from) {
                world.link(from, to, config.clone());
            }
        }
    }

    /// Returns the configuration of links for requests.
    pub fn requests(self) -> LinkConfig {
        match self {
            Profile::LabReliable => link(Latency::Constant(Duration::from_micros(1)), Ratio::ZERO),
            Profile::LabUnreliable | Profile::LabReordering => {
                link(Latency::Uniform(Duration::ZERO, Duration::from_millis(26)), Ratio::percent(10))
            }
        }
    }

    /// Returns the configuration of links for replies.
    pub fn replies(self) -> LinkConfig {
        let at_once = Duration::from_micros(1);
        match self {
            Profile::LabReliable => link(Latency::Constant(at_once), Ratio::ZERO),
            Profile::LabUnreliable => link(Latency::Constant(at_once), Ratio::percent(10)),
            Profile::LabReordering => {
                let slow = (Duration::from_millis(200), Duration::from_millis(2200));
                let latency =
                    Latency::TwoHumped { fast: (at_once, at_once), slow, slow_share: Ratio::new(2, 3) };
                link(latency, Ratio::percent(10))
            }
        }
    }
}

fn link(latency: Latency, loss: Ratio) -> LinkConfig {
    LinkConfig { latency, loss, ..LinkConfig::default() }
}
