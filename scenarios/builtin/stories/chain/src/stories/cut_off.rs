//! The failure that the papers exclude by assumption: the master takes a server for failed that still runs, and that clients
//! still reach. As the tail it must not answer with old values, and as the head it must not commit updates.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_chain::message::Change;
use stormglass_chain::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::Cluster;

pub(super) fn tail() -> Story {
    Story::new(
        "chain/cut_off_tail",
        "A tail that is cut off from the master only is replaced, and answers no queries with old values",
        |stage| run(stage, false),
    )
    .requires_fair_schedule()
}

pub(super) fn head() -> Story {
    Story::new(
        "chain/cut_off_head",
        "A head that is cut off from the master only is replaced, and commits no updates of its own",
        |stage| run(stage, true),
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage, is_head: bool) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 2));
    let (stream, master) = (world.stream("moment"), cluster.master);
    let server = if is_head { 0 } else { cluster.servers.len() - 1 };
    let node = cluster.servers[server];
    // Its lease ends as late as it can: its clock is slow, that of the master fast, and its replies are slow.
    world.skew(node, ClockFault::Drift(-100_000));
    world.skew(master, ClockFault::Drift(100_000));
    world.link(master, node, LinkConfig::with_latency(Latency::Constant(Duration::from_millis(400))));
    cluster.work(2, 2, 40);
    let is_over = Rc::new(Cell::new(false));
    let over = is_over.clone();
    cluster.client_of(server as u64, "neighbour", move |mut client| async move {
        while !over.get() {
            client.get("a").await;
            if is_head {
                client.update("a", Change::Append("n,".into())).await;
            }
            sleep(Duration::from_millis(20)).await;
        }
    });
    sleep(Duration::from_millis(1000 + stream.below(1000))).await;
    world.partition_one_way(&[node], &[master]);
    if stream.below(2) == 0 {
        world.partition_one_way(&[master], &[node]);
    }

    let chain = || cluster.ghost(Ghost::progress);
    let (within, is_removed) = (Duration::from_secs(3), || cluster.chain().epoch > 1);
    stage.converges(within, "the master removes the server", is_removed, chain).await;
    let is_updated = Rc::new(Cell::new(false));
    let updated = is_updated.clone();
    cluster.client_of(u64::from(is_head), "writer", |mut client| async move {
        client.update("a", Change::Put("new".into())).await;
        updated.set(true);
    });
    stage.converges(within, "updates go on without it", || is_updated.get(), chain).await;
    sleep(Duration::from_millis(stream.below(1000))).await;
    world.heal();
    world.links(LinkConfig::default());
    world.skew(node, ClockFault::Drift(0));
    world.skew(master, ClockFault::Drift(0));
    is_over.set(true);
    stage.clients_finish(Duration::from_secs(60)).await;
    cluster.settles().await;
    // Its log has what it had before it was removed, and what it has fetched since.
    world.crash(node);
    world.restart(node);
    cluster.finish().await;
}
