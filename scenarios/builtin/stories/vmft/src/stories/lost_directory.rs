//! The shared disk restarts with an empty directory, while the hosts that have the machine fail or cannot be reached.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, without_directory};
use stormglass_sim::time::sleep;
use stormglass_vmft::admission::run_disk;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "vmft/lost_directory",
        "A disk that has lost its directory starts no second machine, and the first continues when it is back",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::running(&stage, 1000, |_| Duration::ZERO, run_disk));
    let stream = world.stream("losses");
    cluster.becomes_redundant(Duration::from_secs(10)).await;
    // The hosts that met the disk may be replaced by processes that have only got the machine from them.
    for _ in 0..stream.below(3) {
        for host in cluster.all() {
            cluster.fail(stream, host).await;
            cluster.becomes_redundant(Duration::from_secs(10)).await;
        }
    }
    cluster.client_of(&cluster.all(), None, "client", |client| client.work(2, 20));
    sleep(about(stream, Duration::from_millis(20))).await;

    let restarted = stream.below(cluster.hosts.len() as u64) as usize;
    let is_cut_off = stream.below(2) == 1;
    let meanwhile = async {
        world.crash(cluster.hosts[restarted]);
        world.restart(cluster.hosts[restarted]);
        if is_cut_off {
            let mut others = cluster.hosts.clone();
            others.remove(restarted);
            world.partition(&[cluster.disk], &others);
            sleep(Duration::from_secs(3)).await;
            world.heal();
        }
    };
    without_directory(&stage, &[cluster.disk], "vmft", meanwhile).await;
    cluster.finish().await;
}
