//! What updates and queries cost while nothing fails, how soon a server that fails is replaced, and what clients send while no
//! server runs.

use std::time::Duration;

use stormglass_chain::message::Change;
use stormglass_chain::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_kit::objects::{Client, Slowest};
use stormglass_kit::{Loss, check_losses, stored_costs};
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "chain/costs",
        "Operations send no unnecessary messages, and all are answered soon after a failure",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    let (servers, work) = (cluster.servers.clone(), stage.clone());
    // The master has the first heartbeats.
    sleep(Duration::from_secs(1)).await;
    cluster.client_with(None, move |client| operations(work, client, servers));
    stage.clients_finish(Duration::from_secs(20)).await;
    who_answers(&cluster).await;
    stream_of_updates(&cluster).await;

    let failed = world.stream("failure").below(cluster.servers.len() as u64) as usize;
    world.crash(cluster.servers[failed]);
    let before = cluster.sent(&["Forward", "Ack"]);
    let meter = stored_costs!(&stage).start();
    cluster.client_with(None, |mut client| async move { client.update("a", append()).await });
    stage.clients_finish(Duration::from_secs(20)).await;
    meter.check("a server that fails is soon replaced", &["ms"]);
    let sent = cluster.sent(&["Forward", "Ack"]) - before;
    stored_costs!(&stage).check(
        "the neighbours of a server that fails wait between their messages",
        "requests",
        sent,
    );
    let before = cluster.sent(&["Fetch"]);
    world.restart(cluster.servers[failed]);
    let has_settled =
        || cluster.probe.ghost(|ghost| ghost.has_settled(cluster.servers.len())).unwrap_or_default();
    let state = || cluster.probe.ghost(Ghost::progress).unwrap_or_default();
    stage.converges(Duration::from_millis(600), "a server that returns soon joins", has_settled, state).await;

    // One before the master knows it, and a few until its predecessor knows the new chain.
    let fetched = cluster.sent(&["Fetch"]) - before;
    stage.claim(fetched <= 6, "only the server that returns fetches updates", || {
        format!("{fetched} requests for updates were sent")
    });

    let loss = Loss { time: Duration::from_millis(1300), messages: 250 };
    check_losses(&stage, "the return of a server", loss, async || {
        world.crash(cluster.servers[failed]);
        let is_removed = || !cluster.chain().servers.contains(&(failed as u32));
        stage.converges(Duration::from_secs(3), "the master removes the server", is_removed, state).await;
        world.restart(cluster.servers[failed]);
        cluster.settles().await;
    })
    .await;

    cluster.client_with(None, |client| client.work(2, 20));
    cluster.client_with(None, |client| client.work(2, 20));
    sleep(Duration::from_millis(500)).await;
    stored_costs!(&stage).outage(&cluster.servers, Duration::from_secs(10)).await;
    cluster.finish().await;
}

fn append() -> Change {
    Change::Append("x".to_owned())
}

/// One client asks each server for an object. Those that do not answer name the tail.
async fn who_answers(cluster: &Cluster) {
    // Until a server knows that the last update is committed, it names the tail.
    sleep(Duration::from_millis(500)).await;
    let tail = cluster.servers.len() - 1;
    for (server, is_apportioned) in cluster.is_apportioned.iter().enumerate() {
        let before = cluster.sent(&["Query"]);
        cluster.client_of(server as u64, &format!("reader{server}"), |mut client| async move {
            client.get("a").await;
        });
        cluster.stage.clients_finish(Duration::from_secs(5)).await;
        let (sent, answers) = (cluster.sent(&["Query"]) - before, *is_apportioned || server == tail);
        cluster.stage.claim((sent == 1) == answers, "the tail answers queries, or all servers do", || {
            format!(
                "server {server} of {}, apportioned: {is_apportioned}: {sent} queries for one answer",
                tail + 1
            )
        });
    }
}

/// Clients change an object, each soon after the one before. No update waits for the later ones.
async fn stream_of_updates(cluster: &Cluster) {
    let slowest = Slowest::default();
    for number in 0..60 {
        let slowest = slowest.clone();
        cluster.client_with(None, move |client| slowest.update(client, Duration::from_millis(20) * number));
    }
    cluster.stage.clients_finish(Duration::from_secs(10)).await;
    // Each server may first have to wait for the reply to its last message, in both directions.
    let costs = stored_costs!(&cluster.stage).setup(format_args!("{} servers", cluster.servers.len()));
    costs.check_time("an update does not wait for later ones", slowest.time());
}

/// One client changes and reads an object, while nothing fails, and while single messages are lost.
async fn operations(stage: Stage, mut client: Client<Ghost>, servers: Vec<NodeId>) {
    // It finds the head, and a server that answers queries.
    client.update("a", append()).await;
    client.get("a").await;
    let costs = stored_costs!(&stage).disks(&servers).setup(format_args!("{} servers", servers.len()));
    costs.operation("an update", 10, async |_| client.update("a", append()).await).await;
    costs.operation("a query", 20, async |_| client.get("a").await).await;
    // A client waits half a second for a reply, and then pauses for up to 100 ms.
    let loss = Loss { time: Duration::from_millis(700), messages: 100 };
    check_losses(&stage, "an update", loss, async || {
        // A server may still wait for a reply that was lost before.
        sleep(Duration::from_millis(600)).await;
        client.update("a", append()).await;
    })
    .await;
}
