//! Transactions that are neither committed nor aborted for long: their coordinator is off, or their client is late.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;
use stormglass_spanner::message::{
    Commit, Decision, Ending, Locked, Op, Part, Read, SnapshotRead, Tid, Timestamp,
};
use stormglass_spanner::protocol::group_of;
use stormglass_spanner::spec::Ghost;
use stormglass_spanner::truetime::TrueTime;

use super::cluster::{Cluster, Plan, millis};

/// The only server of the first group.
const SERVER: &str = "g0s1:7000";

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "spanner/blocked",
            "What a transaction in doubt has read or written stays locked, also when its participant restarts",
            blocked,
        )
        .requires_fair_schedule(),
        Story::new(
            "spanner/lost_locks",
            "A transaction whose locks were lost with their leader is aborted, however late it asks to commit",
            lost_locks,
        )
        .requires_fair_schedule(),
    ]
}

fn now() -> Timestamp {
    TrueTime { uncertainty: Duration::ZERO }.now().latest
}

/// Returns what a transaction does that has read one key and appends to another one.
fn part(term: u64, read: &str, written: &str) -> Part {
    Part { term: Some(term), reads: vec![read.to_owned()], appends: vec![(written.to_owned(), 1)] }
}

/// Reads a key for a transaction. Returns the term of the leader that has the lock.
async fn lock(tid: Tid, key: &str) -> Option<u64> {
    let read = Read { tid, term: None, key: key.to_owned() };
    match rpc::call(SERVER, &read, Duration::from_secs(5)).await {
        Ok(Reply::Done(Some(Locked { term, .. }))) => Some(term),
        _ => None,
    }
}

/// The group that decides is off.
async fn blocked(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan::new(2, 1, millis(5), millis(1000))));
    let keys =
        |group| (0..).map(|number| format!("key{number}")).filter(move |key| group_of(key, 2) == group);
    let mut own = keys(0);
    let own: [String; 3] = std::array::from_fn(|_| own.next().unwrap_or_default());
    // The locks of a client that says no more are free when its transaction is too old.
    let key = own[0].clone();
    cluster.client_named("silent", move |_| async move {
        while lock(Tid { begun: now(), client: 1, number: 1 }, &key).await.is_none() {
            sleep(millis(50)).await;
        }
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    let key = own[0].clone();
    cluster.client_named("first", |client| async move { client.commit(&["a", "b", "c", "d", &key]).await });
    stage.clients_finish(Duration::from_secs(10)).await;
    world.power_off(cluster.groups[1][0]);
    let ([read, written, _], elsewhere) = (own.clone(), keys(1).next().unwrap_or_default());
    cluster.client_named("lost", move |mut client| async move {
        // Either group may be chosen to decide. If that is the one that works, it aborts the transaction after a while.
        loop {
            let ops = [Op::Read { key: read.clone() }, client.append(&written), client.append(&elsewhere)];
            if let Some(Ending::Committed { .. }) = client.transact(&ops).await {
                return;
            }
        }
    });
    let is_prepared = || cluster.ghost(Ghost::participant) == Some(0);
    stage.converges(Duration::from_secs(60), "a transaction is in doubt", is_prepared, String::new).await;
    world.crash(cluster.groups[0][0]);
    world.restart(cluster.groups[0][0]);
    let ended = own.clone().map(|key| {
        let has_ended = Rc::new(Cell::new(false));
        let ended = has_ended.clone();
        cluster.client_named(&format!("rival for {key}"), move |client| async move {
            client.commit(&[key.as_str()]).await;
            ended.set(true);
        });
        has_ended
    });
    let votes = || world.counters().kinds.get("Prepared").map_or(0, |tally| tally.messages);
    let before = votes();
    sleep(Duration::from_secs(4)).await;
    let sent = votes() - before;
    stage.claim(sent <= 16, "a participant repeats its vote from time to time", || {
        format!("{sent} times in 4 s")
    });
    let ended = ended.map(|ended| ended.get());
    stage.claim(ended == [false, false, true], "only the keys of a transaction in doubt are locked", || {
        format!("writes completed (to its read key, to its written key, to another key): {ended:?}")
    });
    let has_read = Rc::new(Cell::new(false));
    let (read, [_, written, _]) = (has_read.clone(), own);
    cluster.client_named("reader", move |mut client| async move {
        // Without an answer in time there is nothing to check.
        _ = client.client.read_past(&[written], millis(500)).await;
        read.set(true);
    });
    sleep(Duration::from_secs(1)).await;
    stage.claim(!has_read.get(), "a read waits for what is in doubt", || {
        "a key was read as it was after a transaction had prepared to write it".to_owned()
    });
    world.restart(cluster.groups[1][0]);
    cluster.finish(Duration::from_secs(30)).await;
}

/// Another transaction writes what the first one has read, at the next leader.
async fn lost_locks(stage: Stage) {
    let plan = Plan { max_age: Duration::from_secs(20), ..Plan::new(1, 1, millis(5), millis(500)) };
    let (world, cluster) = (stage.world(), Cluster::new(&stage, plan));
    cluster.client_named("first", |client| client.commit(&["a", "b"]));
    stage.clients_finish(Duration::from_secs(20)).await;
    let (locked, seen) = (Rc::new(Cell::new(None)), Rc::new(Cell::new(0)));
    let (term, begun) = (locked.clone(), seen.clone());
    cluster.client_named("holder", move |_| async move {
        begun.set(now());
        term.set(lock(Tid { begun: begun.get(), client: 1, number: 1 }, "a").await);
    });
    stage.clients_finish(Duration::from_secs(5)).await;
    world.crash(cluster.groups[0][0]);
    world.restart(cluster.groups[0][0]);
    cluster.client_named("writer", |client| client.commit(&["a"]));
    stage.clients_finish(Duration::from_secs(10)).await;

    let (tid, term) = (Tid { begun: seen.get(), client: 1, number: 1 }, locked.get().unwrap_or_default());
    let work = stage.clone();
    // These requests are sent by hand, since a client hides what the servers answer.
    cluster.client_named("late", move |mut client| async move {
        let read = Read { tid, term: Some(term), key: "b".to_owned() };
        let found = rpc::call(SERVER, &read, Duration::from_secs(5)).await;
        work.claim(found == Ok(Reply::Done(None)), "it reads nothing more", || format!("{found:?}"));
        let commit = Commit { tid, participants: Vec::new(), part: part(term, "a", "b") };
        let decision = rpc::call(SERVER, &commit, Duration::from_secs(5)).await;
        let is_aborted = decision == Ok(Reply::Done(Some(Decision::Abort)));
        work.claim(is_aborted, "it is aborted", || format!("{decision:?}"));

        // A clock may be ahead by the uncertainty, and not by more.
        let read = SnapshotRead { keys: vec!["a".to_owned()], at: now() + 300_000_000 };
        let future = rpc::call(SERVER, &read, Duration::from_secs(5)).await;
        let (world, begun) = (work.world(), work.world().now());
        client.transact(&[client.append("a")]).await;
        let took = world.now() - begun;
        let is_right = matches!(future, Ok(Reply::Elsewhere(_))) && took < millis(100);
        work.claim(is_right, "a read in the future is refused, and delays no one", || {
            format!("it returned {future:?}, and the next transaction took {took:?}")
        });
    });
    cluster.finish(Duration::from_secs(20)).await;
}
