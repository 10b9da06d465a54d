//! Several clients that change the configuration through the replicated controller, on a network that
//! duplicates their messages.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_shardkv::message::{Gid, Shard};
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis, rough};
use super::cluster::Cluster;
use super::plan::Plan;

const CALM: Duration = Duration::from_secs(60);

/// The ids that clients choose from: the reserved one, usual ones, and one that needs all its bits.
const GIDS: [Gid; 6] = [0, 1, 2, 3, 4, (1 << 63) + 1];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/copies_of_decrees",
            "A change of the configuration is executed once, and a refused one never",
            copies,
        )
        .sometimes("a change of the configuration was refused")
        .sometimes("the configuration changed"),
    ]
}

/// Clients do not know of each other's changes, so that many changes are impossible when they are executed.
async fn copies(stage: Stage) {
    let shards = 1 + stage.world().stream("plan").below(10);
    let plan = Plan { groups: Vec::new(), shards: shards as usize, ..Plan::followers() };
    let cluster = Cluster::new(&stage, plan.snapshots(5));
    stage.world().links(rough());
    for number in 0..3 {
        cluster.script(&format!("admin{number}"), move |client| async move {
            let mut admin = Admin::new(client);
            let draw = admin.client.cluster.world.stream(admin.client.name());
            for _ in admin.client.steps(0..24) {
                let mut gids = GIDS;
                draw.shuffle(&mut gids);
                let some = &gids[..[1, 1, 1, 2, 2, 3, 0][draw.below(7) as usize]];
                match draw.below(10) {
                    0..3 => admin.join(some).await,
                    3..5 => admin.leave(some).await,
                    // One of these shards does not exist.
                    5..8 => admin.move_shard(draw.below(shards + 1) as Shard, gids[0]).await,
                    8 => drop(admin.history([0, draw.below(20), u64::MAX][draw.below(3) as usize]).await),
                    _ => drop(admin.query().await),
                }
                sleep(about(draw, millis(20))).await;
            }
        });
    }
    let controllers = |cluster: &Cluster| cluster.controllers.iter().map(|member| member.node).collect();
    cluster.crashes(controllers, 3, millis(300), millis(200)).await;
    cluster.finish(CALM).await;
}
