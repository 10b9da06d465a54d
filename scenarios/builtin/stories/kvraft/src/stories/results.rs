//! What a clerk returns to its only client, for keys and values of all sizes. The history does not show it:
//! the clerk records that itself.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::values;
use stormglass_kvraft::message::{PAGE_BYTES, Versioned};
use stormglass_kvraft::protocol::PutError;
use stormglass_kvraft::spec::Ghost;
use stormglass_sim::rand::below;
use stormglass_stories_raft::Plan;

use super::cluster::{Client, Cluster};

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/results",
            "To a single client the store behaves like a map, with empty, long and unusual keys and values",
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
    let draw = stage.world().stream("plan");
    let size = [1, 3][draw.below(2) as usize];
    // A maximum of 0 sessions counts as 1.
    let room = [0, 1, 64][draw.below(3) as usize];
    let cluster = Cluster::new(&stage, Plan::of(&stage, size).snapshots(10), room);
    cluster.agree(&cluster.all(), CALM).await;
    let servers = cluster.clone();
    cluster.client(cluster.any_path(), |mut client| async move {
        let mut map = BTreeMap::new();
        for _ in client.steps(0..30) {
            operate(&servers, &mut client, &mut map).await;
        }
        if let Some(leader) = servers.leader(&servers.all()) {
            // The servers must skip an entry that is no command of the store.
            _ = servers.servers[leader].queue.submit(vec![0xff]).await;
        }
        restart(&servers).await;
        for key in client.steps(values::KEYS) {
            let found = client.get(key).await;
            check(&client, "a get", found.as_ref(), map.get(key));
            let to = [None, Some(any_key())][below(2) as usize];
            scan(&mut client, &map, key, to, below(4) as usize).await;
        }
    });
    cluster.finish(CALM).await;
    cluster.client(cluster.any_path(), |mut client| async move { _ = client.put("other", "").await });
    cluster.finish(CALM).await;
    let open = cluster.probe.ghost(Ghost::by_use).unwrap_or_default();
    stage.claim(open.len() <= room.max(1), "no more sessions are open than are allowed", || {
        format!("{open:?} are open, with a maximum of {room}")
    });
}

fn any_key() -> &'static str {
    values::KEYS[below(values::KEYS.len() as u64) as usize]
}

/// Reads a range page by page.
async fn scan(
    client: &mut Client,
    map: &BTreeMap<&str, Versioned>,
    from: &str,
    to: Option<&str>,
    limit: usize,
) {
    let (mut found, mut next) = (Vec::new(), Some(from.to_owned()));
    while let Some(from) = next.take()
        && let Some(page) = client.scan(&from, to, limit).await
    {
        found.extend(page.entries);
        next = page.next;
    }
    let range = map.range(from..).filter(|(key, _)| to.is_none_or(|to| **key < to));
    check(client, "a scan", found, range.map(|(key, found)| (key.to_string(), found.clone())).collect());
}

/// Writes a key and reads it. The new value may be empty, or the one that the key has.
async fn operate(cluster: &Cluster, client: &mut Client, map: &mut BTreeMap<&str, Versioned>) {
    let key = any_key();
    let (before, version) =
        (map.get(key).map(|old| old.value.as_str()), map.get(key).map_or(0, |old| old.version));
    let mut value = match below(4) {
        0 => String::new(),
        1 => before.unwrap_or("same").to_owned(),
        _ => values::value(&client.fresh()),
    };
    let changes = match below(6) {
        0 => {
            let result = client.put(key, &value).await;
            check(client, "a put", result, Ok(())).is_ok()
        }
        1 => {
            let result = client.append(key, &value).await;
            value.insert_str(0, before.unwrap_or_default());
            check(client, "an append", result, Ok(())).is_ok()
        }
        2 | 3 => {
            let from = [before, before, None, Some(""), Some(&*value)][below(5) as usize];
            let result = client.cas(key, from, &value).await;
            check(client, "a compare-and-set", result, Ok(from == before)) == Ok(true)
        }
        _ => {
            let recorded =
                || cluster.probe.ghost(Ghost::counts).map_or(0, |counts| counts.ok + counts.refused);
            let (at, earlier) =
                ([version, 0, version + 1, version + (1 << 32)][below(4) as usize], recorded());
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
        let mut map = BTreeMap::new();
        for (key, bytes) in client.steps(sizes) {
            // The limit counts bytes, not characters.
            let value = "é".repeat((bytes - key.len()) / 2) + &"v".repeat((bytes - key.len()) % 2);
            _ = client.put(key, &value).await;
            map.insert(key, Versioned { value, version: 1 });
        }
        for from in client.steps(["b", "d", "f"]) {
            client.scan(from, None, usize::MAX).await;
        }
        scan(&mut client, &map, "", None, usize::MAX).await;
        // Ranges without keys, and a limit of no keys.
        for (from, to, limit) in client.steps([("", "", 9), ("e", "e", 9), ("e", "a", 9), ("e", "f", 0)]) {
            scan(&mut client, &map, from, Some(to), limit).await;
        }
    });
    cluster.finish(CALM).await;
}
