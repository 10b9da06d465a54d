//! The failure for which leases exist: the reconfigurers consider a running server failed, and clients still reach it. It must
//! stop answering queries before the next configuration begins, and its updates must not be committed.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_grove::message::Change;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "grove/cut_off",
        "A server that is cut off only from the reconfigurers is replaced, and serves no stale data",
        run,
    )
    .requires_fair_schedule()
    .sometimes("the primary was cut off")
    .sometimes("a backup was cut off")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 2, 1));
    let stream = world.stream("moment");
    cluster.settles(Duration::from_secs(20)).await;
    let members = cluster.config().servers;
    let at = stream.below(2 * members.len() as u64).saturating_sub(members.len() as u64) as usize;
    stage.sometimes(if at == 0 { "the primary was cut off" } else { "a backup was cut off" });
    let (server, node) = (members[at], cluster.servers[members[at] as usize]);
    let others: Vec<u32> = members.into_iter().filter(|other| *other != server).collect();

    // Its lease ends as late as it can: its clock is slow, all that wait for the end are fast, and the replies are slow.
    world.skew(node, ClockFault::Drift(-100_000));
    cluster.reconfigurers.iter().for_each(|other| world.skew(*other, ClockFault::Drift(100_000)));
    for service in &cluster.service {
        world.skew(*service, ClockFault::Drift(100_000));
        world.link(*service, node, LinkConfig::with_latency(Latency::Constant(Duration::from_millis(400))));
    }
    cluster.work(2, 2, 40);
    let is_over = Rc::new(Cell::new(false));
    let (over, updates) = (is_over.clone(), stream.below(2) == 0);
    cluster.client_of(&[server], "neighbour", move |mut client| async move {
        while !over.get() {
            client.get("a").await;
            if updates {
                client.update("a", Change::Append("n,".into())).await;
            }
            sleep(Duration::from_millis(10)).await;
        }
    });
    sleep(Duration::from_millis(1000 + stream.below(1000))).await;
    world.partition(&[node], &cluster.reconfigurers);
    let is_alone = stream.below(3) == 0;
    if is_alone {
        let others: Vec<_> = others.iter().map(|other| cluster.servers[*other as usize]).collect();
        world.partition(&[node], &others);
    }
    if stream.below(2) == 0 && stage.fault_enabled("service") {
        // The service waits for the end of the leases, and forgets since when.
        sleep(Duration::from_millis(1000 + stream.below(1500))).await;
        cluster.service.iter().for_each(|service| world.crash(*service));
        cluster.service.iter().for_each(|service| world.restart(*service));
    }

    let is_replaced = || !cluster.config().servers.contains(&server);
    let progress = || cluster.progress();
    stage.converges(Duration::from_secs(10), "the server is replaced", is_replaced, progress).await;
    if !is_alone {
        // Its clients would wait for replies that never come.
        let is_primary = || cluster.probe.ghost(|ghost| ghost.server(server)?.status.is_primary.into());
        let has_stopped = || is_primary().flatten() != Some(true);
        stage.converges(Duration::from_secs(2), "a replaced primary stops", has_stopped, progress).await;
    }
    let is_updated = Rc::new(Cell::new(false));
    let updated = is_updated.clone();
    cluster.client_of(&others, "writer", |mut client| async move {
        client.update("a", Change::Put("new".into())).await;
        updated.set(true);
    });
    stage.converges(Duration::from_secs(5), "updates go on without it", || is_updated.get(), progress).await;
    sleep(Duration::from_millis(stream.below(1000))).await;
    world.heal();
    world.links(LinkConfig::default());
    cluster.nodes().iter().for_each(|node| world.skew(*node, ClockFault::Drift(0)));
    is_over.set(true);
    cluster.finish().await;
}
