//! What a server does when another one belongs elsewhere, sends what it cannot use, or sends more than it can take.

use std::time::Duration;

use futures::future::{join, join_all};
use stormglass_harness::{Stage, Story};
use stormglass_raft::message::{Configuration, PreVote};
use stormglass_raft::protocol::Refusal;
use stormglass_raft::server::{self, Error, SnapshotPolicy};
use stormglass_sim::time::{sleep, timeout};

use super::super::background::millis;
use super::host::{DISK_WORK, Host, answer};
use super::scripted_leader::{Envelope, ScriptedLeader};

/// IDs of clusters: the default, and two that differ only in their high bits.
const CLUSTERS: [u64; 3] = [0, 7, 7 + (1 << 40)];

/// The time that a slow state machine takes for a batch of entries.
const PAUSE: Duration = millis(100);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/slow_follower",
            "A follower with a slow disk and state machine keeps its limits, and confirms only what is on disk",
            slow,
        )
        .requires_fair_schedule(),
        Story::new(
            "raft/wrong_peers",
            "A server ignores messages that are meant for another, and stops before a wrong one does harm",
            wrong,
        )
        .requires_fair_schedule(),
    ]
}

/// The follower was added later, and so has no configuration at first.
async fn slow(stage: Stage) {
    let draw = stage.world().stream("plan");
    let (entries, bytes) = (8 + draw.below(8), 40 + draw.below(80));
    let mut leader = ScriptedLeader::start(&stage, |config| {
        (config.initial, config.queue, config.apply_pause) = (Configuration::default(), 4, PAUSE);
        config.snapshots = SnapshotPolicy { entries: Some(entries), bytes: Some(bytes) };
    })
    .await;
    backlog(&mut leader).await;
    let made = answer(&stage, leader.host.queue.snapshot_now()).await;
    stage.claim(made == Ok(0), "a server without a configuration makes no snapshot", || format!("{made:?}"));
    repeated_requests(&mut leader).await;

    // The limits count from the last snapshot, also if the leader has sent it.
    let (mut end, mut used) = (None, 0);
    for _ in stage.each("batches", 0..16) {
        let before = leader.commit;
        leader.commit_more();
        used += (before + 1..=leader.commit).map(|index| leader.command(index).len() as u64).sum::<u64>();
        if end.is_some_and(|_| draw.below(4) > 0) {
            leader.replicate().await;
            if end.is_some_and(|end| leader.commit - end >= entries) || used >= bytes {
                (end, used) = (Some(leader.commit), 0);
            }
        } else {
            leader.install(leader.chunks(1).remove(0)).await;
            (end, used) = (Some(leader.commit), 0);
        }
        sleep(PAUSE + DISK_WORK).await;
        let status = leader.host.status().await;
        stage.claim(Some(status.snapshot) == end, "snapshots are made as the policy says", || {
            format!("the limits are {entries} entries and {bytes} bytes, so {end:?} was expected: {status:?}")
        });
    }
}

/// More entries are committed than the queue has room for, and none is applied yet.
async fn backlog(leader: &mut ScriptedLeader) {
    while leader.commit <= leader.host.config.queue as u64 {
        leader.commit_more();
    }
    leader.replicate().await;
    let (host, status) = (&leader.host, leader.host.status().await);
    let is_true = (status.commit, status.applied) == (leader.commit, 0);
    host.stage.claim(is_true, "the status shows how far the state machine lags", || format!("{status:?}"));
    let result = answer(&host.stage, host.queue.submit(vec![1])).await;
    let names_leader = result == Err(Refusal::NotLeader(Some(2)).into());
    host.stage.claim(names_leader, "a follower that lags names the leader", || format!("{result:?}"));
    sleep(PAUSE + DISK_WORK).await;
    host.check_state(&leader.state(leader.commit));
}

/// While the disk stalls, the same request arrives more often than the queue has room for.
async fn repeated_requests(leader: &mut ScriptedLeader) {
    leader.host.stall(millis(20));
    leader.write();
    drop(leader.send(leader.entries()));
    sleep(millis(1)).await;
    leader.write();
    leader.commit = leader.last();
    let (host, room) = (&leader.host, leader.host.config.queue);
    let replies = (0..3 * room).map(|_| {
        let reply = leader.send(leader.entries());
        async move { reply.await.map(|_| host.check_durable()) }
    });
    let answered = join_all(replies).await.into_iter().flatten().count();
    host.stage.claim(
        answered == room,
        "requests wait while the queue has room, and further ones are dropped",
        || format!("{answered} were answered, with room for {room}"),
    );
    sleep(PAUSE + DISK_WORK).await;
}

async fn wrong(stage: Stage) {
    let cluster = CLUSTERS[stage.world().stream("plan").below(3) as usize];
    let mut leader = ScriptedLeader::start(&stage, |config| config.cluster = cluster).await;
    leader.commit_more();
    leader.replicate().await;
    sleep(DISK_WORK).await;
    if stage.step_enabled("misdirected") {
        misdirected(&mut leader).await;
    }
    if stage.step_enabled("second start") {
        started_twice(&leader.host).await;
    }
    if stage.step_enabled("snapshot") {
        unreadable_snapshot(&mut leader).await;
    }
    if stage.step_enabled("lost data") {
        forgetful_leader(&mut leader).await;
    }
}

/// Messages of another cluster, and for another server, arrive at this one's address.
async fn misdirected(leader: &mut ScriptedLeader) {
    let (before, revision) = (leader.host.status().await, leader.host.revision());
    leader.change_leader();
    let own = (leader.host.config.cluster, 1);
    let receivers = CLUSTERS.into_iter().flat_map(|cluster| [(cluster, 1), (cluster, 3)]);
    for (cluster, to) in receivers.filter(|receiver| *receiver != own) {
        let entries = leader.send_as(Envelope { cluster, from: 2, to, message: leader.entries() });
        let reply = join(entries, leader.send_as(Envelope { cluster, to, ..leader.ballot(2) })).await;
        let after = leader.host.status().await;
        let is_ignored = reply == (None, None) && after == before && leader.host.revision() == revision;
        leader.host.stage.claim(is_ignored, "a message for another server has no effect", || {
            format!("one for server {to} of cluster {cluster} was answered with {reply:?}: {after:?}")
        });
    }
}

/// An operator starts the server while it runs.
async fn started_twice(host: &Host) {
    let revision = host.revision();
    let second = host.world.spawn_on(host.node, server::run(host.config.clone()));
    let end = timeout(millis(1000), second).await;
    let names_port =
        matches!(&end, Ok(Ok(Err(Error::Port { address, .. }))) if *address == host.config.address);
    let is_harmless = names_port && host.revision() == revision;
    host.stage.claim(is_harmless, "a second start fails before it touches a file", || format!("{end:?}"));
}

/// The state machine cannot read the leader's snapshot. Later entries arrive with it, because the disk stalls.
async fn unreadable_snapshot(leader: &mut ScriptedLeader) {
    let state = leader.state(leader.commit);
    leader.host.tape.is_outdated.set(true);
    leader.host.stall(millis(10));
    leader.write();
    drop(leader.send(leader.entries()));
    sleep(Duration::from_micros(200)).await;
    leader.commit_more();
    let end = leader.commit;
    drop(leader.send(leader.chunks(1).remove(0)));
    sleep(Duration::from_micros(200)).await;
    leader.commit_more();
    drop(leader.send(leader.entries()));
    sleep(2 * DISK_WORK).await;

    let host = &leader.host;
    let check_stopped = || {
        let is_stopped = matches!(*host.error.borrow(), Some(Error::Snapshot { index, .. }) if index == end);
        host.stage.claim(is_stopped, "a server stops if it cannot read a snapshot", || host.describe());
    };
    check_stopped();
    host.check_state(&state);
    host.restart().await;
    check_stopped();
    host.tape.is_outdated.set(false);
    host.restart().await;
    leader.replicate().await;
    sleep(DISK_WORK).await;
    leader.host.check_state(&leader.state(leader.commit));
}

/// A leader that has lost committed entries sends others in their place. A harmless request shares its group.
async fn forgetful_leader(leader: &mut ScriptedLeader) {
    leader.commit_more();
    leader.replicate().await;
    sleep(DISK_WORK).await;
    let (state, files) = (leader.state(leader.commit), leader.host.files());
    leader.commit -= 1;
    leader.log.pop();
    leader.change_leader();
    let harmless = PreVote { term: 1, last_index: 0, last_term: 0 };
    let (host, replies) = (&leader.host, join(leader.send(leader.entries()), leader.send(harmless)));
    host.world.pause(host.node);
    sleep(millis(2)).await;
    host.world.resume(host.node);
    let (reply, _) = replies.await;
    sleep(DISK_WORK).await;
    let is_stopped = matches!(*host.error.borrow(), Some(Error::Broken(_)));
    let is_unharmed = reply.is_none() && host.files() == files;
    host.stage.claim(
        is_stopped && is_unharmed,
        "a server stops instead of removing a committed entry",
        || format!("it replied {reply:?}; {}", host.describe()),
    );
    host.check_state(&state);
}
