//! Part 3B of the course's tests: agreement.

use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_harness::Story;
use stormglass_harness::weather::Profile;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::{Accepted, Suite};

/// Name, claim, function and number of servers.
type Test = (&'static str, &'static str, fn(Cluster) -> LocalBoxFuture<'static, ()>, usize);

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
    let story = |name, claim, run: fn(Cluster) -> _, servers| {
        suite.story(name, claim, move |stage, raft| {
            run(raft.cluster(&stage, servers, Profile::LabReliable, None))
        })
    };
    let boxed: [Test; 10] = [
        (
            "basic_agree",
            "Three commands are applied at indexes 1, 2 and 3",
            |cluster| Box::pin(basic(cluster)),
            3,
        ),
        (
            "rpc_bytes",
            "A command is sent about once to each server",
            |cluster| Box::pin(rpc_bytes(cluster)),
            3,
        ),
        (
            "follower_failure",
            "A leader without followers applies nothing",
            |cluster| Box::pin(follower_failure(cluster)),
            3,
        ),
        (
            "leader_failure",
            "Commands accepted by isolated leaders are neither applied nor acknowledged",
            |cluster| Box::pin(leader_failure(cluster)),
            3,
        ),
        (
            "fail_agree",
            "A disconnected follower catches up after it returns",
            |cluster| Box::pin(fail_agree(cluster)),
            3,
        ),
        (
            "fail_no_agree",
            "With three of five servers disconnected nothing is applied until they return",
            |cluster| Box::pin(fail_no_agree(cluster)),
            5,
        ),
        (
            "concurrent_starts",
            "Commands proposed at the same time are all applied",
            |cluster| Box::pin(concurrent(cluster)),
            3,
        ),
        (
            "rejoin",
            "Uncommitted entries of an isolated leader are overwritten after it returns",
            |cluster| Box::pin(rejoin(cluster)),
            3,
        ),
        (
            "backup",
            "Logs that differ in fifty entries become equal within 3 s",
            |cluster| Box::pin(backup(cluster)),
            5,
        ),
        (
            "count",
            "An election, ten agreements and an idle second take few requests",
            |cluster| Box::pin(count(cluster)),
            3,
        ),
    ];
    boxed.into_iter().map(|(name, claim, run, servers)| story(name, claim, run, servers)).collect()
}

/// `TestBasicAgree3B`.
async fn basic(cluster: Cluster) {
    for index in 1..=3 {
        let early = cluster.applied(index);
        cluster
            .stage
            .claim(early == 0, "nothing is applied before it is proposed", || format!("index {index}"));
        let at = cluster.one(3, false).await;
        cluster
            .stage
            .claim(at == index, "commands have consecutive indexes", || format!("{at} in place of {index}"));
    }
    cluster.all_agree().await;
}

/// `TestRPCBytes3B`: 200,000 bytes for ten commands of 5,000.
async fn rpc_bytes(cluster: Cluster) {
    cluster.one(3, false).await;
    let before = cluster.world.counters().total().bytes;
    for index in 2..12 {
        let at = cluster.one_of(4992, 3, false).await;
        cluster
            .stage
            .claim(at == index, "commands have consecutive indexes", || format!("{at} in place of {index}"));
    }
    let sent = cluster.world.counters().total().bytes - before;
    cluster.stage.claim(sent <= 200_000, "each command is sent once to each server", || {
        format!("{sent} bytes for 50,000 to two followers")
    });
}

/// `TestFollowerFailure3B`.
async fn follower_failure(cluster: Cluster) {
    cluster.one(3, false).await;
    let leader = cluster.one_leader().await;
    cluster.isolate((leader + 1) % 3);
    cluster.one(2, false).await;
    sleep(Duration::from_secs(1)).await;
    cluster.one(2, false).await;
    let leader = cluster.one_leader().await;
    cluster.isolate((leader + 2) % 3);
    cluster.isolate((leader + 1) % 3);
    let taken = cluster.propose(leader, cluster.fresh()).await.map(|accepted| accepted.index);
    cluster
        .stage
        .claim(taken == Some(4), "a leader accepts a command", || format!("{taken:?} in place of 4"));
    cluster.never_applied(4).await;
}

/// `TestLeaderFailure3B`; clients wait for their answers here, too, and none may come.
async fn leader_failure(cluster: Cluster) {
    cluster.one(3, false).await;
    let first = cluster.one_leader().await;
    cluster.isolate(first);
    cluster.one(2, true).await;
    sleep(Duration::from_secs(1)).await;
    let last = cluster.one(2, true).await;
    let second = cluster.one_leader().await;
    cluster.isolate(second);
    for at in cluster.all() {
        let done = cluster.acknowledges(at).await;
        cluster
            .stage
            .claim(!done, "an entry on a single server is not acknowledged", || format!("s{} did", at + 1));
    }
    cluster.never_applied(last + 1).await;
}

/// `TestFailAgree3B`.
async fn fail_agree(cluster: Cluster) {
    cluster.one(3, false).await;
    let follower = (cluster.one_leader().await + 1) % 3;
    cluster.isolate(follower);
    for _ in 0..2 {
        cluster.one(2, false).await;
        cluster.one(2, false).await;
        sleep(Duration::from_secs(1)).await;
    }
    cluster.reconnect(follower);
    cluster.one(3, true).await;
    sleep(Duration::from_secs(1)).await;
    cluster.one(3, true).await;
    cluster.all_agree().await;
}

/// `TestFailNoAgree3B`.
async fn fail_no_agree(cluster: Cluster) {
    cluster.one(5, false).await;
    let leader = cluster.one_leader().await;
    let others = [1, 2, 3].map(|more| (leader + more) % 5);
    others.iter().for_each(|&at| cluster.isolate(at));
    let taken = cluster.propose(leader, cluster.fresh()).await.map(|accepted| accepted.index);
    cluster
        .stage
        .claim(taken == Some(2), "a leader accepts a command", || format!("{taken:?} in place of 2"));
    cluster.never_applied(2).await;
    others.iter().for_each(|&at| cluster.reconnect(at));
    let leader = cluster.stable_leader().await;
    let taken = cluster.propose(leader, cluster.fresh()).await.map(|accepted| accepted.index);
    cluster.stage.claim(matches!(taken, Some(2 | 3)), "a new leader continues the log", || {
        format!("{taken:?} in place of 2 or 3")
    });
    cluster.one(5, true).await;
    cluster.all_agree().await;
}

impl Cluster {
    /// Waits until a leader has been in office for a second.
    async fn stable_leader(&self) -> usize {
        self.one_leader().await;
        sleep(Duration::from_secs(1)).await;
        self.one_leader().await
    }
}

/// `TestConcurrentStarts3B`: five attempts, because the term may change meanwhile.
async fn concurrent(cluster: Cluster) {
    for _ in 0..5 {
        let leader = cluster.one_leader().await;
        let Some(Accepted { term, .. }) = cluster.propose(leader, cluster.fresh()).await else { continue };
        let values: Vec<u64> = (0..5).map(|_| cluster.fresh()).collect();
        let taken = join_all(values.iter().map(|&value| cluster.propose(leader, value))).await;
        if !taken.iter().all(|taken| taken.is_some_and(|accepted| accepted.term == term)) {
            continue;
        }
        for (Accepted { index, .. }, &value) in taken.into_iter().flatten().zip(&values) {
            let reached = cluster.reaches(index, value, 3).await;
            cluster.stage.claim(reached, "an accepted command is applied", || {
                format!("entry {index} by {} of 3", cluster.applied(index))
            });
        }
        let applied: Vec<u64> = cluster.applied_log.borrow().values().collect();
        cluster.stage.claim(
            values.iter().all(|value| applied.contains(value)),
            "all five commands are applied",
            || format!("{values:?} among {applied:?}"),
        );
        return;
    }
    cluster.stalled("a leader remains in office for a moment").await;
}

/// `TestRejoin3B`.
async fn rejoin(cluster: Cluster) {
    cluster.one(3, true).await;
    let first = cluster.one_leader().await;
    cluster.isolate(first);
    for _ in 0..3 {
        cluster.propose(first, cluster.fresh()).await;
    }
    cluster.one(2, true).await;
    let second = cluster.one_leader().await;
    cluster.isolate(second);
    cluster.reconnect(first);
    cluster.one(2, true).await;
    cluster.reconnect(second);
    cluster.one(3, true).await;
    cluster.all_agree().await;
}

/// `TestBackup3B`.
async fn backup(cluster: Cluster) {
    cluster.one(5, true).await;
    let first = cluster.one_leader().await;
    let at = |more| (first + more) % 5;
    let propose_fifty = async |leader: usize| {
        for value in (0..50).map(|_| cluster.fresh()) {
            cluster.propose(leader, value).await;
        }
        sleep(Duration::from_millis(500)).await;
    };
    [2, 3, 4].map(at).into_iter().for_each(|at| cluster.isolate(at));
    propose_fifty(first).await;
    [0, 1].map(at).into_iter().for_each(|at| cluster.isolate(at));
    [2, 3, 4].map(at).into_iter().for_each(|at| cluster.reconnect(at));
    for _ in 0..50 {
        cluster.one(3, true).await;
    }
    let second = cluster.one_leader().await;
    let other = if second == at(2) { at(3) } else { at(2) };
    cluster.isolate(other);
    propose_fifty(second).await;
    cluster.all().into_iter().for_each(|at| cluster.isolate(at));
    [at(0), at(1), other].into_iter().for_each(|at| cluster.reconnect(at));
    for _ in 0..50 {
        cluster.one(3, true).await;
    }
    cluster.all().into_iter().for_each(|at| cluster.reconnect(at));
    let start = cluster.world.now();
    cluster.one(5, true).await;
    let took = cluster.world.now() - start;
    cluster.stage.claim(took < Duration::from_secs(3), "a follower is brought up to date within 3 s", || {
        format!("it took {took:?} to overwrite fifty entries")
    });
    cluster.all_agree().await;
}

/// `TestCount3B`: 30 requests until there is a leader, 42 for eleven commands, 60 in an idle second.
async fn count(cluster: Cluster) {
    let limited = |requests: u64, most: u64, what: &str| {
        cluster.stage.claim((1..=most).contains(&requests), "few requests are sent", || {
            format!("{requests} for {what}; at most {most}")
        });
    };
    cluster.one_leader().await;
    limited(cluster.requests(), 30, "an election");
    for _ in 0..5 {
        let leader = cluster.agree().await;
        let before = cluster.requests();
        let Some(Accepted { index: first, term }) = cluster.propose(leader, cluster.fresh()).await else {
            continue;
        };
        let mut taken = Vec::new();
        for value in (0..10).map(|_| cluster.fresh()) {
            taken.extend(cluster.propose(leader, value).await.map(|accepted| (accepted, value)));
        }
        let places = taken.iter().zip(first + 1..);
        if taken.len() < 10
            || !places.clone().all(|((accepted, _), index)| *accepted == Accepted { index, term })
        {
            continue;
        }
        for (Accepted { index, .. }, value) in &taken {
            let reached = cluster.reaches(*index, *value, 3).await;
            cluster
                .stage
                .claim(reached, "an accepted command is applied", || format!("entry {index} is not"));
        }
        limited(cluster.requests() - before, 42, "eleven commands");
        let before = cluster.requests();
        sleep(Duration::from_secs(1)).await;
        limited(cluster.requests() - before, 60, "an idle second");
        return;
    }
    cluster.stalled("a leader remains in office for a moment").await;
}
