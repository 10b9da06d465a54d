//! A machine that hears the others, or is heard by them, but not both. They must neither wait for it, nor replace the configuration
//! again and again because it asks to join.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_farm::message::Ending;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "farm/half_cut_off",
        "A machine behind a one-way partition is removed once, and transactions continue without it",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, true));
    cluster.settles(Duration::from_secs(20)).await;
    let stream = world.stream("links");
    let count = cluster.machines.len() as u32;
    let cut = stream.below(count.into()) as u32;
    let is_over = Rc::new(Cell::new(false));
    // Some of them begin with the machine that is cut off.
    let committed: [Rc<Cell<u64>>; 4] = Default::default();
    for (committed, key) in committed.iter().zip(super::KEYS) {
        let (over, committed) = (is_over.clone(), committed.clone());
        cluster.client_of(0..count, &format!("writer of {key}"), move |mut client| async move {
            while !over.get() {
                let append = client.append(key);
                let is_committed = matches!(client.transact(&[append]).await, Some(Ending::Committed { .. }));
                committed.set(committed.get() + u64::from(is_committed));
                sleep(Duration::from_millis(20)).await;
            }
        });
    }
    sleep(Duration::from_millis(300 + stream.below(200))).await;
    let node = cluster.machines[cut as usize];
    let rest: Vec<_> = cluster.machines.iter().copied().filter(|other| *other != node).collect();
    if stream.below(2) == 0 {
        world.partition_one_way(&[node], &rest);
    } else {
        world.partition_one_way(&rest, &[node]);
    }
    let is_removed = || !cluster.configuration().machines.contains_key(&cut);
    let progress = || format!("{:?}", cluster.configuration());
    stage.converges(Duration::from_secs(4), "the machine is removed", is_removed, progress).await;
    sleep(Duration::from_secs(1)).await;
    let before = cluster.configuration();
    let counts = || committed.each_ref().map(|committed| committed.get());
    let first = counts();
    let go_on = || counts().iter().zip(first).all(|(count, first)| *count > first + 2);
    let describe = || format!("the clients committed {:?} transactions, after {first:?}", counts());
    stage.converges(Duration::from_secs(10), "all clients go on without it", go_on, describe).await;
    sleep(Duration::from_secs(1)).await;
    stage.claim(cluster.configuration() == before && !cluster.may_change(), "it is removed once", progress);
    world.heal();
    is_over.set(true);
    cluster.finish(&super::KEYS[..3]).await;
}
