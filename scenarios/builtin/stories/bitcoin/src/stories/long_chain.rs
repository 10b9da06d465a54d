//! How a node and a wallet that begin late get a long chain.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::idle_traffic;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::{Cluster, HASH_RATE, Plan, pay};

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/long_chain",
        "A new node soon gets a long chain, each block once and from several others, and a new wallet its headers",
        run,
    )
    .requires_fair_schedule()
}

/// The first node mines ten blocks a second, and soon by a late clock, so that its blocks must be dated ahead of it. The last one begins when
/// there are more than a message has headers.
async fn run(stage: Stage) {
    let (world, mut plan) = (stage.world(), Plan::new(&stage, 4, 1));
    plan.rates = vec![10 * HASH_RATE, 0, 0, 0];
    plan.rules.adjust_every = 1000;
    let cluster = Cluster::new(&stage, plan);
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    cluster.nodes.crash(3);
    let goal = 210 + world.stream("height").below(50);
    while cluster.height(0) < goal {
        if cluster.height(0) > 20 {
            world.skew(cluster.nodes.nodes()[0], ClockFault::Offset(-1_500_000_000));
        }
        sleep(Duration::from_millis(100)).await;
    }
    cluster.nodes.crash(0);
    sleep(Duration::from_secs(1)).await;

    let (goal, nodes) = (cluster.height(1), cluster.nodes.nodes());
    let sent = || [1, 2].map(|node: usize| world.sent(nodes[node], nodes[3]).bytes);
    let before = sent();
    cluster.nodes.restart(3);
    let has_all = || cluster.height(3) == goal;
    let describe = || format!("it has {} of {goal} blocks", cluster.height(3));
    stage.converges(Duration::from_secs(2), "a new node soon has all blocks", has_all, describe).await;
    let sent = [sent()[0] - before[0], sent()[1] - before[1]];
    // Both send all headers with 84 bytes, and about half of the blocks with 102 bytes.
    let (most, least) = (300 * goal, 105 * goal);
    let is_shared = sent.iter().all(|sent| *sent > least) && sent.iter().sum::<u64>() < most;
    stage.claim(is_shared, "a new node gets each block once, from several others", || {
        format!("they sent {sent:?} bytes for {goal} blocks; expected: {least} each, and {most} together")
    });
    let asked = idle_traffic(&stage, Duration::from_secs(3), Duration::from_secs(30)).await;
    stage.claim(asked.bytes < 900 * asked.messages, "a question for new blocks is short", || {
        format!("{} messages had {} bytes", asked.messages, asked.bytes)
    });

    cluster.nodes.restart(0);
    let payer = cluster.clone();
    cluster.clients.start_named("payer", async move |handle| {
        let mut wallet = payer.wallet_at(&[3], 0, 3, None);
        let own = wallet.owner();
        pay(&handle, &mut wallet, own, 10, 1).await;
    });
    stage.clients_finish(Duration::from_secs(5)).await;
}
