//! Stories of failure detection and membership.

mod cluster;
mod costs;
mod heartbeats;
mod suspicion;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::about;
use stormglass_sim::chance::Stream;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "swim/failures",
            "Members that fail are soon known as faulty, and when they return, as alive",
            failures,
        )
        .requires_fair_schedule()
        .sometimes("a member returned before it was given up")
        .sometimes("a member lost its disk"),
        Story::new(
            "swim/broken_links",
            "A member is not suspected because the link to it is down, as long as others reach it",
            broken_links,
        )
        .requires_fair_schedule()
        .sometimes("swim: a member was reached through another one"),
        Story::new(
            "swim/partition",
            "The sides of a partition declare each other failed, and merge soon after it heals",
            partition,
        )
        .requires_fair_schedule(),
        Story::new("swim/joining", "Members that leave and join are soon known to all", joining)
            .requires_fair_schedule(),
        suspicion::story(),
        costs::story(),
        heartbeats::story(),
        Story::new(
            "swim/swarm",
            "All members know each other soon after a storm, whatever faults there were",
            swarm,
        ),
    ]
}

/// Draws a few different numbers below `count`, at least one and at most `most`.
fn some(stream: Stream, count: usize, most: usize) -> Vec<usize> {
    let mut all: Vec<usize> = (0..count).collect();
    let wanted = 1 + stream.below(most as u64) as usize;
    (0..wanted).map(|_| all.swap_remove(stream.below(all.len() as u64) as usize)).collect()
}

/// The time in which all members know of a failure: the probe, the suspicion, and the updates about both.
const DETECTED: Duration = Duration::from_secs(40);

/// The time in which all members know of one that has joined or left. If those through which it joins have just returned
/// themselves, the others notice that only when they synchronize.
const JOINED: Duration = Duration::from_secs(40);

async fn failures(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, 4));
    let stream = world.stream("failures");
    cluster.converges(JOINED).await;
    for _ in 0..3 {
        sleep(about(stream, Duration::from_millis(800))).await;
        // All of them may fail at once.
        let failed = some(stream, cluster.members.len(), cluster.members.len());
        if !stage.fault_enabled("failure") {
            continue;
        }
        failed.iter().for_each(|member| world.power_off(cluster.members[*member]));
        if stream.below(3) == 0 {
            stage.sometimes("a member returned before it was given up");
            sleep(about(stream, Duration::from_secs(8))).await;
        } else {
            cluster.converges(DETECTED).await;
        }
        for member in failed {
            if stream.below(4) == 0 {
                stage.sometimes("a member lost its disk");
                cluster.restart_with_empty_disk(member);
            } else {
                cluster.restart(member);
            }
        }
        cluster.converges(JOINED).await;
    }
}

async fn broken_links(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, 4));
    let stream = world.stream("links");
    cluster.converges(JOINED).await;
    cluster.all_are_reachable(true);
    for _ in 0..3 {
        // Each member has at most one broken link.
        let mut members = some(stream, cluster.members.len(), cluster.members.len());
        while let (Some(one), Some(other)) = (members.pop(), members.pop()) {
            let (one, other) = (cluster.members[one], cluster.members[other]);
            match stream.below(3) {
                0 => world.partition(&[one], &[other]),
                1 => world.partition_one_way(&[one], &[other]),
                _ => world.partition_one_way(&[other], &[one]),
            }
        }
        sleep(Duration::from_secs(20 + stream.below(20))).await;
        world.heal();
        // A probe meets only one of the broken links.
        sleep(Duration::from_secs(2)).await;
    }
    cluster.converges(Duration::ZERO).await;
}

async fn partition(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, 4));
    let stream = world.stream("partition");
    cluster.converges(JOINED).await;
    for _ in 0..2 {
        let side = some(stream, cluster.members.len(), cluster.members.len() - 1);
        let other: Vec<usize> = (0..cluster.members.len()).filter(|member| !side.contains(member)).collect();
        let nodes = |side: &[usize]| side.iter().map(|member| cluster.members[*member]).collect::<Vec<_>>();
        world.partition(&nodes(&side), &nodes(&other));
        if stream.below(3) == 0 {
            // Some are just suspected, and others are faulty already.
            sleep(about(stream, Duration::from_secs(15))).await;
        } else {
            cluster.group_converges(&side, DETECTED).await;
            cluster.group_converges(&other, DETECTED).await;
        }
        if stream.below(3) == 0 {
            cluster.restart(side[0]);
        }
        world.heal();
        cluster.converges(Duration::from_secs(60)).await;
    }
}

async fn joining(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4, 8));
    let stream = world.stream("joining");
    cluster.converges(JOINED).await;
    for _ in 0..3 {
        let leaving = some(stream, cluster.members.len(), cluster.members.len() - 1);
        // Each tells three others. If these left as well, those that stay could miss the news, and take it for faulty.
        for together in leaving.chunks(3) {
            for member in together {
                cluster.leave(*member).await;
                sleep(about(stream, Duration::from_millis(500))).await;
            }
            cluster.converges(JOINED).await;
        }
        leaving.iter().for_each(|member| cluster.restart(*member));
        cluster.converges(JOINED).await;
    }
}

async fn swarm(stage: Stage) {
    let cluster = Cluster::new(&stage, 2, 6);
    let weather = Weather::lasting(Duration::from_secs(2), Duration::from_secs(60))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.members.len());
    stage.storm(weather, &cluster.members, &[]).await;
    cluster.world().links(LinkConfig::default());
    cluster.converges(Duration::from_secs(60)).await;
}
