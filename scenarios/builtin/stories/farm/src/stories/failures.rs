//! Machines fail one after the other, at any step of a commit: their processes end or stand still, their disks hang, or their
//! memory is lost.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::chance::Stream;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "farm/failures",
        "No commit is lost when machines fail, and interrupted transactions commit or abort atomically",
        run,
    )
    .sometimes("the manager failed")
    .sometimes("a machine lost its memory")
    .sometimes("an interrupted transaction was committed")
    .sometimes("an interrupted transaction was aborted")
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("failures"));
    let cluster = Cluster::new(&stage, 3, true);
    cluster.settles(Duration::from_secs(20)).await;
    let keys = &KEYS[..2 + stream.below(5) as usize];
    for _ in 0..2 + stream.below(3) {
        cluster.client(move |client| async move { client.compete(keys, 60).await });
    }
    for _ in 0..2 + stream.below(4) {
        // Often the next machine fails while the others still recover.
        sleep(Duration::from_millis(if stream.below(3) == 0 { 1500 } else { stream.below(600) })).await;
        let configuration = cluster.configuration();
        let members: Vec<u32> = configuration.machines.keys().copied().collect();
        let failed = members[stream.below(members.len() as u64) as usize];
        let (node, kind) = (cluster.machines[failed as usize], stream.below(6));
        let lasts = Duration::from_millis(stream.below(3) * stream.below(1500));
        if !stage.fault_enabled("failure") {
            continue;
        }
        if failed == configuration.manager {
            stage.sometimes("the manager failed");
        }
        match kind {
            0 => {
                world.pause(node);
                sleep(lasts).await;
                world.resume(node);
            }
            1 => {
                // The others must have all that it has. If some of them are suspected, new backups still copy it.
                cluster.settles(Duration::from_secs(20)).await;
                if cluster.may_change() {
                    continue;
                }
                let before = cluster.configuration().id;
                world.power_off(node);
                world.wipe(node);
                sleep(lasts).await;
                world.restart(node);
                stage.sometimes("a machine lost its memory");
                // Until the others know that, the machine still counts as a replica.
                let is_replaced = || cluster.configuration().id > before;
                let progress = || format!("{:?}", cluster.configuration());
                let limit = Duration::from_secs(20);
                stage
                    .converges(limit, "a machine without its memory is replaced", is_replaced, progress)
                    .await;
                cluster.settles(Duration::from_secs(20)).await;
            }
            2 => {
                let hangs = FaultRule::new(Fault::Stall(Duration::from_secs(60)));
                world.disk(node, |disk| disk.fault(hangs));
                sleep(lasts).await;
                world.disk(node, Disk::clear_faults);
                // Operations that hang do not end with the fault.
                world.crash(node);
                world.restart(node);
            }
            3 => {
                world.crash(node);
                fail_again(&cluster, stream).await;
                world.restart(node);
            }
            _ => {
                world.crash(node);
                sleep(lasts).await;
                world.restart(node);
            }
        }
    }
    stage.use_fair_schedule();
    cluster.finish(keys).await;
}

/// Lets a primary fail while new backups copy the regions of a machine that has failed before.
async fn fail_again(cluster: &Cluster, stream: Stream) {
    let (before, world) = (cluster.configuration().id, cluster.world());
    for _ in 0..200 {
        if cluster.configuration().id > before {
            break;
        }
        sleep(Duration::from_millis(5)).await;
    }
    sleep(Duration::from_millis(stream.below(40))).await;
    let configuration = cluster.configuration();
    let primary = configuration.primary(stream.below(configuration.regions.len() as u64) as u32);
    if let Some(primary) = primary.filter(|_| cluster.stage.fault_enabled("second failure")) {
        let node = cluster.machines[primary as usize];
        world.crash(node);
        sleep(Duration::from_millis(300 + stream.below(600))).await;
        world.restart(node);
    }
}
