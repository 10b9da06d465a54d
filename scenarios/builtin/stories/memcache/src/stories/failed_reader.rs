//! A web server gets the lease of a key that was just written, and fails before it sets the row.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_memcache::message::{Get, Got};
use stormglass_memcache::web_server::{Config, WebServer};
use stormglass_sim::net::rpc;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/failed_reader",
        "If a reader with a lease fails, others use the old row at once, or the new one after a second",
        run,
    )
    .requires_fair_schedule()
}

/// The time in which a reader must have a row for which it need not wait.
const SOON: Duration = Duration::from_millis(50);

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("failure"));
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let cluster = Cluster::new(&stage, Layout::one_cluster(1));
    let mut patient = cluster.web_server(0, 0);
    let mut hasty = WebServer::new(Config { accepts_stale: true, ..cluster.config(0, 0) });
    _ = patient.put("key", "old").await;
    sleep(Duration::from_millis(100)).await;
    _ = patient.get("key").await;
    _ = patient.put("key", "new").await;
    let written = world.now();
    // The mcsqueal deletes the row, too.
    sleep(Duration::from_millis(3000 + stream.below(5000))).await;

    let get = Get { key: "key".to_owned() };
    let got = rpc::call("cache000:7000", &get, Duration::from_secs(1)).await;
    stage.claim(matches!(got, Ok(Got::Lease(_))), "the first reader gets the lease", || {
        format!("it got {got:?}")
    });
    let granted = world.now();
    let (second, wait) = (Duration::from_secs(1), Duration::from_secs(2));
    check(&stage, &mut hasty, "old", Duration::ZERO..SOON).await;
    check(&stage, &mut patient, "new", second..wait).await;
    let retry = Retry { patience: Some(Duration::from_millis(1500)), ..cluster.config(0, 0).retry };
    let mut hurried = WebServer::new(Config { retry, ..cluster.config(0, 0) });
    check(&stage, &mut hurried, "new", Duration::from_millis(300)..Duration::from_millis(1200)).await;
    // Ten seconds after the write, the old row is forgotten.
    sleep((written + 10 * second + SOON).saturating_sub(world.now())).await;
    check(&stage, &mut hasty, "new", second..wait).await;
    // Ten seconds after the lease, another reader gets it.
    sleep((granted + 10 * second + SOON).saturating_sub(world.now())).await;
    check(&stage, &mut patient, "new", Duration::ZERO..SOON).await;
    let got = rpc::call("cache000:7000", &get, second).await;
    stage.claim(matches!(got, Ok(Got::Hit(_))), "then the row is cached", || format!("a reader got {got:?}"));
    cluster.finish().await;
}

/// Claims that a web server finds this value, and after which time.
async fn check(stage: &Stage, server: &mut WebServer, value: &str, expected: std::ops::Range<Duration>) {
    let start = stage.world().now();
    let found = server.get("key").await.ok().flatten();
    let took = stage.world().now() - start;
    let is_right = found.as_deref() == Some(value) && expected.contains(&took);
    stage.claim(is_right, "readers do not depend on one that has failed", || {
        format!("a reader found {found:?} after {took:?}; expected: {value:?} after {expected:?}")
    });
}
