//! Stories of the replayed virtual machine.

mod cluster;
mod costs;
mod joining;
mod lost_directory;
mod split_brain;

use std::time::Duration;

use cluster::Cluster;
use futures::join;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::about;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        costs::story(),
        Story::new("vmft/failures", "The virtual machine keeps running when its hosts fail one after the other", failures)
            .sometimes("the primary failed")
            .sometimes("the backup failed"),
        split_brain::story(),
        joining::story(),
        lost_directory::story(),
        Story::new(
            "vmft/lagging_backup",
            "A backup that is slower than the primary takes over promptly, with all state that clients have seen",
            lagging_backup,
        )
        .requires_fair_schedule()
        .sometimes("vmft: a primary was slowed")
        .sometimes("vmft: a primary waited for its backup"),
        Story::new(
            "vmft/disk_outage",
            "The machine answers queries while the shared disk hangs, and updates soon afterwards",
            disk_outage,
        )
        .requires_fair_schedule(),
        Story::new(
            "vmft/swarm",
            "Objects are linearizable and all requests complete, despite faults",
            swarm,
        ),
    ]
}

async fn failures(stage: Stage) {
    let cluster = Cluster::new(&stage, |_| Duration::ZERO);
    let stream = stage.world().stream("failures");
    cluster.work(1 + stream.below(4), 1 + stream.below(5), 60);
    for round in 0..3 {
        cluster.becomes_redundant(Duration::from_secs(5)).await;
        sleep(about(stream, Duration::from_millis(200))).await;
        let (primary, backup) = (cluster.primary(), cluster.backup().unwrap_or_default());
        // Writes to the shared disk are on their way when the primary fails.
        let disk_fails = stream.below(3) == 0 && stage.fault_enabled("disk");
        if disk_fails {
            stage.world().power_off(cluster.disk);
            sleep(about(stream, Duration::from_millis(50))).await;
        }
        let host = if stream.below(4) > 0 { primary } else { backup };
        if cluster.fail(stream, host).await {
            stage.sometimes(if host == primary { "the primary failed" } else { "the backup failed" });
        }
        stage.world().restart(cluster.disk);
        cluster.answers(&format!("reader{round}"), Duration::from_secs(3)).await;
    }
    cluster.finish().await;
}

/// The clients send more than the backup can replay. The machine runs at the speed of the backup, and when the primary fails, the
/// backup must go on within the time by which it may be behind.
async fn lagging_backup(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("speed");
    // With a fast one the limit of entries is reached before that of the time.
    let slow = Duration::from_millis(if stream.below(3) == 0 { 1 } else { 5 + stream.below(10) });
    let cluster = Cluster::new(&stage, move |host| if host == 0 { Duration::ZERO } else { slow });
    // Only the first host can start the machine.
    world.partition(&[cluster.disk], &cluster.hosts[1..]);
    cluster.becomes_redundant(Duration::from_secs(5)).await;
    world.heal();
    let load = cluster.load("load", if slow.as_millis() == 1 { 50 } else { 20 }, "a");
    cluster.work(1, 1, 10);
    let generation = || cluster.ghost(|ghost| Some(ghost.host(ghost.primary()?)?.generation));
    let before = generation();
    let watched = Duration::from_secs(4);
    sleep(watched).await;
    stage.claim(generation() == before, "a backup that lags does not replace the primary", || {
        cluster.progress()
    });
    let (answers, replays) = (load.answers(), (watched.as_millis() / slow.as_millis()) as u64);
    // What the backup replays later, within a second, is executed already.
    let expected = replays * 3 / 4..=replays * 3 / 2;
    stage.claim(expected.contains(&answers), "the machine is as fast as its backup", || {
        format!("{answers} replies in {watched:?}, in which a host replays {replays} entries")
    });
    cluster.becomes_redundant(Duration::from_secs(1)).await;
    load.stop();
    world.crash(cluster.hosts[cluster.primary()]);
    cluster.answers("reader", Duration::from_millis(3500)).await;
    cluster.hosts.iter().for_each(|host| world.restart(*host));
    cluster.finish().await;
}

async fn disk_outage(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, |_| Duration::ZERO));
    let stream = world.stream("moment");
    cluster.becomes_redundant(Duration::from_secs(5)).await;
    // Clients that gave up would leave more unknown updates than can be checked.
    for name in ["first", "second"] {
        cluster.client_of(&cluster.all(), None, name, |client| client.work(2, 200));
    }
    let hangs = FaultRule::new(Fault::Stall(Duration::from_secs(20)));
    world.disk(cluster.disk, |disk| disk.fault(hangs.times(1)));
    sleep(Duration::from_secs(10 + stream.below(5))).await;
    cluster.answers("reader", Duration::from_millis(500)).await;
    world.disk(cluster.disk, Disk::clear_faults);
    sleep(Duration::from_secs(11)).await;
    cluster.answers("reader again", Duration::from_millis(500)).await;
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let cluster = Cluster::new(&stage, |_| Duration::ZERO);
    let stream = stage.world().stream("workload");
    cluster.work(1 + stream.below(6), 1 + stream.below(5), 1 + stream.below(40));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .max_down(cluster.hosts.len());
    let (nodes, clients) = (cluster.nodes(), cluster.clients.nodes());
    let failures = async {
        for _ in 0..stream.below(8) {
            sleep(about(stream, Duration::from_millis(1000))).await;
            let disk_fails = stage.fault_enabled("disk");
            if stream.below(3) == 0 && disk_fails {
                stage.world().power_off(cluster.disk);
                sleep(about(stream, Duration::from_millis(200))).await;
                stage.world().restart(cluster.disk);
            }
            cluster.fail(stream, stream.below(cluster.hosts.len() as u64) as usize).await;
        }
    };
    join!(stage.storm(weather, &nodes, &clients), failures);
    cluster.finish().await;
}
