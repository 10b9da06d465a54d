//! Clients send few requests, so the server is idle most of the time, and a crash at a random time rarely
//! hits an update. Crash points between the steps of an update show whether it is atomic (Alagappan et al.,
//! OSDI 2016).

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::power_loss::small_log;

pub(super) const NAME: &str = "kv/rare_puts";

pub(super) fn story() -> Story {
    Story::new(NAME, "A put is atomic if the server crashes between any two of its steps", run)
        .sometimes("the server restarted")
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    for _ in 0..2 {
        cluster.client(|clerk| async move {
            for _ in clerk.steps(0..10) {
                sleep(Duration::from_millis(below(2000))).await;
                let version = clerk.get("x").await.map_or(0, |found| found.version);
                _ = clerk.put("x", &clerk.fresh_value(), version).await;
                clerk.get("x").await;
            }
        });
    }
    let weather = Weather::lasting(Duration::from_secs(5), Duration::from_secs(20));
    cluster.storm(weather.crashes().power_losses().crash_points(), Duration::from_secs(60)).await;
}
