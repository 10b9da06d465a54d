//! Two rare conditions at the same time: a lease and a restart, a lost vote and a crash, a call and the end of a leadership.

use std::time::Duration;

use futures::future::join4;
use stormglass_harness::{Stage, Story};
use stormglass_raft::protocol::{Change, ReadProof};
use stormglass_raft::server::SubmitError;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::{sleep, timeout};

use super::background::millis;
use super::checksum_machine::command;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/lease_and_restart",
            "A server that restarts keeps the promise on which the leader's lease rests",
            lease,
        )
        .sometimes("a read was served")
        .sometimes("leadership changed"),
        Story::new(
            "raft/lost_votes",
            "A lost request for a vote is sent again before the next election",
            votes,
        )
        .requires_fair_schedule()
        .sometimes("leadership changed"),
        Story::new(
            "raft/unserved_calls",
            "A leader that cannot serve a call says so, and serves the next",
            calls,
        )
        .requires_fair_schedule(),
    ]
}

/// One follower would vote for the other, if it did not remember that it has just heard from the leader.
async fn lease(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    let reads = cluster.reads(ReadProof::Lease, millis(3));
    for _ in 0..6 {
        let leader = cluster.agree(&cluster.all(), RECOVERY).await;
        let (candidate, voter) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.world.partition(&[cluster.node(leader)], &[cluster.node(candidate)]);
        sleep(millis(300 + cluster.stream().below(150))).await;
        cluster.crash(voter);
        cluster.restart(voter);
        cluster.isolate(leader);
        cluster.commits(&[candidate, voter], RECOVERY).await;
        cluster.reconnect(leader);
        cluster.world.heal();
    }
    drop(reads);
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}

/// The leader crashes, and the first request for a vote is lost.
async fn votes(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    cluster.world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    for kind in ["PreVote", "RequestVote"] {
        let leader = cluster.agree(&cluster.all(), RECOVERY).await;
        let others: Vec<usize> = cluster.all().into_iter().filter(|&at| at != leader).collect();
        let sent = || cluster.world.counters().kinds.get(kind).map_or(0, |tally| tally.messages);
        let before = sent();
        cluster.world.rule(Rule::new(Fate::Drop).kind(kind).first(1));
        cluster.crash(leader);
        stage
            .converges(RECOVERY, "a server campaigns", || sent() > before, || cluster.standing(&others))
            .await;
        // More than two heartbeat intervals, and less than an election timeout.
        sleep(millis(100)).await;
        let is_repeated = sent() > before + 2 || cluster.leader(&others).is_some();
        stage.claim(is_repeated, "a lost request for a vote is soon sent again", || {
            format!("{} requests are a {kind}; {}", sent() - before, cluster.standing(&others))
        });
        cluster.restart(leader);
    }
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}

async fn calls(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let (queue, away) = (&cluster.servers[leader].queue, (leader + 1) % 3);
    let value = || command(cluster.fresh(), 0);
    cluster.crash(away);
    let transferred = timeout(millis(1000), queue.transfer(Some(cluster.servers[away].id))).await;
    let is_given_up = matches!(transferred, Ok(Err(SubmitError::Unknown)));
    stage
        .claim(is_given_up, "a transfer to a server that is down is given up", || format!("{transferred:?}"));
    let done = timeout(millis(1000), queue.submit(value())).await;
    stage.claim(matches!(done, Ok(Ok(_))), "after a failed transfer a leader accepts commands", || {
        format!("{done:?}")
    });
    cluster.restart(away);

    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let queue = &cluster.servers[leader].queue;
    let others = cluster
        .servers
        .iter()
        .map(|server| server.id)
        .filter(|&id| id != cluster.servers[leader].id)
        .collect();
    cluster.isolate(leader);
    let limit = Duration::from_secs(2);
    let answered = join4(
        async { timeout(limit, queue.read(Vec::new(), ReadProof::Quorum)).await.is_ok() },
        async { timeout(limit, queue.submit(value())).await.is_ok() },
        async { timeout(limit, queue.change(Change::Replace(others))).await.is_ok() },
        async { timeout(limit, queue.transfer(None)).await.is_ok() },
    );
    let answered = answered.await;
    stage.claim(answered == (true, true, true, true), "a leader that steps down answers all callers", || {
        format!("answered: a read, a command, a change of members, a transfer: {answered:?}")
    });
    cluster.reconnect(leader);
    cluster.settle(&cluster.all(), RECOVERY).await;
}
