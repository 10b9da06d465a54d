//! What a request costs while nothing fails, how soon a primary that fails is replaced and a replica that was away is useful again,
//! and what clients send while no replica runs.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{objects, stored_costs};
use stormglass_pbft::message::Change;
use stormglass_pbft::spec::Observation;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use crate::client::Loaded;

pub(super) fn story() -> Story {
    Story::new(
        "pbft/costs",
        "A request takes five message delays and the messages that it needs, and a failed primary is soon replaced",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 1, 0);
    // All replicas send a checkpoint to three others, and each asks once a second whether it lacks something.
    let checkpoints = 10 / cluster.settings.checkpoint_every + 1;
    let costs = stored_costs!(&stage)
        .disks(&cluster.replicas.nodes())
        .setup(format_args!("up to {checkpoints} checkpoints"));
    cluster.client(None, move |_, mut client| async move {
        // Each replica gets the request. Pre-prepares, prepares and commits are packets.
        let update = async |_| _ = client.update("a", Change::Append("x".to_owned())).await;
        costs.operation("an update", 10, update).await;
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    cluster.rest().await;

    avoid_primary(&cluster).await;
    for fails in [false, false, true] {
        replace_primary(&cluster, fails).await;
    }
    for _ in 0..2 {
        cluster.client(None, |handle, client| async move {
            objects::work(&handle, &mut Loaded(client), 2, 20).await;
        });
    }
    sleep(Duration::from_millis(500)).await;
    // Each client asks four replicas, about every 750 ms, and their hosts answer that no replica runs.
    stored_costs!(&stage).outage(&cluster.replicas.nodes(), Duration::from_secs(10)).await;
    cluster.finish().await;
    replace_backups(&cluster).await;
    // Directly after a checkpoint none lacks the state.
    let every = cluster.settings.checkpoint_every;
    let left = every - cluster.probe.ghost(|ghost| ghost.last()).unwrap_or_default() % every;
    cluster.client(None, move |_, mut client| async move {
        for _ in 0..left {
            _ = client.get("a").await;
        }
    });
    cluster.finish().await;
    cluster.rest().await;
}

/// Lets a client ask that does not reach the primary. The others pass its request on.
async fn avoid_primary(cluster: &Cluster) {
    let (world, view) = (cluster.stage.world(), cluster.view());
    let (start, primary) = (world.now(), cluster.replicas.nodes()[cluster.settings.primary(view) as usize]);
    cluster.client(None, move |handle, mut client| async move {
        let node: Vec<_> = world.id(handle.name()).into_iter().collect();
        world.partition(&node, &[primary]);
        _ = client.get("a").await;
    });
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
    world.heal();
    let (took, later) = (world.now() - start, cluster.view());
    let is_right = took <= Duration::from_millis(800) && later == view;
    cluster.stage.claim(is_right, "replicas pass requests on to the primary", || {
        format!("without a link to the primary of view {view} a request took {took:?}, in view {later}")
    });
}

/// Lets the primary fail, or cuts it off, while its proposal has reached only the next primary. The client does not reach the last
/// backup, which changes the view because the other two do.
async fn replace_primary(cluster: &Cluster, fails: bool) {
    let (stage, world, nodes) = (&cluster.stage, cluster.stage.world(), cluster.replicas.nodes());
    let (failed, start) = (cluster.settings.primary(cluster.view()) as usize, world.now());
    let others = [2, 3].map(|after| nodes[(failed + after) % 4]);
    world.partition_one_way(&[nodes[failed]], &others);
    cluster.client(None, move |handle, mut client| async move {
        let node: Vec<_> = world.id(handle.name()).into_iter().collect();
        world.partition(&node, &others[1..]);
        _ = client.get("a").await;
    });
    sleep(Duration::from_millis(100)).await;
    others.iter().for_each(|other| world.heal_between(nodes[failed], *other));
    if fails {
        cluster.replicas.crash(failed);
    } else {
        cluster.replicas.isolate(failed);
    }
    stage.clients_finish(Duration::from_secs(20)).await;
    stored_costs!(stage).check_time("a primary that fails is soon replaced", world.now() - start);
    cluster.replicas.reconnect(failed);
    cluster.replicas.restart(failed);
    // It asks for the view once a second.
    sleep(Duration::from_millis(1500)).await;
}

/// Cuts a backup off until the others have discarded what it lacks, and lets it lose its disk later. Each time they soon give it
/// everything, so that it can take the place of another one.
async fn replace_backups(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    let primary = cluster.settings.primary(cluster.view()) as usize;
    let [away, other] = [1, 2].map(|after| (primary + after) % 4);
    let update = |count: u64| {
        cluster.client(None, move |handle, mut client| async move {
            for _ in handle.steps(0..count) {
                _ = client.update("a", Change::Append("x".to_owned())).await;
            }
        });
    };
    cluster.replicas.isolate(away);
    update(cluster.settings.checkpoint_every + 2);
    stage.clients_finish(Duration::from_secs(10)).await;
    cluster.replicas.reconnect(away);
    let executed = || {
        let numbers = cluster.probe.ghost(|ghost| (ghost.executed(away as u32), ghost.last()));
        numbers.unwrap_or_default()
    };
    let has_all = || executed().0 == executed().1;
    let describe = || format!("replica {away} has executed {} of {} batches", executed().0, executed().1);
    let claim = "a replica that returns soon has what it lacks";
    stage.converges(Duration::from_millis(600), claim, has_all, describe).await;

    let node = cluster.replicas.nodes()[away];
    world.power_off(node);
    world.wipe(node);
    cluster.probe.observe(|| Observation::LostDisk(away as u32));
    world.restart(node);
    sleep(Duration::from_secs(2)).await;
    cluster.replicas.crash(other);
    update(3);
    stage.clients_finish(Duration::from_secs(3)).await;
    cluster.replicas.restart(other);
    cluster.finish().await;
}
