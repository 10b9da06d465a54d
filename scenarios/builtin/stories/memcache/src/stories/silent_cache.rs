//! A memcached server does not answer the database for a while. The deletes that it lacks are repeated, but not too often.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/silent_cache",
        "Deletes for a server that does not answer are sent less and less often, and soon after its return",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) =
        (stage.world(), Cluster::new(&stage, Layout { clusters: 2, ..Layout::one_cluster(1) }));
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let (database, cache) = (cluster.databases[0], cluster.cache(0, 1, 0));
    let (mut writer, mut reader) = (cluster.web_server(0, 0), cluster.web_server(0, 1));
    // The reader's cluster has the row, and the writer changes it.
    let mut change = async |value: &str| {
        _ = reader.get("key").await;
        _ = writer.put("key", value).await;
    };
    change("first").await;
    sleep(Duration::from_secs(1)).await;
    if stage.fault_enabled("partition") {
        world.partition(&[database], &[cache]);
    }
    change("second").await;
    let before = world.sent(database, cache).messages;
    sleep(Duration::from_secs(20)).await;
    let sent = world.sent(database, cache).messages - before;
    stage.claim((15..=30).contains(&sent), "deletes are repeated, but not too often", || {
        format!("{sent} messages in 20 s to a server that does not answer; expected: 15 to 30")
    });
    world.heal();
    cluster.becomes_current(Duration::from_millis(1400), "the old row is deleted soon after").await;

    // A single lost message delays a delete only for a moment: the server has answered since.
    world.rule(Rule::new(Fate::Drop).from(database).to(cache).first(1));
    change("third").await;
    cluster.becomes_current(Duration::from_millis(400), "a lost delete is soon repeated").await;
    cluster.finish().await;
}
