//! Deposed leaders, and clients that do not wait for the next one.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::rand::below;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_stories_raft::{Plan, millis};

use super::cluster::Cluster;

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/old_leader",
            "A leader that is cut off returns no outdated data, and no client receives another's result",
            |stage| old_leader(stage, false),
        )
        .sometimes("leadership changed"),
        Story::new(
            "kvraft/stopped_clock",
            "Reads that ask a quorum are fresh although the clock of a deposed leader stands still",
            |stage| old_leader(stage, true),
        )
        .sometimes("leadership changed"),
        Story::new(
            "kvraft/clients_give_up",
            "A client that gives up reports \"not executed\" only if that is certain",
            give_up,
        )
        .sometimes("a client gave up for certain")
        .sometimes("a put was given up for certain")
        .sometimes("a put was given up in doubt")
        .sometimes("leadership changed"),
    ]
}

/// Cuts off leaders, alone or with a follower, from the other servers but not from the clients. Leaders do
/// not step down by themselves.
async fn old_leader(stage: Stage, stops_clock: bool) {
    let mut plan = Plan::of(&stage, 5);
    plan.protocol.check_quorum = false;
    let cluster = Cluster::new(&stage, plan, 64);
    for number in 0..4 {
        // Some clients wait for the outcome of their write, others soon try another server.
        let reply = if number % 2 == 0 { millis(1200) } else { millis(120) };
        let retry = Retry { reply, ..Retry::default() };
        cluster.client_with(ReadPath::Log, retry, |mut client| async move {
            client.mix(&["x", "y"], 10, 120).await;
        });
    }
    cluster.client(ReadPath::Quorum, |mut client| async move {
        for n in client.steps(0..40) {
            client.get(["x", "y"][n % 2]).await;
            sleep(millis(below(60))).await;
        }
    });
    let stream = cluster.world.stream("leaders");
    for _ in stage.each("partitions", 0..3) {
        let leader = cluster.elected(&cluster.all(), CALM).await;
        sleep(about(stream, millis(100))).await;
        let with = (leader + 1 + stream.below(4) as usize) % 5;
        let minority: &[usize] = if stream.below(2) == 0 { &[leader] } else { &[leader, with] };
        let others: Vec<usize> = cluster.all().into_iter().filter(|at| !minority.contains(at)).collect();
        cluster.split(&[minority, &others]);
        let node = cluster.nodes()[leader];
        if stops_clock {
            cluster.world.skew(node, ClockFault::Freeze);
        }
        sleep(millis(400 + stream.below(500))).await;
        if stops_clock {
            cluster.world.skew(node, ClockFault::Thaw);
        }
        cluster.world.heal();
        sleep(millis(100)).await;
    }
    cluster.finish(CALM).await;
}

/// Clients whose timeout is shorter than an election, and leaders that crash, are cut off, or receive
/// nothing. Half of the runs use versioned puts.
async fn give_up(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    let versions = stage.world().stream("plan/versions").below(2) == 0;
    for _ in 0..4 {
        let retry = Retry {
            reply: millis(60 + below(100)),
            patience: Some(millis(150 + below(250))),
            ..Retry::default()
        };
        cluster.client_with(cluster.any_path(), retry, move |mut client| async move {
            // Operations with an unknown outcome stay open. With too many of them on one key, the checker
            // cannot decide.
            let keys = ["v", "w", "x", "y"];
            if versions {
                client.compete(&keys, 15, 60).await;
            } else {
                client.mix(&keys, 15, 60).await;
            }
        });
    }
    let stream = cluster.world.stream("leaders");
    for _ in stage.each("faults", 0..4) {
        sleep(about(stream, millis(150))).await;
        let Some(leader) = cluster.leader(&cluster.all()) else { continue };
        let kind = stream.below(3);
        match kind {
            0 => cluster.crash(leader),
            1 => cluster.isolate(leader),
            // The others still receive its messages, but it receives none. They commit what it cannot.
            _ => {
                let mut others = cluster.nodes();
                let node = others.remove(leader);
                cluster.world.partition_one_way(&others, &[node]);
            }
        }
        sleep(millis(100 + stream.below(400))).await;
        cluster.world.heal();
        cluster.reconnect(leader);
        if kind == 0 {
            cluster.restart(leader);
        }
    }
    cluster.finish(CALM).await;
}
