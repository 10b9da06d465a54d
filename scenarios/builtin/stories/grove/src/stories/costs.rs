//! What updates and queries cost while nothing fails, how soon a server that fails is replaced, and what clients send while no
//! server runs.

use std::time::Duration;

use stormglass_base::objects::Change;
use stormglass_grove::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_kit::objects::{Client, Slowest};
use stormglass_kit::{Costs, Loss, check_losses, stored_costs};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "grove/costs",
        "Operations send no unnecessary messages, and all are answered soon after a failure",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3, 1));
    cluster.settles(Duration::from_secs(10)).await;
    // Until then the servers have leases.
    sleep(Duration::from_secs(1)).await;
    let setup = format!("{} servers, service of {}", cluster.servers.len(), cluster.service.len());
    let costs = stored_costs!(&stage).disks(&cluster.servers).setup(setup);
    let work = stage.clone();
    cluster.client(None, move |client| operations(work, client, costs));
    stage.clients_finish(Duration::from_secs(20)).await;

    // The reconfigurer may just have missed a server, whose reply was lost.
    sleep(Duration::from_secs(2)).await;
    lost_messages(&cluster).await;
    stream_of_updates(&cluster).await;

    // Also when the servers were replaced before.
    for _ in 0..2 {
        let failed = world.stream("failure").below(cluster.servers.len() as u64) as usize;
        world.crash(cluster.servers[failed]);
        let meter = stored_costs!(&stage).start();
        cluster.client(None, |mut client| async move { client.update("a", append()).await });
        stage.clients_finish(Duration::from_secs(20)).await;
        meter.check("a server that fails is soon replaced", &["ms"]);
        world.restart(cluster.servers[failed]);
        cluster.settles(Duration::from_secs(5)).await;
    }

    cluster.client(None, |client| client.work(2, 20));
    cluster.client(None, |client| client.work(2, 20));
    sleep(Duration::from_millis(500)).await;
    let all = cluster.nodes();
    stored_costs!(&stage).outage(&all, Duration::from_secs(15)).await;
    cluster.finish().await;
}

/// A reconfigurer cannot reach a server when it asks for its status, once.
async fn lost_messages(cluster: &Cluster) {
    let (world, before) = (cluster.world(), cluster.config());
    for server in cluster.servers.iter().take(2) {
        world.partition(&[*server], &cluster.reconfigurers);
        sleep(Duration::from_millis(300)).await;
        world.heal();
        sleep(Duration::from_millis(1500)).await;
    }
    let now = cluster.config();
    cluster.stage.claim(now == before, "one lost message does not change the configuration", || {
        format!("{before:?} was replaced by {now:?}")
    });
}

/// Clients change an object, each soon after the one before. No update waits for the later ones.
async fn stream_of_updates(cluster: &Cluster) {
    let slowest = Slowest::default();
    for number in 0..40 {
        let slowest = slowest.clone();
        cluster.client(None, move |client| slowest.update(client, Duration::from_millis(20) * number));
    }
    cluster.stage.clients_finish(Duration::from_secs(10)).await;
    // The primary may first have to wait for the reply to its last message.
    stored_costs!(&cluster.stage).check_time("an update does not wait for later ones", slowest.time());
}

fn append() -> Change {
    Change::Append("x".to_owned())
}

/// One client changes and reads an object, while nothing fails, and while single messages are lost.
async fn operations(stage: Stage, mut client: Client<Ghost>, costs: Costs) {
    // It finds the primary, and a server that answers queries.
    client.update("a", append()).await;
    client.get("a").await;
    // Each backup gets the update, and then hears that it is committed.
    costs.operation("an update", 10, async |_| client.update("a", append()).await).await;
    costs.operation("a query", 20, async |_| client.get("a").await).await;
    // A client waits half a second for a reply, and then pauses for up to 100 ms.
    let loss = Loss { time: Duration::from_millis(700), messages: 500 };
    check_losses(&stage, "an update", loss, async || {
        // A server may still wait for a reply that was lost before. And a server that misses two questions of the reconfigurer in a
        // row is replaced.
        sleep(Duration::from_millis(2500)).await;
        client.update("a", append()).await;
    })
    .await;
}
