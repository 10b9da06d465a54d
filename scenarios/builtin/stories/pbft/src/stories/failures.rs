//! Replicas fail without lying; and more lie than the group tolerates.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::slow_disks;
use stormglass_pbft::spec::Ghost;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn view_changes() -> Story {
    Story::new(
        "pbft/view_changes",
        "Requests that were executed survive view changes, and two failed primaries in a row stop nothing",
        run_view_changes,
    )
    .sometimes("the third primary was needed")
}

/// Primaries are cut off while messages are lost, so that some replicas have executed what others have not prepared. Then the next
/// two fail for good.
async fn run_view_changes(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 2, 0));
    let stream = world.stream("cuts");
    cluster.work(1 + stream.below(2), 2, 10);
    let loss = Ratio::percent(stream.below(40));
    world.links(LinkConfig { loss, ..LinkConfig::default() });
    for _ in 0..1 + stream.below(3) {
        sleep(Duration::from_millis(stream.below(700))).await;
        cluster.cut_off_primary(Duration::from_millis(500 + stream.below(2000))).await;
    }
    world.links(LinkConfig::default());
    stage.use_fair_schedule();
    let view = cluster.view();
    let failed = [view, view + 1].map(|view| cluster.settings.primary(view) as usize);
    if stage.fault_enabled("two crashes") {
        failed.into_iter().for_each(|replica| cluster.replicas.crash(replica));
    }
    cluster.client(None, |handle, mut client| async move {
        _ = handle.perform("get of \"a\"", client.get("a")).await;
    });
    stage.clients_finish(Duration::from_secs(30)).await;
    if cluster.view() >= view + 2 {
        stage.sometimes("the third primary was needed");
    }
    cluster.replicas.restart_all();
    cluster.finish().await;
}

pub(super) fn power_loss() -> Story {
    Story::new(
        "pbft/power_loss",
        "Replicas never contradict their earlier messages, although all of them lose power repeatedly",
        run_power_loss,
    )
}

async fn run_power_loss(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 1, 0));
    let stream = world.stream("power losses");
    cluster.work(1 + stream.below(2), 2, 12);
    slow_disks(world, &cluster.replicas.nodes(), Duration::from_millis(30));
    for _ in 0..3 + stream.below(5) {
        if stream.below(3) == 0 {
            // Some replicas have left the view, which they must not forget.
            cluster.cut_off_primary(Duration::from_millis(900 + stream.below(400))).await;
        } else {
            sleep(Duration::from_millis(stream.below(600))).await;
        }
        // All, or some of them one after the other.
        let together = stream.below(3) == 0;
        for replica in cluster.replicas.all() {
            if (together || stream.below(2) == 0) && stage.fault_enabled("power loss") {
                cluster.replicas.power_off(replica);
            }
            if !together {
                sleep(Duration::from_millis(stream.below(50))).await;
                cluster.replicas.restart(replica);
            }
        }
        sleep(Duration::from_millis(stream.below(300))).await;
        cluster.replicas.restart_all();
    }
    cluster.replicas.nodes().iter().for_each(|node| world.disk(*node, |disk| disk.clear_faults()));
    stage.use_fair_schedule();
    cluster.finish().await;
    // All that was executed is on the disks.
    cluster.replicas.all().into_iter().for_each(|replica| cluster.replicas.power_off(replica));
    cluster.replicas.restart_all();
    cluster.work(2, 2, 2);
    cluster.finish().await;
}

pub(super) fn too_many_liars() -> Story {
    Story::new(
        "pbft/too_many_liars",
        "With two Byzantine replicas out of four, the honest ones may disagree, as the paper says",
        run_too_many_liars,
    )
    .sometimes(DISAGREE)
}

const DISAGREE: &str = "two of four replicas lied, and honest ones executed different requests";

/// The counterpart of the other stories: shows that the lies are such that a right protocol is needed.
async fn run_too_many_liars(stage: Stage) {
    let cluster = Cluster::new(&stage, 1, 2);
    cluster.work(2, 2, 20);
    for _ in 0..50 {
        sleep(Duration::from_millis(100)).await;
        if cluster.ghost(Ghost::disagree) {
            return stage.sometimes(DISAGREE);
        }
    }
}
