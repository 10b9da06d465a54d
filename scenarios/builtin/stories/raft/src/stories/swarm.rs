//! The main story of Raft, a cluster test of the replicated list. Each seed draws the servers' settings and what the
//! operators do. The harness adds the clients and the faults, and the observer checks Raft's invariants after every step.

use std::time::Duration;

use stormglass_harness::cluster::{Cluster, ListOp, OpError, Workload};
use stormglass_harness::weather::Kind;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_raft::list::client::{Clerk, Config};

use super::accidents::Mistake;
use super::background::millis;
use super::cluster::{Plan, RaftCluster};

pub(super) fn story() -> Story {
    Story::new("raft/swarm", "The list is linearizable under all faults and membership changes", swarm)
        .sometimes("leadership changed")
        .sometimes("a log was cut")
        .sometimes("a snapshot was installed")
        .sometimes("a server restarted")
        .sometimes("the membership changed")
        .sometimes("a read was served")
        .sometimes("raft: a server refuses to start without its state")
        .sometimes("raft: a server refuses to start with a part of its log")
}

async fn swarm(stage: Stage) {
    let servers = RaftCluster::of_list(&stage, draw_plan(&stage));
    let (lease, known) = (stage.setting("lease reads", [false, true]), servers.clone());
    let connect =
        async move |first| Ok(Clerk::new(known.addresses(first), Config { lease, ..Config::default() }));
    cluster_test(&servers, Weather::default()).run_with(Workload::list(), connect, call).await;
    servers.settle(&servers.all(), Duration::from_secs(30)).await;
    servers.report_events();
}

pub(super) async fn call(clerk: &mut Clerk, op: ListOp) -> Result<Vec<u64>, OpError> {
    match op {
        ListOp::Read => clerk.read().await?.iter().map(|element| Ok(element.parse()?)).collect(),
        ListOp::Append { element } => Ok(clerk.append(&element.to_string()).await.map(|()| Vec::new())?),
    }
}

/// What a run tests besides safety.
#[derive(Debug, PartialEq)]
enum Focus {
    Safety,
    /// Operators change the membership.
    Members,
    /// With the usual settings, a connected majority always makes progress.
    Progress,
}

/// Returns the same value at each call in a run, as every setting does.
fn focus(stage: &Stage) -> Focus {
    stage.setting("focus", [Focus::Safety, Focus::Safety, Focus::Members, Focus::Members, Focus::Progress])
}

/// Draws the settings of the servers. Small limits let a short run reach the code that handles them.
pub fn draw_plan(stage: &Stage) -> Plan {
    let mut plan = Plan::of(stage, stage.setting("servers", [3, 3, 3, 5, 5, 4, 2]));
    plan.snapshots.entries = stage.setting("entries per snapshot", [None, Some(30), Some(8), Some(3)]);
    plan.segment = stage.setting("log segment", [8192, 512]);
    // Leases rely on this bound, within which `running_clocks` stay.
    plan.protocol.drift_ppm = 210_000;
    match focus(stage) {
        Focus::Progress => return plan,
        Focus::Members => plan.joiners = stage.setting("spare servers", [0, 2]),
        Focus::Safety if plan.founders.is_multiple_of(2) => {}
        Focus::Safety => (plan.has_wipes, plan.mistake) = draw_losses(stage),
    }
    // An even number of voters tolerates no more failures than one fewer, so the last server often only learns.
    plan.learners =
        u64::from(plan.founders.is_multiple_of(2) && stage.setting("has learner", [false, true, true]));
    plan.protocol.pre_vote = stage.setting("pre-vote", [true, false]);
    plan.protocol.check_quorum = stage.setting("check quorum", [true, false]);
    plan.protocol.batch_entries = stage.setting("batch", [64, 3, 1]);
    plan.protocol.pipeline = stage.setting("pipeline", [4, 1]);
    plan.protocol.chunk = stage.setting("chunk", [4096, 512, 96]);
    plan.patience = stage.setting("peer timeout", [150, 1000, 4000].map(millis));
    plan.apply_pause = stage.setting("apply pause", [0, 0, 0, 20].map(millis));
    plan
}

/// Draws whether servers lose their disks, and otherwise whether one loses a part of its log.
pub fn draw_losses(stage: &Stage) -> (bool, Option<Mistake>) {
    if stage.setting("wipes", [false, true]) {
        return (true, None);
    }
    let mistakes = [Mistake::Emptied, Mistake::Cut, Mistake::Removed, Mistake::Restored];
    (false, stage.setting("accident", [false, true]).then(|| stage.setting("mistake", mistakes)))
}

/// Sets up the test of servers that have the settings of [`draw_plan`], with its faults and its operators.
pub fn cluster_test(servers: &RaftCluster, weather: Weather) -> Cluster {
    let stage = &servers.stage;
    let mut weather = weather.with(Kind::Delays).max_down(stage.setting("max down", [1, 2, 9]));
    if focus(stage) != Focus::Progress {
        weather = weather.running_clocks();
    } else {
        // The check does not count the time of these faults, and the other seeds have them.
        weather = weather.without(Kind::Links);
        stage.condition("cancellation", "off");
    }
    if servers.has_wipes {
        weather = weather.with(Kind::Wipes);
    }
    // The servers may refuse any of these requests, so the actions always succeed and the invariants check their effects.
    let action = |act: fn(&RaftCluster, usize)| {
        let servers = servers.clone();
        async move |server| {
            act(&servers, server as usize - 1);
            Ok(())
        }
    };
    let cluster = stage.cluster().servers("s", servers.nodes()).weather(weather).keep_sessions();
    let cluster = cluster.action("snapshot", action(RaftCluster::request_snapshot));
    match focus(stage) {
        Focus::Progress => cluster.progress(Duration::from_secs(3)),
        Focus::Safety => cluster.action("transfer", action(RaftCluster::request_transfer)),
        Focus::Members => cluster.action("change members", action(RaftCluster::request_changes)).idle("s"),
    }
}
