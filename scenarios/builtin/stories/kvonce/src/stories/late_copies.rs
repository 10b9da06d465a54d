//! The network delays a copy of a request until its clerk has executed further operations. The copy must then
//! be ignored.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};

use super::cluster::Cluster;

pub(super) const NAME: &str = "kvonce/late_copies";

pub(super) fn story() -> Story {
    Story::new(NAME, "A duplicate request that arrives after the clerk's next operation is not executed", run)
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    let latency = Latency::TwoHumped {
        fast: (Duration::from_millis(1), Duration::from_millis(5)),
        slow: (Duration::from_millis(20), Duration::from_secs(2)),
        slow_share: Ratio::percent(25),
    };
    stage.world().links(LinkConfig::with_latency(latency).duplicate(Ratio::percent(25)));
    for _ in 0..2 {
        cluster.client(|mut clerk| async move { clerk.mix(&["x"], 15).await });
    }
    cluster.finish(Duration::from_secs(240)).await;
}
