//! What a clerk returns to its only client, for keys and values of all sizes. The history does not show it:
//! the clerk records that itself.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_sim::rand::below;
use stormglass_systems::kvraft::message::{PAGE_BYTES, Versioned};
use stormglass_systems::kvraft::protocol::PutError;
use stormglass_systems::kvraft::spec::Ghost;

use super::cluster::{Client, Cluster};
use crate::harness::values;
use crate::systems::raft::stories::cluster::Plan;
use crate::{Stage, Story};

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/results",
            "A single client gets the results of a map, with empty, long and unusual keys and values",
            results,
        )
        .requires_fair_schedule()
        .sometimes("a snapshot was restored"),
        Story::new(
            "kvraft/full_pages",
            "A page ends at its limit of bytes, and holds at least one key",
            pages,
        )
        .requires_fair_schedule()
        .sometimes("a scan was cut off"),
    ]
}

/// The client goes on after all servers have lost power.
async fn results(stage: Stage) {
    let size = [1, 3][stage.world().stream("plan").below(2) as usize];
    let cluster = Cluster::new(&stage, Plan::of(&stage, size).snapshots(10), 64);
    cluster.agree(&cluster.all(), CALM).await;
    let servers = cluster.clone();
    cluster.client(cluster.any_path(), |mut client| async move {
        let (mut map, versioned) = (BTreeMap::new(), any_key());
        for _ in client.steps(0..25) {
            operate(&servers, &mut client, &mut map, versioned).await;
        }
        restart(&servers).await;
        for key in client.steps(values::KEYS) {
            let found = client.get(key).await;
            check(&client, "a get", found.as_ref(), map.get(key));
        }
    });
    cluster.finish(CALM).await;
}

fn any_key() -> &'static str {
    values::KEYS[below(values::KEYS.len() as u64) as usize]
}

/// Writes a key and reads it. One key gets all versioned puts, because the checker has another model for them.
async fn operate(
    cluster: &Cluster,
    client: &mut Client,
    map: &mut BTreeMap<&str, Versioned>,
    versioned: &str,
) {
    let key = any_key();
    let mut value = if below(4) == 0 { String::new() } else { values::value(&client.fresh()) };
    let (before, version) =
        (map.get(key).map(|old| old.value.as_str()), map.get(key).map_or(0, |old| old.version));
    let changes = match (key != versioned).then(|| below(3)) {
        Some(0) => {
            let result = client.put(key, &value).await;
            check(client, "a put", result, Ok(())).is_ok()
        }
        Some(1) => {
            let result = client.append(key, &value).await;
            value.insert_str(0, before.unwrap_or_default());
            check(client, "an append", result, Ok(())).is_ok()
        }
        Some(_) => {
            let from = [before, None, Some("")][below(3) as usize];
            let result = client.cas(key, from, &value).await;
            check(client, "a compare-and-set", result, Ok(from == before)) == Ok(true)
        }
        None => {
            let recorded =
                || cluster.probe.ghost(Ghost::counts).map_or(0, |counts| counts.ok + counts.refused);
            let (at, earlier) = ([version, 0, version + 1][below(3) as usize], recorded());
            let refusal = if before.is_some() { PutError::Version } else { PutError::NoKey };
            let result = client.put_at(key, &value, at).await;
            // A put that stayed open in the history would pass the checker with any result.
            check(client, "the number of results in the history", recorded(), earlier + 1);
            check(client, "a versioned put", result, if at == version { Ok(()) } else { Err(refusal) })
                .is_ok()
        }
    };
    if changes {
        map.insert(key, Versioned { value, version: version + 1 });
    }
    let found = client.get(key).await;
    check(client, "a get", found.as_ref(), map.get(key));
}

/// Checks a result, and returns it.
fn check<T: PartialEq + std::fmt::Debug>(client: &Client, what: &str, found: T, expected: T) -> T {
    client.stage().claim(found == expected, "a single client gets the results of a map", || {
        format!("{what}: {:.200} instead of {:.200}", format!("{found:?}"), format!("{expected:?}"))
    });
    found
}

/// Cuts the power of all servers. Those that have a snapshot must start from it.
async fn restart(cluster: &Cluster) {
    let restored = || cluster.probe.ghost(Ghost::counts).map_or(0, |counts| counts.restored);
    let with_snapshot =
        cluster.all().into_iter().filter_map(|at| cluster.status(at)).filter(|status| status.snapshot > 0);
    let expected = restored() + with_snapshot.count() as u64;
    cluster.all().into_iter().for_each(|at| cluster.power_off(at));
    cluster.restart_all();
    cluster.agree(&cluster.all(), CALM).await;
    cluster.stage.claim(restored() >= expected, "a server starts from its snapshot", || {
        format!("{} snapshots were restored, and {expected} are expected", restored())
    });
}

/// Two entries fill a page exactly, two exceed it by a byte, and one exceeds it alone. The observer checks each page.
async fn pages(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 1), 64);
    cluster.client(cluster.any_path(), |mut client| async move {
        let first = 1 + below(PAGE_BYTES as u64 - 1) as usize;
        let sizes =
            [("a", first), ("b", PAGE_BYTES - first), ("c", first + 1), ("d", PAGE_BYTES + 1), ("e", 1)];
        for (key, bytes) in client.steps(sizes) {
            _ = client.put(key, &"v".repeat(bytes - key.len())).await;
        }
        for from in client.steps(["", "b", "c", "d", "e", "f"]) {
            client.scan(from, None, usize::MAX).await;
        }
        // Ranges without keys, and a limit of no keys.
        for (from, to, limit) in client.steps([("", "", 9), ("e", "e", 9), ("e", "a", 9), ("e", "f", 0)]) {
            client.scan(from, Some(to), limit).await;
        }
    });
    cluster.finish(CALM).await;
}
