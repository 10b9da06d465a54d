//! Part 3C of the course's tests: persistence and unreliable networks. Half of the crashes are power losses
//! here.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::{Accepted, Implementation, Suite};

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
    let restarts = "Agreements survive crashes of any number of servers";
    let churn = "Entries that a client saw committed are still in all logs after the faults end";
    vec![
        suite.story("persist_1", restarts, persist_1),
        suite.story("persist_2", restarts, persist_2),
        suite.story("persist_3", restarts, persist_3),
        suite
            .story(
                "figure_8",
                "All servers agree although leaders crash as soon as they have appended an entry",
                figure_8,
            )
            .sometimes("leadership changed"),
        suite.story(
            "unreliable_agree",
            "Commands of five clients are applied although one message in ten is lost",
            unreliable_agree,
        ),
        suite
            .story(
                "figure_8_unreliable",
                "Five servers agree within 10 s although replies are lost or seconds late",
                figure_8_unreliable,
            )
            .sometimes("a log was cut"),
        suite.story("reliable_churn", churn, |stage, raft| churn_test(stage, raft, Profile::LabReliable)),
        suite.story("unreliable_churn", churn, |stage, raft| churn_test(stage, raft, Profile::LabUnreliable)),
    ]
}

fn restart_all(cluster: &Cluster) {
    cluster.all().into_iter().for_each(|at| cluster.stop(at));
    cluster.restart_all();
}

/// `TestPersist13C`.
async fn persist_1(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, Profile::LabReliable, None);
    cluster.one(3, true).await;
    restart_all(&cluster);
    cluster.one(3, true).await;
    let leader = cluster.one_leader().await;
    cluster.stop(leader);
    cluster.restart(leader);
    cluster.one(3, true).await;
    let leader = cluster.one_leader().await;
    cluster.stop(leader);
    cluster.one(2, true).await;
    cluster.restart(leader);
    let follower = (cluster.one_leader().await + 1) % 3;
    cluster.stop(follower);
    cluster.one(2, true).await;
    cluster.restart(follower);
    cluster.one(3, true).await;
    cluster.all_agree().await;
}

/// `TestPersist23C`, with three rounds.
async fn persist_2(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 5, Profile::LabReliable, None);
    for _ in 0..3 {
        cluster.one(5, true).await;
        let leader = cluster.one_leader().await;
        let at = |more| (leader + more) % 5;
        [1, 2].map(at).into_iter().for_each(|at| cluster.stop(at));
        cluster.one(3, true).await;
        [0, 3, 4].map(at).into_iter().for_each(|at| cluster.stop(at));
        [1, 2].map(at).into_iter().for_each(|at| cluster.restart(at));
        sleep(Duration::from_secs(1)).await;
        cluster.restart(at(3));
        cluster.one(3, true).await;
        [0, 4].map(at).into_iter().for_each(|at| cluster.restart(at));
    }
    cluster.one(5, true).await;
    cluster.all_agree().await;
}

/// `TestPersist33C`: of a quorum only one server's disk remains.
async fn persist_3(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, Profile::LabReliable, None);
    cluster.one(3, true).await;
    let leader = cluster.one_leader().await;
    let (cut, other) = ((leader + 2) % 3, (leader + 1) % 3);
    cluster.isolate(cut);
    cluster.one(2, true).await;
    cluster.stop(leader);
    cluster.stop(other);
    cluster.reconnect(cut);
    cluster.restart(leader);
    cluster.one(2, true).await;
    cluster.restart(other);
    cluster.one(3, true).await;
    cluster.all_agree().await;
}

/// `TestFigure83C`, with three hundred rounds.
async fn figure_8(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 5, Profile::LabReliable, None);
    let stream = cluster.stream();
    cluster.one(1, true).await;
    for _ in 0..300 {
        let leader = propose_everywhere(&cluster).await;
        pause(&cluster).await;
        if let Some(leader) = leader {
            cluster.stop(leader);
        }
        let (up, down): (Vec<usize>, Vec<usize>) =
            cluster.all().into_iter().partition(|&at| cluster.world.is_up(cluster.node(at)));
        if up.len() < 3
            && let Some(&at) = stream.pick(&down)
        {
            cluster.restart(at);
        }
    }
    cluster.all().into_iter().for_each(|at| cluster.restart(at));
    cluster.one(5, true).await;
    cluster.all_agree().await;
}

/// Proposes a command at every running server. Returns the last one that accepted it.
async fn propose_everywhere(cluster: &Cluster) -> Option<usize> {
    let mut leader = None;
    for at in cluster.all() {
        if cluster.propose(at, cluster.fresh()).await.is_some() {
            leader = Some(at);
        }
    }
    leader
}

async fn pause(cluster: &Cluster) {
    let stream = cluster.stream();
    let most = if stream.below(10) == 0 { 500 } else { 13 };
    sleep(Duration::from_millis(stream.below(most))).await;
}

/// `TestUnreliableAgree3C`, with ten rounds.
async fn unreliable_agree(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 5, Profile::LabUnreliable, None);
    for _ in 0..10 {
        join_all((0..5).map(|_| cluster.one(1, true))).await;
    }
    Profile::LabReliable.among(cluster.world, &cluster.nodes());
    cluster.one(5, true).await;
    cluster.all_agree().await;
}

/// `TestFigure8Unreliable3C`, with three hundred rounds. From the sixtieth on replies are late.
async fn figure_8_unreliable(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 5, Profile::LabUnreliable, None);
    let stream = cluster.stream();
    cluster.one(1, true).await;
    for round in 0..300 {
        if round == 60 {
            Profile::LabReordering.among(cluster.world, &cluster.nodes());
        }
        let leader = propose_everywhere(&cluster).await;
        pause(&cluster).await;
        if let Some(leader) = leader
            && stream.below(2) == 0
            && stage.fault_enabled("partition")
        {
            cluster.isolate(leader);
        }
        let connected = cluster.connected();
        let cut: Vec<usize> = cluster.all().into_iter().filter(|at| !connected.contains(at)).collect();
        if connected.len() < 3
            && let Some(&at) = stream.pick(&cut)
        {
            cluster.reconnect(at);
        }
    }
    cluster.all().into_iter().for_each(|at| cluster.reconnect(at));
    cluster.one(5, true).await;
    cluster.report_events();
}

/// `TestReliableChurn3C` and `TestUnreliableChurn3C`, with eight rounds.
async fn churn_test(stage: Stage, raft: Implementation, profile: Profile) {
    let cluster = raft.cluster(&stage, 5, profile, None);
    let stream = cluster.stream();
    let (is_over, seen) = (Rc::new(Cell::new(false)), Rc::new(RefCell::new(Vec::new())));
    let clients: Vec<_> =
        (0..3).map(|me| spawn(client(cluster.clone(), me, is_over.clone(), seen.clone()))).collect();
    for _ in 0..8 {
        if stream.below(1000) < 200 {
            let at = stream.below(5) as usize;
            if stage.fault_enabled("partition") {
                cluster.isolate(at);
            }
        }
        if stream.below(1000) < 500 {
            let at = stream.below(5) as usize;
            cluster.restart(at);
            cluster.reconnect(at);
        }
        if stream.below(1000) < 200 {
            cluster.stop(stream.below(5) as usize);
        }
        sleep(Duration::from_millis(700)).await;
    }
    sleep(Duration::from_secs(1)).await;
    Profile::LabReliable.among(cluster.world, &cluster.nodes());
    for at in cluster.all() {
        cluster.restart(at);
        cluster.reconnect(at);
    }
    is_over.set(true);
    for client in clients {
        _ = client.await;
    }
    cluster.one(5, true).await;
    cluster.all_agree().await;
    let least =
        cluster.all().into_iter().map(|at| cluster.applied_log.borrow().reached(at)).min().unwrap_or(0);
    let lost: Vec<u64> = seen.borrow().iter().filter(|index| **index > least).copied().collect();
    let claim = "entries that a client saw committed are in all logs";
    stage.claim(lost.is_empty(), claim, || {
        format!("entries {lost:?} are missing in a log that ends at {least}")
    });
    if !seen.borrow().is_empty() {
        stage.sometimes("a client saw its value committed");
    }
}

async fn client(cluster: Cluster, me: u64, is_over: Rc<Cell<bool>>, seen: Rc<RefCell<Vec<u64>>>) {
    while !is_over.get() {
        let value = cluster.fresh();
        let mut taken = None;
        for at in cluster.all() {
            taken = cluster.propose(at, value).await.or(taken);
        }
        let Some(Accepted { index, .. }) = taken else {
            sleep(Duration::from_millis(79 + 17 * me)).await;
            continue;
        };
        for millis in [10, 20, 50, 100, 200] {
            let applied = cluster.applied_log.borrow().value(index);
            if applied.is_some() {
                seen.borrow_mut().extend(applied.filter(|applied| *applied == value).map(|_| index));
                break;
            }
            sleep(Duration::from_millis(millis)).await;
        }
    }
}
