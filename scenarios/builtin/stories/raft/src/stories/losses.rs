//! One message is lost, or arrives twice, during each of Raft's rare operations.

use std::time::Duration;

use futures::future::join_all;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses};
use stormglass_raft::protocol::Change;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::background::millis;
use super::checksum_machine::command;
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

/// A timeout of 150 ms and a heartbeat interval of 40 ms. Meanwhile two followers get heartbeats.
const LOSS: Loss = Loss { time: millis(200), messages: 40 };

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/losses_in_transfer",
            "A lost message delays a transfer of leadership only for a moment",
            transfer,
        )
        .requires_fair_schedule(),
        Story::new(
            "raft/losses_in_absence",
            "A lost message delays a server that catches up only for a moment",
            absence,
        )
        .requires_fair_schedule()
        .sometimes("a snapshot was installed"),
        Story::new(
            "raft/losses_in_change",
            "A lost message delays a change of the members only for a moment",
            change,
        )
        .requires_fair_schedule(),
    ]
}

/// Starts three servers whose messages take 5 ms.
fn start(stage: &Stage) -> RaftCluster {
    let cluster = RaftCluster::new(stage, Plan::of(stage, 3).snapshots(20));
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster
}

async fn transfer(stage: Stage) {
    let cluster = start(&stage);
    check_losses(&stage, "a transfer of leadership", LOSS, async || {
        let leader = cluster.agree(&cluster.all(), RECOVERY).await;
        let next = (leader + 1) % 3;
        let done = cluster.servers[leader].queue.transfer(Some(cluster.servers[next].id)).await;
        let new = cluster.agree(&cluster.all(), RECOVERY).await;
        stage.claim(done.is_ok() && new == next, "a transfer makes the requested server the leader", || {
            format!("server {next} should lead, but {}; {done:?}", cluster.standing(&cluster.all()))
        });
    })
    .await;
    cluster.report_events();
}

/// A follower misses more entries than the leader's log has.
async fn absence(stage: Stage) {
    let cluster = start(&stage);
    check_losses(&stage, "catching up", LOSS, async || {
        let leader = cluster.agree(&cluster.all(), RECOVERY).await;
        let away = (leader + 1) % 3;
        cluster.isolate(away);
        for _ in 0..2 {
            let queue = &cluster.servers[leader].queue;
            join_all((0..20).map(|_| queue.submit(command(cluster.fresh(), 0)))).await;
        }
        cluster.reconnect(away);
        cluster.agree(&cluster.all(), RECOVERY).await;
    })
    .await;
    cluster.report_events();
}

/// A voter is removed, and joins again.
async fn change(stage: Stage) {
    let cluster = start(&stage);
    check_losses(&stage, "a change of the members", LOSS, async || {
        let leader = cluster.agree(&cluster.all(), RECOVERY).await;
        let (queue, other) = (&cluster.servers[leader].queue, cluster.servers[(leader + 1) % 3].id);
        for change in [Change::Remove(other), Change::AddLearner(other), Change::Promote(other)] {
            // Refused while the last change or the learner is not ready.
            while queue.change(change.clone()).await.is_err() {
                sleep(millis(10)).await;
            }
        }
        cluster.agree(&cluster.all(), RECOVERY).await;
    })
    .await;
    cluster.report_events();
}
