//! A transaction is prepared, and its client and the state store fail before they tell the decision. Then the leader of its range
//! restarts. The story sends the client's messages itself, to see each answer.

use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_chardonnay::message::{Decision, Finish, Lock, Locked, Part, Prepare, Tid};
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, KEYS, Plan, millis};

/// The only server of the first range.
pub(super) const SERVER: &str = "r0s1:7000";

/// The time limit of a request, which may have to wait for the end of the last lease.
pub(super) const LIMIT: Duration = Duration::from_secs(5);

pub(super) fn story() -> Story {
    Story::new(
        "chardonnay/blocked",
        "What a transaction in doubt has locked stays locked, also when the leader of its range restarts",
        run,
    )
    .requires_fair_schedule()
}

/// Locks a key without waiting for others. Returns the term of the leader, or `None` if another transaction has the key.
pub(super) async fn lock(tid: Tid, key: &str, writes: bool) -> Option<u64> {
    let lock = Lock { tid, keys: vec![(key.to_owned(), writes)], may_wait: false };
    loop {
        if let Ok(Reply::Done(locked)) = rpc::call(SERVER, &lock, LIMIT).await {
            return locked.map(|Locked { term, .. }| term);
        }
        // The server has just started.
        sleep(millis(50)).await;
    }
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Plan::new(1)));
    cluster.client_named("first", |client| client.commit(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    // The ranges hear of the end.
    sleep(millis(300)).await;
    world.power_off(cluster.store[0]);
    let work = stage.clone();
    cluster.client_named("lost", move |_| async move {
        let tid = Tid { client: 1, number: 1 };
        let terms = [lock(tid, "a", false).await, lock(tid, "b", true).await];
        let term = terms[1].unwrap_or_default();
        let keys = vec![("a".to_owned(), false), ("b".to_owned(), true)];
        let prepare = Prepare { tid, term, part: Part { keys, appends: vec![("b".to_owned(), 1)] } };
        let promised = rpc::call(SERVER, &prepare, LIMIT).await;
        let is_prepared = matches!(promised, Ok(Reply::Done(Some(_))));
        work.claim(is_prepared, "the transaction is prepared", || format!("{terms:?} {promised:?}"));
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    world.crash(cluster.ranges[0][0]);
    world.restart(cluster.ranges[0][0]);
    let work = stage.clone();
    cluster.client_named("other", move |_| async move {
        let tid = Tid { client: 2, number: 1 };
        let mut locked = Vec::new();
        for (key, writes) in [("a", true), ("b", false), ("a", false), ("c", true)] {
            locked.push(lock(tid, key, writes).await.is_some());
        }
        work.claim(locked == [false, false, true, true], "only what is in doubt is locked", || {
            format!("locks granted (write of its read key, read of its written key, two without conflict): {locked:?}")
        });
        _ = rpc::call(SERVER, &Finish { tid, decision: Decision::Abort }, LIMIT).await;
    });
    stage.clients_finish(Duration::from_secs(30)).await;
    world.restart(cluster.store[0]);
    cluster.finish(Duration::from_secs(20)).await;
}
