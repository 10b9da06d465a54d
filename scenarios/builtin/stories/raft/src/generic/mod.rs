//! What the generic cluster tests of the stores on Raft share: their settings, faults and workloads.

mod versions;
mod workloads;

use std::time::Duration;

use stormglass_harness::cluster::Cluster;
use stormglass_harness::weather::{DEFAULT_STORM, Kind};
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_raft::server::SnapshotPolicy;
use stormglass_raft::{protocol, server};
use stormglass_sim::net::{Bandwidth, Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{World, task};

pub use self::workloads::{Clerk, Transient, client_timeout, default_weather, run};

/// The faults of a run besides partitions, crashes and power losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Faults {
    /// None. Disks and snapshot transfers are also fast, so that a server catches up soon, even under load.
    Plain,
    /// Lost, late and copied messages.
    Links,
    /// Pauses, slow nodes, stalled disks and crash points.
    Timing,
    /// Pauses and drifting clocks.
    Clocks,
    /// Disk errors and stalled disks.
    Disks,
    /// None, but the links between the servers carry only [`BANDWIDTH`] bytes per second.
    Bandwidth,
}

/// The bytes per second of a narrow link.
pub const BANDWIDTH: usize = 32 << 10;

/// The settings of Raft in one run.
#[derive(Clone)]
pub struct Settings {
    /// Those of the protocol, for any server.
    pub protocol: protocol::Config,
    /// The faults.
    pub faults: Faults,
    snapshots: Option<u64>,
    segment: u64,
    peer_timeout: Duration,
    apply_pause: Duration,
    queue: usize,
}

/// Draws a setting from a list of milliseconds.
pub fn millis<const N: usize>(stage: &Stage, name: &str, values: [u64; N]) -> Duration {
    stage.setting(name, values.map(Duration::from_millis))
}

impl Faults {
    fn are_plain(self) -> bool {
        matches!(self, Faults::Plain | Faults::Bandwidth)
    }
}

impl Settings {
    /// Draws them.
    pub fn draw(stage: &Stage, faults: Faults) -> Settings {
        let protocol = protocol::Config {
            // With one entry per round trip, a server needs longer to catch up than `progress` allows.
            batch_entries: stage
                .setting("batch", if faults == Faults::Plain { [64, 8, 4] } else { [64, 3, 1] }),
            pipeline: stage.setting("pipeline", [4, 1]),
            chunk: if faults.are_plain() { 4096 } else { stage.setting("chunk", [4096, 512, 96]) },
            election: Duration::from_millis(300)..=millis(stage, "longest election timeout", [600, 360]),
            heartbeat: Duration::from_millis(100),
            drift_ppm: if faults == Faults::Clocks { 210_000 } else { 1000 },
            bugs: kit::planted_bugs(stage),
            ..crate::with_small_limits(1)
        };
        Settings {
            protocol,
            faults,
            snapshots: stage.setting("entries per snapshot", [None, Some(40), Some(10), Some(3)]),
            segment: stage.setting("log segment", [8192, 512]),
            peer_timeout: millis(stage, "peer timeout", [1000, 4000]),
            apply_pause: millis(stage, "apply pause", [0, 0, 0, 15]),
            queue: stage.setting("queue", [1024, 1024, 1024, 6]),
        }
    }

    /// Returns the configuration of the protocol for one server.
    pub fn protocol(&self, id: u64) -> protocol::Config {
        protocol::Config { id, ..self.protocol.clone() }
    }

    /// Returns when servers make snapshots.
    pub fn snapshots(&self) -> SnapshotPolicy {
        SnapshotPolicy { entries: self.snapshots, bytes: None }
    }

    /// Applies the other settings to a server.
    pub fn apply<S>(&self, mut server: server::Config<S>) -> server::Config<S> {
        server.storage.segment = self.segment;
        server::Config {
            patience: self.peer_timeout,
            apply_pause: self.apply_pause,
            queue: self.queue,
            trusts_empty_directory: true,
            ..server
        }
    }

    /// Draws the timeout of the client library, if these faults allow one.
    pub fn client_timeout(&self, stage: &Stage) -> Option<Duration> {
        (self.faults != Faults::Links).then(|| client_timeout(stage)).flatten()
    }

    /// Sets the faults, the load and the speed of the disks, for a cluster whose servers have started.
    pub fn surround(&self, stage: &Stage, cluster: Cluster) -> Cluster {
        let plain = Weather::lasting(DEFAULT_STORM, DEFAULT_STORM).partitions().crashes().power_losses();
        let weather = match self.faults {
            Faults::Plain | Faults::Bandwidth => plain,
            Faults::Links => plain.links().pauses(),
            Faults::Timing => plain.pauses().crash_points().with(Kind::SlowNodes).with(Kind::Stalls),
            Faults::Clocks => plain.pauses().running_clocks(),
            Faults::Disks => plain.disks(),
        };
        if self.faults == Faults::Bandwidth {
            limit_bandwidth(stage.world());
        }
        let sync = millis(stage, "longest sync", if self.faults.are_plain() { [2; 3] } else { [2, 40, 120] });
        // The other disks stay fast, so that a follower may sync before its leader.
        for node in stage.world().all_nodes().skip(1).step_by(2) {
            stage.world().disk(node, |disk| disk.configure(|it| it.sync = Latency::Uniform(sync / 20, sync)));
        }
        let weather = weather.max_down(stage.setting("max down", [1, 9, 9]));
        cluster.weather(weather).pause(millis(stage, "pause", [200, 80]))
    }
}

/// Limits the bandwidth between the existing nodes for the whole run.
fn limit_bandwidth(world: World) {
    let (nodes, rate) = (Vec::from_iter(world.all_nodes()), BANDWIDTH as u64);
    let bandwidth = Some(Bandwidth { bytes_per_second: rate, queue_bytes: 2 * rate });
    drop(task::spawn(async move {
        // The end of a storm resets all links.
        loop {
            for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to))) {
                world.link(from, to, LinkConfig { bandwidth, ..LinkConfig::default() });
            }
            sleep(Duration::from_millis(50)).await;
        }
    }));
}
