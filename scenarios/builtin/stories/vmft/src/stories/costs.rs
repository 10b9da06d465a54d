//! What requests and lost messages cost, how fast the machine is while it is copied, and what is sent while the shared disk is off.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, stored_costs};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;
use stormglass_vmft::message::Change;
use stormglass_vmft::protocol::QUEUE;
use stormglass_vmft::spec::Ghost;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "vmft/costs",
        "Requests take the messages that they need, and a copy of the machine does not slow it much",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    // A copy takes some seconds.
    let cluster = Cluster::with_pieces(&stage, 25, |_| Duration::from_millis(2));
    cluster.becomes_redundant(Duration::from_secs(5)).await;
    requests(&cluster).await;
    lost_entries(&cluster).await;
    copy(&cluster).await;
    without_disk(&cluster).await;
    cluster.finish().await;
}

/// One client updates and reads an object.
async fn requests(cluster: &Cluster) {
    let (stage, disk) = (cluster.stage.clone(), cluster.disk);
    cluster.client_of(&cluster.all(), None, "client", move |mut client| async move {
        client.update("a", Change::Put("x".repeat(6000))).await;
        // The disk compacts its log.
        client.update("b", Change::Put(String::new())).await;
        // Queries have to find the primary, too.
        client.get("b").await;
        // The reply waits until the backup has the entry, but not for the disk. The log also has the timer and the end of the write.
        let costs = stored_costs!(&stage).disks(&[disk]);
        let put = async |_| client.update("b", Change::Put("x".to_owned())).await;
        costs.operation("an update", 10, put).await;
        costs.operation("a query", 10, async |_| client.get("b").await).await;
        // A client waits half a second for a reply, and then pauses for up to 100 ms.
        let loss = Loss { time: Duration::from_millis(700), messages: 100 };
        check_losses(&stage, "an update", loss, async || {
            client.update("b", Change::Put("x".to_owned())).await
        })
        .await;
    });
    clients_finish(cluster).await;
    // The backup names the primary.
    cluster.client_of(&[cluster.backup().unwrap_or_default()], None, "stranger", |mut client| async move {
        client.get("b").await;
    });
    clients_finish(cluster).await;
}

/// A few messages on the logging channel are lost, while others are on their way.
async fn lost_entries(cluster: &Cluster) {
    let world = cluster.world();
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(50))));
    let load = cluster.load("reader", 6, "b");
    let log = || world.counters().kinds.get("Log").map_or(0, |tally| tally.bytes);
    let in_two_seconds = async |losses| {
        let (sent, [executed, _]) = (log(), cluster.events());
        for _ in 0..4 {
            world.rule(Rule::new(Fate::Drop).kind("Log").first(losses));
            sleep(Duration::from_millis(500)).await;
        }
        (log() - sent) / (cluster.events()[0] - executed)
    };
    let (usual, after_losses) = (in_two_seconds(0).await, in_two_seconds(1).await);
    load.stop();
    cluster.stage.claim(
        after_losses <= 2 * usual && usual <= 40,
        "what the backup lacks is sent again once",
        || format!("{usual} bytes were sent for each entry, and {after_losses} while messages were lost"),
    );
    clients_finish(cluster).await;
}

async fn clients_finish(cluster: &Cluster) {
    cluster.stage.clients_finish(Duration::from_secs(10)).await;
}

/// All other hosts fail, and the machine is copied while many clients use it.
async fn copy(cluster: &Cluster) {
    let world = cluster.world();
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    let load = cluster.load("load", 6, "b");
    let in_half_a_second = async || {
        let before = load.answers();
        sleep(Duration::from_millis(500)).await;
        load.answers() - before
    };
    _ = in_half_a_second().await;
    let usual = in_half_a_second().await;
    let primary = cluster.hosts[cluster.primary()];
    let others = || cluster.hosts.iter().filter(|host| **host != primary);
    others().for_each(|host| world.crash(*host));
    sleep(Duration::from_secs(1)).await;
    let copies = || world.counters().kinds.get("StartBackup").map_or(0, |tally| tally.messages);
    let before = copies();
    others().for_each(|host| world.restart(*host));
    let mut numbers = Vec::new();
    while numbers.len() < 7 || (numbers.len() < 30 && !cluster.is_redundant()) {
        numbers.push(in_half_a_second().await);
    }
    sleep(Duration::from_secs(2)).await;
    let later = in_half_a_second().await;
    cluster.stage.claim(5 * later >= 4 * usual, "the machine is as fast as before its copy", || {
        format!("{later} replies in half a second, and {usual} before")
    });
    load.stop();
    let is_fast = cluster.is_redundant() && numbers.iter().all(|number| 4 * number >= usual);
    cluster.stage.claim(is_fast, "the machine runs while it is copied", || {
        format!("replies in each half second: {usual} before, then {numbers:?}; {}", cluster.progress())
    });
    let copies = copies() - before;
    cluster
        .stage
        .claim(copies == 1, "the machine is copied once", || format!("it was copied {copies} times"));
    clients_finish(cluster).await;
}

/// The primary repeats a write until the shared disk is back, and accepts a limited number of others.
async fn without_disk(cluster: &Cluster) {
    let world = cluster.world();
    world.crash(cluster.disk);
    cluster.client_of(&cluster.all(), None, "writer", |mut client| async move {
        for _ in 0..QUEUE + 20 {
            client.update("b", Change::Put("y".to_owned())).await;
        }
    });
    sleep(Duration::from_secs(5)).await;
    let meter = stored_costs!(&cluster.stage).start();
    sleep(Duration::from_secs(20)).await;
    meter.check("a write is repeated, but not too often", &["DiskWrites", "TestAndSet"]);
    let machine = |ghost: &Ghost| Some(ghost.host(ghost.primary()?)?.machine.writes.len());
    let waiting = cluster.probe.ghost(machine).flatten();
    cluster.stage.claim(waiting == Some(QUEUE), "the machine waits for the disk when many writes do", || {
        format!("{waiting:?} writes wait, and the limit is {QUEUE}")
    });
    let meter = stored_costs!(&cluster.stage).start();
    world.restart(cluster.disk);
    clients_finish(cluster).await;
    meter.check("writes that have waited are sent together", &["DiskWrites"]);
}
