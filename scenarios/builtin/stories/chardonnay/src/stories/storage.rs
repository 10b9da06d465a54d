//! What the system is known for: a slow disk does not make transactions hold their locks for longer.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::transactions::{Ending, Op};
use stormglass_harness::{Stage, Story};
use stormglass_sim::fs::{Disk, DiskConfig, Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Client, Cluster, KEYS, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/slow_storage",
            "A transaction reads from a slow disk before it takes its locks, so no other one waits for the disk with it",
            slow_storage,
        )
        .requires_fair_schedule(),
        Story::new(
            "chardonnay/hung_disk",
            "A range whose leader has a disk that hangs soon has another leader",
            hung_disk,
        )
        .requires_fair_schedule(),
    ]
}

/// The time of a read from disk, which takes two operations.
const READ: Duration = Duration::from_millis(200);

/// One client appends to a key that all want, and to others that have not been used for long, twice to each. The fast client needs
/// only the first key, and one that it reads. The late one needs a list that the first client has just read and changed, and for
/// which it has asked the disk itself.
async fn slow_storage(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { period: millis(10), ..Plan::new(1) });
    let world = stage.world();
    world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    for range in cluster.ranges.concat() {
        let config = DiskConfig { read: Latency::Constant(READ / 2), ..DiskConfig::default() };
        world.disk(range, |disk| *disk = Disk::new(config));
    }
    let cold: Vec<String> = (0..7).map(|number| format!("cold{number}")).collect();
    let keys = cold.clone();
    cluster.client_named("first", move |client| async move {
        let keys: Vec<&str> = keys.iter().map(String::as_str).chain(["b"]).collect();
        client.commit(&keys).await;
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    // The lists leave memory.
    sleep(millis(1000)).await;

    let turn = Rc::new(Cell::new(0));
    let (next, keys) = (turn.clone(), cold.clone());
    cluster.client_named("slow", move |mut client| async move {
        for key in keys.iter().chain(&keys) {
            next.set(next.get() + 1);
            let ops = [client.append("a"), client.append(key)];
            let took = timed(&mut client, &ops).await;
            // It is read before the locks are taken, once.
            let is_read = (READ..READ * 3 / 2).contains(&took);
            client.handle.stage().claim(is_read, "a list that is on disk is read once", || {
                format!(
                    "a transaction took {} ms, and one read takes {} ms",
                    took.as_millis(),
                    READ.as_millis()
                )
            });
        }
    });
    cluster.client_named("late", move |mut client| async move {
        for (key, number) in cold.iter().zip(1..) {
            while turn.get() < number {
                sleep(millis(1)).await;
            }
            sleep(READ / 2).await;
            timed(&mut client, &[Op::Read { key: key.clone() }]).await;
        }
    });
    cluster.client_named("fast", |mut client| async move {
        let read = |key: &str| Op::Read { key: key.to_owned() };
        timed(&mut client, &[read("a"), read("b")]).await;
        for _ in 0..60 {
            let ops = [read("a"), read("b"), client.append("a")];
            let took = timed(&mut client, &ops).await;
            client.handle.stage().claim(
                took < READ / 2,
                "no transaction waits for the disk of another",
                || format!("a transaction on a key in memory took {} ms", took.as_millis()),
            );
            sleep(millis(5)).await;
        }
    });
    cluster.finish(Duration::from_secs(20)).await;
}

/// The disk of a leader no longer answers when a list is needed that is not in memory.
async fn hung_disk(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let cluster = Cluster::new(&stage, Plan { store: 1, ..Plan::new(3) });
    cluster.client_named("first", |client| client.commit(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    sleep(millis(1000 + draw.below(500))).await;
    let leader = cluster.leader(0);
    world.disk(leader, |disk| disk.fault(FaultRule::new(Fault::Stall(Duration::from_secs(60))).once()));
    cluster.client_named("second", |client| client.commit(&KEYS[..2]));
    stage.clients_finish(Duration::from_secs(10)).await;
    world.power_off(leader);
    world.disk(leader, Disk::clear_faults);
    world.restart(leader);
    cluster.finish(Duration::from_secs(20)).await;
}

/// Runs a transaction, which must commit. Returns how long it takes.
async fn timed(client: &mut Client, ops: &[Op]) -> Duration {
    let (world, begun) = (client.handle.world(), client.handle.world().now());
    let ending = client.transact(ops).await;
    client
        .handle
        .stage()
        .claim(matches!(ending, Some(Ending::Committed { .. })), "it commits", || format!("{ending:?}"));
    world.now() - begun
}
