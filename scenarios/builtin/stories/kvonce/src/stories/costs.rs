//! What operations cost while nothing fails, and if one message is lost.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, stored_costs};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new("kvonce/costs", "An operation costs two messages, and a lost one a timeout and a pause", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    cluster.client(|mut clerk| async move {
        let mut all = async || {
            clerk.put("k", "a").await;
            clerk.append("k", "b").await;
            clerk.get("k").await;
        };
        stored_costs!(&stage).operation("a put, an append and a get", 5, async |_| all().await).await;
        let loss = Loss { time: Duration::from_millis(500 + 100 + 10), messages: 2 };
        check_losses(&stage, "an operation", loss, all).await;
    });
    cluster.finish(Duration::from_secs(60)).await;
}
