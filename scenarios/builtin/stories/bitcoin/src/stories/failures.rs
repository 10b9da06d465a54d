//! Nodes that fail and return, and computing power that comes and goes.

use std::time::Duration;

use stormglass_bitcoin::protocol::Rules;
use stormglass_bitcoin::spec::Observation;
use stormglass_harness::{Stage, Story};
use stormglass_kit::slow_disks;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, HASH_RATE, Plan};

pub(super) fn power_loss() -> Story {
    Story::new(
        "bitcoin/power_loss",
        "A node that has lost power still has all blocks that it has shown to others",
        run_power_loss,
    )
}

/// Nodes lose power at the moment when there is a new block.
async fn run_power_loss(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan::new(&stage, 3, 2)));
    let stream = world.stream("power losses");
    cluster.work(3);
    slow_disks(world, &cluster.nodes.nodes(), Duration::from_millis(100));
    for _ in 0..5 + stream.below(5) {
        let height = cluster.height(0);
        while cluster.height(0) == height {
            sleep(Duration::from_millis(5)).await;
        }
        sleep(Duration::from_millis(stream.below(100))).await;
        // All, or some of them.
        let together = stream.below(3) == 0;
        for node in cluster.nodes.all() {
            if (together || stream.below(2) == 0) && stage.fault_enabled("power loss") {
                cluster.nodes.power_off(node);
            }
        }
        sleep(Duration::from_millis(stream.below(1000))).await;
        cluster.nodes.restart_all();
    }
    cluster.nodes.nodes().iter().for_each(|node| world.disk(*node, |disk| disk.clear_faults()));
    stage.use_fair_schedule();
    cluster.finish().await;
}

pub(super) fn away() -> Story {
    Story::new(
        "bitcoin/away",
        "A node that was offline soon catches up, even with an empty disk and a bad network",
        run_away,
    )
    .requires_fair_schedule()
}

async fn run_away(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan::new(&stage, 3, 2)));
    let stream = world.stream("away");
    cluster.work(3);
    for _ in 0..2 {
        sleep(Duration::from_secs(3 + stream.below(3))).await;
        let node = stream.below(3) as usize;
        cluster.nodes.crash(node);
        if stream.below(2) == 0 && stage.fault_enabled("empty disk") {
            world.wipe(cluster.nodes.nodes()[node]);
            cluster.probe.observe(|| Observation::LostDisk(cluster.names[node].clone()));
        }
        sleep(Duration::from_secs(stream.below(40))).await;
        let loss = Ratio::percent(stream.below(20));
        world.links(LinkConfig { loss, ..LinkConfig::default() });
        cluster.nodes.restart(node);
        let goal = cluster.height((node + 1) % 3);
        let has_returned = || cluster.height(node) >= goal;
        let describe = || format!("node {node} has {} of {goal} blocks", cluster.height(node));
        let claim = "a node that was away soon has what it has missed";
        stage.converges(Duration::from_secs(30), claim, has_returned, describe).await;
        world.links(LinkConfig::default());
    }
    cluster.finish().await;
}

pub(super) fn difficulty() -> Story {
    Story::new(
        "bitcoin/difficulty",
        "Blocks come at the intended rate, whatever the computing power",
        run_difficulty,
    )
    .requires_fair_schedule()
    .limit(Duration::from_secs(3600))
}

/// The number of blocks between two changes of the difficulty.
const PERIOD: u64 = 20;

/// Most of the computing power leaves, and returns.
async fn run_difficulty(stage: Stage) {
    let (stream, mut plan) = (stage.world().stream("power"), Plan::new(&stage, 2, 1));
    check_times(&stage, &plan.rules, stream.below(u64::MAX));
    plan.rules.adjust_every = PERIOD;
    let small = HASH_RATE / (2 + stream.below(7));
    plan.rates = vec![small, HASH_RATE - small];
    let cluster = Cluster::new(&stage, plan);
    for is_back in [false, true] {
        if is_back {
            cluster.nodes.restart(1)
        } else {
            cluster.nodes.crash(1)
        }
        // The difficulty changes by a factor of four at most, at the end of a period.
        let settled = cluster.height(0) + 3 * PERIOD;
        for goal in [settled, settled + 80] {
            while cluster.height(0) < goal {
                sleep(Duration::from_secs(1)).await;
            }
        }
        let times: Vec<u64> = cluster.ghost(|ghost| {
            ghost.ledger().chain(cluster.tip(0)).take(81).map(|(_, account)| account.header.time).collect()
        });
        let mean = (times[0] - times[80]) / 80;
        let expected = cluster.rules.interval / 2..=cluster.rules.interval * 2;
        stage.claim(expected.contains(&mean), "blocks come at the intended rate", || {
            format!("the last 80 blocks took {mean} ms each, and {expected:?} are expected")
        });
    }
    cluster.converge(Duration::from_secs(30)).await;
}

/// Each moment has the same chance to be that of the next block. So with a mean of a second the time until then is exponentially distributed:
/// a tenth of a second or less in one of ten cases.
fn check_times(stage: &Stage, rules: &Rules, seed: u64) {
    // SplitMix64: a stream would record each of these numbers.
    let mut state = seed;
    let mut random = || stormglass_sim::chance::split_mix(&mut state);
    let times: Vec<f64> =
        (0..4000).map(|_| rules.time_to_block(HASH_RATE, HASH_RATE, &mut random).as_secs_f64()).collect();
    let (mean, soon) = (times.iter().sum::<f64>() / 4000.0, times.iter().filter(|time| **time < 0.1).count());
    // Expected are 1 and 381, with standard deviations of 0.016 and 19.
    let is_right = (0.9..1.1).contains(&mean) && (265..500).contains(&soon);
    stage.claim(is_right, "each moment can be that of the next block", || {
        format!("4000 blocks took {mean} s each, and {soon} of them less than a tenth")
    });
}
