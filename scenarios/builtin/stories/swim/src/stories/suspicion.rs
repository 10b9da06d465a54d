//! A member that is suspected although it is alive, long after the others have told each other of that; and one that no other can ask.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;
use stormglass_swim::protocol::Config;

use super::JOINED;
use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "swim/suspicion",
        "A suspected member learns of the suspicion from any member that it reaches, and refutes it in time",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    // Members do not exchange all that they know, and suspect others for a long time.
    let protocol = Config { suspicion: 8, sync: 1000, ..Config::default() };
    let (world, cluster) = (stage.world(), Cluster::with(&stage, 4, 3, &protocol));
    cluster.converges(JOINED).await;
    let count = cluster.members.len();
    let alone = world.stream("suspicion").below(count as u64) as usize;
    let mut others = cluster.members.clone();
    let node = others.remove(alone);
    world.partition(&[node], &others);
    // All have heard of the suspicion, and no longer pass it on.
    sleep(Duration::from_secs(14)).await;
    world.heal();
    cluster.converges(Duration::from_secs(10)).await;
    trusts_all(&cluster);

    // What it learns now comes with the replies to its own requests.
    let rule = world.rule(Rule::new(Fate::Drop).to(node).matching(|message| !message.reply));
    sleep(Duration::from_secs(40)).await;
    trusts_all(&cluster);
    world.remove_rule(rule);
    cluster.converges(Duration::from_secs(10)).await;
}

fn trusts_all(cluster: &Cluster) {
    let given_up = cluster.ghost(|ghost| ghost.given_up().cloned());
    cluster.stage.claim(given_up.is_none(), "a member that contradicts is not given up", || {
        format!("a member was declared faulty although it was alive: {given_up:?}")
    });
}
