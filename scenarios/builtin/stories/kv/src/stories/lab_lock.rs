//! The lock tests of 6.5840 lab 2: four of 2025, two more of 2026. Each client acquires the lock, writes its
//! name to a key that must be empty, clears the key, and releases the lock. If the key is not empty, another
//! client holds the lock.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kv::protocol::{FREE, PutError};
use stormglass_kv::server::Storage;
use stormglass_sim::time::{Instant, sleep};

use super::cluster::{Client, Cluster};

/// The duration of the test, as in the lab.
const DURATION: Duration = Duration::from_secs(2);

const CLAIM: &str = "Only one client at a time holds the lock";

pub(super) fn stories() -> Vec<Story> {
    let exclusion =
        |name, clients, profile| Story::new(name, CLAIM, move |stage| exclude(stage, clients, profile));
    vec![
        exclusion("kv/lab_lock_one_reliable", 1, Profile::LabReliable),
        exclusion("kv/lab_lock_many_reliable", 10, Profile::LabReliable),
        exclusion("kv/lab_lock_one_unreliable", 1, Profile::LabUnreliable).catches(["maybe-forgets-lock"]),
        exclusion("kv/lab_lock_many_unreliable", 10, Profile::LabUnreliable)
            .catches(["maybe-takes-lock", "release-without-looking"])
            .sometimes("a put ended as maybe"),
        Story::new("kv/lab_lock_basic", "A lock is free after its release", basic),
        Story::new(
            "kv/lab_lock_nested",
            "Two locks are independent, in whatever order they are acquired and released",
            nested,
        ),
    ]
}

async fn exclude(stage: Stage, clients: usize, profile: Profile) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    for _ in 0..clients {
        let shared = stage.clone();
        cluster.client(move |clerk| async move {
            let (start, lock) = (Instant::now(), clerk.lock("l"));
            while Instant::now() - start < DURATION {
                let grant = lock.acquire().await;
                write_name(&shared, &clerk).await;
                lock.release(grant).await;
            }
        });
    }
    cluster.network(profile);
    cluster.finish(Duration::from_secs(120)).await;
}

/// Writes the client's name to the key and clears it again. No other client may write the key in between.
async fn write_name(stage: &Stage, clerk: &Client) {
    let found = clerk.get("l0").await;
    let (value, version) = found.map_or((String::new(), 0), |found| (found.value, found.version));
    stage.claim(value.is_empty(), "a lock has one holder", || {
        format!("{} holds the lock, but the key has the value of {value}", clerk.name())
    });
    let written = clerk.put("l0", &clerk.fresh_value(), version).await;
    stage.claim(matches!(written, Ok(()) | Err(PutError::Maybe)), "no other client writes the key", || {
        format!(
            "{} holds the lock, but its put at version {version} of the key returned {written:?}",
            clerk.name()
        )
    });
    sleep(Duration::from_millis(10)).await;
    let cleared = clerk.put("l0", FREE, version + 1).await;
    stage.claim(matches!(cleared, Ok(()) | Err(PutError::Maybe)), "no other client writes the key", || {
        format!("{} holds the lock, but could not clear the key: {cleared:?}", clerk.name())
    });
}

/// `TestReliableBasic`. It also checks the value of the key, since a lock without any effect would pass the
/// lab's test.
async fn basic(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    let shared = stage.clone();
    cluster.client(move |clerk| async move {
        let lock = clerk.lock("some_name");
        let grant = lock.acquire().await;
        let held = clerk.get("some_name").await.map(|found| found.value);
        shared.claim(held.as_deref() == Some(grant.id()), "the key holds the holder's id", || {
            format!("{} holds the lock, but its key has the value {held:?}", grant.id())
        });
        lock.release(grant).await;
        let freed = clerk.get("some_name").await.map(|found| found.value);
        shared.claim(freed.as_deref() == Some(FREE), "a released lock is free", || {
            format!("its key has the value {freed:?}")
        });
    });
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(10)).await;
}

/// `TestReliableNested`.
async fn nested(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    cluster.client(|clerk| async move {
        let (a, b) = (clerk.lock("a"), clerk.lock("b"));
        for crossed in [false, true] {
            let (outer, inner) = (a.acquire().await, b.acquire().await);
            if crossed {
                a.release(outer).await;
                b.release(inner).await;
            } else {
                b.release(inner).await;
                a.release(outer).await;
            }
        }
    });
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(10)).await;
}
