//! The files of a follower whose leaders are scripted: what they keep, what is deleted, and what a failed operation does.

use std::path::Path;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use stormglass_sim::fs::{Fault, FaultId, FaultRule};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_systems::frames::HEADER;
use stormglass_systems::raft::server::Error;
use stormglass_systems::raft::storage::StorageError;

use super::super::background::millis;
use super::host::{DIRECTORY, DISK_WORK, SEGMENT, SNAPSHOT, answer, count, log_bytes, named};
use super::scripted_leader::{ScriptedLeader, indexes_in};
use crate::{Stage, Story};

/// The number of the error with which a simulated disk fails.
const EIO: i32 = 5;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/follower_files",
            "A follower's files keep what it has confirmed, and nothing that a snapshot replaces",
            files,
        )
        .requires_fair_schedule(),
        Story::new(
            "raft/each_disk_error",
            "Whichever operation on its disk fails, a server stops with that error and loses nothing",
            errors,
        )
        .requires_fair_schedule(),
    ]
}

/// Entries, changes of leader, snapshots and restarts in any order.
async fn files(stage: Stage) {
    let mut leader = ScriptedLeader::start(&stage).await;
    let log_syncs = count(stage.world(), leader.host.node, Fault::SyncError, SEGMENT);
    for _ in stage.each("steps", 0..40) {
        match leader.draw.below(10) {
            0 | 1 => leader.write(),
            2 => leader.change_leader(),
            3 => overwritten_segment(&mut leader).await,
            4 => {
                uncommitted_writes(&mut leader).await;
                own_snapshot(&leader).await;
            }
            5 => own_snapshot(&leader).await,
            6 => leaders_snapshot(&mut leader, || log_syncs.get()).await,
            7 => burst(&mut leader).await,
            _ => restart(&leader).await,
        }
        if leader.draw.below(2) == 0 {
            leader.commit_some();
        }
        catch_up(&mut leader).await;
    }
    restart(&leader).await;
    catch_up(&mut leader).await;
}

/// Sends the follower what it lacks, and checks its state and its status.
async fn catch_up(leader: &mut ScriptedLeader) {
    leader.replicate().await;
    sleep(DISK_WORK).await;
    let status = leader.host.status().await;
    let is_current = (status.term, status.commit, status.applied, status.last_index)
        == (leader.term, leader.commit, leader.commit, leader.last())
        && (status.leader, status.leads, status.first_index) == (Some(2), false, status.snapshot + 1);
    leader.host.stage.claim(is_current, "a follower's status agrees with its leader's log", || {
        format!(
            "{} of {} entries are committed in term {}: {status:?}",
            leader.commit,
            leader.last(),
            leader.term
        )
    });
    leader.host.check_state(&leader.state(leader.commit));
    check_log_bytes(leader).await;
}

async fn check_log_bytes(ScriptedLeader { host, .. }: &ScriptedLeader) {
    let (reported, found) = (host.status().await.log_bytes, log_bytes(&host.files()));
    host.stage.claim(reported == found, "the status has the length of the log on disk", || {
        format!("it has {reported} bytes, and the segments have {found}")
    });
}

/// Fills segments that the next snapshot does not replace.
async fn uncommitted_writes(leader: &mut ScriptedLeader) {
    for _ in 0..3 {
        leader.write();
        catch_up(leader).await;
    }
}

/// After the restart, the log may begin with the removal of entries whose segment is deleted.
async fn overwritten_segment(leader: &mut ScriptedLeader) {
    leader.write();
    catch_up(leader).await;
    let replaced = leader.last();
    leader.change_leader();
    while leader.commit < replaced {
        leader.commit_more();
    }
    catch_up(leader).await;
    own_snapshot(leader).await;
    restart(leader).await;
}

/// Asks the follower for a snapshot.
async fn own_snapshot(leader: &ScriptedLeader) {
    let host = &leader.host;
    let (before, revision) = (host.status().await, host.revision());
    let made = answer(&host.stage, host.queue.snapshot_now()).await;
    sleep(DISK_WORK).await;
    let after = host.status().await;
    let is_whole = made == Ok(before.applied) && after.snapshot == before.applied;
    host.stage.claim(is_whole, "a requested snapshot replaces all applied entries", || {
        format!("the answer is {made:?}: {after:?}")
    });
    if before.snapshot < before.applied {
        check_compacted(leader).await;
    } else {
        host.stage
            .claim(host.revision() == revision, "a snapshot is not written twice", || format!("{after:?}"));
    }
}

/// Sends a snapshot that ends behind the follower's log, within it, or at an entry that conflicts with it.
async fn leaders_snapshot(leader: &mut ScriptedLeader, log_syncs: impl Fn() -> u64) {
    let before = leader.commit;
    if leader.draw.below(2) == 0 {
        leader.change_leader();
    }
    leader.commit_some();
    if leader.commit == before {
        leader.commit_more();
    }
    let chunks = leader.chunks(1 + leader.draw.below(4) as usize);
    let last = chunks.len() - 1;
    for (number, chunk) in chunks.into_iter().enumerate() {
        let syncs = log_syncs();
        leader.install(chunk).await;
        // The first chunk may bring a term, and the last ends the log.
        let is_cheap = number == 0 || number == last || log_syncs() == syncs;
        leader.host.stage.claim(is_cheap, "a chunk of a snapshot costs no fsync of the log", || {
            format!("chunk {number} cost {}", log_syncs() - syncs)
        });
    }
    sleep(DISK_WORK).await;
    leader.host.check_state(&leader.state(leader.commit));
    check_compacted(leader).await;
    own_snapshot(leader).await;
}

/// Checks the files after a new snapshot. Segments are deleted whole, the oldest first, and never the one being written.
async fn check_compacted(leader: &ScriptedLeader) {
    let host = &leader.host;
    let (end, files) = (host.status().await.snapshot, host.files());
    let is_needed = match &named(&files, SEGMENT)[..] {
        [oldest, _, ..] => indexes_in(&files[oldest]).iter().any(|&index| index > end),
        _ => true,
    };
    let is_tidy = is_needed && named(&files, SNAPSHOT).len() == 1;
    host.stage.claim(is_tidy, "the files that a snapshot replaces are deleted", || {
        format!("after a snapshot up to {end} there are {:?}", files.keys())
    });
}

/// The disk stalls while entries and snapshots arrive, so that they share a write, and overtake the follower's own snapshot.
async fn burst(leader: &mut ScriptedLeader) {
    leader.host.fault(FaultRule::new(Fault::Stall(millis(20))).once());
    if leader.draw.below(2) == 0 {
        let queue = leader.host.queue.clone();
        drop(spawn(async move { queue.snapshot_now().await }));
    }
    let mut replies = Vec::new();
    for _ in 0..5 {
        leader.commit_more();
        if leader.draw.below(2) == 0 {
            replies.push(leader.send(leader.entries()).map(|reply| reply.is_some()).boxed_local());
        } else {
            let snapshot = leader.chunks(1).remove(0);
            replies.push(leader.send(snapshot).map(|reply| reply.is_some()).boxed_local());
        }
        sleep(Duration::from_micros(200)).await;
    }
    let replied = join_all(replies).await;
    leader.host.stage.claim(
        !replied.contains(&false),
        "requests that wait for the disk are answered",
        || format!("{replied:?}; {}", leader.host.describe()),
    );
}

/// Restarts the follower, often after a power loss, and checks what it has recovered.
async fn restart(leader: &ScriptedLeader) {
    let (host, stage) = (&leader.host, &leader.host.stage);
    if leader.draw.below(4) > 0 && stage.fault_enabled("power loss") {
        host.world.power_off(host.node);
    }
    let before = log_bytes(&host.files());
    host.restart().await;
    let (status, files) = (host.status().await, host.files());
    let term = leader.confirmed_term.max(leader.term_at(status.snapshot));
    let has_all = status.term >= term && status.last_index >= leader.confirmed;
    stage.claim(has_all, "a server restarts with the entries and the term that it had", || {
        format!("it had confirmed {} entries, and knew of term {term}: {status:?}", leader.confirmed)
    });
    host.check_state(&leader.state(status.snapshot));
    check_log_bytes(leader).await;
    // The record that begins the log has larger numbers than before.
    let is_tidy = named(&files, SNAPSHOT).len() <= 1 && status.log_bytes <= before + HEADER as u64;
    stage.claim(is_tidy, "a restart leaves one snapshot, and a log no longer than before", || {
        format!("the log had {before} bytes and has {}, in {:?}", status.log_bytes, files.keys())
    });
}

/// The same work is repeated: its first write fails, then its second, and so on. Likewise its fsyncs and its reads.
async fn errors(stage: Stage) {
    let mut leader = ScriptedLeader::start(&stage).await;
    for fault in [Fault::WriteError, Fault::SyncError, Fault::ReadError] {
        for n in stage.each("faults", 1..=50) {
            let rule = leader.host.fault(FaultRule::new(fault).nth(n));
            let is_done = work(&mut leader).await.is_some();
            let failed = check_error(&leader, rule).await;
            stage.claim(is_done || failed.is_some(), "a follower replies", || leader.host.describe());
            if let Some(file) = failed.clone() {
                // The next process finds unfinished work, and the same file or directory fails.
                leader.host.world.crash(leader.host.node);
                let rule = leader.host.fault(FaultRule::new(fault).when(move |path| path == &*file).once());
                leader.host.restart().await;
                check_error(&leader, rule).await;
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
    let rule = host.fault(FaultRule::new(Fault::SyncError).when(|path| path == Path::new(DIRECTORY)));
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
async fn check_error(ScriptedLeader { host, .. }: &ScriptedLeader, rule: FaultId) -> Option<Box<Path>> {
    sleep(DISK_WORK).await;
    if host.world.disk(host.node, |disk| disk.remove_fault(rule)) {
        host.status().await;
        return None;
    }
    if let Some(Error::Storage(StorageError::Io { path, source, .. })) = &*host.error.borrow()
        && source.raw_os_error() == Some(EIO)
    {
        return Some(Path::new("/").join(path).into());
    }
    host.stage.fail("a server stops with the error of its disk", host.describe());
    None
}
