//! A durable server with a slow disk and a queue for two requests has more clients than that. Requests that
//! find the queue full are dropped without a reply, and sent again until they are served.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kv::server;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};

use super::cluster::Cluster;
use super::power_loss::small_log;

const NAME: &str = "kv/full_queue";

pub(super) fn story() -> Story {
    Story::new(
        NAME,
        "A request that finds the queue full has no effect, and is served when it is sent again",
        run,
    )
    .sometimes("kv: a request found the queue full")
}

async fn run(stage: Stage) {
    let config = server::Config { storage: small_log(), queue: 2, group: 1, ..server::Config::default() };
    let cluster = Cluster::with_server(&stage, config);
    for _ in 0..6 {
        cluster.client(|clerk| async move { clerk.compete(&["x", "y"], 10).await });
    }
    let slow = FaultRule::new(Fault::Stall(Duration::from_millis(40))).rate(Ratio::percent(30));
    stage.world().disk(cluster.server, |disk| disk.fault(slow));
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(10)).links().crashes();
    cluster.storm(weather, Duration::from_secs(60)).await;
}
