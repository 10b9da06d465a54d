//! Stories of Multi-Paxos. Its log replicates the key/value store of `kvraft`.

mod costs;
mod group;
mod leaders;

use std::time::Duration;

use group::{Group, Plan, any_path, millis};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{about, fail_disk, slow_disks};
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let mut stories = leaders::stories();
    stories.extend([
        costs::story(),
        Story::new(
            "paxos/power_loss",
            "The store is linearizable although servers lose their power before a slow fsync ends",
            power_loss,
        ),
        Story::new(
            "paxos/catch_up",
            "A server that missed many decisions gets them, and may lead at once",
            catch_up,
        ),
        Story::new(
            "paxos/rolling_restart",
            "Servers that restart one after another, as for an upgrade, learn all decisions again",
            rolling_restart,
        ),
        Story::new(
            "paxos/swarm",
            "The store is linearizable under faults of networks, disks and clocks",
            swarm,
        ),
    ]);
    stories
}

async fn power_loss(stage: Stage) {
    let group = Group::new(&stage, Plan::of(3));
    for _ in 0..4 {
        group.client(ReadPath::Quorum, |client| async move { client.work(3, 25, millis(50)).await });
    }
    fail_log(&group).await;
    slow_disks(stage.world(), &group.nodes(), millis(100));
    let weather = Weather::lasting(Duration::from_secs(3), Duration::from_secs(8))
        .crashes()
        .power_losses()
        .every_kind()
        .crash_points()
        .max_down(2);
    group.storm(weather).await;
    group.finish(Duration::from_secs(30)).await;
}

/// The log of the leader fails, and its server starts again in the same process. Then the last answers of the others arrive, which
/// the former server must not use.
async fn fail_log(group: &Group) {
    let (world, nodes) = (group.stage.world(), group.nodes());
    sleep(millis(500)).await;
    let leader = group.leader();
    let slow = LinkConfig::with_latency(Latency::Constant(millis(90)));
    let others = nodes.iter().filter(|node| **node != nodes[leader]);
    others.for_each(|node| world.link(*node, nodes[leader], slow.clone()));
    sleep(millis(200)).await;
    if group.stage.fault_enabled("log") {
        world.disk(nodes[leader], |disk| disk.fault(FaultRule::new(Fault::SyncError).times(1)));
    }
    sleep(millis(300)).await;
    world.links(LinkConfig::default());
    // What an acceptor could not store it must not confirm.
    for _ in 0..3 {
        sleep(about(world.stream("plan"), millis(100))).await;
        let any = world.stream("plan").below(nodes.len() as u64) as usize;
        fail_disk(&group.stage, nodes[any]).await;
    }
}

/// One server misses so much that the others have only a snapshot of it. When it returns, the leader fails, and one of the
/// two others has to lead.
async fn catch_up(stage: Stage) {
    let draw = stage.world().stream("plan");
    let group = Group::new(&stage, Plan { compact_after: 200 + draw.below(400), ..Plan::of(3) });
    for _ in 0..4 {
        group.client(any_path(draw), |client| async move { client.work(3, 60, millis(20)).await });
    }
    for _ in 0..3 {
        sleep(about(draw, millis(200))).await;
        let leader = group.leader();
        let late = (leader + 1 + draw.below(2) as usize) % 3;
        let isolated = stage.fault_enabled("late");
        if isolated {
            group.isolate(late);
        }
        sleep(about(draw, millis(700))).await;
        let leader = group.leader();
        if isolated && leader != late && stage.fault_enabled("leader") {
            group.crash(leader);
            group.reconnect(late);
            group.elects_other_than(leader, Duration::from_secs(10)).await;
            group.restart(leader);
        }
        group.reconnect(late);
    }
    group.finish(Duration::from_secs(30)).await;
}

/// Each server restarts in turn while clients work, and needs up to a second for it.
async fn rolling_restart(stage: Stage) {
    let draw = stage.world().stream("plan");
    let compact_after = draw.log_uniform(100.0, 10_000.0) as u64;
    let group =
        Group::new(&stage, Plan { compact_after, ..Plan::of(3 + stage.server_count(0, draw.below(3))) });
    for _ in 0..3 {
        group.client(any_path(draw), |client| async move { client.work(3, 30, millis(50)).await });
    }
    let (count, first) = (group.all().len(), draw.below(5) as usize);
    for at in (first..first + count).map(|at| at % count) {
        sleep(about(draw, millis(400))).await;
        if stage.fault_enabled("restart") {
            group.crash(at);
            sleep(about(draw, millis(500))).await;
            group.restart(at);
        }
    }
    group.finish(Duration::from_secs(30)).await;
}

/// Everything is drawn from the seed.
async fn swarm(stage: Stage) {
    let draw = stage.world().stream("plan");
    let servers = stage.server_count(3, [0, 1, 2][draw.below(3) as usize]);
    let drifts = draw.chance(Ratio::percent(30));
    let plan = Plan {
        lease: millis(200 + draw.below(400)),
        drift_ppm: if drifts { 210_000 } else { 1000 },
        heartbeat: millis(20 + draw.below(40)),
        compact_after: draw.log_uniform(1.0, 4000.0) as u64,
        start: millis(draw.below(3) * 200),
        ..Plan::of(servers)
    };
    let (group, keys) = (Group::new(&stage, plan), 1 + draw.below(4));
    for _ in 0..1 + draw.below(5) {
        let (count, pause) = (1 + draw.below(30) as usize, millis(draw.log_uniform(1.0, 200.0) as u64));
        group.client(any_path(draw), move |client| async move { client.work(keys, count, pause).await });
    }
    let mut weather = Weather::lasting(millis(200), Duration::from_secs(5))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .crash_points()
        .pauses()
        .disks()
        .max_down((servers as usize - 1) / 2);
    // Leases rely on a limited drift of clocks. If clocks drift, the faults stay within the limit.
    if drifts {
        weather = weather.running_clocks();
    }
    stormglass_kit::warm_up(stage.world()).await;
    group.storm(weather).await;
    group.finish(Duration::from_secs(60)).await;
}
