//! Messages that arrive twice or late, clients that stay silent, and transactions that lack a lock. The first story sends its messages
//! itself, to see each answer.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_base::transactions::Ending;
use stormglass_chardonnay::client::{Interrupted, Transaction};
use stormglass_chardonnay::message::{Decision, Epoch, Finish, Lock, Locked, Op, Part, Prepare, Tid};
use stormglass_chardonnay::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::blocked::{LIMIT, SERVER, lock};
use super::cluster::{Cluster, KEYS, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/late_messages",
            "Late and repeated messages change nothing, and locks of a silent client are free after a while",
            late_messages,
        )
        .requires_fair_schedule(),
        Story::new(
            "chardonnay/lacking_locks",
            "A transaction that lacks a lock, or has lost one with its leader, begins again and commits",
            lacking_locks,
        )
        .requires_fair_schedule(),
    ]
}

/// Asks the range for a promise about one key. Returns whether it can commit.
async fn prepare(tid: Tid, term: u64, key: &str, writes: bool) -> bool {
    let appends = if writes { vec![(key.to_owned(), 1)] } else { Vec::new() };
    let part = Part { keys: vec![(key.to_owned(), writes)], appends };
    let until: Result<Reply<Option<Epoch>>, _> = rpc::call(SERVER, &Prepare { tid, term, part }, LIMIT).await;
    matches!(until, Ok(Reply::Done(Some(_))))
}

/// Aborts a transaction. Returns whether the range has confirmed that.
async fn abort(tid: Tid) -> bool {
    let ended = rpc::call(SERVER, &Finish { tid, decision: Decision::Abort }, LIMIT).await;
    ended == Ok(Reply::Done(()))
}

/// Waits for the lock of a key. Returns whether the transaction has it.
async fn wait(tid: Tid, key: &str) -> bool {
    let lock = Lock { tid, keys: vec![(key.to_owned(), true)], may_wait: true };
    let locked: Result<Reply<Option<Locked>>, _> = rpc::call(SERVER, &lock, LIMIT).await;
    matches!(locked, Ok(Reply::Done(Some(_))))
}

/// A client appends to all keys, and waits until all ranges know that.
async fn settle(cluster: &Cluster) {
    let probe = cluster.probe.clone();
    cluster.client_named("first", |mut client| async move {
        let ops = KEYS.map(|key| client.append(key));
        while !matches!(client.transact(&ops).await, Some(Ending::Committed { .. })) {}
        let (world, stage) = (client.handle.world(), client.handle.stage().clone());
        let begun = world.now();
        client.client.settle(Duration::from_secs(5)).await;
        let (took, unfinished) = (world.now() - begun, probe.ghost(Ghost::unfinished));
        stage.claim(
            took < millis(300) && unfinished == Some(0),
            "a client knows when all have ended",
            || format!("it has waited {took:?}, and {unfinished:?} transactions have not ended"),
        );
    });
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
}

async fn late_messages(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan::new(1)));
    world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    settle(&cluster).await;
    let work = stage.clone();
    cluster.client_named("copies", move |_| async move {
        let [early, own, next] = [1, 2, 3].map(|number| Tid { client: 1, number });
        let other = Tid { client: 2, number: 1 };
        let term = lock(own, "a", true).await.unwrap_or_default();
        let found = [
            // Without locks, with those of another leader, and twice as it should be.
            prepare(other, term, "a", true).await,
            prepare(own, term + 1, "a", true).await,
            prepare(own, term, "a", true).await,
            prepare(own, term, "a", true).await,
            lock(other, "a", false).await.is_some(),
            abort(own).await,
            // From now on all of this is late, but not the next transaction.
            abort(own).await,
            lock(own, "a", true).await.is_some(),
            lock(early, "a", true).await.is_some(),
            prepare(own, term, "a", true).await,
            lock(next, "a", true).await.is_some(),
            abort(next).await,
            abort(other).await,
        ];
        let expected = [false, false, true, true, false, true, true, false, false, false, true, true, true];
        work.claim(found == expected, "a late message changes nothing", || {
            format!("the answers were {found:?}, not {expected:?}")
        });
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    let work = stage.clone();
    cluster.client_named("silent", move |_| async move {
        let [locks, reads, writes] = [3, 4, 5].map(|client| Tid { client, number: 1 });
        lock(locks, "a", true).await;
        let term = lock(reads, "b", false).await.unwrap_or_default();
        let has_promise = [prepare(reads, term, "b", false).await, {
            lock(writes, "c", true).await;
            prepare(writes, term, "c", true).await
        }];
        let begun = world.now();
        // This one must not become too old itself.
        sleep(millis(1000)).await;
        let (next, mut waited) = (Tid { client: 6, number: 1 }, Vec::new());
        for key in ["a", "b", "c"] {
            let is_locked = wait(next, key).await;
            waited.push(is_locked.then(|| world.now() - begun));
        }
        // The age is 100 epochs of some 23 ms. The leader looks every 10 epochs.
        let is_right = |waited: &Option<Duration>| {
            waited.is_some_and(|waited| (millis(2100)..millis(2900)).contains(&waited))
        };
        let is_right = waited.iter().all(is_right) && has_promise == [true; 2];
        work.claim(is_right, "a silent client keeps its locks for a while", || {
            format!("others have waited {waited:?} for them; promises: {has_promise:?}")
        });
        abort(next).await;
    });
    cluster.finish(Duration::from_secs(20)).await;
}

async fn lacking_locks(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::new(1));
    settle(&cluster).await;
    learn(&cluster).await;
    lose(&cluster).await;
    cluster.finish(Duration::from_secs(20)).await;
}

async fn append(transaction: &mut Transaction<'_>, op: &Op) -> Result<(), Interrupted> {
    match op {
        Op::Append { key, value } => transaction.append(key, *value).await,
        Op::Read { .. } => Ok(()),
    }
}

/// A transaction needs a key that its dry run has not found, and another one has that.
async fn learn(cluster: &Cluster) {
    cluster.client_named("holder", |_| async move {
        let tid = Tid { client: 1, number: 1 };
        lock(tid, "a", true).await;
        sleep(millis(400)).await;
        abort(tid).await;
    });
    cluster.client_named("learner", |mut client| async move {
        sleep(millis(100)).await;
        let world = client.handle.world();
        let locks = || world.counters().kinds.get("Lock").map_or(0, |tally| tally.messages);
        let (known, found, before) = (client.append("b"), client.append("a"), locks());
        let runs = Cell::new(0);
        let program = async |transaction: &mut Transaction<'_>| {
            runs.set(runs.get() + 1);
            append(transaction, &known).await?;
            if runs.get() > 1 { append(transaction, &found).await } else { Ok(()) }
        };
        let result = client.client.execute(program).await;
        let sent = locks() - before;
        // The first lock, the one that it cannot have, and both in the right order.
        let is_right = result == Ok(Some(())) && sent == 3;
        client.handle.stage().claim(is_right, "a transaction learns which locks it needs", || {
            format!("it asked {sent} times for locks, and returned {result:?}")
        });
    });
    cluster.stage.clients_finish(Duration::from_secs(10)).await;
}

/// The leader restarts between two locks of a transaction. Another one writes what it has read, and reads what it writes.
async fn lose(cluster: &Cluster) {
    let world = cluster.stage.world();
    let (has_lock, is_written) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(false)));
    let (locked, written) = (has_lock.clone(), is_written.clone());
    cluster.client_named("loser", move |mut client| async move {
        let (op, runs) = (client.append("c"), Cell::new(0));
        let program = async |transaction: &mut Transaction<'_>| {
            runs.set(runs.get() + 1);
            transaction.read("b").await?;
            if runs.get() == 1 {
                return Ok(());
            }
            locked.set(true);
            while !written.get() {
                sleep(millis(10)).await;
            }
            append(transaction, &op).await
        };
        let result = client.client.execute(program).await;
        client.handle.stage().claim(result == Ok(Some(())), "it commits", || format!("{result:?}"));
    });
    let has_lock = || has_lock.get();
    cluster.stage.converges(Duration::from_secs(5), "a transaction has a lock", has_lock, String::new).await;
    world.crash(cluster.ranges[0][0]);
    world.restart(cluster.ranges[0][0]);
    cluster.client_named("writer", move |mut client| async move {
        loop {
            let ops = [Op::Read { key: "c".to_owned() }, client.append("b")];
            if let Some(Ending::Committed { .. }) = client.transact(&ops).await {
                return is_written.set(true);
            }
        }
    });
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
}
