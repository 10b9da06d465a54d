//! Stories of files that clients copy, and of shared memory.

mod cluster;
mod costs;
mod directory;
mod old_copies;
mod shared_memory;

use std::time::Duration;

use cluster::Cluster;
use stormglass_dfs::client::Caching;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "dfs/files",
            "A client that opens a file sees what was closed before, whatever faults there were",
            files,
        )
        .sometimes("dfs: a promise ends without an answer of the client"),
        directory::story(),
        old_copies::story(),
        shared_memory::story(),
        costs::story(),
        costs::memory(),
    ]
}

async fn files(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage);
    for _ in 0..2 + stream.below(4) {
        let caching = [Caching::Promises, Caching::Promises, Caching::Asks][stream.below(3) as usize];
        cluster.work(caching, 1 + stream.below(3), 1 + stream.below(40));
    }
    slow_disks(stage.world(), &[cluster.server], Duration::from_millis(30));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(15))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(1);
    cluster.clients.storm(weather, &[cluster.server], Duration::from_secs(60)).await;
}
