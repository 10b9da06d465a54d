//! What a transaction costs without faults: P (f + 3) one-sided writes for P primaries with f backups each (section 4), a read of
//! each object and one more of each that is only read.

use std::time::Duration;

use stormglass_farm::machine;
use stormglass_farm::message::{Ending, Op};
use stormglass_farm::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Sizes;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

/// The latency of a message.
const ONE_WAY: Duration = Duration::from_millis(5);

pub(super) fn story() -> Story {
    Story::new("farm/costs", "Without faults, a transaction's message count and latency match the paper", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let choose = |config| machine::Config { poll: Duration::ZERO, compact_after: 1 << 20, ..config };
    let cluster = Cluster::with(&stage, 3, true, choose);
    cluster.world().links(LinkConfig::with_latency(Latency::Constant(ONE_WAY)));
    cluster.settles(Duration::from_secs(20)).await;
    sleep(Duration::from_secs(1)).await;
    let (measured, probe, world) = (stage.clone(), cluster.probe.clone(), cluster.world());
    let (all, stream) = (0..cluster.machines.len() as u32, world.stream("transactions"));
    // The battery makes it needless to wait for a disk.
    for node in &cluster.machines {
        world.disk(*node, |disk| disk.fault(FaultRule::new(Fault::SyncError)));
    }
    cluster.client_of(all, "client", move |mut client| async move {
        let configuration = probe.ghost(|ghost| ghost.configuration().clone()).unwrap_or_default();
        client.transact(&[Op::Read { key: "first".into() }]).await;
        for _ in 0..8 {
            let (mut ops, mut written, mut read) = (Vec::new(), Vec::new(), 0);
            for key in &super::KEYS[..1 + stream.below(4) as usize] {
                if stream.below(2) == 0 {
                    ops.push(client.append(key));
                    written.push(configuration.region_of(key));
                } else {
                    ops.push(Op::Read { key: (*key).into() });
                    read += 1;
                }
            }
            let count = |kind: &str| world.counters().kinds.get(kind).map_or(0, |tally| tally.messages);
            let before = ["Read", "Write", "LockReply", "Execute"].map(count);
            let ending = client.transact(&ops).await;
            let is_committed = matches!(ending, Some(Ending::Committed { .. }));
            measured
                .claim(is_committed, "an undisturbed transaction commits", || format!("{ops:?}: {ending:?}"));
            // The logs are truncated when nothing else is written to them.
            sleep(Duration::from_millis(500)).await;
            let after = ["Read", "Write", "LockReply", "Execute"].map(count);
            let sent: Vec<u64> = after.iter().zip(before).map(|(after, before)| after - before).collect();
            let machines = |skip, take| {
                let replicas =
                    written.iter().flat_map(|region| configuration.replicas(*region).skip(skip).take(take));
                replicas.collect::<std::collections::BTreeSet<_>>().len() as u64
            };
            let (primaries, backups, participants) = (machines(0, 1), machines(1, 9), machines(0, 9));
            let validated = if written.is_empty() && read < 2 { 0 } else { read };
            let reads = ops.len() as u64 + validated;
            let expected = [reads, 2 * primaries + backups + participants, primaries, 1];
            measured.claim(sent == expected, "a transaction has the messages of the paper", || {
                format!("{ops:?}: reads, writes, replies and requests {sent:?}, not {expected:?}")
            });
        }
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    cluster.machines.iter().for_each(|node| world.disk(*node, Disk::clear_faults));
    finds_lock(&cluster).await;
    forgets(&cluster).await;
    cluster.finish(&super::KEYS).await;
}

/// A transaction cannot go on, since a backup does not receive its record. Another one reads the locked object a few times, with
/// pauses, and is aborted.
async fn finds_lock(cluster: &Cluster) {
    let (stage, world, configuration) = (&cluster.stage, cluster.world(), cluster.configuration());
    let replicas: Vec<u32> = configuration.replicas(configuration.region_of("first")).take(2).collect();
    let other = configuration.machines.keys().copied().find(|machine| !replicas.contains(machine));
    let [primary, backup] = [0, 1].map(|at| cluster.machines[replicas[at] as usize]);
    world.partition_one_way(&[primary], &[backup]);
    cluster.client_of([replicas[0]], "owner", |mut client| async move {
        client.transact(&[client.append("first")]).await;
    });
    sleep(ONE_WAY * 12).await;
    let measured = stage.clone();
    cluster.client_of(other, "rival", move |mut client| async move {
        let reads = || world.counters().kinds.get("Read").map_or(0, |tally| tally.messages);
        let (start, before) = (world.now(), reads());
        let ending = client.transact(&[Op::Read { key: "first".into() }]).await;
        // The client asks twice, and the pauses have a fiftieth of a lease each.
        let (took, least) = (world.now() - start, ONE_WAY * 12 + Duration::from_millis(4 * 3));
        let is_right = ending == Some(Ending::Aborted) && reads() - before == 4 && took >= least;
        measured.claim(is_right, "a locked object is read four times", || {
            format!(
                "{ending:?} after {} reads in {took:?}, at least {least:?} are expected",
                reads() - before
            )
        });
    });
    sleep(ONE_WAY * 20).await;
    world.heal();
    stage.clients_finish(Duration::from_secs(5)).await;
    sleep(Duration::from_secs(1)).await;
}

/// Many transactions end, and then a machine restarts. What the others tell each other about ended transactions does not depend on
/// their number.
async fn forgets(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.world());
    let reads = || cluster.messages().get("Read").copied().unwrap_or_default();
    let before = reads();
    cluster.client_of([1], "many", |mut client| async move {
        for _ in 0..80 {
            client.transact(&[client.append("first")]).await;
        }
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    stage.claim(reads() - before == 80, "an object is free when its transaction has ended", || {
        format!("80 transactions took {} reads", reads() - before)
    });
    sleep(Duration::from_millis(500)).await;
    let sizes = Sizes::observe(world);
    world.crash(cluster.machines[0]);
    world.restart(cluster.machines[0]);
    begins(cluster).await;
    sleep(Duration::from_secs(2)).await;
    sizes.check(stage, "NeedRecovery reply", 150);
}

/// Waits for the next configuration. Its members begin to work when they hear that it is committed, and not with their next lease.
async fn begins(cluster: &Cluster) {
    let before = cluster.configuration().id;
    for _ in 0..5000 {
        if cluster.configuration().id > before {
            break;
        }
        sleep(Duration::from_millis(1)).await;
    }
    sleep(ONE_WAY * 2).await;
    let has_begun = cluster.probe.ghost(Ghost::has_begun).unwrap_or_default();
    cluster
        .stage
        .claim(has_begun, "members begin to work at once", || format!("{:?}", cluster.configuration()));
}
