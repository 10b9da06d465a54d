//! Leaders that fail: between the votes and the decision, between a read and the commit, and while they are cut off from their
//! group but not from clients.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::rpc;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_spanner::message::{Op, Read, Tid};
use stormglass_spanner::spec::Ghost;
use stormglass_spanner::truetime::TrueTime;

use super::KEYS;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "spanner/leaders",
            "A group whose leader fails continues with a new leader, which knows all prepared transactions",
            fail,
        )
        .sometimes("a leader was replaced")
        .sometimes("spanner: a new leader finds prepared transactions"),
        Story::new(
            "spanner/cut_off",
            "A leader that is cut off from its group answers reads until its lease ends, and only then another one begins",
            cut_off,
        )
        .requires_fair_schedule(),
        Story::new(
            "spanner/in_doubt",
            "A participant that fails after its vote learns the decision when it returns, however late that is",
            in_doubt,
        )
        .requires_fair_schedule(),
    ]
}

/// Leaders fail for a while, often those of a group in which a transaction is in doubt.
async fn fail(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let plan = Plan::new(2, 3, millis(100), millis(600));
    let cluster = Cluster::new(&stage, plan);
    for _ in 0..5 {
        cluster.client(|client| async move { client.compete(&KEYS[..4], 10).await });
    }
    cluster.vary_clocks();
    for _ in 0..3 {
        sleep(millis(300 + draw.below(1000))).await;
        wait_for_doubt(&cluster, 200).await;
        let group = draw.below(2) as u32;
        let (leader, kind) = (cluster.leader(group), draw.below(4));
        if !stage.fault_enabled("leader") {
            continue;
        }
        let others: Vec<_> =
            cluster.groups[group as usize].iter().copied().filter(|node| *node != leader).collect();
        match kind {
            0 => world.power_off(leader),
            1 => world.pause(leader),
            _ => world.partition(&[leader], &others),
        }
        sleep(millis(500 + draw.below(1500))).await;
        match kind {
            0 => world.restart(leader),
            1 => world.resume(leader),
            _ => world.heal(),
        }
    }
    cluster.finish(Duration::from_secs(60)).await;
}

/// Waits until a participant has voted for a transaction that is not decided, or for so many milliseconds.
async fn wait_for_doubt(cluster: &Cluster, limit: u64) {
    for _ in 0..limit {
        if cluster.ghost(Ghost::in_doubt) > 0 {
            return;
        }
        sleep(millis(1)).await;
    }
}

/// The clock of the old leader is behind, those of the others are ahead. One client reads and locks at the old leader, and another
/// one, which cannot reach it, writes at the new one.
async fn cut_off(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let plan = Plan::new(1, 3, millis(200), millis(1000));
    let cluster = Cluster::new(&stage, plan);
    cluster.client_named("first", |client| client.commit(&["a"]));
    stage.clients_finish(Duration::from_secs(20)).await;
    let leader = cluster.leader(0);
    let others: Vec<_> = cluster.servers().into_iter().filter(|node| *node != leader).collect();
    world.skew(leader, ClockFault::Offset(-200_000_000));
    others.iter().for_each(|node| world.skew(*node, ClockFault::Offset(200_000_000)));

    let is_over = Rc::new(Cell::new(false));
    let over = is_over.clone();
    let reader = cluster.client_named("reader", move |mut client| async move {
        while !over.get() {
            client.transact(&[Op::Read { key: "a".to_owned() }]).await;
            sleep(millis(5)).await;
        }
    });
    let (over, address) = (is_over.clone(), format!("{}:7000", world.name(leader)));
    cluster.client_named("locker", move |_| async move {
        let clock = TrueTime { uncertainty: Duration::ZERO };
        for number in (0..).take_while(|_| !over.get()) {
            // A transaction that goes no further.
            let tid = Tid { begun: clock.now().latest, client: 1, number };
            let read = Read { tid, term: None, key: "z".to_owned() };
            // Without an answer in time there is nothing to check.
            _ = rpc::call(address.as_str(), &read, millis(20)).await;
            sleep(millis(5)).await;
        }
    });
    // It reads at early timestamps, which the old leader can serve until the end of its lease.
    world.skew(reader, ClockFault::Offset(-200_000_000));
    sleep(millis(100 + draw.below(500))).await;
    world.partition(&[leader], &others);
    let (is_written, cut) = (Rc::new(Cell::new(false)), world.now());
    let written = is_written.clone();
    let writer = cluster.client_named("writer", move |client| async move {
        client.commit(&["a"]).await;
        written.set(true);
    });
    world.partition(&[leader], &[writer]);
    let waits = || format!("the writer has waited since {cut:?}");
    stage.converges(Duration::from_secs(4), "another leader writes", || is_written.get(), waits).await;
    sleep(millis(draw.below(500))).await;
    world.heal();
    is_over.set(true);
    cluster.finish(Duration::from_secs(20)).await;
}

/// All servers of a group with a transaction in doubt are off for longer than others remember decisions without need.
async fn in_doubt(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let plan = Plan::new(2, 1, millis(5), millis(1000));
    let cluster = Cluster::new(&stage, plan);
    cluster.client_named("first", |client| client.commit(&KEYS));
    wait_for_doubt(&cluster, 20_000).await;
    let participant = cluster.ghost(Ghost::participant).unwrap_or_default();
    let server = cluster.groups[participant as usize][0];
    // The vote is on its way, so the coordinator may hear of it or not.
    sleep(millis(draw.below(30))).await;
    world.power_off(server);
    sleep(Duration::from_secs(30)).await;
    world.restart(server);
    cluster.finish(Duration::from_secs(20)).await;
}
