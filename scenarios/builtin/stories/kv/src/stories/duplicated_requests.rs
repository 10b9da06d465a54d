//! The network delivers requests twice, which the lab's network does not. The copy of an installed Put is
//! rejected. This rejection must not be sent, because it could arrive before the reply to the original, or in
//! its place.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kv::server::Storage;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};

use super::cluster::Cluster;

pub(super) const NAME: &str = "kv/duplicated_requests";

pub(super) fn story() -> Story {
    Story::new(
        NAME,
        "A duplicate request is not answered, so that no client sees an installed put as rejected",
        run,
    )
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    let latency = Latency::Uniform(Duration::from_millis(1), Duration::from_millis(80));
    let doubled = LinkConfig::with_latency(latency).duplicate(Ratio::percent(30)).loss(Ratio::percent(5));
    stage.world().links(doubled);
    for _ in 0..2 {
        cluster.client(|clerk| async move { clerk.compete(&["x"], 20).await });
    }
    cluster.finish(Duration::from_secs(120)).await;
}
