//! Two chunkservers lose their disks at once (section 6.2.5). Chunks with a single replica are copied before those with two.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_gfs::protocol::SILENCE;
use stormglass_harness::{Stage, Story};
use stormglass_sim::World;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

/// The number of files, each of which has one chunk.
const FILES: u64 = 30;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/lost_servers",
        "When two chunkservers are lost, chunks with a single replica soon have another one",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 6));
    sleep(Duration::from_secs(1)).await;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    cluster.clients.start_named("writer", {
        let mut client = cluster.client(None);
        move |handle| async move {
            for number in 0..FILES {
                let path = format!("/{number}");
                let write = async {
                    client.create(&path).await.ok()?;
                    let file = client.open(&path).await.ok()??;
                    client.append(&file, path.as_bytes()).await.ok()
                };
                _ = handle.perform(format!("append to {path}"), write).await;
            }
        }
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    check_balance(&cluster);
    let most = watch_copies(world);
    let first = world.stream("lost").below(cluster.servers.len() as u64) as usize;
    for lost in [first, (first + 1) % cluster.servers.len()] {
        world.power_off(cluster.servers[lost]);
        world.wipe(cluster.servers[lost]);
    }
    // The observer sees the loss when the chunkservers start again, without data.
    let lost = [first, (first + 1) % cluster.servers.len()].map(|index| format!("chunkserver{index}:7000"));
    let least = || {
        let least = cluster.probe.ghost(|ghost| {
            let counts = ghost
                .metadata
                .chunks()
                .keys()
                .map(|chunk| ghost.current(*chunk).filter(|(server, _)| !lost.contains(server)).count());
            counts.min().unwrap_or_default()
        });
        least.unwrap_or_default()
    };
    let progress = || format!("a chunk has {} replicas", least());
    // Then the master notices it.
    sleep(SILENCE).await;
    let start = world.now();
    stage.converges(Duration::from_secs(60), "each chunk has two replicas", || least() >= 2, progress).await;
    let two = world.now() - start;
    stage
        .converges(Duration::from_secs(60), "each chunk has three replicas", || least() >= 3, progress)
        .await;
    let three = world.now() - start;
    stage.claim(two * 2 < three, "the rarest chunks are copied first", || {
        format!("after {two:?} each chunk had two replicas, and after {three:?} three")
    });
    // Two, and those that the master has given up because they take too long.
    stage.claim((2..=6).contains(&most.get()), "few chunks are copied at once", || {
        format!("{} were copied at once", most.get())
    });
}

/// Checks that each chunkserver has its part of the replicas, and of the leases.
fn check_balance(cluster: &Cluster) {
    let found = cluster.probe.ghost(|ghost| {
        let mut found: BTreeMap<&String, (u64, u64)> = BTreeMap::new();
        ghost
            .replicas
            .values()
            .flat_map(BTreeMap::keys)
            .for_each(|server| found.entry(server).or_default().0 += 1);
        let primaries = ghost.leases.values().filter_map(|lease| lease.replicas.first());
        primaries.for_each(|server| found.entry(server).or_default().1 += 1);
        let each = 3 * FILES / 6;
        let is_balanced = |(replicas, primaries): &(u64, u64)| {
            replicas.abs_diff(each) <= 1 && (1..=FILES / 3).contains(primaries)
        };
        (found.len() == 6 && found.values().all(is_balanced), format!("{found:?}"))
    });
    let (is_balanced, found) = found.unwrap_or_default();
    cluster.stage.claim(is_balanced, "replicas and leases are spread over the chunkservers", || {
        format!("the counts by chunkserver are {found}")
    });
}

/// Returns how many copies are ordered at the same time at most, from now on.
fn watch_copies(world: World) -> Rc<Cell<i32>> {
    let (now, most) = (Cell::new(0), Rc::new(Cell::new(0)));
    let found = most.clone();
    // A rule that selects no message.
    world.rule(Rule::new(Fate::Drop).matching(move |message| {
        if message.kind == "CopyChunk" {
            now.set(now.get() + if message.reply { -1 } else { 1 });
        }
        found.set(found.get().max(now.get()));
        false
    }));
    most
}
