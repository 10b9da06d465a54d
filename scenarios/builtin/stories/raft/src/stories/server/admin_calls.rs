//! An operator's commands, sent over the network.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join;
use stormglass_harness::{Stage, Story};
use stormglass_raft::admin::{self, Inspect, Order, OrderError};
use stormglass_raft::list;
use stormglass_raft::message::{Index, ServerId};
use stormglass_raft::protocol::Refusal;
use stormglass_raft::server::{self, Status};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, rpc};
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

/// The operator's time limit.
const PATIENCE: Duration = millis(2010);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/admin_calls",
            "An operator's command reaches the leader, is executed once, and reports what is known of its outcome",
            operator,
        )
        .requires_fair_schedule(),
    ]
}

async fn operator(stage: Stage) {
    let plan = Plan { joiners: 1, ..Plan::of(&stage, 3) };
    let cluster = RaftCluster::of(&stage, plan, |protocol, peers| server::Config {
        serve: admin::serve(peers.clone()),
        ..list::server::config(protocol, peers)
    });
    // So short that the operator's time does not end while a refusal is under way.
    cluster.world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(10))));
    cluster.agree(&cluster.all(), RECOVERY).await;
    stage.client("operator", async move {
        members(&cluster).await;
        single_servers(&cluster).await;
        elections(&cluster).await;
        failures(&cluster).await;
    });
    stage.clients_finish(3 * RECOVERY).await;
}

fn address(at: usize) -> String {
    format!("s{}:7000", at + 1)
}

/// Sends a command, to the leader last. Returns its result and the number of requests.
async fn order(cluster: &RaftCluster, order: &Order) -> (Result<Index, OrderError>, u64) {
    let (mut servers, leader) = (cluster.all(), cluster.leader(&cluster.all()));
    servers.sort_by_key(|&at| Some(at) == leader);
    let servers: Vec<String> = servers.into_iter().map(address).collect();
    let sent = || cluster.world.counters().kinds.get("Order").map_or(0, |tally| tally.messages);
    let (before, start) = (sent(), cluster.world.now());
    let result = admin::order(&servers, order, PATIENCE).await;
    let took = cluster.world.now() - start;
    cluster.stage.claim(took <= PATIENCE + millis(50), "an operator's time limit is kept", || {
        format!("{order:?} took {took:?}")
    });
    (result, sent() - before)
}

/// Waits until the servers agree, and asks a follower and the leader for their status. Returns the leader's.
async fn inspect(cluster: &RaftCluster) -> Option<Status> {
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let follower = rpc::call(address((leader + 1) % 3), &Inspect, PATIENCE).await.ok().flatten();
    let told = rpc::call(address(leader), &Inspect, PATIENCE).await.ok().flatten();
    cluster.stage.claim(
        told == cluster.status(leader) && follower.is_some(),
        "a server reports its status",
        || format!("{told:?}, and a follower {follower:?}"),
    );
    told
}

/// Adds the fourth server and removes it, step by step and all at once.
async fn members(cluster: &RaftCluster) {
    let set = |ids: &[ServerId]| ids.iter().copied().collect::<BTreeSet<_>>();
    let (three, four) = (set(&[1, 2, 3]), set(&[1, 2, 3, 4]));
    for (command, voters, learners) in [
        (Order::AddLearner(4), &three, set(&[4])),
        (Order::Promote(4), &four, set(&[])),
        (Order::Remove(4), &three, set(&[])),
        (Order::Replace(four.clone()), &four, set(&[])),
    ] {
        let (result, requests) = order(cluster, &command).await;
        let Some(Status { configuration: members, last_index, .. }) = inspect(cluster).await else { return };
        let is_done = result == Ok(last_index) && (&members.voters, &members.learners) == (voters, &learners);
        cluster.stage.claim(is_done, "a change of members is executed, and returns its index", || {
            format!("{command:?} returned {result:?}; the log ends at {last_index}, with {members:?}")
        });
        cluster.stage.claim(requests <= 2, "a follower sends an operator to the leader", || {
            format!("{command:?} took {requests} requests")
        });
        let (again, requests) = order(cluster, &command).await;
        let is_refused = matches!(again, Err(OrderError::Refused(_))) && requests <= 2;
        cluster.stage.claim(is_refused, "a pointless command is refused", || {
            format!("a second {command:?} returned {again:?} after {requests} requests")
        });
    }
}

/// Asks a follower with a slow disk for a snapshot. Then makes it the leader, without knowing any other address.
async fn single_servers(cluster: &RaftCluster) {
    let at = (cluster.agree(&cluster.all(), RECOVERY).await + 1) % 3;
    let stall = FaultRule::new(Fault::Stall(PATIENCE * 3 / 4)).once();
    cluster.world.disk(cluster.node(at), |disk| disk.fault(stall));
    let made = admin::order(&[address(at)], &Order::Snapshot, PATIENCE).await;
    sleep(millis(10)).await;
    let status = cluster.status(at);
    let is_made =
        status.as_ref().is_some_and(|status| made == Ok(status.applied) && made == Ok(status.snapshot));
    cluster.stage.claim(is_made, "a follower makes a snapshot itself", || format!("{made:?}: {status:?}"));
    let result = admin::order(&[address(at)], &Order::Transfer(Some(cluster.servers[at].id)), PATIENCE).await;
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    cluster.stage.claim(result == Ok(0) && leader == at, "the chosen server takes over", || {
        format!("{result:?}; {}", cluster.standing(&cluster.all()))
    });
}

/// Commands arrive when the leader is cut off from the others, when it has just crashed, and during a transfer.
async fn elections(cluster: &RaftCluster) {
    let (stage, refused) = (&cluster.stage, |why: Refusal| Err(OrderError::Refused(why.to_string())));
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let (empty, _) = order(cluster, &Order::Replace([].into())).await;
    stage.claim(matches!(empty, Err(OrderError::Refused(_))), "a cluster keeps a voter", || {
        format!("{empty:?}")
    });
    let others: Vec<_> = cluster.nodes().into_iter().filter(|&node| node != cluster.node(leader)).collect();
    cluster.world.partition(&[cluster.node(leader)], &others);
    let (result, requests) = order(cluster, &Order::AddLearner(6)).await;
    let is_open = result == Err(OrderError::Unknown) && requests <= 2;
    stage.claim(is_open, "a deposed leader leaves the outcome open, and the command is not repeated", || {
        format!("it returned {result:?} after {requests} requests")
    });
    cluster.world.heal();

    // The followers still name the leader, then none, and then one that has yet to commit an entry.
    let old = cluster.agree(&cluster.all(), RECOVERY).await;
    cluster.crash(old);
    let (result, _) = order(cluster, &Order::AddLearner(7)).await;
    let is_found = result.is_ok() || result == refused(Refusal::ChangeInProgress);
    stage.claim(is_found, "an operator waits for the next leader", || format!("{result:?}"));

    let transfer = Order::Transfer(Some(cluster.servers[old].id));
    let meanwhile = async {
        sleep(millis(80)).await;
        order(cluster, &Order::AddLearner(8)).await.0
    };
    let ((moved, _), result) = join(order(cluster, &transfer), meanwhile).await;
    let is_told = moved == Err(OrderError::Unknown) && result == refused(Refusal::Transferring);
    stage.claim(is_told, "an operator learns why a command must wait", || format!("{moved:?}, {result:?}"));
    cluster.restart(old);
}

/// The first server that is asked is down, and the leader's reply is lost. Then all servers but one are down, and at
/// last requests are lost as well.
async fn failures(cluster: &RaftCluster) {
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    cluster.crash(usize::from(leader == 0));
    cluster.world.rule(Rule::new(Fate::Drop).from(cluster.node(leader)).kind("Order reply").first(1));
    let (result, _) = order(cluster, &Order::AddLearner(5)).await;
    let is_done = cluster.status(leader).is_some_and(|status| status.configuration.learners.contains(&5));
    cluster.stage.claim(
        is_done && result == Err(OrderError::Unknown),
        "a lost reply leaves the outcome open",
        || format!("the command returned {result:?}, and was executed: {is_done}"),
    );
    cluster.all().into_iter().for_each(|at| cluster.crash(at));
    cluster.restart(leader);
    let (result, requests) = order(cluster, &Order::Remove(5)).await;
    let is_given_up = result == Err(OrderError::NoLeader) && (4..=200).contains(&requests);
    cluster.stage.claim(
        is_given_up,
        "without a leader an operator tries at a moderate pace, and gives up",
        || format!("the command returned {result:?} after {requests} requests"),
    );
    let losses = async {
        sleep(PATIENCE / 2).await;
        cluster.world.rule(Rule::new(Fate::Drop).kind("Order"));
    };
    _ = join(order(cluster, &Order::Remove(5)), losses).await;
}
