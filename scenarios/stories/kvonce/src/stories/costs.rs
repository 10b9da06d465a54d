//! What operations cost while nothing fails, and if one message is lost.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Budget, Loss, check_costs, check_losses};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new("kvonce/costs", "An operation costs two messages, and a lost one a timeout and a pause", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    cluster.client(|mut clerk| async move {
        let requests = &[("Put", 1, 0), ("Append", 1, 0), ("Get", 1, 0)];
        let mut all = async || {
            clerk.put("k", "a").await;
            clerk.append("k", "b").await;
            clerk.get("k").await;
        };
        let budget = Budget { steps: 6, requests, writes: 0..=0 };
        check_costs(&stage, &[], (5, "a put, an append and a get"), budget, async |_| all().await).await;
        let loss = Loss { time: Duration::from_millis(500 + 100 + 10), messages: 2 };
        check_losses(&stage, "an operation", loss, all).await;
    });
    cluster.finish(Duration::from_secs(60)).await;
}
