//! What a failed operation on its disk does to a follower whose leaders are scripted.

use std::path::Path;

use stormglass_harness::{Stage, Story};
use stormglass_raft::server::Error;
use stormglass_raft::storage::StorageError;
use stormglass_sim::fs::{Fault, FaultId, FaultRule};
use stormglass_sim::time::sleep;

use super::follower::{catch_up, restart};
use super::host::{DISK_WORK, answer};
use super::scripted_leader::ScriptedLeader;

/// The faults of a simulated disk, with the numbers of their errors: EIO and ENOSPC.
const FAULTS: [(Fault, i32); 4] =
    [(Fault::WriteError, 5), (Fault::SyncError, 5), (Fault::ReadError, 5), (Fault::NoSpace, 28)];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/each_disk_error",
            "Whichever operation on its disk fails, a server stops with that error and loses nothing",
            errors,
        )
        .requires_fair_schedule(),
    ]
}

/// The same work is repeated: its first write fails, then its second, and so on. Likewise its fsyncs and its reads, and
/// its disk is full at each write.
async fn errors(stage: Stage) {
    let mut leader = ScriptedLeader::start(&stage, |_| {}).await;
    for (fault, number) in FAULTS {
        for n in stage.each("faults", 1..=50) {
            let rule = leader.host.fault(FaultRule::new(fault).nth(n));
            let is_done = work(&mut leader).await.is_some();
            let failed = check_error(&leader, rule, number).await;
            stage.claim(is_done || failed.is_some(), "a follower replies", || leader.host.describe());
            if let Some(file) = failed.clone() {
                // The next process finds unfinished work, and the same file or directory fails.
                leader.host.world.crash(leader.host.node);
                let rule = leader.host.fault(FaultRule::new(fault).when(move |path| path == &*file).once());
                leader.host.restart().await;
                check_error(&leader, rule, number).await;
            }
            restart(&leader).await;
            catch_up(&mut leader).await;
            if failed.is_none() {
                break;
            }
        }
    }
    for _ in stage.each("directories", 0..6) {
        unsynced_name(&mut leader).await;
    }
}

/// The name of a new snapshot is in the page cache only, also for the next process. Then the power fails.
async fn unsynced_name(leader: &mut ScriptedLeader) {
    leader.commit_more();
    catch_up(leader).await;
    let host = &leader.host;
    let directory = host.directory();
    let rule = host.fault(FaultRule::new(Fault::SyncError).when(move |path| path == directory));
    _ = answer(&host.stage, host.queue.snapshot_now()).await;
    host.restart().await;
    host.world.disk(host.node, |disk| disk.remove_fault(rule));
    restart(leader).await;
}

/// Makes the follower do everything that it does with its disk. Returns `None` once it has stopped.
async fn work(leader: &mut ScriptedLeader) -> Option<()> {
    leader.commit_more();
    leader.write();
    leader.replicate().await?;
    answer(&leader.host.stage, leader.host.queue.snapshot_now()).await.ok()?;
    leader.change_leader();
    leader.commit_more();
    for chunk in leader.chunks(if leader.draw.below(4) == 3 { 2 } else { 1 }) {
        leader.install(chunk).await?;
    }
    leader.write();
    leader.replicate().await?;
    sleep(DISK_WORK).await;
    leader.host.queue.status()?;
    leader.host.restart().await.map(drop)
}

/// Removes a fault. If it has occurred, checks that the server has stopped with its error, and returns the path in it.
async fn check_error(
    ScriptedLeader { host, .. }: &ScriptedLeader,
    rule: FaultId,
    number: i32,
) -> Option<Box<Path>> {
    sleep(DISK_WORK).await;
    if host.world.disk(host.node, |disk| disk.remove_fault(rule)) {
        host.status().await;
        return None;
    }
    if let Some(Error::Storage(StorageError::Io { path, source, .. })) = &*host.error.borrow()
        && source.to_string().ends_with(&format!("(os error {number})"))
    {
        return Some(Path::new("/").join(path).into());
    }
    host.stage.fail("a server stops with the error of its disk", host.describe());
    None
}
