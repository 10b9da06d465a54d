//! Requests and replies are lost, and clerks resend until they receive a reply. However often a request
//! arrives, it must be executed once, and get the same reply each time.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;

pub(super) const NAME: &str = "kvonce/lost_messages";

pub(super) fn story() -> Story {
    Story::new(NAME, "A repeated request is executed once and gets the same reply", run)
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for _ in 0..3 {
        cluster.client(|mut clerk| async move { clerk.mix(&["x", "y"], 20).await });
    }
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(120)).await;
}
