//! The seed draws everything: the number of servers and their settings, the faults, the membership changes
//! and the clients' operations.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::about;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::rand::{below, chance};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::background::millis;
use super::cluster::{Plan, RaftCluster};
use super::membership::random_change;

const NAME: &str = "raft/swarm";
const RECOVERY: Duration = Duration::from_secs(30);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(NAME, "The list is linearizable under all faults and membership changes", swarm)
            .sometimes("leadership changed")
            .sometimes("a log was cut")
            .sometimes("a snapshot was installed")
            .sometimes("a server restarted")
            .sometimes("the membership changed")
            .sometimes("a read was served"),
    ]
}

/// Returns random settings, and whether the membership changes.
fn plan(stage: &Stage, draw: Stream, drifts: bool) -> (Plan, bool) {
    let mut plan = Plan::of(stage, stage.server_count(3, draw.below(5)));
    let joiners = draw.below(3);
    plan.joiners = stage.server_count(0, joiners);
    let chance = |percent| draw.chance(Ratio::percent(percent));
    let protocol = &mut plan.protocol;
    protocol.heartbeat = millis(20 + draw.below(40));
    protocol.pre_vote = chance(80);
    protocol.check_quorum = protocol.pre_vote || chance(80);
    protocol.batch_entries = draw.log_uniform(1.0, 64.0) as usize;
    protocol.batch_bytes = draw.log_uniform(16.0, 4096.0) as usize;
    protocol.pipeline = 1 + draw.below(6) as usize;
    protocol.chunk = draw.log_uniform(16.0, 4096.0) as usize;
    protocol.drift_ppm = if drifts { 210_000 } else { 1000 };
    if chance(60) {
        plan.snapshots.entries = Some(draw.log_uniform(2.0, 100.0) as u64);
    }
    plan.patience = Duration::from_nanos(draw.log_uniform(5e7, 2e9) as u64);
    plan.segment = draw.log_uniform(128.0, 8192.0) as u64;
    if chance(25) {
        plan.apply_pause = millis(1 + draw.below(40));
    }
    (plan, joiners > 0 || draw.below(3) == 0)
}

async fn swarm(stage: Stage) {
    let draw = stage.world().stream("plan");
    let drifts = draw.chance(Ratio::percent(30));
    let (plan, changes) = plan(&stage, draw, drifts);
    let founders = plan.founders;
    let cluster = RaftCluster::with_list(&stage, plan);
    for _ in 0..1 + draw.below(5) {
        // Leases rely on the bound on clock drift, which the weather respects.
        let (lease, operations) = (draw.below(2) == 0, 4 + draw.below(12));
        cluster.client(lease, move |mut client| async move {
            for _ in client.steps(0..operations) {
                if chance(Ratio::percent(60)) {
                    client.append().await;
                } else {
                    client.read().await;
                }
                sleep(millis(below(150))).await;
            }
        });
    }
    drop(spawn(operate(cluster.clone(), changes)));
    let mut weather = Weather::lasting(millis(600), Duration::from_secs(6))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .pauses()
        .disks()
        .crash_points()
        .max_down((founders as usize - 1) / 2);
    if drifts {
        weather = weather.running_clocks();
    }
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather).await;
    stage.clients_finish(RECOVERY).await;
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}

/// An operator, who changes the membership, transfers leadership and requests snapshots.
async fn operate(cluster: RaftCluster, changes: bool) {
    let stream = cluster.stream();
    for _ in 0..stream.below(12) {
        sleep(about(stream, millis(400))).await;
        let Some(at) = cluster.leader(&cluster.all()) else { continue };
        let Some(status) = cluster.status(at) else { continue };
        let queue = cluster.servers[at].queue.clone();
        let what = stream.below(4);
        let any = cluster.servers[if what == 1 { cluster.any() } else { at }].queue.clone();
        let all = cluster.servers.len() as u64;
        let change = (what > 1 && changes).then(|| random_change(stream, &status.configuration, all));
        if !cluster.stage.step_enabled("operator") {
            continue;
        }
        match (what, change) {
            (0, _) => drop(spawn(async move { queue.transfer(None).await })),
            (1, _) => drop(spawn(async move { any.snapshot_now().await })),
            (_, Some(change)) => cluster.change(at, change),
            _ => {}
        }
    }
}
