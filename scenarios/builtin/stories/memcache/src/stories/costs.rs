//! What operations cost while nothing fails, and what is sent when no web server asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_memcache::message::{Update, WriteId};
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::web_server::WebServer;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new("memcache/costs", "A cached row costs one round trip, and a write two or three", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let limits = Limits { keys: 3, ..Limits::default() };
    let cluster = Cluster::new(&stage, Layout { regions: 2, limits, ..Layout::one_cluster(1) });
    let (mut near, mut far) = (cluster.web_server(0, 0), cluster.web_server(1, 0));
    let servers = cluster.servers();
    let costs = stored_costs!(&stage).disks(&servers);
    _ = near.put("a", "first").await;
    // Until then the mcsqueal has deleted it, too.
    sleep(Duration::from_millis(500)).await;
    _ = near.get("a").await;
    costs.operation("a cached read", 10, async |_| _ = near.get("a").await).await;

    // There is room for three rows. One that is used again and again stays.
    let read_two = async |n: u32| {
        _ = near.get(["b", "c", "d", "e"][n as usize % 4]).await;
        _ = near.get("a").await;
    };
    costs.operation("a read that evicts a row", 12, read_two).await;

    // One delete by the web server, one in each region by the mcsqueal, and one of the remote marker.
    let write = async |n: u32| _ = near.put("a", &n.to_string()).await;
    costs.operation("a write", 10, write).await;

    let write_and_read = async |n: u32| {
        _ = far.put("b", &n.to_string()).await;
        _ = far.get("b").await;
    };
    costs.operation("a write and a read in another region", 10, write_and_read).await;

    write_in_turn(&stage, &cluster, &mut near).await;

    sleep(Duration::from_secs(2)).await;
    let meter = costs.disks(&cluster.databases).start();
    // The replica asks for commits once a second.
    costs.idle("idle servers send only what replicas need", Duration::ZERO, Duration::from_secs(10)).await;
    meter.check("idle databases write nothing", &["writes"]);

    restart(&stage, &cluster, &mut near).await;
    cluster.work(3, 2, 40, Duration::from_millis(50));
    // A web server may give up a read for which it has a lease. Until that ends, all reads of the key are slow.
    stored_costs!(&stage).outage(&servers, limits.lease + Duration::from_secs(10)).await;
    cluster.finish().await;
}

/// Two rows are written in turn. Each write deletes only its own one, and old values are forgotten.
async fn write_in_turn(stage: &Stage, cluster: &Cluster, near: &mut WebServer) {
    _ = (near.get("a").await, near.get("b").await);
    let write = async |n: u32| {
        let [key, other] = if n.is_multiple_of(2) { ["a", "b"] } else { ["b", "a"] };
        _ = near.put(key, &n.to_string()).await;
        _ = (near.get(other).await, near.get(key).await);
    };
    stored_costs!(stage).disks(&cluster.servers()).operation("a write and two reads", 10, write).await;
    let value = "x".repeat(100);
    for _ in 0..100 {
        _ = near.put("a", &value).await;
    }
    let used = cluster.databases.iter().map(|node| cluster.world().disk(*node, |disk| disk.used())).max();
    stored_costs!(stage).check("databases forget old values", "bytes", used.unwrap_or(0));
}

/// Restarts the databases, which know which deletes were confirmed, and which writes were executed: also one whose row was written
/// again long ago.
async fn restart(stage: &Stage, cluster: &Cluster, near: &mut WebServer) {
    let (id, key) = (WriteId { session: 1, number: 1 }, "a".to_owned());
    let update = Update { id, key, value: "once".to_owned() };
    let write = async || rpc::call("database0:7000", &update, Duration::from_secs(1)).await.ok();
    let commit = write().await;
    for n in 0..10 {
        _ = near.put("a", &n.to_string()).await;
    }
    sleep(Duration::from_secs(1)).await;
    let deletes = || cluster.world().counters().kinds.get("Delete").map_or(0, |tally| tally.messages);
    let before = deletes();
    // The second time, they read what the first one has compacted.
    for node in [&cluster.databases[..], &cluster.databases].concat() {
        cluster.world().crash(node);
        cluster.world().restart(node);
        sleep(Duration::from_millis(500)).await;
    }
    let again = write().await;
    stage.claim(commit.is_some() && commit == again, "a repeated write is not executed again", || {
        format!("it was commit {commit:?}, and after restarts commit {again:?}")
    });
    sleep(Duration::from_secs(2)).await;
    let sent = deletes() - before;
    stage.claim(sent == 0, "databases do not repeat deletes after a restart", || format!("they sent {sent}"));
}
