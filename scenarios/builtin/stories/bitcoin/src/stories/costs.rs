//! What blocks cost, and what nodes and wallets send when there is nothing to do or no answer.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::World;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, HASH_RATE, Plan, pay};
use super::played::now;

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/costs",
        "Each node receives each block once, and promptly; idle nodes only poll occasionally",
        run,
    )
    .requires_fair_schedule()
}

const LATENCY: Duration = Duration::from_millis(20);

/// Waits for the next block, and claims that it reaches all nodes at once.
async fn check_block(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    let last = cluster.height(0);
    while cluster.height(0) == last {
        sleep(Duration::from_millis(1)).await;
    }
    let time = cluster.ghost(|ghost| ghost.ledger().get(cluster.tip(0)).map(|account| account.header.time));
    let age = time.map(|time| now(world).abs_diff(time));
    stage.claim(age.is_some_and(|age| age < 20), "a block says when it was found", || {
        format!("a new block is {age:?} ms old")
    });
    // An announcement, a question and the block; the rest is for the disks.
    sleep(LATENCY * 3 + Duration::from_millis(15)).await;
    for node in 1..4 {
        stage.claim(cluster.height(node) > last, "a block reaches all nodes after three messages", || {
            format!("node {node} has {} blocks, and the miner has more than {last}", cluster.height(node))
        });
    }
}

/// The first of four nodes mines.
async fn run(stage: Stage) {
    let (world, mut plan) = (stage.world(), Plan::new(&stage, 4, 2));
    plan.rates = vec![HASH_RATE, 0, 0, 0];
    let cluster = Cluster::new(&stage, plan);
    world.links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    sleep(Duration::from_secs(3)).await;

    let (height, sent, written, start) = (cluster.height(0), packets(world), written(&cluster), world.now());
    for _ in 0..10 {
        check_block(&cluster).await;
    }
    sleep(LATENCY * 4).await;
    let (blocks, seconds) = (cluster.height(0) - height, (world.now() - start).as_secs_f64());
    let (sent, written) = (packets(world) - sent, self::written(&cluster) - written);
    // Three announcements by the miner, three questions, three blocks, and each of the three others tells two. Besides, each node asks one
    // peer every 2.5 s, and gets an answer.
    let expected = 15.0 * blocks as f64 + 4.0 * 2.0 * seconds / 2.5;
    // If a block follows soon, a few messages have both, or a node asks for the header between.
    let most = expected * 1.1 + 15.0;
    stage.claim(sent > 0 && (sent as f64) < most, "blocks cost no needless messages", || {
        format!("{blocks} blocks in {seconds} s cost {sent} messages, and fewer than {most} are expected")
    });
    // A record changes the disk of each node three times. Blocks that follow soon share one; at times a log is compacted.
    let changes = 1..=12 * blocks + 40;
    stage.claim(changes.contains(&written), "blocks cost no needless disk writes", || {
        format!("{blocks} blocks changed the disks {written} times, and {changes:?} are expected")
    });

    // Not while the others ask it for a block.
    loop {
        let last = cluster.height(0);
        sleep(LATENCY * 5).await;
        if cluster.height(0) == last {
            break;
        }
    }
    cluster.nodes.crash(0);
    sleep(Duration::from_secs(2)).await;
    let meter = stored_costs!(&stage).disks(&cluster.nodes.nodes()).start();
    sleep(Duration::from_secs(30)).await;
    // Each of the others asks twelve times, and two of three get an answer.
    meter.check("nodes at rest only ask at times whether there is more", &["Packet"]);
    meter.check("nodes at rest write nothing", &["writes"]);
    cluster.nodes.restart(0);

    for number in 0..2 {
        let cluster = cluster.clone();
        cluster.clients.clone().start(async move |handle| {
            let mut wallet = cluster.wallet(number, 1, None);
            let to = cluster.wallet(1 - number, 1, None).owner();
            for _ in handle.steps(0..10) {
                pay(&handle, &mut wallet, to, 10, 1).await;
            }
        });
    }
    sleep(Duration::from_millis(1500)).await;
    // Each wallet asks some node three or four times a second, and sends its payment to all every three seconds.
    stored_costs!(&stage).outage(&cluster.nodes.nodes(), Duration::from_secs(60)).await;
}

/// Returns the number of packets between nodes so far.
fn packets(world: World) -> u64 {
    world.counters().kinds.get("Packet").map_or(0, |tally| tally.messages)
}

fn written(cluster: &Cluster) -> u64 {
    let world = cluster.stage.world();
    cluster.nodes.nodes().iter().map(|node| world.disk(*node, |disk| disk.revision())).sum()
}
