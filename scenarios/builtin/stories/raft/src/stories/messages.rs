//! Late, reordered, duplicated and lost messages.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::{sleep, timeout};

use super::background::{late, millis};
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/reordered_appends",
            "Late requests remove no entries, and late replies cause no false acknowledgement",
            reordered,
        )
        .sometimes("leadership changed"),
        Story::new("raft/lost_appends", "Lost messages are sent again", lossy),
    ]
}

/// Small batches, so that many messages are on their way, while leaders are isolated, paused or crashed.
async fn reordered(stage: Stage) {
    let size = stage.server_count(3, 2 * stage.world().stream("size").below(2));
    let mut plan = Plan::of(&stage, size);
    plan.protocol.batch_entries = 1 + stage.world().stream("size").below(4) as usize;
    plan.protocol.pipeline = 8;
    plan.patience = millis(1500);
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    cluster.world.links(late(40..=400, 25));
    let work = cluster.proposals(millis(6));
    for _ in 0..4 {
        sleep(about(stream, millis(400))).await;
        let Some(leader) = cluster.leader(&cluster.connected()) else { continue };
        let fault = stream.below(4);
        match fault {
            0 if stage.fault_enabled("partition") => cluster.isolate(leader),
            // Leadership changes while replies to earlier leaders are on their way.
            3 => cluster.depose_and_restore(leader).await,
            1 if stage.fault_enabled("pause") => cluster.world.pause(cluster.node(leader)),
            2 if stage.fault_enabled("crash") => cluster.crash(leader),
            _ => {}
        }
        sleep(about(stream, millis(500))).await;
        match fault {
            0 => cluster.reconnect(leader),
            1 => cluster.world.resume(cluster.node(leader)),
            3 => {}
            _ => cluster.restart(leader),
        }
    }
    drop(work);
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.world.links(LinkConfig::default());
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
    cluster.report_events();
}

impl RaftCluster {
    /// Partitions the leader away with one other server, where its entries cannot commit. Then the next
    /// leader transfers leadership back.
    async fn depose_and_restore(&self, leader: usize) {
        let size = self.servers.len();
        let with = (leader + 1 + self.stream().below(size as u64 - 1) as usize) % size;
        let others: Vec<usize> = self.all().into_iter().filter(|at| ![leader, with].contains(at)).collect();
        if self.stage.fault_enabled("partition") {
            self.split(&[&[leader, with], &others]);
        }
        for _ in 0..1 + self.stream().below(8) {
            self.propose(leader, self.fresh()).await;
        }
        sleep(about(self.stream(), millis(450))).await;
        self.world.heal();
        for _ in 0..3 {
            sleep(about(self.stream(), millis(60))).await;
            if let Some(next) = self.leader(&self.all()) {
                let queue = self.servers[next].queue.clone();
                let back = queue.transfer((next != leader).then_some(self.servers[leader].id));
                _ = timeout(millis(200), back).await;
            }
        }
    }
}

async fn lossy(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    cluster.agree(&cluster.all(), RECOVERY).await;
    let work = cluster.proposals(millis(10));
    cluster.world.links(LinkConfig { loss: Ratio::percent(30), ..LinkConfig::default() });
    sleep(millis(1000)).await;
    drop(work);
    cluster.world.links(LinkConfig::default());
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.rests(RECOVERY).await;
}
