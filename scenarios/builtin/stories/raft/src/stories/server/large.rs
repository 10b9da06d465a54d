//! How much data a server keeps, and commands and snapshots that exceed a frame, a chunk or a timeout.

use std::time::Duration;

use futures::future::join_all;
use stormglass_base::storage::frames;
use stormglass_harness::{Stage, Story};
use stormglass_raft::protocol::Refusal;
use stormglass_raft::server::{Error, SnapshotPolicy, SubmitError};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Bandwidth, Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::super::checksum_machine::command;
use super::super::cluster::{Plan, RaftCluster};
use super::host::{DISK_WORK, Host, SEGMENT, SNAPSHOT, answer, count, named};

const RECOVERY: Duration = Duration::from_secs(10);

const MIB: usize = 1 << 20;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/snapshot_policy",
            "A server makes a snapshot when its limit of entries or bytes is reached, and no earlier",
            policy,
        )
        .requires_fair_schedule(),
        Story::new("raft/large_files", "Logs and snapshots of more than a MiB survive a power loss", files)
            .requires_fair_schedule(),
        Story::new(
            "raft/large_transfers",
            "A large entry is sent once over a slow link, and a snapshot is read once for all its chunks",
            transfers,
        )
        .requires_fair_schedule(),
    ]
}

/// Three clusters of one server: with a limit of entries, of bytes, and with both. A limit of 0 counts as 1.
async fn policy(stage: Stage) {
    let draw = stage.world().stream("plan");
    for id in stage.each("policies", 1..=3) {
        let entries = (id != 2).then(|| draw.below(7));
        let bytes = (id != 1).then(|| 10 * draw.below(10));
        let host =
            Host::start(&stage, id, &[id], |config| config.snapshots = SnapshotPolicy { entries, bytes });
        host.leads().await;
        let (mut end, mut applied_bytes) = (host.status().await.snapshot, 0);
        for _ in stage.each("commands", 0..20) {
            let (step, mut length) = (draw.below(8), 0);
            if step == 7 {
                // The next process applies the entries after the snapshot again, and its no-op.
                host.restart().await;
                host.leads().await;
            } else if step == 6 {
                _ = answer(&stage, host.queue.snapshot_now()).await;
            } else {
                length = 10 * draw.below(4);
                host.submit(vec![1; length as usize]).await;
            }
            sleep(DISK_WORK).await;
            let status = host.status().await;
            applied_bytes += length;
            let reaches = |used, limit: Option<u64>| limit.is_some_and(|limit| used >= limit.max(1));
            let used = (status.applied - end, applied_bytes);
            if step == 6 || reaches(used.0, entries) || reaches(used.1, bytes) {
                (end, applied_bytes) = (status.applied, 0);
            }
            stage.claim(status.snapshot == end, "snapshots are made as the policy says", || {
                format!("entries and bytes: {used:?} since the last, with limits of {entries:?} and {bytes:?}: {status:?}")
            });
        }
        unwritable_snapshot(&host).await;
        host.world.crash(host.node);
    }
}

/// A server that went on without its snapshots would fill its disk with the log.
async fn unwritable_snapshot(host: &Host) {
    host.fault(FaultRule::new(Fault::WriteError).when(|path| path.to_string_lossy().contains("snapshot")));
    // More than any limit.
    for _ in 0..10 {
        _ = answer(&host.stage, host.queue.submit(vec![1; 10])).await;
    }
    sleep(DISK_WORK).await;
    let is_stopped = matches!(*host.error.borrow(), Some(Error::Storage(_)));
    host.stage
        .claim(is_stopped, "a server stops if it cannot write a snapshot that is due", || host.describe());
}

async fn files(stage: Stage) {
    let host = Host::start(&stage, 1, &[1], |_| {});
    // The server does not lead yet, so it writes none of these commands.
    host.restart().await;
    for (length, is_too_long) in [(16 * MIB, false), (16 * MIB + 1, true)] {
        let submitted = answer(&stage, host.queue.submit(vec![0; length])).await.err();
        let errors = [submitted, answer(&stage, host.queue.propose(vec![0; length])).await.err()];
        let is_pointless = |error: &_| matches!(error, Some(SubmitError::Refused(Refusal::Pointless(_))));
        let is_right = errors.iter().all(|error| is_pointless(error) == is_too_long);
        stage.claim(is_right, "a command may have 16 MiB, and no more", || format!("{length}: {errors:?}"));
    }
    host.leads().await;
    let syncs = count(host.world, host.node, Fault::SyncError, SEGMENT);
    let burst = join_all((0..200).map(|_| answer(&stage, host.queue.submit(Vec::new())))).await;
    let refused = burst.iter().filter(|result| result.is_err()).count();
    let claim = "with the default settings a burst of commands is accepted, and takes few fsyncs";
    stage.claim(refused == 0 && syncs.get() <= 10, claim, || format!("{refused} refused, {syncs:?} fsyncs"));
    let commands = [vec![1; MIB + 1], vec![2; MIB / 8], vec![], vec![3; MIB / 8]];
    for command in &commands {
        host.submit(command.clone()).await;
    }
    let state = commands.concat();
    let recover = async || {
        host.world.power_off(host.node);
        host.restart().await;
        host.leads().await;
        host.check_state(&state);
    };
    // A start rewrites the log, and only the next one reads that.
    recover().await;
    recover().await;
    // A frame holds at most 64 MiB. If records grew with the log, a server with a longer one could not start.
    let files = host.files();
    let segments = named(&files, SEGMENT).into_iter().filter_map(|name| frames::decode(&files[&name]).ok());
    let longest = segments.flat_map(|segment| segment.payloads).map(<[u8]>::len).max().unwrap_or(0);
    stage.claim(longest < MIB + MIB / 16, "a record has a MiB of commands at most, or a single one", || {
        format!("one has {longest} bytes")
    });
    let made = answer(&stage, host.queue.snapshot_now()).await;
    stage.claim(made.is_ok(), "a large state is written to a snapshot", || host.describe());
    sleep(DISK_WORK).await;
    let left = host.status().await.log_bytes;
    stage.claim(left < MIB as u64, "a snapshot leaves less than a segment of the log", || {
        format!("{left} bytes")
    });
    recover().await;
}

async fn transfers(stage: Stage) {
    let mut plan = Plan::of(&stage, 3);
    plan.protocol.chunk = [200, 7000][stage.world().stream("size").below(2) as usize];
    plan.bulk = 10 * plan.protocol.chunk;
    let cluster = RaftCluster::new(&stage, plan);
    let link = LinkConfig::with_latency(Latency::Constant(millis(2)));
    cluster.world.links(link.clone());
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let (node, follower) = (cluster.node(leader), (leader + 1) % 3);

    // The entry is under way for longer than a heartbeat's reply may take.
    let bandwidth = Some(Bandwidth { bytes_per_second: 2 * MIB as u64, queue_bytes: 4 * MIB as u64 });
    cluster.world.link(node, cluster.node(follower), LinkConfig { bandwidth, ..link });
    let sent = || cluster.world.sent(node, cluster.node(follower)).bytes as usize;
    let (before, length) = (sent(), MIB / 3);
    cluster.propose_bytes(leader, command(cluster.fresh(), length)).await;
    cluster.agree(&cluster.all(), RECOVERY).await;
    stage.claim(sent() - before < 2 * length, "a large entry is sent once", || {
        format!("{} bytes were sent for {length}", sent() - before)
    });

    for _ in stage.each("snapshots", 0..2) {
        let leader = outrun(&cluster, follower).await;
        let reads = count(cluster.world, cluster.node(leader), Fault::ReadError, SNAPSHOT);
        compact(&cluster, leader).await;
        cluster.restart(follower);
        cluster.agree(&cluster.all(), RECOVERY).await;
        stage.claim(reads.get() <= 2, "a snapshot is read once for all its chunks", || {
            format!("it was read {} times for 11 chunks", reads.get())
        });
    }

    // A leader that went on would leave its follower behind indefinitely. One that stops makes room for another.
    let leader = outrun(&cluster, follower).await;
    let unreadable = FaultRule::new(Fault::ReadError).when(|path| path.to_string_lossy().contains(SNAPSHOT));
    cluster.world.disk(cluster.node(leader), |disk| disk.fault(unreadable));
    compact(&cluster, leader).await;
    cluster.restart(follower);
    let others: Vec<usize> = cluster.all().into_iter().filter(|&at| at != leader).collect();
    cluster.agree(&others, RECOVERY).await;
}

/// Stops a follower, and commits an entry that it lacks. Returns the leader.
async fn outrun(cluster: &RaftCluster, follower: usize) -> usize {
    cluster.crash(follower);
    let others: Vec<usize> = cluster.all().into_iter().filter(|&at| at != follower).collect();
    cluster.commits(&others, RECOVERY).await;
    cluster.agree(&others, RECOVERY).await
}

async fn compact(cluster: &RaftCluster, at: usize) {
    _ = answer(&cluster.stage, cluster.servers[at].queue.snapshot_now()).await;
    sleep(DISK_WORK).await;
}
