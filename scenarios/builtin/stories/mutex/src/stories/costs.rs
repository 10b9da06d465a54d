//! What an entry costs while nothing fails, and what happens when all servers were off.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_mutex::protocol::Algorithm;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "mutex/costs",
        "The message count per entry matches the paper, and clients resume soon after an outage of all servers",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, count) = (stage.world(), stage.server_count(2, stage.world().stream("members").below(6)));
    let cluster = Cluster::new(&stage, &Algorithm::ALL, count);
    if matches!(cluster.algorithm, Algorithm::Lamport | Algorithm::RicartAgrawala | Algorithm::Maekawa) {
        let setup = format!("{:?}, {count} members", cluster.algorithm);
        let costs = stored_costs!(&stage).disks(&cluster.servers()).setup(setup);
        cluster.client_of(0, "alone", move |mut client| async move {
            costs.operation("an entry", 5, async |_| _ = client.append().await).await;
        });
        stage.clients_finish(Duration::from_secs(20)).await;
    } else {
        enter_on_ring(&cluster).await;
    }
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    cluster.work(3, 2, 30, Duration::ZERO);
    sleep(Duration::from_millis(500)).await;
    // If all clients are at one member, each of their 90 entries takes a round of the token: up to 420 ms.
    stored_costs!(&stage).outage(&cluster.servers(), Duration::from_secs(45)).await;
    cluster.finish().await;
}

/// Lets one client enter again and again. It waits for the token at most as long as that takes to pass the ring.
async fn enter_on_ring(cluster: &Cluster) {
    const ENTRIES: u32 = 5;
    let (stage, members) = (&cluster.stage, cluster.members.len() as u32);
    // There is no token at first.
    cluster.answers(0, "first", Duration::from_secs(20)).await;
    let start = stage.world().now();
    cluster.client_of(0, "alone", |mut client| async move {
        for _ in 0..ENTRIES {
            client.append().await;
        }
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    // The token rests for 50 ms at each member. It and the eight messages of a client take up to 10 ms each.
    let limit = ENTRIES * Duration::from_millis(60 * u64::from(members) + 100);
    let took = stage.world().now() - start;
    stage.claim(took <= limit, "a member enters when the token comes", || {
        format!(
            "{ENTRIES} entries at one of {members} members took {took:?}, and at most {limit:?} are expected"
        )
    });
    if members > 1 {
        // Clients of a member that is down go to another one.
        stage.world().crash(cluster.members[0]);
        cluster.work(6, 2, 3, Duration::ZERO);
        stage.clients_finish(Duration::from_secs(30)).await;
        stage.world().restart(cluster.members[0]);
    }
}
