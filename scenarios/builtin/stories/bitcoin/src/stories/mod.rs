//! Stories of Bitcoin.

mod answers;
mod attacks;
mod cluster;
mod costs;
mod failures;
mod false_proofs;
mod lies;
mod long_chain;
mod passed_on;
mod played;
mod questions;
mod rules;
mod wallets;
mod wrong_blocks;

use std::time::Duration;

use cluster::{Cluster, HASH_RATE, Plan};
use stormglass_bitcoin::spec::Ghost;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "bitcoin/partition",
            "After a partition all nodes follow the chain with the most work, and the losing fork's payments are confirmed too",
            partition,
        )
        .sometimes(LOST),
        attacks::lying_miner(),
        attacks::selfish_miner(),
        attacks::double_spend(),
        failures::power_loss(),
        failures::away(),
        failures::difficulty(),
        long_chain::story(),
        wallets::story(),
        rules::story(),
        questions::story(),
        false_proofs::story(),
        costs::story(),
        Story::new(
            "bitcoin/swarm",
            "All payments are confirmed and all nodes eventually agree, despite faults and Byzantine nodes",
            swarm,
        ),
    ]
}

const LOST: &str = "a block of one side had a payment and lost";

/// Each side goes on alone, long enough to change its difficulty. Blocks take some time to get through the network, so that there are
/// often two at once.
async fn partition(stage: Stage) {
    let stream = stage.world().stream("partition");
    let mut plan = Plan::new(&stage, 4, 2);
    plan.rules.adjust_every = 4;
    // Often more payments wait than a block may have.
    plan.rules.max_transactions = 2 + stream.below(3) as usize;
    // One side may be much slower than the other.
    let slow = 50 + stream.below(450);
    plan.rates = vec![slow / 2, slow / 2, (HASH_RATE - slow) / 2, (HASH_RATE - slow) / 2];
    let cluster = Cluster::new(&stage, plan);
    let latency = Duration::from_millis(1 + stream.below(100));
    stage.world().links(LinkConfig::with_latency(Latency::Uniform(latency / 2, latency)));
    cluster.work(4);
    for _ in 0..2 {
        sleep(Duration::from_millis(2000 + stream.below(6000))).await;
        if stage.fault_enabled("partition") {
            cluster.nodes.split(&[&[0, 1], &[2, 3]]);
        }
        sleep(Duration::from_millis(3000 + stream.below(20_000))).await;
        let tips = [cluster.tip(0), cluster.tip(2)];
        stage.world().heal();
        sleep(Duration::from_secs(6)).await;
        let has_lost = |ghost: &Ghost| {
            tips.iter().any(|tip| {
                let has_payment =
                    ghost.ledger().get(*tip).is_some_and(|account| account.transactions.len() > 1);
                has_payment && ghost.ledger().chain(cluster.tip(0)).all(|(id, _)| id != *tip)
            })
        };
        if cluster.ghost(has_lost) {
            stage.sometimes(LOST);
        }
    }
    stage.use_fair_schedule();
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let count = 3 + stream.below(4) as usize;
    let mut plan = Plan::new(&stage, count, 1 + stream.below(4));
    plan.liars = usize::from(count > 4 && stream.chance(Ratio::percent(50)));
    plan.rules.adjust_every = 5 + stream.below(30);
    let cluster = Cluster::new(&stage, plan);
    cluster.work(1 + stream.below(5));
    for node in cluster.nodes.nodes() {
        // Up to half a second, which is less than the time by which a block may be ahead.
        let offset = stream.below(1_000_000_000) as i64 - 500_000_000;
        stage.world().skew(node, ClockFault::Offset(offset));
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(30))
        .links()
        .partitions()
        .pauses()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(count);
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm_on(weather, &cluster.nodes.nodes()).await;
    cluster.finish().await;
}
