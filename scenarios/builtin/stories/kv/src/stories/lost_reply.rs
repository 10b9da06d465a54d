//! A reply is lost, the clerk sends its request again, and the server rejects the resend because the first
//! copy was installed. A clerk that takes this for a definite rejection reports an installed Put as not
//! installed (6.5840 lab 2, 2025: `TestUnreliableNet`; Birrell & Nelson 1984).

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kv::protocol::PutError;
use stormglass_kv::server::Storage;

use super::cluster::{Client, Cluster};

pub(super) const NAME: &str = "kv/lost_reply";

pub(super) fn story() -> Story {
    Story::new(NAME, "A put whose reply was lost returns maybe, not an error, and is installed once", run)
        .sometimes("a put ended as maybe")
        .limit(Duration::from_secs(600))
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    let shared = stage.clone();
    cluster.client(move |clerk| async move {
        for version in 0..100 {
            put_and_repeat(&shared, &clerk, version).await;
        }
    });
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(300)).await;
}

/// Puts a value, and repeats the Put if it returned maybe. There are no other writers, so
/// after *maybe* the value is installed, and the repetition must fail.
async fn put_and_repeat(stage: &Stage, clerk: &Client, version: u64) {
    let value = |attempt: u32| format!("{version}.{attempt}");
    let mut attempt = 0;
    let mut outcome = clerk.put("k", &value(0), version).await;
    while outcome == Err(PutError::Maybe) && attempt < 5 {
        attempt += 1;
        outcome = clerk.put("k", &value(attempt), version).await;
        stage.claim(outcome != Ok(()), "a put that returned maybe was installed", || {
            format!("attempt {attempt} to put at version {version} was installed although an earlier one had returned maybe")
        });
    }
    stage.claim(attempt > 0 || outcome == Ok(()), "a put without rivals is installed", || {
        format!("the only put at version {version} returned {outcome:?}")
    });
    let found = clerk.get("k").await.map(|found| (found.value, found.version));
    stage.claim(found == Some((value(0), version + 1)), "the first attempt was installed, once", || {
        format!("after the put at version {version}, the key has {found:?}")
    });
}
