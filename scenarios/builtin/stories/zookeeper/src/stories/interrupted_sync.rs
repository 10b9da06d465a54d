//! A server lacks committed transactions, and loses power while it writes the history of a new leader to its disk. Then it stands
//! for election itself, against a server that has missed only the new epoch.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;
use stormglass_zookeeper::message::{Op, TICK};

use super::cluster::{Client, Cluster, create};

pub(super) fn story() -> Story {
    Story::new(
        "zookeeper/interrupted_sync",
        "A server that loses power while it syncs with the leader does not later lead with a partial history",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    let (servers, stream) = (&cluster.servers, world.stream("moment"));
    for round in 0..3 {
        let late = stream.below(3) as usize;
        let [leader, away] = [(late + 1) % 3, (late + 2) % 3];
        servers.power_off(late);
        cluster.client(move |client| write(client, round));
        stage.clients_finish(Duration::from_secs(20)).await;

        // The leader begins a new epoch with the server that lacks these writes.
        servers.power_off(away);
        let node = servers.nodes()[late];
        let slow = FaultRule::new(Fault::Stall(Duration::from_millis(50)));
        world.disk(node, |disk| disk.fault(slow));
        servers.restart(late);
        let has_received = || cluster.ghost(|ghost| ghost.has_committed(late as u32));
        let describe = || format!("server {late} lacks the history of server {leader}");
        stage.converges(Duration::from_secs(10), "a server follows", has_received, describe).await;
        sleep(Duration::from_millis(stream.below(120))).await;
        servers.power_off(late);
        servers.power_off(leader);

        world.disk(node, Disk::clear_faults);
        servers.restart(late);
        servers.restart(away);
        sleep(TICK * 10).await;
        servers.restart(leader);
    }
    cluster.finish(Duration::from_secs(20)).await;
}

/// Creates nodes that need several blocks of a disk.
async fn write(mut client: Client, round: u64) {
    let data = "x".repeat(5000);
    for number in 0..2 {
        client.retry(&[Op::Write(vec![create(&format!("/{round}-{number}"), &data, false, false)])]).await;
    }
}
