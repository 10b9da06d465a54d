//! A write has reached one replica only. One reader asks that replica, and the next one asks the others.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::NodeId;
use stormglass_sim::net::{Fate, Rule, RuleId};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "quorum/partial_write",
        "A value that was read once is read by all later readers, also before its write has ended",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    cluster.replace(&[0, 1, 2]).await;
    let [mut writer, mut first, mut second] = [(); 3].map(|()| cluster.client());
    // All learn the configuration.
    _ = (writer.put("a", "old").await, first.get("a").await, second.get("a").await);
    // A client that has given up a write must not write another value with the same timestamp.
    let rule = stage.world().rule(Rule::new(Fate::Drop).kind("Store"));
    _ = timeout(Duration::from_millis(200), writer.put("a", "given up")).await;
    stage.world().remove_rule(rule);
    _ = writer.put("a", "old").await;

    let mut order = cluster.replicas.clone();
    stage.world().stream("order").shuffle(&mut order);
    let [reached, middle, last] = order[..] else { return };

    let rules = [middle, last].map(|replica| delay(&stage, replica, "Store"));
    let writing = spawn(async move { writer.put("a", "new").await });
    sleep(Duration::from_millis(50)).await;
    rules.into_iter().for_each(|rule| stage.world().remove_rule(rule));

    let rule = delay(&stage, last, "Query");
    _ = first.get("a").await;
    stage.world().remove_rule(rule);
    delay(&stage, reached, "Query");
    _ = second.get("a").await;
    _ = writing.await;
}

/// Delays the requests of one type to a replica from now on.
fn delay(stage: &Stage, replica: NodeId, kind: &str) -> RuleId {
    stage.world().rule(Rule::new(Fate::Delay(Duration::from_millis(400))).to(replica).kind(kind))
}
