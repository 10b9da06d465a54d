//! Many clerks execute a few operations each, and some only read. The server must keep no reply that its
//! clerk has received, and no entry for a reader.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::rand::below;

use super::cluster::Cluster;

pub(super) const NAME: &str = "kvonce/many_clerks";

pub(super) fn story() -> Story {
    Story::new(NAME, "The server keeps no received replies, and no entries for clerks that only read", run)
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for n in 0..20 {
        cluster.client(move |mut clerk| async move {
            if n % 2 == 0 {
                clerk.mix(&["x"], 1 + below(3) as usize).await;
            }
            clerk.get("x").await;
        });
    }
    let weather = Weather::lasting(Duration::from_millis(100), Duration::from_secs(3)).links();
    cluster.storm(weather, Duration::from_secs(60)).await;
}
