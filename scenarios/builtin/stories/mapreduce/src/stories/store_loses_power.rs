//! The store loses its power while output is written and committed. An output file must be absent or have the
//! complete output of one attempt, and must not disappear once its task is completed (Pillai et al., OSDI
//! 2014).

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/store_loses_power";

pub(super) fn story() -> Story {
    Story::new(NAME, "An output file is absent or complete, whenever the store loses its power", run)
        .sometimes("an attempt failed")
}

async fn run(stage: Stage) {
    let mut setup = Setup::new(&stage, 3);
    (setup.reduces, setup.chunk) = (6, 64);
    setup.costs = between(10, 300);
    let cluster = Cluster::new(&stage, setup);
    slow_disks(stage.world(), &[cluster.store], Duration::from_millis(30));
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(6))
        .crashes()
        .power_losses()
        .every_kind()
        .disks();
    cluster.storm(weather, &[cluster.store], Duration::from_secs(120)).await;
}
