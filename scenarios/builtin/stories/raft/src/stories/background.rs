//! Commands and reads in the background of a story, network topologies, and random choices of servers.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kit::about;
use stormglass_raft::protocol::ReadProof;
use stormglass_sim::NodeId;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::checksum_machine::command;
use super::cluster::RaftCluster;

/// Background work that ends when this value is dropped.
pub struct Work(Rc<Cell<bool>>);

impl Drop for Work {
    fn drop(&mut self) {
        self.0.set(true);
    }
}

/// Returns a duration in milliseconds.
pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns settings of a link on which some messages are late, by `slow` milliseconds,
/// and overtaken by others.
pub(crate) fn late(slow: RangeInclusive<u64>, share: u64) -> LinkConfig {
    LinkConfig {
        reorder: Ratio::percent(20),
        duplicate: Ratio::percent(20),
        ..LinkConfig::with_latency(Latency::TwoHumped {
            fast: (millis(1), millis(8)),
            slow: (millis(*slow.start()), millis(*slow.end())),
            slow_share: Ratio::percent(share),
        })
    }
}

impl RaftCluster {
    /// Proposes commands to every leader at random intervals around `pace`.
    #[must_use]
    pub fn proposals(&self, pace: Duration) -> Work {
        self.proposals_of(0, pace)
    }

    /// Proposes commands with up to `most` extra bytes.
    #[must_use]
    pub fn proposals_of(&self, most: u64, pace: Duration) -> Work {
        self.work(pace, "proposals", move |cluster, at| {
            let queue = cluster.servers[at].queue.clone();
            let command = command(cluster.fresh(), cluster.stream().below(most + 1) as usize);
            if cluster.stage.step_enabled("proposals") {
                drop(spawn(async move { queue.propose(command).await }));
            }
        })
    }

    /// Reads at every leader at random intervals around `pace`. The observer checks the answers.
    #[must_use]
    pub fn reads(&self, proof: ReadProof, pace: Duration) -> Work {
        self.work(pace, "reads", move |cluster, at| {
            let queue = cluster.servers[at].queue.clone();
            if cluster.stage.step_enabled("reads") {
                drop(spawn(async move { queue.read(Vec::new(), proof).await }));
            }
        })
    }

    fn work(&self, pace: Duration, name: &str, act: impl Fn(&RaftCluster, usize) + 'static) -> Work {
        let over = Rc::new(Cell::new(false));
        let (cluster, stop, stream) = (self.clone(), over.clone(), self.world.stream(name));
        let working = async move {
            while !stop.get() {
                for at in cluster.all() {
                    if cluster.status(at).is_some_and(|status| status.leads) {
                        act(&cluster, at);
                    }
                }
                sleep(about(stream, pace)).await;
            }
        };
        drop(spawn(working));
        Work(over)
    }

    /// Connects the server in the middle to `others`, and disconnects all other pairs. With more than three
    /// servers, only the one in the middle can then be elected.
    pub fn star(&self, middle: usize, others: &[usize]) {
        let nodes = self.nodes();
        self.world.heal();
        for (place, &one) in nodes.iter().enumerate() {
            for (beyond, &other) in nodes.iter().enumerate().skip(place + 1) {
                let is_ray = |a: usize, b: usize| a == middle && others.contains(&b);
                if !is_ray(place, beyond) && !is_ray(beyond, place) {
                    self.world.partition(&[one], &[other]);
                }
            }
        }
    }

    pub(super) fn stream(&self) -> Stream {
        self.world.stream("workload")
    }

    /// Returns the node of the server with this index.
    pub fn node(&self, at: usize) -> NodeId {
        self.nodes()[at]
    }

    /// Returns a random server.
    pub fn any(&self) -> usize {
        self.stream().below(self.servers.len() as u64) as usize
    }

    /// Returns `count` random servers.
    pub fn some(&self, count: usize) -> Vec<usize> {
        let mut all = self.all();
        self.stream().shuffle(&mut all);
        all.truncate(count);
        all
    }
}
