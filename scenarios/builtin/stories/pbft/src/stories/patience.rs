//! How long requests take when many arrive together, and when messages are slower than the replicas expect.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_pbft::message::Change;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "pbft/patience",
        "Requests that arrive together share batches, and a network slower than the timeout costs each request one view change",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 1, 0);
    for _ in 0..3 {
        share_batches(&cluster).await;
    }
    for _ in 0..2 {
        change_view_once(&cluster).await;
    }
    keep_promises(&cluster).await;
    cluster.finish().await;
}

/// Lets twelve clients ask at once. The primary proposes four batches; the others wait for the first of these, and then share one.
async fn share_batches(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(20))));
    let last = || cluster.ghost(|ghost| ghost.last());
    let (start, before) = (world.now(), last());
    for _ in 0..12 {
        cluster.client(None, |_, mut client| async move {
            _ = client.update("a", Change::Append("x".to_owned())).await;
        });
    }
    stage.clients_finish(Duration::from_secs(10)).await;
    let (took, batches) = (world.now() - start, last() - before);
    let is_right = took <= Duration::from_millis(300) && batches == 5;
    stage.claim(is_right, "requests that arrive together share batches, and wait for no timeout", || {
        format!("12 requests took {took:?} and {batches} batches; 5 batches are expected")
    });
}

/// Makes messages between replicas so slow that the first primary seems to have failed. The next one has twice as much time, which is
/// enough; then a request was executed, and the time is the usual one again.
async fn change_view_once(cluster: &Cluster) {
    let (stage, world, nodes) = (&cluster.stage, cluster.stage.world(), cluster.replicas.nodes());
    let slow = LinkConfig::with_latency(Latency::Constant(Duration::from_millis(580)));
    for from in &nodes {
        nodes.iter().filter(|to| *to != from).for_each(|to| world.link(*from, *to, slow.clone()));
    }
    let (start, before) = (world.now(), cluster.view());
    cluster.client(None, |_, mut client| async move { _ = client.get("a").await });
    stage.clients_finish(Duration::from_secs(30)).await;
    let took = world.now() - start;
    // Until a further view change would be over.
    sleep(Duration::from_secs(3)).await;
    let views = cluster.view() - before;
    let is_right = took <= Duration::from_secs(5) && views == 1;
    stage.claim(is_right, "a slow network costs a request one view change", || {
        format!("the request took {took:?} and {views} view changes")
    });
}

/// Lets all replicas leave their view while they do not reach each other, and lose power. Then they still know that they have left, and
/// begin the next view together.
async fn keep_promises(cluster: &Cluster) {
    let (stage, replicas) = (&cluster.stage, &cluster.replicas);
    stage.world().links(LinkConfig::default());
    replicas.all().into_iter().for_each(|replica| replicas.isolate(replica));
    cluster.client(None, |_, mut client| async move { _ = client.get("a").await });
    sleep(Duration::from_millis(1300)).await;
    replicas.all().into_iter().for_each(|replica| replicas.power_off(replica));
    replicas.restart_all();
    replicas.all().into_iter().for_each(|replica| replicas.reconnect(replica));
    stage.clients_finish(Duration::from_secs(5)).await;
}
