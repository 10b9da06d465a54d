//! What operations cost while nothing fails, and what is sent when no web server asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Budget, check_costs, check_outage, idle_traffic};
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
    _ = near.put("a", "first").await;
    // Until then the mcsqueal has deleted it, too.
    sleep(Duration::from_millis(500)).await;
    _ = near.get("a").await;
    let budget = Budget { steps: 2, requests: &[("Get", 1, 0), ("Follow", 0, 1)], writes: 0..=0 };
    check_costs(&stage, &servers, (10, "a cached read"), budget, async |_| _ = near.get("a").await).await;

    // There is room for three rows. One that is used again and again stays.
    let budget = Budget {
        steps: 8,
        requests: &[("Get", 2, 0), ("Select", 1, 0), ("Set", 1, 0), ("Follow", 0, 1)],
        writes: 0..=0,
    };
    let read_two = async |n: u32| {
        _ = near.get(["b", "c", "d", "e"][n as usize % 4]).await;
        _ = near.get("a").await;
    };
    check_costs(&stage, &servers, (12, "a read that evicts a row"), budget, read_two).await;

    // One delete by the web server, one in each region by the mcsqueal, and one of the remote marker.
    let budget = Budget {
        steps: 4,
        requests: &[("Update", 1, 0), ("Delete", 4, 0), ("Follow", 1, 1)],
        writes: 6..=16,
    };
    let write = async |n: u32| _ = near.put("a", &n.to_string()).await;
    check_costs(&stage, &servers, (10, "a write"), budget, write).await;

    let requests = [
        ("Mark", 1, 0),
        ("Update", 1, 0),
        ("Delete", 4, 0),
        ("Get", 1, 0),
        ("IsMarked", 1, 0),
        ("Select", 1, 0),
        ("Set", 1, 0),
        ("Follow", 1, 1),
    ];
    let write_and_read = async |n: u32| {
        _ = far.put("b", &n.to_string()).await;
        _ = far.get("b").await;
    };
    let budget = Budget { steps: 14, requests: &requests, writes: 6..=16 };
    check_costs(&stage, &servers, (10, "a write and a read in another region"), budget, write_and_read).await;

    write_in_turn(&stage, &cluster, &mut near).await;

    let changes = || -> u64 {
        cluster.databases.iter().map(|node| cluster.world().disk(*node, |disk| disk.revision())).sum()
    };
    sleep(Duration::from_secs(2)).await;
    let before = changes();
    let sent = idle_traffic(&stage, Duration::ZERO, Duration::from_secs(10)).await.messages;
    // The replica asks for commits once a second.
    stage.claim((16..=20).contains(&sent), "idle servers send only what replicas need", || {
        format!("{sent} messages in 10 s; expected: 16 to 20")
    });
    let written = changes() - before;
    stage.claim(written == 0, "idle databases write nothing", || {
        format!("they changed their disks {written} times")
    });

    restart(&stage, &cluster, &mut near).await;
    cluster.work(3, 2, 40, Duration::from_millis(50));
    // A web server may give up a read for which it has a lease. Until that ends, all reads of the key are slow.
    check_outage(&stage, &servers, 50..=2500, limits.lease + Duration::from_secs(10)).await;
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
    let requests = [
        ("Update", 1, 0),
        ("Delete", 4, 0),
        ("Get", 2, 0),
        ("Select", 1, 0),
        ("Set", 1, 0),
        ("Follow", 1, 1),
    ];
    let budget = Budget { steps: 12, requests: &requests, writes: 6..=16 };
    check_costs(stage, &cluster.servers(), (10, "a write and two reads"), budget, write).await;
    let value = "x".repeat(100);
    for _ in 0..100 {
        _ = near.put("a", &value).await;
    }
    let used = cluster.databases.iter().map(|node| cluster.world().disk(*node, |disk| disk.used())).max();
    stage.claim(used <= Some(8000), "databases forget old values", || {
        format!("a disk has {used:?} bytes for three rows")
    });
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
