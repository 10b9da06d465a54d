//! Power losses at any time, and failing fsyncs.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, fail_disk};
use stormglass_raft::protocol::Change;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(15);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/forgotten_vote",
            "After a power loss, no server votes twice in a term or returns to an earlier one",
            votes,
        )
        .sometimes("a server restarted"),
        Story::new(
            "raft/power_loss",
            "Committed entries survive power losses of any number of servers",
            power,
        )
        .sometimes("a server restarted")
        .sometimes("a log was compacted"),
        Story::new(
            "raft/fsync_fails",
            "After a failed fsync a server does not rely on data that is not on disk",
            fsync,
        )
        .sometimes("a server restarted"),
        Story::new(
            "raft/disk_errors",
            "A server confirms nothing whose write or sync has failed, and recovers from what is on disk",
            errors,
        )
        .sometimes("a server restarted")
        .sometimes("a log was compacted"),
    ]
}

/// Delays `share` percent of disk operations by up to `most` ms, so that a power loss finds unsynced data.
fn delay_disks(cluster: &RaftCluster, most: u64, share: u64) {
    for node in cluster.nodes() {
        let stall = FaultRule::new(Fault::Stall(millis(most))).rate(Ratio::percent(share));
        cluster.world.disk(node, |disk| disk.fault(stall));
    }
}

/// Ends the proposals and the faults of disks, and waits until all servers agree.
async fn recover<W>(cluster: &RaftCluster, proposals: W) {
    drop(proposals);
    clear_disk_faults(cluster);
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}

fn clear_disk_faults(cluster: &RaftCluster) {
    for node in cluster.nodes() {
        cluster.world.disk(node, Disk::clear_faults);
    }
}

/// Repeated elections, in which voters lose power as soon as they have voted or a little later.
async fn votes(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    let stream = cluster.stream();
    delay_disks(&cluster, 40, 30);
    let work = cluster.proposals(millis(60));
    for _ in 0..6 {
        let leader = cluster.elected(&cluster.all(), RECOVERY).await;
        sleep(about(stream, millis(60))).await;
        if stage.fault_enabled("partition") {
            cluster.isolate(leader);
        }
        let term = |at| cluster.status(at).map(|status| status.term);
        let others: Vec<usize> = cluster.all().into_iter().filter(|&at| at != leader).collect();
        let before: Vec<_> = others.iter().map(|&at| term(at)).collect();
        let start = cluster.world.now();
        while others.iter().map(|&at| term(at)).eq(before.iter().copied())
            && cluster.world.now() - start < Duration::from_secs(2)
        {
            sleep(millis(1)).await;
        }
        sleep(Duration::from_micros(stream.below(30_000))).await;
        others.iter().filter(|_| stage.fault_enabled("power loss")).for_each(|&at| cluster.power_off(at));
        sleep(about(stream, millis(30))).await;
        cluster.reconnect(leader);
        others.iter().for_each(|&at| cluster.restart(at));
    }
    recover(&cluster, work).await;
}

/// One, some or all servers crash or lose power. Logs are compacted every few entries.
async fn power(stage: Stage) {
    // A single voter is its own quorum: an entry commits as soon as it is on this one disk, whatever a
    // learner reports.
    let size = if stage.world().stream("size").below(5) == 0 { 1 } else { 3 };
    let mut plan = Plan::of(&stage, size).snapshots(6);
    plan.segment = 256 << stage.world().stream("size").below(6);
    plan.bulk = 600;
    plan.joiners = u64::from(size == 1);
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    delay_disks(&cluster, 30, 20);
    if size == 1 {
        cluster.elected(&[0], RECOVERY).await;
        sleep(millis(100)).await;
        cluster.change(0, Change::AddLearner(2));
    }
    let work = cluster.proposals_of(1500, millis(8));
    for _ in 0..8 {
        sleep(about(stream, millis(250))).await;
        let chosen = cluster.some(1 + stream.below(3) as usize);
        if stream.below(4) == 0 {
            // The process crashes first, so that unsynced data is in the page cache when the power fails.
            chosen.iter().filter(|_| stage.fault_enabled("crash")).for_each(|&at| cluster.crash(at));
            chosen.iter().for_each(|&at| cluster.restart(at));
            sleep(about(stream, millis(120))).await;
        }
        chosen.iter().filter(|_| stage.fault_enabled("power loss")).for_each(|&at| cluster.power_off(at));
        sleep(about(stream, millis(40))).await;
        chosen.iter().for_each(|&at| cluster.restart(at));
    }
    recover(&cluster, work).await;
}

/// One fsync in ten fails and drops the data that it was to write. Servers also lose power.
async fn fsync(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3).snapshots(20));
    let stream = cluster.stream();
    for node in cluster.nodes() {
        cluster
            .world
            .disk(node, |disk| disk.fault(FaultRule::new(Fault::SyncError).rate(Ratio::percent(10))));
    }
    let work = cluster.proposals(millis(12));
    for _ in 0..6 {
        sleep(about(stream, millis(300))).await;
        let chosen = cluster.some(1 + stream.below(3) as usize);
        chosen.iter().filter(|_| stage.fault_enabled("power loss")).for_each(|&at| cluster.power_off(at));
        sleep(about(stream, millis(40))).await;
        chosen.iter().for_each(|&at| cluster.restart(at));
    }
    recover(&cluster, work).await;
}

/// Writes and syncs of single servers fail, each time shortly before a power loss.
async fn errors(stage: Stage) {
    let mut plan = Plan::of(&stage, 3).snapshots(12);
    plan.segment = 256 << stage.world().stream("size").below(4);
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let work = cluster.proposals_of(200, millis(4));
    for _ in 0..12 {
        sleep(about(stream, millis(80))).await;
        fail_disk(&stage, cluster.node(cluster.any())).await;
    }
    recover(&cluster, work).await;
}
