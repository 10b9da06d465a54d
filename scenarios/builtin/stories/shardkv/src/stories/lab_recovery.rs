//! The tests of labs 5B and 5C of 2025: controllers that are cut off or die half-way, and controllers that
//! compete.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_shardkv::client::ChangeOutcome;
use stormglass_sim::NodeId;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};

use super::admin::{Operator, millis};
use super::cluster::Cluster;
use super::lab::LAB;
use super::lab_clerks::competitors;
use super::lab_controllers::cluster;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lab_join_leave_down",
            "A join or leave waits for a group that is down, and completes soon after its restart",
            join_leave_down,
        ),
        Story::new(
            "shardkv/lab_recover_controller",
            "A controller completes the change of one that died",
            |stage| interrupted(stage, Profile::LabReliable, 0, End::Dies),
        )
        .sometimes(HALF_DONE),
        Story::new(
            "shardkv/lab_concurrent_reliable",
            "Of competing controllers, the losers change nothing",
            |stage| concurrent(stage, Profile::LabReliable),
        ),
        Story::new("shardkv/lab_concurrent_unreliable", "The same on a lossy network", |stage| {
            concurrent(stage, Profile::LabUnreliable)
        }),
        Story::new(
            "shardkv/lab_partition_controller_join",
            "Late messages of a controller that was cut off do no harm",
            interrupted_join,
        ),
        Story::new(
            "shardkv/lab_partition_recovery_reliable",
            "Controllers that were cut off and replaced do no harm when they return",
            |stage| interrupted(stage, Profile::LabReliable, 0, End::Returns),
        )
        .sometimes(HALF_DONE),
        Story::new("shardkv/lab_partition_recovery_unreliable", "The same on a lossy network", |stage| {
            interrupted(stage, Profile::LabUnreliable, 0, End::Returns)
        })
        .sometimes(HALF_DONE),
        Story::new("shardkv/lab_partition_recovery_clerks_reliable", "The same while clerks put", |stage| {
            interrupted(stage, Profile::LabReliable, 5, End::Returns)
        })
        .sometimes(HALF_DONE),
        Story::new(
            "shardkv/lab_partition_recovery_clerks_unreliable",
            "The same on a lossy network",
            |stage| interrupted(stage, Profile::LabUnreliable, 5, End::Returns),
        )
        .sometimes(HALF_DONE),
    ]
}

/// The event that the tests with interrupted controllers must see now and then.
const HALF_DONE: &str = "a change was left half done";

/// The time in which a change must be completed once nothing prevents it.
const PROMPT: Duration = Duration::from_secs(2);

async fn join_leave_down(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    cluster.script("boss", |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        let keys = operator.put_all().await;
        let cluster = operator.client.cluster.clone();
        cluster.start(2);
        for (joins, down) in [(true, 1), (false, 2)] {
            let before = operator.query().await.num;
            cluster.shut(down);
            let other = Operator::new(operator.client.second());
            let change =
                spawn(async move { if joins { other.join(&[2]).await } else { other.leave(&[1]).await } });
            sleep(Duration::from_secs(1)).await;
            let early = operator.query().await.num;
            cluster.stage.claim(early == before, "a change waits for the group that has the shards", || {
                format!("configuration {early}")
            });
            cluster.restart(down);
            let ended = timeout(PROMPT, change).await;
            cluster.stage.claim(
                matches!(ended, Ok(Ok(ChangeOutcome::Changed))),
                "a change completes soon after the group has restarted",
                || format!("group {down} was down; {ended:?}"),
            );
            operator.member(&operator.query().await, if joins { 2 } else { 1 }, joins);
        }
        operator.client.read_all(&keys).await;
    });
    cluster.finish(LAB).await;
}

async fn concurrent(stage: Stage, profile: Profile) {
    let cluster = cluster(&stage, profile);
    let ready = Rc::new(Cell::new(0));
    for number in 0..4u64 {
        let ready = ready.clone();
        cluster.script(&format!("boss{number}"), move |client| async move {
            let mut operator = Operator::new(client);
            operator.init().await;
            if number == 0 {
                operator.put_all().await;
            }
            for round in operator.client.steps(0..2u64) {
                operator.recover().await;
                let gid = 2 + number * 10 + round;
                operator.client.cluster.start(gid);
                if operator.join(&[gid]).await == ChangeOutcome::Changed {
                    while matches!(operator.leave(&[gid]).await, ChangeOutcome::Lost | ChangeOutcome::Unknown)
                        && operator.query().await.groups.contains_key(&gid)
                    {
                        operator.recover().await;
                    }
                }
                if !operator.query().await.groups.contains_key(&gid) {
                    operator.client.cluster.shut(gid);
                }
            }
            ready.set(ready.get() + 1);
            if number == 0 {
                while ready.get() < 4 {
                    sleep(millis(50)).await;
                }
                let keys = operator.client.keys();
                operator.client.read_all(&keys).await;
            }
        });
    }
    cluster.finish(LAB).await;
}

/// What happens to the interrupted controller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// Its process dies.
    Dies,
    /// It is cut off, and reconnected after another controller has taken over.
    Returns,
}

async fn interrupted_join(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    let started = Rc::new(Cell::new(false));
    let go = started.clone();
    let first = cluster.script("first", move |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        operator.put_all().await;
        let cluster = operator.client.cluster.clone();
        cluster.start(2);
        cluster.shut(2);
        go.set(true);
        _ = operator.join(&[2]).await;
    });
    cluster.script("second", move |client| async move {
        let mut operator = Operator::new(client);
        let (cluster, keys) = (operator.client.cluster.clone(), operator.client.keys());
        while !started.get() {
            sleep(millis(10)).await;
        }
        sleep(millis(800)).await;
        // The groups receive its messages, which repeat the same install, only after everything else.
        let groups = cluster.servers();
        groups.iter().for_each(|node| cluster.world.hold(first, *node));
        sleep(millis(500)).await;
        cluster.restart(2);
        operator.recover().await;
        operator.member(&operator.query().await, 2, true);
        // The shards are written to, and in half of the runs they move on.
        let stays = cluster.world.stream("plan").below(2) == 0;
        for key in &keys {
            let value = operator.client.fresh();
            _ = operator.client.put(key, &value, 1).await;
        }
        if !stays {
            _ = operator.leave(&[2]).await;
        }
        groups.iter().for_each(|node| cluster.world.release(first, *node));
        sleep(millis(1000)).await;
        operator.member(&operator.query().await, 2, stays);
        operator.client.read_all(&keys).await;
    });
    cluster.finish(LAB).await;
}

/// Cuts a node off from all servers and the store.
fn cut(cluster: &Cluster, node: NodeId) {
    let mut others = cluster.servers();
    others.extend(cluster.store);
    cluster.world.partition(&[node], &others);
}

/// A controller lets groups join and leave. Then group 1 crashes, the controller is interrupted, and another
/// one takes over.
async fn interrupted(stage: Stage, profile: Profile, clerks: u64, end: End) {
    let cluster = cluster(&stage, profile);
    let draw = stage.world().stream("interruptions");
    let done = competitors(&cluster, clerks, millis(40));
    cluster.script("heir", move |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        let keys = operator.put_all().await;
        let cluster = operator.client.cluster.clone();
        for round in operator.client.steps(0..3u64) {
            let step: Rc<Cell<(u64, bool)>> = Rc::default();
            let (told, over) = (step.clone(), Rc::new(Cell::new(false)));
            let stop = over.clone();
            let first = cluster.script(&format!("first{round}"), move |client| async move {
                let operator = Operator::new(client);
                operator.recover().await;
                for gid in (2 + 10 * round).. {
                    if stop.get() {
                        break;
                    }
                    operator.client.cluster.start(gid);
                    told.set((gid, true));
                    _ = operator.join(&[gid]).await;
                    if stop.get() {
                        break;
                    }
                    told.set((gid, false));
                    if operator.leave(&[gid]).await == ChangeOutcome::Changed {
                        operator.client.cluster.shut(gid);
                    }
                    sleep(millis(20)).await;
                }
            });
            sleep(about(draw, millis(150)) + millis(100)).await;
            cluster.shut(1);
            sleep(millis(300)).await;
            over.set(true);
            match end {
                End::Dies => cluster.world.crash(first),
                End::Returns => cut(&cluster, first),
            }
            let (before, posted) =
                (operator.query().await, operator.controller.posted().await.unwrap_or_default());
            let (gid, joins) = step.get();
            cluster.restart(1);
            operator.recover().await;
            let after = operator.query().await;
            cluster.stage.claim(after.num >= posted.num, "what was posted is carried out", || {
                format!("configuration {} is current, {} was posted", after.num, posted.num)
            });
            if posted.num > before.num && posted.groups.contains_key(&gid) == joins {
                cluster.stage.sometimes(HALF_DONE);
                operator.member(&after, gid, joins);
            }
            operator.client.read_all(&keys).await;
            cluster.world.heal();
            sleep(millis(100)).await;
        }
        operator.recover().await;
        done.set(true);
        operator.client.read_all(&keys).await;
    });
    cluster.finish(LAB).await;
}
