//! Some memcached servers do not receive the deletes of the database for a while. The others do, and no reader is misled.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::Sizes;
use stormglass_memcache::message::IsMarked;
use stormglass_memcache::protocol::mcsqueal::HOLD_OFF;
use stormglass_memcache::web_server::WebServer;
use stormglass_sim::NodeId;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

/// The time after which a delete has arrived at a server that answers.
const SOON: Duration = Duration::from_millis(300);

pub(super) fn story() -> Story {
    Story::new(
        "memcache/late_deletes",
        "A server that misses deletes does not delay them for others or spread stale rows, and later catches up",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let layout = Layout { regions: 2, clusters: 2, is_cold: true, batch: 3, ..Layout::one_cluster(1) };
    let cluster = Cluster::new(&stage, layout);
    let mut far = cluster.web_server(1, 0);
    check_cold(&cluster, &mut far).await;
    check_markers(&cluster, &mut far).await;
    check_sizes(&cluster, &mut far).await;
    cluster.finish().await;
}

/// The warm server keeps an old row. A reader of the cold cluster must not get it, whichever client has deleted the row there.
async fn check_cold(cluster: &Cluster, far: &mut WebServer) {
    let (mut warm, mut cold) = (cluster.web_server(0, 0), cluster.web_server(0, 1));
    let (warm_server, cold_server) = (cluster.cache(0, 0, 0), cluster.cache(0, 1, 0));
    _ = warm.put("key", "first").await;
    sleep(SOON).await;
    _ = warm.get("key").await;
    // The cold cluster refuses copies until then.
    sleep(HOLD_OFF + SOON).await;
    _ = cold.get("key").await;

    silence(cluster, 0, warm_server);
    // Only the database deletes the row in this region.
    _ = far.put("key", "second").await;
    sleep(SOON).await;
    check_reader(cluster, &mut cold, "second").await;
    sleep(HOLD_OFF + SOON).await;
    silence(cluster, 0, cold_server);
    // Only the web server deletes the row.
    _ = cold.put("key", "third").await;
    check_reader(cluster, &mut cold, "third").await;
    arrive(cluster).await;
}

/// The server with the remote markers receives no deletes, while one row is written again and again.
async fn check_markers(cluster: &Cluster, far: &mut WebServer) {
    let server = cluster.world().id("markers1").expect("the second region has it");
    silence(cluster, 1, server);
    for number in 0..10 {
        _ = far.put("key", &number.to_string()).await;
    }
    arrive(cluster).await;
    let is_marked = rpc::call("markers1:7000", &IsMarked { key: "key".to_owned() }, SOON).await;
    cluster.stage.claim(is_marked == Ok(false), "the marker of each write is removed", || {
        format!("the query for a remaining marker returned {is_marked:?}")
    });
}

/// A server that lacks seven deletes receives three in a message.
async fn check_sizes(cluster: &Cluster, far: &mut WebServer) {
    let sizes = Sizes::observe(cluster.world());
    silence(cluster, 0, cluster.cache(0, 0, 0));
    for number in 0..7 {
        _ = far.put(&format!("{number:0100}"), "value").await;
    }
    arrive(cluster).await;
    // Each key has 100 bytes.
    sizes.check(&cluster.stage, "Delete", 450);
}

/// Cuts a memcached server off from the database of its region.
fn silence(cluster: &Cluster, region: usize, server: NodeId) {
    if cluster.stage.fault_enabled("deletes") {
        cluster.world().partition(&[cluster.databases[region]], &[server]);
    }
}

/// Lets all servers answer again, and waits until they have received their deletes.
async fn arrive(cluster: &Cluster) {
    cluster.world().heal();
    cluster.becomes_current(Duration::from_secs(5), "the old rows are deleted").await;
    // The longest pause between two messages to a server that does not answer is one second, and there are three messages.
    sleep(Duration::from_secs(2)).await;
}

async fn check_reader(cluster: &Cluster, reader: &mut WebServer, expected: &str) {
    let found = reader.get("key").await.ok().flatten();
    cluster.stage.claim(found.as_deref() == Some(expected), "a cold cluster takes no old row", || {
        format!("a reader there found {found:?} instead of {expected:?}")
    });
}
