//! A service that does not answer: others seldom ask it again, and clients with a time limit give up when that is over.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_base::transactions::Op;
use stormglass_chardonnay::client;
use stormglass_chardonnay::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, KEYS, Plan, millis};
use super::failures::wait_for_doubt;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/silent_store",
            "While the state store is off, ranges seldom ask it what became of a transaction",
            silent_store,
        )
        .requires_fair_schedule(),
        Story::new(
            "chardonnay/silent_epochs",
            "While a majority of the epoch service is off, others seldom ask it, and clients give up in time",
            silent_epochs,
        )
        .requires_fair_schedule(),
    ]
}

/// How long a client with a time limit of 1 s may take, in milliseconds. It stops when too little time is left for an answer.
const LIMIT: RangeInclusive<u64> = 500..=1020;

/// Runs a transaction that reads and one that appends, each with a time limit of 1 s, and checks how many milliseconds they take.
async fn give_up(cluster: &Cluster, name: &str, expected: [RangeInclusive<u64>; 2]) {
    let config = cluster.config();
    let is_over = Rc::new(Cell::new(false));
    let over = is_over.clone();
    cluster.client_named(name, move |mut client| async move {
        let retry = Retry { patience: Some(Duration::from_secs(1)), ..config.retry };
        client.client = client::Client::new(client::Config { retry, ..config });
        let reads = ["a", "f"].map(|key| Op::Read { key: key.to_owned() });
        let appends = ["a", "f"].map(|key| client.append(key));
        for (ops, expected) in [reads, appends].iter().zip(expected) {
            let (world, begun) = (client.handle.world(), client.handle.world().now());
            let ending = client.transact(ops).await;
            let took = (world.now() - begun).as_millis() as u64;
            let is_right = expected.contains(&took);
            client.handle.stage().claim(is_right, "a client gives up when its time is over", || {
                format!("{ops:?} ended with {ending:?} after {took} ms, not {expected:?}")
            });
        }
        over.set(true);
    });
    let is_over = || is_over.get();
    cluster.stage.converges(Duration::from_secs(5), "a client gives up", is_over, String::new).await;
}

/// A client hangs when a range has promised to commit its transaction, and the state store is off.
async fn silent_store(stage: Stage) {
    let world = stage.world();
    let cluster = Cluster::new(&stage, Plan::new(1));
    let client =
        cluster.client_named("client", |client| async move { client.compete(&KEYS[1..5], 60).await });
    sleep(millis(300)).await;
    let in_doubt = || cluster.ghost(Ghost::participant).is_some();
    for _ in 0..20 {
        wait_for_doubt(&cluster, 500).await;
        world.pause(client);
        // A decision may have been on its way.
        sleep(millis(100)).await;
        if in_doubt() {
            break;
        }
        world.resume(client);
    }
    world.power_off(cluster.store[0]);
    give_up(&cluster, "hurried", [0..=200, LIMIT]).await;
    let asked = || world.counters().kinds.get("Decide").map_or(0, |tally| tally.messages);
    let before = asked();
    sleep(Duration::from_secs(10)).await;
    let asked = asked() - before;
    stage.claim(asked <= 70, "ranges ask for a decision from time to time", || {
        format!("{asked} times in 10 s")
    });
    world.restart(cluster.store[0]);
    world.resume(client);
    cluster.finish(Duration::from_secs(30)).await;
}

/// One server of the epoch service works. It knows an epoch, but not whether that is the latest.
async fn silent_epochs(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let cluster = Cluster::new(&stage, Plan::new(1));
    cluster.client_named("first", |client| client.commit(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    let works = draw.below(3) as usize;
    let off: Vec<_> = cluster.epochs.iter().enumerate().filter(|(index, _)| *index != works).collect();
    off.iter().for_each(|(_, server)| world.power_off(**server));
    give_up(&cluster, "hurried", [LIMIT, LIMIT]).await;
    cluster.client_named("client", |client| client.commit(&KEYS));

    let messages = |from: &str| {
        let links = world.counters().links;
        let sent = off.iter().map(|(index, _)| (from.to_owned(), format!("epoch{}", index + 1)));
        sent.map(|link| links.get(&link).map_or(0, |tally| tally.messages)).max().unwrap_or_default()
    };
    // A reader waits 500 ms for an answer, and then up to 500 ms. A server that has a new epoch waits 200 ms, and then up to 200 ms.
    let expected = [("client", 18..=30), ("r0s1", 18..=30), ("r1s1", 18..=30)];
    let own = format!("epoch{}", works + 1);
    let expected = expected.into_iter().chain([(own.as_str(), 50..=75)]);
    let expected: Vec<_> = expected.map(|(from, expected)| (from, expected, messages(from))).collect();
    sleep(Duration::from_secs(20)).await;
    for (from, expected, before) in expected {
        let sent = messages(from) - before;
        stage.claim(expected.contains(&sent), "a silent server is asked again from time to time", || {
            format!("{from} has asked {sent} times in 20 s, not {expected:?}")
        });
    }
    off.iter().for_each(|(_, server)| world.restart(**server));
    stage.clients_finish(Duration::from_secs(5)).await;
    cluster.ranges.concat().iter().for_each(|server| world.power_off(*server));
    give_up(&cluster, "late", [LIMIT, LIMIT]).await;
    cluster.ranges.concat().iter().for_each(|server| world.restart(*server));
    cluster.finish(Duration::from_secs(20)).await;
}
