//! Failures in the midst of commits: of clients, which coordinate them, and of the leaders of ranges.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_base::transactions::{Ending, Op};
use stormglass_chardonnay::client;
use stormglass_chardonnay::message::{Decision, Finish, Tid};
use stormglass_chardonnay::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::NodeId;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, KEYS, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/coordinators",
            "Ranges end the transactions of clients that fail, as the state store says",
            coordinators,
        )
        .sometimes("chardonnay: a range asks for a decision"),
        Story::new(
            "chardonnay/leaders",
            "A range whose leader fails continues with a new leader, which knows all prepared transactions",
            leaders,
        )
        .sometimes("a leader was replaced")
        .sometimes("chardonnay: a new leader finds prepared transactions"),
        Story::new(
            "chardonnay/cut_off",
            "A leader that is cut off from its range but not from a client commits nothing against the next leader",
            cut_off,
        )
        .requires_fair_schedule(),
        Story::new(
            "chardonnay/deposed",
            "A leader that is unaware of its successor acknowledges no commit in the successor's epochs",
            deposed,
        )
        .requires_fair_schedule(),
    ]
}

/// Clients fail, hang, or lose their links to some servers, often while a range waits for their decision.
async fn coordinators(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let cluster = Cluster::new(&stage, Plan { max_age: 20, ..Plan::new(1) });
    for number in 0..4 {
        let victim = cluster.client_named(&format!("victim{number}"), |client| async move {
            client.compete(&KEYS[1..5], 10).await;
        });
        cluster.client(|client| async move { client.compete(&KEYS[1..5], 5).await });
        sleep(millis(100 + draw.below(300))).await;
        wait_for_doubt(&cluster, 200).await;
        sleep(Duration::from_micros(draw.below(4000))).await;
        if !stage.fault_enabled("client") {
            continue;
        }
        let others = [&cluster.store[..], &cluster.ranges[0], &cluster.ranges[1]][draw.below(3) as usize];
        match draw.below(3) {
            0 => world.pause(victim),
            _ => world.partition(&[victim], others),
        }
        sleep(millis(300 + draw.below(1000))).await;
        world.resume(victim);
        world.heal();
    }
    cluster.finish(Duration::from_secs(30)).await;
}

/// Leaders fail for a while, often those of a range in which a transaction is in doubt.
async fn leaders(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    // A lease that is longer than the log needs for another leader.
    let cluster = Cluster::new(&stage, Plan { lease: 60, store: 1, ..Plan::new(3) });
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS[1..5], 10).await });
    }
    cluster.client_named("patient", |mut client| async move {
        for _ in 0..20 {
            let ops = [Op::Read { key: "b".to_owned() }, client.append("c"), client.append("e")];
            let ending = client.transact(&ops).await;
            let is_committed = matches!(ending, Some(Ending::Committed { .. }));
            client.handle.stage().claim(
                is_committed,
                "a client without a time limit does not give up",
                || format!("{ops:?} ended with {ending:?}"),
            );
        }
    });
    for _ in 0..3 {
        sleep(millis(300 + draw.below(1000))).await;
        wait_for_doubt(&cluster, 200).await;
        sleep(Duration::from_micros(draw.below(4000))).await;
        let range = draw.below(2) as u32;
        let (leader, kind) = (cluster.leader(range), draw.below(4));
        if !stage.fault_enabled("leader") {
            continue;
        }
        match kind {
            0 => world.power_off(leader),
            1 => world.pause(leader),
            _ => world.partition(&[leader], &others(&cluster, range, leader)),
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

fn others(cluster: &Cluster, range: u32, leader: NodeId) -> Vec<NodeId> {
    cluster.ranges[range as usize].iter().copied().filter(|node| *node != leader).collect()
}

/// Waits until a range has promised to commit a transaction that is not decided, or for so many milliseconds.
pub(super) async fn wait_for_doubt(cluster: &Cluster, limit: u64) {
    for _ in 0..limit {
        if cluster.ghost(Ghost::participant).is_some() {
            return;
        }
        sleep(millis(1)).await;
    }
}

/// A client reads in the first range at its old leader, which does not notice that it is replaced, and appends in the second one.
/// Another client, which cannot reach the old leader, appends in the first range, and reads in the second one.
async fn cut_off(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let cluster = Cluster::new(&stage, Plan { lease: 20, store: 1, ..Plan::new(3) });
    cluster.client_named("first", |client| client.commit(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    let leader = cluster.leader(0);
    let others = others(&cluster, 0, leader);
    let is_over = Rc::new(Cell::new(false));
    let (over, config) = (is_over.clone(), cluster.config());
    let old = cluster.client_named("old", move |mut client| async move {
        // A dry run would find out that the lease has ended.
        client.client = client::Client::new(client::Config { has_dry_runs: false, ..config });
        while !over.get() {
            let ops = [Op::Read { key: "a".to_owned() }, client.append("e")];
            client.transact(&ops).await;
        }
    });
    sleep(millis(200 + draw.below(500))).await;
    world.partition(&[leader], &[&others[..], &cluster.epochs].concat());
    world.partition(&[old], &others);
    let (is_written, cut) = (Rc::new(Cell::new(false)), world.now());
    let written = is_written.clone();
    let new = cluster.client_named("new", move |mut client| async move {
        for _ in 0..10 {
            let ops = [Op::Read { key: "e".to_owned() }, client.append("a")];
            let is_committed = matches!(client.transact(&ops).await, Some(Ending::Committed { .. }));
            written.set(is_committed || written.get());
        }
    });
    world.partition(&[leader], &[new]);
    let waits = || format!("the writer has waited since {cut:?}");
    stage.converges(Duration::from_secs(6), "another leader writes", || is_written.get(), waits).await;
    sleep(millis(500 + draw.below(1000))).await;
    world.heal();
    is_over.set(true);
    cluster.finish(Duration::from_secs(20)).await;
}

/// The leader of a range hears of no other server, and so of no later epoch. Then it gets the end of a transaction.
async fn deposed(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan { store: 1, ..Plan::new(3) }));
    cluster.client_named("first", |client| client.commit_all(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    // A leader that is cut off while it replicates gives up its lease.
    sleep(millis(300 + world.stream("plan").below(300))).await;
    let former = cluster.leader(0);
    let rest: Vec<NodeId> = cluster.servers().into_iter().filter(|server| *server != former).collect();
    world.partition(&[former], &rest);
    // Its lease lasts about a second.
    sleep(Duration::from_secs(3)).await;
    let epoch = cluster.ghost(Ghost::epoch);
    let finish = Finish { tid: Tid { client: 1, number: 1 }, decision: Decision::Commit(epoch) };
    let reply = rpc::call(format!("{}:7000", world.name(former)), &finish, Duration::from_secs(1)).await;
    stage.claim(!matches!(reply, Ok(Reply::Done(()))), "a deposed leader confirms no later commit", || {
        format!(
            "the deposed leader confirmed a commit in epoch {epoch}, so the store may now forget the decision"
        )
    });
    world.heal();
    cluster.finish(Duration::from_secs(30)).await;
}
