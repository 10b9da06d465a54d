//! A story that draws everything from the seed: the number of servers and clients, their configuration, the
//! contract and read path of each client, and the kinds of faults.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_stories_raft::{Plan, millis};

use super::cluster::Cluster;

/// The keys of the two kinds of clients: those that put, append and compare-and-set, and those that put at versions.
const KEYS: [[&str; 3]; 2] = [["a", "b", "c"], ["u", "v", "w"]];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/swarm",
            "The store is linearizable under faults of networks, disks and clocks",
            swarm,
        )
        .sometimes("leadership changed")
        .sometimes("a server restarted")
        .sometimes("a snapshot was restored")
        .sometimes("a copy was not executed again")
        .sometimes("a put ended as maybe"),
    ]
}

fn plan(stage: &Stage, draw: Stream, drifts: bool) -> Plan {
    let mut plan = Plan::of(stage, stage.server_count(3, [0, 0, 2, 4][draw.below(4) as usize]));
    let chance = |percent| draw.chance(Ratio::percent(percent));
    plan.protocol.heartbeat = millis(20 + draw.below(40));
    plan.protocol.check_quorum = chance(80);
    plan.protocol.batch_entries = draw.log_uniform(1.0, 64.0) as usize;
    plan.protocol.pipeline = 1 + draw.below(6) as usize;
    plan.protocol.drift_ppm = if drifts { 210_000 } else { 1000 };
    if chance(70) {
        plan.snapshots.bytes = Some(draw.log_uniform(30.0, 2000.0) as u64);
    }
    plan.segment = draw.log_uniform(128.0, 8192.0) as u64;
    if chance(25) {
        plan.apply_pause = millis(1 + draw.below(40));
    }
    plan
}

async fn swarm(stage: Stage) {
    let draw = stage.world().stream("plan");
    let drifts = draw.chance(Ratio::percent(30));
    let plan = plan(&stage, draw, drifts);
    let most_down = (plan.founders as usize - 1) / 2;
    let cluster = Cluster::new(&stage, plan, draw.log_uniform(1.0, 64.0) as usize);
    let keys = 1 + draw.below(3) as usize;
    for _ in 0..1 + draw.below(5) {
        let (versioned, operations) = (draw.below(2) == 0, 1 + draw.below(16) as usize);
        let pause = draw.log_uniform(1.0, 200.0) as u64;
        let reads = [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease][draw.below(3) as usize];
        cluster.client(reads, move |mut client| async move {
            let keys = &KEYS[usize::from(versioned)][..keys];
            if versioned {
                client.compete(keys, operations, pause).await;
            } else {
                client.mix(keys, operations, pause).await;
            }
        });
    }
    let mut weather = Weather::lasting(millis(200), Duration::from_secs(4))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .crash_points()
        .pauses()
        .disks()
        .max_down(most_down);
    // Leases rely on a limited drift of clocks. If clocks drift, the faults stay within the limit.
    if drifts {
        weather = weather.running_clocks();
    }
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather).await;
    cluster.finish(Duration::from_secs(60)).await;
}
