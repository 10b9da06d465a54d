//! What operations cost while nothing fails, and what replicas send when no client asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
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
    let costs = stored_costs!(&stage).disks(&cluster.replicas).setup(format_args!("{count} replicas"));
    let write = async |n: u32| _ = client.put("a", &n.to_string()).await;
    costs.operation("a write", 10, write).await;
    let read = async |_: u32| _ = client.get("a").await;
    costs.operation("a read", 10, read).await;

    // Each new replica is asked for its number, and the store what it has, also after each of two puts.
    let replace = async |_: u32| cluster.replace(&[0, 1]).await;
    costs.operation("a change of the replicas", 1, replace).await;

    let mut session = cluster.session(0..count as usize);
    let change = async |_: u32| _ = session.update("counter", Change::Add(1)).await;
    costs.operation("a change of an object", 10, change).await;
    let mut session = cluster.session(0..count as usize);
    let read = async |_: u32| _ = session.read("counter").await;
    costs.operation("a read of an object", 10, read).await;

    cluster.world().crash(cluster.replicas[0]);
    let meter = stored_costs!(&stage).start();
    _ = cluster.session(0..count as usize).read("a").await;
    meter.check("a client soon asks another replica", &["ms"]);
    cluster.world().restart(cluster.replicas[0]);

    let (settle, watched) = (Duration::from_secs(2), Duration::from_secs(10));
    // Each replica asks another one five times a second.
    costs.idle("idle replicas send only their requests for changes", settle, watched).await;
    cluster.use_registers(2, 1, 20);
    // A change waits until the replica has all that the client has seen elsewhere.
    cluster.use_objects(2, 5);
    stored_costs!(&stage).outage(&cluster.replicas, Duration::from_secs(10)).await;
    cluster.finish().await;
}
