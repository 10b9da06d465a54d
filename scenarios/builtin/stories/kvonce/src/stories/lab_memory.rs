//! The memory tests of 6.5840 lab 2 (2024). The lab measures the heap. Here the observer checks the server's
//! table after every request: it must not have replies that the clerk has received (O4), nor entries for
//! readers (O5). The values are a thousand times smaller than in the lab, since only their number matters.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;

/// The size of a large value; 10 MB in the lab.
const LARGE: usize = 10 << 10;

pub(super) fn stories() -> Vec<Story> {
    let claim = "The server keeps no reply that its clerk has received";
    vec![
        Story::new("kvonce/lab_memory_of_gets", claim, gets).catches(["keeps-acknowledged"]),
        Story::new("kvonce/lab_memory_of_puts", claim, puts).catches(["keeps-acknowledged"]),
        Story::new("kvonce/lab_memory_of_appends", claim, appends).catches(["keeps-acknowledged"]),
        Story::new(
            "kvonce/lab_memory_of_many_puts",
            "The server keeps one entry for a clerk that has written",
            many_puts,
        )
        .catches(["keeps-acknowledged"]),
        Story::new(
            "kvonce/lab_memory_of_many_gets",
            "The server keeps no entry for a clerk that only reads",
            many_gets,
        )
        .catches(["remembers-readers"]),
        Story::new("kvonce/lab_memory_of_many_appends", claim, many_appends).catches(["keeps-acknowledged"]),
    ]
}

/// `TestMemGet2`: two clerks read a large value, and then overwrite it.
async fn gets(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for n in 0..2 {
        cluster.client(move |mut clerk| async move {
            if n == 0 {
                clerk.put("k", &"x".repeat(LARGE)).await;
            }
            clerk.get("k").await;
            clerk.put("k", "0").await;
        });
    }
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(60)).await;
}

/// `TestMemPut2`: one clerk puts a large value, and another overwrites it.
async fn puts(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for n in 0..2 {
        cluster.client(move |mut clerk| async move {
            clerk.put("k", &"x".repeat(if n == 0 { LARGE } else { 0 })).await;
            clerk.get("k").await;
        });
    }
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(60)).await;
}

/// `TestMemAppend2`: two clerks append large values, which the replies contain.
async fn appends(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for _ in 0..2 {
        cluster.client(|mut clerk| async move {
            clerk.append("k", &"x".repeat(LARGE)).await;
            clerk.get("k").await;
        });
    }
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(60)).await;
}

/// `TestMemPutManyClients`.
async fn many_puts(stage: Stage) {
    many_clerks(stage, true).await;
}

/// `TestMemGetManyClients`.
async fn many_gets(stage: Stage) {
    many_clerks(stage, false).await;
}

async fn many_clerks(stage: Stage, writes: bool) {
    let cluster = Cluster::new(&stage);
    for _ in 0..50 {
        cluster.client(move |mut clerk| async move {
            if writes {
                clerk.put("k", &"x".repeat(1000)).await;
            }
            clerk.get("k").await;
        });
    }
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(60)).await;
}

/// `TestMemManyAppends`: each reply has the values of all earlier Appends.
async fn many_appends(stage: Stage) {
    let cluster = Cluster::new(&stage);
    cluster.client(|mut clerk| async move {
        for _ in 0..100 {
            clerk.append("k", &"x".repeat(100)).await;
        }
        clerk.get("k").await;
    });
    cluster.network(Profile::LabReliable);
    cluster.finish(Duration::from_secs(60)).await;
}
