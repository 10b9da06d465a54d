//! Snapshots sent to servers that lag behind, with late and duplicated chunks of several leaders.

use std::time::Duration;

use stormglass_harness::cluster::Workload;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::about;
use stormglass_raft::list::client::{Clerk, Config};
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

use super::background::{late, millis};
use super::cluster::{Plan, RaftCluster};
use super::swarm::call;

const RECOVERY: Duration = Duration::from_secs(15);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/snapshot_to_laggard",
            "A server that lags behind receives a correct snapshot, and keeps only entries that follow it",
            lagging,
        )
        .sometimes("a snapshot was installed"),
        Story::new(
            "raft/sessions_survive",
            "Servers restored from a snapshot recognize resent commands",
            sessions,
        )
        .sometimes("a log was compacted"),
    ]
}

async fn lagging(stage: Stage) {
    let draw = stage.world().stream("size");
    let mut plan = Plan::of(&stage, stage.server_count(3, 2 * draw.below(2))).snapshots(2 + draw.below(6));
    plan.segment = 256;
    plan.bulk = 300;
    plan.protocol.chunk = 60 + draw.below(200) as usize;
    plan.protocol.batch_entries = 1 + draw.below(8) as usize;
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let half = (cluster.servers.len() - 1) / 2;
    if stream.below(4) > 0 {
        cluster.world.links(late(20..=300, 20));
    }
    let work = cluster.proposals(millis(10));
    for _ in 0..5 {
        let mut minority = cluster.some(1 + stream.below(half as u64) as usize);
        if let Some(leader) = cluster.leader(&cluster.all())
            && stream.below(2) == 0
        {
            // The entries of an isolated leader will conflict with the snapshot.
            minority = vec![leader];
        }
        let others: Vec<usize> = cluster.all().into_iter().filter(|at| !minority.contains(at)).collect();
        if stage.fault_enabled("partition") {
            cluster.split(&[&minority, &others]);
        }
        sleep(millis(100 + stream.below(600))).await;
        cluster.world.heal();
        sleep(about(stream, millis(60))).await;
        if stream.below(3) == 0 {
            let at = cluster.any();
            if stage.fault_enabled("power loss") {
                cluster.power_off(at);
            }
            sleep(about(stream, millis(100))).await;
            cluster.restart(at);
        }
    }
    drop(work);
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.world.links(LinkConfig::default());
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}

/// Clients resend executed commands to servers that were restored from a snapshot.
async fn sessions(stage: Stage) {
    let cluster = RaftCluster::of_list(&stage, Plan { segment: 256, ..Plan::of(&stage, 3).snapshots(3) });
    let known = cluster.clone();
    let connect = async move |first| Ok(Clerk::new(known.addresses(first), Config::default()));
    let weather = Weather::lasting(millis(2000), millis(2000)).links().crashes().every_kind();
    let test = stage.cluster().servers("s", cluster.nodes()).weather(weather).keep_sessions();
    test.run_with(Workload::list(), connect, call).await;
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}
