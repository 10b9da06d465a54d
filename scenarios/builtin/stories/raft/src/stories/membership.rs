//! Membership changes while links and leaders fail.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::protocol::Change;
use stormglass_sim::NodeId;
use stormglass_sim::chance::Stream;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};

use super::background::millis;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(20);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/membership",
            "Committed entries survive any sequence of membership changes",
            membership,
        )
        .sometimes("the membership changed")
        .sometimes("a log was compacted"),
        Story::new(
            "raft/membership_races",
            "Membership changes of competing leaders never lead to disjoint quorums",
            races,
        )
        .sometimes("the membership changed")
        .sometimes("leadership changed"),
    ]
}

/// Returns a random change, which is usually valid.
fn random_change(stream: Stream, config: &Configuration, all: u64) -> Change {
    let any = 1 + stream.below(all);
    let outsiders: Vec<ServerId> =
        (1..=all).filter(|id| !config.voters.contains(id) && !config.learners.contains(id)).collect();
    let learners: Vec<ServerId> = config.learners.iter().copied().collect();
    let voters: Vec<ServerId> = config.voters.iter().copied().collect();
    match stream.below(8) {
        0 | 1 => Change::AddLearner(stream.pick(&outsiders).copied().unwrap_or(any)),
        2..=4 => match stream.pick(&learners) {
            Some(&learner) => Change::Promote(learner),
            None => Change::AddLearner(stream.pick(&outsiders).copied().unwrap_or(any)),
        },
        5 if voters.len() > 2 => Change::Remove(stream.pick(&voters).copied().unwrap_or(any)),
        6 => Change::Remove(stream.pick(&learners).copied().unwrap_or(any)),
        _ => {
            let mut ids: Vec<ServerId> = (1..=all).collect();
            stream.shuffle(&mut ids);
            Change::Replace(ids.into_iter().take(2 + stream.below(4) as usize).collect::<BTreeSet<_>>())
        }
    }
}

impl RaftCluster {
    /// Requests a change at a server, without waiting for the outcome.
    pub(super) fn change(&self, at: usize, change: Change) {
        let queue = self.servers[at].queue.clone();
        let asked = timeout(Duration::from_secs(5), async move { queue.change(change).await });
        drop(spawn(asked));
    }

    /// Requests a snapshot at a server, without waiting for the outcome.
    pub(super) fn request_snapshot(&self, at: usize) {
        let queue = self.servers[at].queue.clone();
        drop(spawn(async move { queue.snapshot_now().await }));
    }

    /// Asks all servers to hand over their leadership to this one, without waiting for the outcome.
    pub(super) fn request_transfer(&self, to: usize) {
        let to = self.servers[to].id;
        for queue in self.servers.iter().map(|server| server.queue.clone()) {
            drop(spawn(async move { queue.transfer(Some(to)).await }));
        }
    }

    /// Requests random changes from each server that believes it leads, without waiting for the outcomes.
    pub(super) fn request_changes(&self, _: usize) {
        for at in self.all().into_iter().filter(|at| self.servers[*at].queue.leads()) {
            (0..=self.stream().below(2)).for_each(|_| self.change_randomly(at));
        }
    }

    fn change_randomly(&self, at: usize) {
        let Some(status) = self.status(at) else { return };
        let change = random_change(self.stream(), &status.configuration, self.servers.len() as u64);
        if self.stage.step_enabled("operator") {
            self.change(at, change);
        }
    }

    fn partition_randomly(&self) {
        let stream = self.stream();
        let few = self.some(1 + stream.below(self.servers.len() as u64 / 2) as usize);
        let others: Vec<usize> = self.all().into_iter().filter(|at| !few.contains(at)).collect();
        let nodes = |group: &[usize]| group.iter().map(|&at| self.node(at)).collect::<Vec<NodeId>>();
        if self.stage.fault_enabled("partition") {
            self.world.partition(&nodes(&few), &nodes(&others));
        }
    }
}

async fn membership(stage: Stage) {
    let mut plan = Plan::of(&stage, 2 + stage.world().stream("size").below(3)).snapshots(6);
    plan.joiners = 3;
    plan.segment = 256;
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let work = cluster.proposals(millis(15));
    for _ in 0..8 {
        sleep(about(stream, millis(150))).await;
        if let Some(leader) = cluster.leader(&cluster.all()) {
            cluster.change_randomly(leader);
        }
        match stream.below(4) {
            0 => {
                sleep(about(stream, millis(15))).await;
                cluster.partition_randomly();
                sleep(about(stream, millis(400))).await;
                cluster.world.heal();
            }
            1 => {
                let at = cluster.any();
                sleep(about(stream, millis(15))).await;
                if stage.fault_enabled("power loss") {
                    cluster.power_off(at);
                }
                sleep(about(stream, millis(100))).await;
                cluster.restart(at);
            }
            _ => {}
        }
    }
    drop(work);
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}

/// Requests several changes at once from every leader, soon after its election.
async fn races(stage: Stage) {
    let mut plan = Plan::of(&stage, stage.server_count(3, stage.world().stream("size").below(2)));
    plan.joiners = 2;
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let work = cluster.proposals(millis(60));
    for _ in 0..60 {
        sleep(about(stream, millis(25))).await;
        for at in cluster.all() {
            if cluster.status(at).is_some_and(|status| status.leads) {
                for _ in 0..1 + stream.below(2) {
                    cluster.change_randomly(at);
                }
            }
        }
        match stream.below(12) {
            0 => cluster.partition_randomly(),
            1 | 2 => cluster.world.heal(),
            3 => {
                let at = cluster.leader(&cluster.all()).unwrap_or_else(|| cluster.any());
                if stage.fault_enabled("crash") {
                    cluster.crash(at);
                }
                sleep(about(stream, millis(20))).await;
                cluster.restart(at);
            }
            _ => {}
        }
    }
    drop(work);
    cluster.world.heal();
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}
