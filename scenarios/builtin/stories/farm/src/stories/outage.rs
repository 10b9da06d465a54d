//! How long transactions stop: while the disk of one machine hangs, and while no machine runs.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_farm::message::Ending;
use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::Cluster;

pub(super) fn hanging_disk() -> Story {
    Story::new("farm/hanging_disk", "While one machine's disk hangs, the others continue without it", hang)
        .requires_fair_schedule()
}

pub(super) fn story() -> Story {
    Story::new(
        "farm/outage",
        "While no machine runs, clients send few messages, and soon after their return all are answered",
        run,
    )
    .requires_fair_schedule()
}

/// Each machine has its own client, which appends to its own object.
async fn hang(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, true));
    cluster.settles(Duration::from_secs(20)).await;
    let is_over = Rc::new(Cell::new(false));
    let committed: Vec<Rc<Cell<u64>>> = cluster.machines.iter().map(|_| Rc::default()).collect();
    for ((machine, committed), key) in (0..).zip(&committed).zip(KEYS) {
        let (over, committed) = (is_over.clone(), committed.clone());
        cluster.client_of([machine], &format!("neighbour{machine}"), move |mut client| async move {
            while !over.get() {
                let append = client.append(key);
                let is_committed = matches!(client.transact(&[append]).await, Some(Ending::Committed { .. }));
                committed.set(committed.get() + u64::from(is_committed));
                sleep(Duration::from_millis(100)).await;
            }
        });
    }
    let (manager, count) = (cluster.configuration().manager as usize, cluster.machines.len());
    let stream = world.stream("disk");
    let slow = if stream.below(2) == 0 { manager } else { stream.below(count as u64) as usize };
    let node = cluster.machines[slow];
    world.disk(node, |disk| disk.fault(FaultRule::new(Fault::Stall(Duration::from_secs(60)))));
    sleep(Duration::from_secs(2)).await;
    let before: Vec<u64> = committed.iter().map(|committed| committed.get()).collect();
    sleep(Duration::from_millis(1500)).await;
    let has_stopped = |at: &usize| *at != slow && committed[*at].get() == before[*at];
    let stopped: Vec<usize> = (0..count).filter(has_stopped).collect();
    stage.claim(stopped.is_empty(), "transactions go on without a machine whose disk hangs", || {
        format!("machines {stopped:?} commit nothing two seconds after the disk of machine {slow} has failed")
    });
    world.disk(node, Disk::clear_faults);
    // Operations that hang do not end with the fault.
    world.crash(node);
    world.restart(node);
    is_over.set(true);
    cluster.finish(&KEYS).await;
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, true));
    // Half of the machines are enough to begin.
    let late = &cluster.machines[cluster.machines.len().div_ceil(2)..];
    late.iter().for_each(|node| world.crash(*node));
    cluster.settles_with(cluster.machines.len() - late.len(), Duration::from_secs(20)).await;
    late.iter().for_each(|node| world.restart(*node));
    cluster.settles(Duration::from_secs(20)).await;
    for name in ["first", "second"] {
        let all = 0..cluster.machines.len() as u32;
        cluster.client_of(all, name, |client| async move { client.compete(&KEYS, 20).await });
    }
    sleep(Duration::from_millis(100)).await;
    // Two clients give up every five seconds, and begin again with short pauses.
    stored_costs!(&stage).outage(&cluster.nodes(), Duration::from_secs(20)).await;
    cluster.finish(&KEYS).await;
}
