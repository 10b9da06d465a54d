//! What an operator does to a healthy cluster: starts it with one server, makes mistakes, replaces and removes servers, and
//! moves the leadership.

use std::fmt::Debug;
use std::time::Duration;

use futures::future::{join, join_all};
use stormglass_harness::{Stage, Story};
use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::protocol::{Change, ReadProof, Refusal};
use stormglass_raft::server::SubmitError;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{sleep, timeout};

use super::background::millis;
use super::checksum_machine::command;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

/// The longest election timeout.
const ELECTION: Duration = millis(300);

/// More than two round trips with writes, and less than the shortest election timeout.
const PROMPT: Duration = millis(100);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("raft/single_voter", "A cluster of one server serves all calls, and can grow", single)
            .requires_fair_schedule(),
        Story::new(
            "raft/operator",
            "Valid changes and transfers do what was asked, and invalid ones are refused without effect",
            operator,
        )
        .requires_fair_schedule(),
    ]
}

/// Checks that a call succeeds without waiting for a timeout.
async fn succeeds<T: Debug>(stage: &Stage, claim: &str, call: impl Future<Output = Result<T, SubmitError>>) {
    let result = timeout(PROMPT, call).await;
    stage.claim(matches!(result, Ok(Ok(_))), claim, || format!("the call returned {result:?}"));
}

/// Returns why a call was refused, if that happened at once.
async fn refusal<T>(call: impl Future<Output = Result<T, SubmitError>>) -> Option<Refusal> {
    if let Ok(Err(SubmitError::Refused(why))) = timeout(PROMPT, call).await { Some(why) } else { None }
}

async fn single(stage: Stage) {
    let mut plan = Plan::of(&stage, 1);
    (plan.joiners, plan.segment) = (1, 1 << 20);
    plan.protocol.pre_vote = stage.world().stream("size").below(3) < 2;
    let cluster = RaftCluster::new(&stage, plan);
    let queue = &cluster.servers[0].queue;
    for term in 1..=2 {
        cluster.power_off(0);
        cluster.restart(0);
        sleep(ELECTION + PROMPT).await;
        let claim = "a single voter serves calls after one election timeout";
        succeeds(&stage, claim, queue.read(Vec::new(), ReadProof::Quorum)).await;
        succeeds(&stage, claim, queue.read(Vec::new(), ReadProof::Lease)).await;
        succeeds(&stage, claim, queue.submit(command(cluster.fresh(), 0))).await;
        sleep(ELECTION * 3).await;
        let leads = cluster.status(0).is_some_and(|status| status.leads && status.term == term);
        stage.claim(leads, "a single voter stays the leader", || cluster.standing(&[0]));
    }
    let refusals = [refusal(queue.change(Change::Remove(1))).await, refusal(queue.transfer(None)).await];
    let are_refused = refusals.iter().all(|why| matches!(why, Some(Refusal::Pointless(_))));
    stage.claim(are_refused, "the last voter cannot leave", || format!("{refusals:?}"));

    succeeds(&stage, "a single voter can add a learner", queue.change(Change::AddLearner(2))).await;
    cluster.agree(&cluster.all(), RECOVERY).await;
    log_sizes(&cluster).await;
    // The learner's replies share turns with new commands, which only the leader's disk can commit.
    let work = cluster.proposals(millis(1));
    sleep(PROMPT).await;
    drop(work);
    cluster.agree(&cluster.all(), RECOVERY).await;
    // The learner's last replies are on their way.
    sleep(PROMPT).await;
    succeeds(&stage, "a single voter can add another", queue.change(Change::Promote(2))).await;
    succeeds(&stage, "the founder can leave", queue.change(Change::Remove(1))).await;
    cluster.settle(&[1], RECOVERY).await;
}

/// Both servers write the same entries one by one.
async fn log_sizes(cluster: &RaftCluster) {
    const COMMANDS: u64 = 10;
    let sizes = || [0, 1].map(|at| cluster.status(at).map_or(0, |status| status.log_bytes));
    let before = sizes();
    for _ in 0..COMMANDS {
        cluster.propose(0, cluster.fresh()).await;
        sleep(millis(20)).await;
    }
    cluster.agree(&cluster.all(), RECOVERY).await;
    let [leader, follower] = [0, 1].map(|at| sizes()[at].saturating_sub(before[at]));
    // A frame holds a position in its file, which may be a byte longer.
    cluster.stage.claim(follower <= leader + COMMANDS, "a follower writes no more than its leader", || {
        format!("{COMMANDS} commands took {leader} bytes at the leader, and {follower} at the follower")
    });
}

async fn operator(stage: Stage) {
    let mut plan = Plan::of(&stage, 3);
    plan.joiners = 2;
    let cluster = RaftCluster::new(&stage, plan);
    cluster.world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    for id in [4, 5] {
        let added = cluster.servers[leader].queue.change(Change::AddLearner(id));
        succeeds(&stage, "a learner can be added", added).await;
    }
    cluster.agree(&cluster.all(), RECOVERY).await;
    mistakes(&cluster, leader).await;
    absence(&cluster, leader).await;
    let leader = transfers(&cluster, leader).await;
    replacement(&cluster, leader).await;
    cluster.rests(RECOVERY).await;
}

/// Calls that make no sense for voters 1 to 3 and learners 4 and 5, and calls at a follower.
async fn mistakes(cluster: &RaftCluster, leader: usize) {
    let (queue, id) = (&cluster.servers[leader].queue, cluster.servers[leader].id);
    let before = cluster.status(leader);
    let changes = [
        Change::AddLearner(2),
        Change::AddLearner(4),
        Change::Promote(cluster.servers[(leader + 1) % 3].id),
        Change::Promote(9),
        Change::Remove(9),
        Change::Replace([].into()),
        Change::Replace([1, 2, 3].into()),
    ];
    let mut refusals = join_all(changes.map(|change| refusal(queue.change(change)))).await;
    refusals.extend(join_all([id, 4, 9].map(|to| refusal(queue.transfer(Some(to))))).await);
    let are_refused = refusals.iter().all(|why| matches!(why, Some(Refusal::Pointless(_))));
    let after = cluster.status(leader);
    cluster.stage.claim(are_refused && before == after, "an invalid call is refused without effect", || {
        format!("{refusals:?}; {before:?} became {after:?}")
    });

    let queue = &cluster.servers[(leader + 1) % 3].queue;
    let refusals = [
        refusal(queue.submit(command(cluster.fresh(), 0))).await,
        refusal(queue.read(Vec::new(), ReadProof::Lease)).await,
        refusal(queue.change(Change::Remove(5))).await,
        refusal(queue.transfer(None)).await,
    ];
    let name_leader = refusals.iter().all(|why| *why == Some(Refusal::NotLeader(Some(id))));
    cluster.stage.claim(name_leader, "a follower refers callers to its leader", || format!("{refusals:?}"));
}

/// A follower is cut off for several election timeouts.
async fn absence(cluster: &RaftCluster, leader: usize) {
    let terms = || cluster.all().into_iter().map(|at| Some(cluster.status(at)?.term)).collect::<Vec<_>>();
    let (before, away) = (terms(), (leader + 1) % 3);
    cluster.isolate(away);
    sleep(ELECTION * 3).await;
    cluster.reconnect(away);
    cluster.agree(&cluster.all(), RECOVERY).await;
    let claim = "a server that returns causes no election";
    cluster.stage.claim(terms() == before, claim, || format!("the terms {before:?} became {:?}", terms()));
}

/// One follower is down. A transfer to it fails; one without a target chooses the other. Returns the new leader.
async fn transfers(cluster: &RaftCluster, leader: usize) -> usize {
    let (stage, queue) = (&cluster.stage, &cluster.servers[leader].queue);
    let away = (leader + 1 + cluster.stream().below(2) as usize) % 3;
    cluster.crash(away);
    succeeds(stage, "a majority commits", queue.submit(command(cluster.fresh(), 0))).await;
    let meanwhile = async {
        [
            refusal(queue.submit(command(cluster.fresh(), 0))).await,
            refusal(queue.change(Change::Remove(5))).await,
            refusal(queue.transfer(None)).await,
        ]
    };
    let (_, refusals) =
        join(timeout(RECOVERY, queue.transfer(Some(cluster.servers[away].id))), meanwhile).await;
    let are_refused = refusals.iter().all(|why| *why == Some(Refusal::Transferring));
    stage.claim(are_refused, "during a transfer a leader begins nothing else", || format!("{refusals:?}"));

    let claim = "a transfer without a target chooses the voter with the longest log";
    succeeds(stage, claim, queue.transfer(None)).await;
    cluster.restart(away);
    let next = cluster.agree(&cluster.all(), RECOVERY).await;
    stage.claim(next == 3 - leader - away, claim, || cluster.standing(&cluster.all()));
    next
}

/// Learner 4 replaces a voter, and then learner 5 is removed.
async fn replacement(cluster: &RaftCluster, leader: usize) {
    let (stage, queue) = (&cluster.stage, &cluster.servers[leader].queue);
    let id = |at: usize| cluster.servers[at % 3].id;
    let voters = [id(leader), id(leader + 1), 4];
    let steps: [(Change, usize, &[ServerId]); 2] =
        [(Change::Replace(voters.into()), (leader + 2) % 3, &[5]), (Change::Remove(5), 4, &[])];
    for (change, gone, learners) in steps {
        succeeds(stage, "a valid change is made", queue.change(change)).await;
        sleep(PROMPT).await;
        let learners = learners.iter().copied().collect();
        let expected = Configuration { voters: voters.into(), learners, ..Configuration::default() };
        let found = cluster.status(leader).map(|status| status.configuration);
        stage.claim(found == Some(expected), "a change affects only the servers that it names", || {
            format!("the configuration is {found:?}")
        });
        let exchanged = || {
            let node = cluster.node(gone);
            let both =
                |other| cluster.world.sent(node, other).messages + cluster.world.sent(other, node).messages;
            cluster.nodes().into_iter().map(both).sum::<u64>()
        };
        let before = exchanged();
        sleep(ELECTION * 2).await;
        stage.claim(
            exchanged() == before,
            "a server that was removed neither gets nor sends messages",
            || format!("s{} exchanged {} more", cluster.servers[gone].id, exchanged() - before),
        );
    }
}
