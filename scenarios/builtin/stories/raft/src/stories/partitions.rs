//! Permanent partitions that leave a connected quorum, and a removed server that returns.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_raft::protocol::{Change, Refusal};
use stormglass_raft::server::SubmitError;
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::{sleep, timeout};

use super::background::millis;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/asymmetric_partition",
            "Under a permanent one-way partition, a connected quorum agrees and terms stop rising",
            asymmetric,
        ),
        Story::new(
            "raft/removed_server",
            "A removed server that does not know of its removal does not disturb the others",
            removed,
        )
        .sometimes("the membership changed"),
    ]
}

async fn asymmetric(stage: Stage) {
    let size = [3, 4, 5][stage.world().stream("size").below(3) as usize];
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, size));
    let stream = cluster.stream();
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let follower = (leader + 1 + stream.below(size - 1) as usize) % size as usize;
    let without = |one: usize| cluster.all().into_iter().filter(|&at| at != one).collect::<Vec<usize>>();
    let nodes = |group: &[usize]| group.iter().map(|&at| cluster.node(at)).collect::<Vec<_>>();
    match stream.below(6) {
        // A follower can send but not receive.
        0 => {
            let core = without(follower);
            cluster.world.partition_one_way(&nodes(&core), &nodes(&[follower]));
            sleep(millis(500)).await;
            cluster.settle(&core, RECOVERY).await;
        }
        // A follower can receive but not send.
        1 => {
            let core = without(follower);
            cluster.world.partition_one_way(&nodes(&[follower]), &nodes(&core));
            cluster.settle(&core, RECOVERY).await;
        }
        // The leader can send but not receive.
        2 => {
            let core = without(leader);
            cluster.world.partition_one_way(&nodes(&core), &nodes(&[leader]));
            sleep(millis(1000)).await;
            cluster.settle(&core, RECOVERY).await;
        }
        // Only the link between the leader and one follower is cut.
        3 if size > 3 => {
            cluster.world.partition(&nodes(&[leader]), &nodes(&[follower]));
            sleep(millis(500)).await;
            cluster.commits(&cluster.all(), RECOVERY).await;
            cluster.quiet(&cluster.all(), RECOVERY).await;
        }
        4 => replies_only(&cluster, leader).await,
        _ => higher_term(&cluster, leader, follower).await,
    }
    cluster.report_events();
}

/// A former leader returns, and receives replies but no requests. From the replies it must learn that another
/// server leads.
async fn replies_only(cluster: &RaftCluster, leader: usize) {
    let core: Vec<usize> = cluster.all().into_iter().filter(|&at| at != leader).collect();
    cluster.isolate(leader);
    cluster.world.pause(cluster.node(leader));
    let next = cluster.elected(&core, RECOVERY).await;
    let rules = ["PreVote", "RequestVote", "AppendEntries", "InstallSnapshot", "TimeoutNow"]
        .map(|kind| cluster.world.rule(Rule::new(Fate::Drop).to(cluster.node(leader)).kind(kind)));
    cluster.reconnect(leader);
    cluster.world.resume(cluster.node(leader));
    let has_learnt = || {
        let term = cluster.status(next).map(|status| status.term);
        cluster.status(leader).is_some_and(|status| !status.leads && Some(status.term) >= term)
    };
    let claim = "a former leader learns of its successor from replies";
    cluster.stage.converges(RECOVERY, claim, has_learnt, || cluster.standing(&cluster.all())).await;
    cluster.settle(&core, RECOVERY).await;
    rules.into_iter().for_each(|rule| cluster.world.remove_rule(rule));
    cluster.settle(&cluster.all(), RECOVERY).await;
}

/// A follower enters a higher term than all others but is not elected, because its requests for votes are
/// lost. It must rejoin the cluster.
async fn higher_term(cluster: &RaftCluster, leader: usize, follower: usize) {
    let rule = cluster.world.rule(Rule::new(Fate::Drop).from(cluster.node(follower)).kind("RequestVote"));
    let queue = cluster.servers[leader].queue.clone();
    _ = timeout(millis(300), queue.transfer(Some(cluster.servers[follower].id))).await;
    sleep(millis(100)).await;
    cluster.world.remove_rule(rule);
    cluster.settle(&cluster.all(), RECOVERY).await;
}

/// Pre-vote is off, so that only the rule of thesis §4.2.3 helps: servers that hear from a leader ignore
/// candidates.
async fn removed(stage: Stage) {
    let mut plan = Plan::of(&stage, 4);
    plan.protocol.pre_vote = false;
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let removed_server = (leader + 1 + stream.below(3) as usize) % 4;
    let core: Vec<usize> = cluster.all().into_iter().filter(|&at| at != removed_server).collect();
    cluster.isolate(removed_server);
    loop {
        let leader = cluster.elected(&core, RECOVERY).await;
        let change = cluster.servers[leader].queue.change(Change::Remove(cluster.servers[removed_server].id));
        let done = timeout(Duration::from_secs(2), change).await;
        // If the request is invalid, an earlier attempt took effect after its timeout.
        if let Ok(Ok(_) | Err(SubmitError::Refused(Refusal::Pointless(_)))) = done {
            break;
        }
        sleep(millis(50)).await;
    }
    cluster.settle(&core, RECOVERY).await;
    cluster.reconnect(removed_server);
    sleep(millis(stream.below(1000))).await;
    cluster.settle(&core, RECOVERY).await;
    cluster.report_events();
}
