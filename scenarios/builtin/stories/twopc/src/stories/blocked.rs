//! The failure that two-phase commit is known for: the coordinator fails after all participants have voted yes, and before
//! any of them knows the decision. Until it returns, the keys of the transaction are locked (Gray & Lamport, "Consensus on
//! transaction commit", 2006, section 1).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::CrashPoint;
use stormglass_sim::sync::Notify;
use stormglass_sim::time::sleep;
use stormglass_twopc::spec::Ghost;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "twopc/blocked",
        "While the coordinator of a transaction in doubt is down, its keys stay locked, and only those",
        run,
    )
    .sometimes("the coordinator had decided")
    .sometimes("the coordinator had not decided")
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage));
    let stream = world.stream("moment");
    let coordinator = cluster.coordinators[0];
    let has_decided = stream.below(2) == 1;
    let voted = {
        let probe = cluster.probe.clone();
        move || probe.ghost(Ghost::has_all_votes).unwrap_or_default()
    };
    let last_vote = Rc::new(Notify::new());
    let sent = last_vote.clone();
    world.set_crash_points(move |node, point| match point {
        CrashPoint::Synced => has_decided && node == coordinator && voted(),
        CrashPoint::Replying => {
            if voted() {
                sent.notify_one();
            }
            false
        }
    });
    cluster.client_of(0, "first", |client| client.commit(&["a", "b"]));
    last_vote.notified().await;
    if !has_decided {
        world.power_off(coordinator);
    }
    while world.is_up(coordinator) {
        sleep(Duration::from_millis(1)).await;
    }
    world.clear_crash_points();
    stage.sometimes(if has_decided {
        "the coordinator had decided"
    } else {
        "the coordinator had not decided"
    });

    let [blocked, free] = [["a"], ["c"]].map(|keys| {
        let done = Rc::new(Cell::new(false));
        let ended = done.clone();
        cluster.client_of(1, keys[0], move |client| async move {
            client.commit(&keys).await;
            ended.set(true);
        });
        done
    });
    sleep(Duration::from_secs(4) + Duration::from_millis(stream.below(4000))).await;
    stage.claim(!blocked.get(), "a key in doubt is locked", || {
        "another transaction committed an append to `a`, which the one in doubt had locked".to_owned()
    });
    stage.claim(free.get(), "other keys are free", || {
        "a transaction on `c`, which no other one uses, did not commit".to_owned()
    });
    world.restart(coordinator);
    cluster.finish(Duration::from_secs(30)).await;
}
