//! What operations cost while nothing fails, and what replicas send when no client asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Budget, check_costs, check_outage, idle_traffic};
use stormglass_quorum::message::Change;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new("quorum/costs", "A read takes one round trip to the replicas, and a write two", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let count = 3 + stage.world().stream("cluster").below(3);
    let cluster = Cluster::new(&stage, count as usize);
    cluster.replace(&(0..count as usize).collect::<Vec<_>>()).await;
    let mut client = cluster.client();
    // It learns the configuration.
    _ = client.put("a", "first").await;
    let pulls = ("Pull", 0, 5 * count + count);
    let budget = Budget {
        steps: 4,
        requests: &[("Query", count, 0), ("Store", count, 0), pulls],
        writes: 2 * count..=8 * count,
    };
    let write = async |n: u32| _ = client.put("a", &n.to_string()).await;
    check_costs(&stage, &cluster.replicas, (10, "a write"), budget, write).await;
    let budget = Budget { steps: 2, requests: &[("Query", count, 0), pulls], writes: 0..=0 };
    let read = async |_: u32| _ = client.get("a").await;
    check_costs(&stage, &cluster.replicas, (10, "a read"), budget, read).await;

    // Each new replica is asked for its number, and the store what it has, also after each of two puts.
    let requests =
        &[("Identify", 2, 0), ("Get", 3, 0), ("Put", 2, 0), ("Seal", count, 0), ("Install", 2, 0), pulls];
    let budget = Budget { steps: 18, requests, writes: 6..=6 * count };
    let replace = async |_: u32| cluster.replace(&[0, 1]).await;
    check_costs(&stage, &cluster.replicas, (1, "a change of the replicas"), budget, replace).await;

    let mut session = cluster.session(0..count as usize);
    let budget = Budget {
        steps: 4,
        requests: &[("Identify", 1, 0), ("Update", 1, 0), pulls],
        writes: 3..=3 + 4 * (count - 1),
    };
    let change = async |_: u32| _ = session.update("counter", Change::Add(1)).await;
    check_costs(&stage, &cluster.replicas, (10, "a change of an object"), budget, change).await;
    let mut session = cluster.session(0..count as usize);
    let budget = Budget { steps: 2, requests: &[("Read", 1, 0), pulls], writes: 0..=3 };
    let read = async |_: u32| _ = session.read("counter").await;
    check_costs(&stage, &cluster.replicas, (10, "a read of an object"), budget, read).await;

    cluster.world().crash(cluster.replicas[0]);
    let start = cluster.world().now();
    _ = cluster.session(0..count as usize).read("a").await;
    let took = cluster.world().now() - start;
    cluster.world().restart(cluster.replicas[0]);
    stage.claim(took <= Duration::from_millis(500), "a client soon asks another replica", || {
        format!("while the first replica was down, a read took {took:?}")
    });

    let (settle, watched) = (Duration::from_secs(2), Duration::from_secs(10));
    let sent = idle_traffic(&stage, settle, watched).await.messages;
    // Each replica asks another one five times a second.
    let expected = 80 * count..=2 * 51 * count;
    stage.claim(expected.contains(&sent), "idle replicas send only their requests for changes", || {
        format!("{sent} messages in {watched:?}; expected: {expected:?}")
    });
    cluster.use_registers(2, 1, 20);
    // A change waits until the replica has all that the client has seen elsewhere.
    cluster.use_objects(2, 5);
    check_outage(&stage, &cluster.replicas, 100..=2500, Duration::from_secs(10)).await;
    cluster.finish().await;
}
