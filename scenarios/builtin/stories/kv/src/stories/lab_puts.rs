//! The kv tests of 6.5840 lab 2 (2025 and 2026) on the reliable network. `TestUnreliableNet` is
//! `kv/lost_reply`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kv::message::Versioned;
use stormglass_kv::protocol::PutError;
use stormglass_kv::server::Storage;
use stormglass_sim::time::{Instant, sleep};

use super::cluster::Cluster;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("kv/lab_reliable_put", "Puts and gets return the errors that the lab specifies", reliable)
            .catches(["zero-overwrites", "accepts-future-version"]),
        Story::new(
            "kv/lab_concurrent_puts",
            "The final version of a key is the number of puts that returned Ok",
            concurrent,
        )
        .sometimes("a put was refused for certain"),
    ]
}

/// `TestReliablePut`.
async fn reliable(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    let shared = stage.clone();
    cluster.client(move |clerk| async move {
        let put = |key: &'static str, value: &'static str, version| {
            let clerk = clerk.clone();
            async move { clerk.put(key, value, version).await }
        };
        let claim = |holds, what: &'static str| {
            shared.claim(holds, "the contract of put and get", || what.to_owned())
        };
        claim(put("k", "6.5840", 0).await == Ok(()), "a put at version 0 of a missing key was not Ok");
        let found = clerk.get("k").await;
        let expected = Versioned { value: "6.5840".into(), version: 1 };
        claim(found == Some(expected), "a get after the first put did not return its value at version 1");
        claim(
            put("k", "again", 0).await == Err(PutError::Version),
            "a put at version 0 of an existing key did not return ErrVersion",
        );
        claim(
            put("y", "early", 1).await == Err(PutError::NoKey),
            "a put at version 1 of a missing key did not return ErrNoKey",
        );
        claim(clerk.get("y").await.is_none(), "a get returned a key that no put had created");
    });
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(10)).await;
}

/// `TestPutConcurrentReliable`. A pause replaces the time that an operation takes on a real machine.
async fn concurrent(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    let installed = Rc::new(Cell::new(0));
    for _ in 0..10 {
        let (shared, installed) = (stage.clone(), installed.clone());
        cluster.client(move |clerk| async move {
            let (start, mut version) = (Instant::now(), 0);
            while Instant::now() - start < Duration::from_secs(1) {
                let value = clerk.fresh_value();
                let outcome = clerk.put("k", &value, version).await;
                shared.claim(
                    outcome != Err(PutError::Maybe),
                    "no result is uncertain on a reliable network",
                    || format!("the put of {value} returned maybe"),
                );
                installed.set(installed.get() + u64::from(outcome.is_ok()));
                let found = clerk.get("k").await.unwrap_or(Versioned { value: String::new(), version: 0 });
                let mine = outcome.is_err() || found.version > version + 1 || found.value == value;
                shared.claim(mine, "a get returns the value of a successful put", || {
                    format!("{value} was put at version {version}, but a get returned {found:?}")
                });
                version = found.version;
                sleep(Duration::from_millis(stormglass_sim::rand::below(20))).await;
            }
        });
    }
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(10)).await;
    let last = cluster.ghost(|ghost| ghost.latest("k"));
    stage.claim(last == installed.get(), "the final version is the number of successful puts", || {
        format!("{} puts returned Ok, but the version is {last}", installed.get())
    });
}
