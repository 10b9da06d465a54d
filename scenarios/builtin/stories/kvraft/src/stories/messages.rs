//! Faults of the network that affect requests and replies, and competing clients.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, millis};

use super::cluster::Cluster;

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/lost_replies",
            "A write that is sent again is executed once, with the same answer",
            lost_replies,
        )
        .sometimes("a copy was not executed again"),
        Story::new(
            "kvraft/late_copies",
            "A duplicate that arrives after its client's next write is not executed",
            late_copies,
        )
        .sometimes("a copy was not executed again"),
        Story::new("kvraft/equal_writes", "Equal writes of two clients are both executed", equal),
        Story::new("kvraft/contended_cas", "Of two concurrent compare-and-sets, one succeeds", cas),
        Story::new("kvraft/mixed_writes", "Versioned puts and other writes may compete for one key", mixed)
            .sometimes("a put ended as maybe"),
        Story::new("kvraft/maybe", "A versioned put that is refused after a resend returns maybe", maybe)
            .sometimes("a put ended as maybe")
            .sometimes("a put was refused for certain")
            .sometimes("leadership changed"),
        Story::new(
            "kvraft/crowded_servers",
            "Servers with short queues refuse some requests, but serve all in the end",
            crowded,
        )
        .sometimes("rsm: a server is busy"),
    ]
}

/// Many clients, slow state machines, and servers with room for a few queued events.
async fn crowded(stage: Stage) {
    let mut plan = Plan::of(&stage, 3);
    let draw = stage.world().stream("plan");
    plan.queue = 4 + draw.below(5) as usize;
    plan.apply_pause = millis(draw.below(4));
    let cluster = Cluster::new(&stage, plan, 64);
    for number in 0..8 {
        let reads = if number % 2 == 0 { ReadPath::Log } else { ReadPath::Quorum };
        let keys = [["v", "w"], ["x", "y"]][number / 4];
        cluster.client(reads, move |mut client| async move { client.mix(&keys, 8, 0).await });
    }
    cluster.finish(CALM).await;
}

/// Requests and replies of clients are lost; some requests are duplicated.
async fn lost_replies(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    for _ in 0..3 {
        cluster.client(cluster.any_path(), |mut client| async move { client.mix(&["x", "y"], 12, 30).await });
    }
    for &client in cluster.clients.nodes().iter() {
        for server in cluster.nodes() {
            let requests = Profile::LabUnreliable.requests();
            cluster.world.link(client, server, LinkConfig { duplicate: Ratio::percent(20), ..requests });
            cluster.world.link(server, client, Profile::LabUnreliable.replies());
        }
    }
    cluster.finish(CALM).await;
}

/// Some copies of requests arrive late.
async fn late_copies(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    for _ in 0..2 {
        cluster.client(ReadPath::Log, |mut client| async move {
            client.mix(&["x"], 12, 20).await;
            // The copy of a refused put must not be tried again: the key may have reached its version by then.
            for version in client.steps([0, 2, 3]) {
                let value = client.fresh();
                _ = client.put_at("y", &value, version).await;
            }
        });
    }
    let late = LinkConfig {
        duplicate: Ratio::percent(25),
        ..LinkConfig::with_latency(Latency::TwoHumped {
            fast: (millis(1), millis(5)),
            slow: (millis(20), millis(900)),
            slow_share: Ratio::percent(25),
        })
    };
    for &client in cluster.clients.nodes().iter() {
        for server in cluster.nodes() {
            cluster.world.link(client, server, late.clone());
        }
    }
    cluster.finish(CALM).await;
    sleep(millis(900)).await;
}

/// There are few values, so that clients often write the same one.
async fn equal(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    for _ in 0..3 {
        cluster.client(cluster.any_path(), |mut client| async move {
            for _ in client.steps(0..5) {
                let value = ["a", "b"][below(2) as usize];
                match below(4) {
                    0 => _ = client.get("x").await,
                    1 => _ = client.put("x", value).await,
                    _ => _ = client.append("x", value).await,
                }
            }
            client.get("x").await;
        });
    }
    cluster.finish(CALM).await;
}

async fn cas(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    for _ in 0..4 {
        cluster.client(cluster.any_path(), |mut client| async move {
            for _ in client.steps(0..6) {
                let (found, value) = (client.get("x").await, client.fresh());
                _ = client.cas("x", found.map(|found| found.value).as_deref(), &value).await;
            }
        });
    }
    cluster.finish(CALM).await;
}

/// Messages of clients are lost. One client gives up after its first message, and leaves the outcome open.
async fn mixed(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3).snapshots(16), 64);
    for patience in [None, None, Some(millis(500))] {
        let retry = Retry { patience, ..Retry::default() };
        cluster.client_with(cluster.any_path(), retry, |mut client| async move {
            for _ in client.steps(0..3) {
                client.mix(&["x"], 2, 30).await;
                client.compete(&["x"], 2, 30).await;
            }
        });
    }
    cluster.lines(Profile::LabUnreliable);
    cluster.finish(CALM).await;
}

/// Replies are lost, and the leadership is transferred often.
async fn maybe(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    for _ in 0..3 {
        cluster.client(
            cluster.any_path(),
            |mut client| async move { client.compete(&["x", "y"], 10, 30).await },
        );
    }
    cluster.lines(Profile::LabUnreliable);
    let stream = cluster.world.stream("transfers");
    for _ in stage.each("transfers", 0..8) {
        sleep(millis(50 + stream.below(400))).await;
        if let Some(leader) = cluster.leader(&cluster.all()) {
            let (queue, node) = (cluster.servers[leader].queue.clone(), cluster.node(leader));
            // The old leader's replies are blocked until there is a new leader, so that its last answers are
            // lost.
            let clients = cluster.clients.nodes();
            cluster.world.partition_one_way(&[node], &clients);
            _ = queue.transfer(None).await;
            cluster.world.heal();
        }
    }
    cluster.finish(CALM).await;
}
