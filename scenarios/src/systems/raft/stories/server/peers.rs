//! What a server does when another one replaces its entries, belongs elsewhere, or sends what it cannot use.

use std::time::Duration;

use futures::future::join;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::rpc;
use stormglass_sim::time::{sleep, timeout};
use stormglass_systems::raft::message::{PreVote, RequestVote, Vote};
use stormglass_systems::raft::server::{self, Error, SubmitError};

use super::super::background::millis;
use super::host::{DISK_WORK, Host, answer};
use super::scripted_leader::{Envelope, ScriptedLeader};
use crate::{Stage, Story};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/replaced_command",
            "A caller whose entry the next leader replaces learns that its command had no effect",
            replaced,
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

/// Server 2 votes for server 1, receives none of its entries, and is then elected by server 3.
async fn replaced(stage: Stage) {
    let mut next = ScriptedLeader::of(Host::start(&stage, 1, &[1, 2, 3], |_| {}));
    drop(stage.world().spawn_on(next.node, async {
        let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
        let grant = |term| async move { Vote { term, granted: true } };
        server.on(move |_, request: Envelope<PreVote>| grant(request.message.term));
        server.on(move |_, request: Envelope<RequestVote>| grant(request.message.term));
        server.serve().await
    }));
    let queue = next.host.queue.clone();
    let leads = || queue.status().is_some_and(|status| status.leads);
    stage.converges(millis(2000), "a leader is elected", leads, || next.host.describe()).await;
    next.term = next.host.status().await.term + 1;
    // Its entries take the places of the no-op and of the command.
    next.write();
    next.commit_more();
    let take_over = async {
        sleep(DISK_WORK).await;
        next.replicate().await
    };
    let (result, _) = join(answer(&stage, queue.submit(vec![b'x'])), take_over).await;
    stage.claim(result == Err(SubmitError::Replaced), "a replaced command is reported as such", || {
        format!("{result:?}")
    });
    sleep(DISK_WORK).await;
    next.host.check_state(&next.state(next.commit));
}

async fn wrong(stage: Stage) {
    let mut leader = ScriptedLeader::start(&stage).await;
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
    for (cluster, to) in [(7, 1), (7, 3), (0, 3)] {
        let reply = leader.send_as(Envelope { cluster, from: 2, to, message: leader.entries() }).await;
        let after = leader.host.status().await;
        let is_ignored = reply.is_none() && after == before && leader.host.revision() == revision;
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
    let is_harmless = matches!(end, Ok(Ok(Err(Error::Port { .. })))) && host.revision() == revision;
    host.stage.claim(is_harmless, "a second start fails before it touches a file", || format!("{end:?}"));
}

/// The state machine cannot read the leader's snapshot. Later entries arrive with it, because the disk stalls.
async fn unreadable_snapshot(leader: &mut ScriptedLeader) {
    let state = leader.state(leader.commit);
    leader.host.tape.is_outdated.set(true);
    leader.host.fault(FaultRule::new(Fault::Stall(millis(10))).once());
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

/// A leader that has lost committed entries sends others in their place.
async fn forgetful_leader(leader: &mut ScriptedLeader) {
    leader.commit_more();
    leader.replicate().await;
    sleep(DISK_WORK).await;
    let (state, files) = (leader.state(leader.commit), leader.host.files());
    leader.commit -= 1;
    leader.log.pop();
    leader.change_leader();
    let (reply, host) = (leader.send(leader.entries()).await, &leader.host);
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
