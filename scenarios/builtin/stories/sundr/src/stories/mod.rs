//! Stories of SUNDR.

mod cluster;
mod costs;
mod fork;
mod lies;
mod lying_user;
mod mistakes;
mod waiting;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        fork::story(),
        Story::new(
            "sundr/lying_server",
            "Whatever a server says, what each user reads is genuine and part of one history",
            lying_server,
        )
        .sometimes("a user was deceived and noticed it"),
        Story::new(
            "sundr/shared_files",
            "Users change files of one group at the same time, and lose nothing, although some of them are slow or fail",
            shared_files,
        ),
        Story::new(
            "sundr/restarts",
            "Users and an honest server never contradict their earlier messages, although they lose power repeatedly",
            restarts,
        ),
        lying_user::story(),
        waiting::story(),
        costs::story(),
        Story::new(
            "sundr/swarm",
            "An honest server is never accused, and all users see one history, whatever faults there were",
            swarm,
        ),
    ]
}

async fn lying_server(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::with_lies(&stage, 2 + stream.below(3) as u32);
    let count = 1 + stream.below(15);
    cluster.add_work(count);
    // A user may wait indefinitely for what the server says that another one has announced.
    for second in 0..8 {
        sleep(Duration::from_secs(1)).await;
        if cluster.deceived() > 0 {
            stage.sometimes("a user was deceived and noticed it");
        }
        if second > 2 && cluster.is_done() {
            break;
        }
    }
}

/// Some users are far away, so that others see what they have announced and not signed, and some of them fail meanwhile.
async fn shared_files(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("users that fail"));
    let cluster = Cluster::new(&stage, 2 + stream.below(3) as u32);
    cluster.add_work(5 + stream.below(10));
    for &user in &cluster.users {
        if stream.below(2) == 0 {
            let latency = Latency::Constant(Duration::from_millis(20 + stream.below(60)));
            world.link(user, cluster.server, LinkConfig::with_latency(latency));
        }
    }
    for _ in 0..stream.below(4) {
        sleep(Duration::from_millis(stream.below(500))).await;
        let user = cluster.users[stream.below(cluster.users.len() as u64) as usize];
        if stage.fault_enabled("crash") {
            world.crash(user);
        }
        sleep(Duration::from_millis(stream.below(1000))).await;
        world.restart(user);
    }
    cluster.finish().await;
}

async fn restarts(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("power losses"));
    let cluster = Cluster::new(&stage, 2 + stream.below(2) as u32);
    cluster.add_work(5 + stream.below(15));
    let all: Vec<_> = cluster.users.iter().copied().chain([cluster.server]).collect();
    // With long delays, some users give up before their announcements are on their disks.
    slow_disks(world, &all, Duration::from_millis([30, 500][stream.below(2) as usize]));
    for _ in 0..3 + stream.below(5) {
        sleep(Duration::from_millis(stream.below(500))).await;
        for &node in &all {
            if stream.below(2) == 0 && stage.fault_enabled("power loss") {
                world.power_off(node);
            }
        }
        sleep(Duration::from_millis(stream.below(300))).await;
        all.iter().for_each(|node| world.restart(*node));
    }
    all.iter().for_each(|node| world.disk(*node, |disk| disk.clear_faults()));
    stage.use_fair_schedule();
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, 1 + stream.below(4) as u32);
    cluster.add_work(1 + stream.below(20));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(15))
        .links()
        .partitions()
        .pauses()
        .clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(5);
    let all: Vec<_> = cluster.users.iter().copied().chain([cluster.server]).collect();
    stage.storm(weather, &all, &[]).await;
    cluster.finish().await;
}
