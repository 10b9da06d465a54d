//! The files of a follower whose leaders are scripted: what they keep, and what is deleted.

use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use stormglass_base::storage::frames::HEADER;
use stormglass_harness::{Stage, Story};
use stormglass_raft::message::RequestVote;
use stormglass_sim::fs::{Calm, Disk, Fault, OpenOptions};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::host::{DISK_WORK, Host, Place, SEGMENT, SNAPSHOT, answer, count, log_bytes, named};
use super::scripted_leader::{Envelope, ScriptedLeader, indexes_in};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/follower_files",
            "A follower's files keep what it has confirmed, and nothing that a snapshot replaces",
            files,
        )
        .requires_fair_schedule(),
    ]
}

/// Entries, changes of leader, votes, snapshots and restarts in any order.
async fn files(stage: Stage) {
    let mut leader = ScriptedLeader::start(&stage, |_| {}).await;
    let syncs = count(stage.world(), leader.host.node, Fault::SyncError, "");
    for step in stage.each("steps", 0..40) {
        // The first vote is given with an empty log.
        match if step == 0 { 8 } else { leader.draw.below(13) } {
            0 | 1 => leader.write(),
            2 => leader.change_leader(),
            3 => overwritten_segment(&mut leader).await,
            4 => {
                uncommitted_writes(&mut leader).await;
                own_snapshot(&leader).await;
            }
            5 => own_snapshot(&leader).await,
            6 => leaders_snapshot(&mut leader, || syncs.get()).await,
            7 => burst(&mut leader).await,
            8 => vote(&mut leader).await,
            9 => torn_write(&mut leader).await,
            10 => rival_entries(&mut leader).await,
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
pub(super) async fn catch_up(leader: &mut ScriptedLeader) {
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
    let is_wrong = |&(index, term, length): &Place| {
        (term, length) != (leader.term_at(index), leader.state(index - 1).len())
    };
    let wrong = leader.host.tape.places.take().into_iter().find(is_wrong);
    let claim = "a command is applied with the term of its entry, to the state after the entry before";
    leader
        .host
        .stage
        .claim(wrong.is_none(), claim, || format!("index, term and length of the state: {wrong:?}"));
    check_segments(leader).await;
}

async fn check_segments(ScriptedLeader { host, .. }: &ScriptedLeader) {
    let (files, size) = (host.files(), host.config.storage.segment);
    let short =
        named(&files, SEGMENT).into_iter().rev().skip(1).find(|name| (files[name].len() as u64) < size);
    host.stage.claim(short.is_none(), "a segment is filled before the next begins", || format!("{short:?}"));
    let (reported, found) = (host.status().await.log_bytes, log_bytes(&files));
    host.stage.claim(reported == found, "the status has the length of the log on disk", || {
        format!("it has {reported} bytes, and the segments have {found}")
    });
}

/// The follower votes in the next term, in some cases after a candidate without entries has told it of that term.
async fn vote(leader: &mut ScriptedLeader) {
    leader.change_leader();
    if leader.confirmed > 0 && leader.draw.below(2) == 0 {
        let rival = leader.ballot(3);
        let message = RequestVote { last_index: 0, last_term: 0, ..rival.message };
        leader.send_as(Envelope { message, ..rival }).await;
    }
    let candidate = [2, 0, u64::MAX][leader.draw.below(3) as usize];
    let vote = leader.send_as(leader.ballot(candidate)).await.filter(|vote| vote.granted);
    leader.host.stage.claim(vote.is_some(), "a follower votes in a new term", || leader.host.describe());
    leader.host.check_durable();
    leader.voted = Some(leader.term);
    if leader.draw.below(3) == 0 {
        restart(leader).await;
    }
}

/// The process ends at any byte of a write with a new term and its entries, so that no reply counts. A
/// disk stores the parts of a write in any order, so later bytes may be there although earlier ones are not.
async fn torn_write(leader: &mut ScriptedLeader) {
    leader.term += 1;
    leader.write();
    let (host, before) = (&leader.host, leader.host.files());
    leader.send(leader.entries()).await;
    host.world.crash(host.node);
    let after = host.files();
    let Some(name) = named(&after, SEGMENT).pop() else { return };
    let (from, to) = (before.get(&name).map_or(0, Vec::len) as u64, after[&name].len() as u64);
    let length = to - leader.draw.below(to - from + 1);
    let hole = (leader.draw.below(2) == 0).then(|| vec![0; leader.draw.below(to - length + 1) as usize]);
    let cut = |disk: &mut Disk| {
        let file = disk.open(host.directory().join(name), OpenOptions::new().write(true), &mut Calm)?;
        match &hole {
            Some(zeros) => disk.write_all_at(file, zeros, length, &mut Calm),
            None => disk.set_len(file, length, &mut Calm),
        }
        .map(|()| disk.close(file))
    };
    host.world.disk(host.node, cut).expect("the disk has no errors");
    host.restart().await;
    let status = host.status().await;
    let is_ordered =
        status.last_index >= leader.confirmed && status.term >= leader.term_at(status.last_index);
    let claim = "a torn write leaves all earlier entries, and none without its term";
    host.stage.claim(is_ordered, claim, || format!("it was torn at byte {length} of {to}: {status:?}"));
}

/// Fills segments that the next snapshot does not replace, and checks what each write costs.
async fn uncommitted_writes(leader: &mut ScriptedLeader) {
    let directory_syncs = count(leader.host.world, leader.host.node, Fault::SyncError, "raft");
    let newest = |host: &Host| host.files().into_iter().rfind(|(name, _)| name.starts_with(SEGMENT));
    for _ in 0..3 {
        let (last, before) = (leader.last(), newest(&leader.host).unwrap_or_default());
        leader.write();
        catch_up(leader).await;
        let (after, syncs) = (newest(&leader.host).unwrap_or_default(), directory_syncs.take());
        // An entry has its index, its term, its kind and its length beside the command.
        let entries: usize = (last + 1..=leader.last()).map(|index| leader.command(index).len() + 8).sum();
        let is_right = if before.1.len() as u64 >= leader.host.config.storage.segment {
            after.0 != before.0
        } else {
            syncs == 0 && after.1.len() <= before.1.len() + HEADER + entries
        };
        let claim = "a write begins a segment if the last is full, and otherwise only adds its entries";
        leader.host.stage.claim(is_right, claim, || {
            let [before, after] = [before, after].map(|(name, content)| (name, content.len()));
            format!("{before:?} became {after:?}, with {syncs} fsyncs of the directory")
        });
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
    host.check_durable();
    let newest = named(&host.files(), SNAPSHOT).pop().and_then(|name| name[SNAPSHOT.len()..].parse().ok());
    sleep(DISK_WORK).await;
    let after = host.status().await;
    let is_whole =
        made == Ok(before.applied) && made == Ok(newest.unwrap_or(0)) && after.snapshot == before.applied;
    host.stage.claim(is_whole, "a requested snapshot replaces all applied entries", || {
        format!("the answer was {made:?}, and the newest file then ended at {newest:?}: {after:?}")
    });
    if before.snapshot < before.applied {
        check_compacted(leader).await;
    } else {
        host.stage
            .claim(host.revision() == revision, "a snapshot is not written twice", || format!("{after:?}"));
    }
}

/// Sends a snapshot that ends behind the follower's log, within it, or at an entry that conflicts with it.
async fn leaders_snapshot(leader: &mut ScriptedLeader, all_syncs: impl Fn() -> u64) {
    if leader.draw.below(4) == 3 {
        // A transfer in many chunks is given up before the last, and leaves a file that is longer than the next.
        leader.commit_more();
        let mut chunks = leader.chunks(12);
        chunks.pop();
        for chunk in chunks {
            leader.install(chunk).await;
        }
    }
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
        let syncs = all_syncs();
        leader.install(chunk).await;
        // The first chunk may bring a term, and the last ends the log.
        let is_cheap = number == 0 || number == last || all_syncs() == syncs;
        leader.host.stage.claim(is_cheap, "a chunk of a snapshot costs no fsync", || {
            format!("chunk {number} cost {}", all_syncs() - syncs)
        });
    }
    leader.host.check_durable();
    sleep(DISK_WORK).await;
    leader.host.check_state(&leader.state(leader.commit));
    check_compacted(leader).await;
    own_snapshot(leader).await;
    if leader.draw.below(3) == 2 {
        restart(leader).await;
        own_snapshot(leader).await;
    }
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

/// The disk stalls while entries, terms and snapshots arrive, so that they share a write, and overtake the follower's
/// own snapshot.
async fn burst(leader: &mut ScriptedLeader) {
    leader.host.stall(millis(20));
    if leader.draw.below(2) == 0 {
        let queue = leader.host.queue.clone();
        drop(spawn(async move { queue.snapshot_now().await }));
    }
    let mut replies = Vec::new();
    for _ in 0..5 {
        if leader.draw.below(3) == 2 {
            leader.change_leader();
        }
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

/// The disk stalls while leaders replace each other's entries, so that these share a write, which a restart replays.
async fn rival_entries(leader: &mut ScriptedLeader) {
    leader.host.stall(millis(20));
    let mut replies = Vec::new();
    for _ in 0..4 {
        leader.change_leader();
        replies.push(leader.send(leader.entries()));
        sleep(Duration::from_micros(200)).await;
    }
    join_all(replies).await;
    catch_up(leader).await;
    restart(leader).await;
}

/// Restarts the follower, often after a power loss, and checks what it has recovered.
pub(super) async fn restart(leader: &ScriptedLeader) {
    let (host, stage) = (&leader.host, &leader.host.stage);
    if leader.draw.below(4) > 0 && stage.fault_enabled("power loss") {
        host.world.power_off(host.node);
    }
    let before = log_bytes(&host.files());
    host.restart().await;
    let (status, files) = (host.status().await, host.files());
    let term = leader.confirmed_term.max(leader.term_at(status.snapshot));
    let has_all = status.term >= term
        && status.last_index >= leader.confirmed
        && status.configuration == host.config.initial;
    stage.claim(has_all, "a server restarts with the entries, the term and the members that it had", || {
        format!("it had confirmed {} entries, and knew of term {term}: {status:?}", leader.confirmed)
    });
    host.check_state(&leader.state(status.snapshot));
    check_segments(leader).await;
    host.check_durable();
    if leader.voted == Some(leader.term) {
        let vote = leader.send_as(leader.ballot(3)).await;
        let is_refused = vote.as_ref().is_some_and(|vote| !vote.granted);
        stage.claim(is_refused, "a server restarts with its vote", || format!("a rival got {vote:?}"));
    }
    // The record that begins the log has larger numbers than before.
    let is_tidy = named(&files, SNAPSHOT).len() <= 1 && status.log_bytes <= before + HEADER as u64;
    stage.claim(is_tidy, "a restart leaves one snapshot, and a log no longer than before", || {
        format!("the log had {before} bytes and has {}, in {:?}", status.log_bytes, files.keys())
    });
}
