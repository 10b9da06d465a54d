//! Servers fail at any place in the chain, also neighbours at once, and join again while clients work.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{fail_disk, slow_disks};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "chain/failures",
        "The chain loses no update when its head, middle or tail fails, or neighbours at once",
        run,
    )
    .sometimes("the head was removed")
    .sometimes("the tail was removed")
    .sometimes("two neighbours were removed at once")
    .sometimes("all servers were down")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    let stream = world.stream("failures");
    cluster.work(1 + stream.below(4), 1 + stream.below(5), 40);
    slow_disks(world, &cluster.nodes(), Duration::from_millis(100));
    let count = cluster.servers.len() as u64;
    for _ in 0..2 + stream.below(2) {
        if stream.below(3) == 0 {
            fail_disk(&stage, cluster.servers[stream.below(count) as usize]).await;
        }
        // Some failures wait for a server that joins, which is then the only one left.
        let (joins, end) = (stream.below(3) == 0, world.now() + Duration::from_millis(stream.below(1500)));
        while world.now() < end && !(joins && cluster.chain().is_extending) {
            sleep(Duration::from_millis(10)).await;
        }
        let chain = cluster.chain();
        // Neighbours in the chain, as far as it is that long.
        let (first, failed) = (stream.below(count) as usize, 1 + stream.below(count) as usize);
        let failed: Vec<u32> = match joins && chain.is_extending {
            true => chain.complete().to_vec(),
            false => chain.servers.iter().copied().skip(first).take(failed).collect(),
        };
        let (lasts, master_fails) = (Duration::from_millis(stream.below(4000)), stream.below(3) == 0);
        if !stage.fault_enabled("failure") {
            continue;
        }
        let mut nodes: Vec<_> = failed.iter().map(|server| cluster.servers[*server as usize]).collect();
        nodes.iter().for_each(|node| world.power_off(*node));
        let end = world.now() + lasts;
        if master_fails {
            // As soon as it has changed the chain.
            while world.now() < end && cluster.chain() == chain {
                sleep(Duration::from_millis(5)).await;
            }
            world.power_off(cluster.master);
            nodes.push(cluster.master);
        }
        sleep(end.saturating_sub(world.now())).await;
        let now = cluster.chain();
        let removed = |server: Option<u32>| server.is_some_and(|server| !now.servers.contains(&server));
        for (is_so, event) in [
            (removed(chain.head()), "the head was removed"),
            (removed(chain.tail()), "the tail was removed"),
            (
                failed.iter().filter(|server| removed(Some(**server))).count() > 1,
                "two neighbours were removed at once",
            ),
            (failed.len() as u64 == count, "all servers were down"),
        ] {
            if is_so {
                stage.sometimes(event);
            }
        }
        nodes.iter().for_each(|node| world.restart(*node));
    }
    cluster.nodes().iter().for_each(|node| world.disk(*node, |disk| disk.clear_faults()));
    stage.use_fair_schedule();
    cluster.finish().await;
}
