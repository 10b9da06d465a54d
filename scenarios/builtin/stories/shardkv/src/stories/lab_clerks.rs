//! The tests of lab 5A of 2025 in which clerks continue while groups join and leave.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile::{self, LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};

use super::admin::millis;
use super::cluster::Cluster;
use super::lab::LAB;
use super::lab_controllers::{MANY, cluster, script};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("shardkv/lab_one_clerk_reliable", "A clerk works while groups join and leave", |stage| {
            clerks(stage, 1, LabReliable)
        }),
        Story::new(
            "shardkv/lab_many_clerks_reliable",
            "Ten clerks work while groups join and leave",
            |stage| clerks(stage, 10, LabReliable),
        ),
        Story::new(
            "shardkv/lab_one_clerk_unreliable",
            "A clerk works while groups join and leave, on a lossy network",
            |stage| clerks(stage, 1, LabUnreliable),
        ),
        Story::new(
            "shardkv/lab_many_clerks_unreliable",
            "Ten clerks work while groups join and leave, on a lossy network",
            |stage| clerks(stage, 10, LabUnreliable),
        ),
    ]
}

/// Starts clerks that put at the versions they know until the returned flag is set. The lab's clerks share
/// one key; these use one key in each of six shards. The total rate does not depend on the number of clerks,
/// so that the checker can decide.
pub(super) fn competitors(cluster: &Cluster, clerks: u64, pace: Duration) -> Rc<Cell<bool>> {
    let over: Rc<Cell<bool>> = Rc::default();
    for _ in 0..clerks {
        let over = over.clone();
        cluster.client(move |client| async move {
            let keys = client.keys();
            client.compete_until(keys[..6].to_vec(), over, pace * clerks as u32).await;
        });
    }
    over
}

async fn clerks(stage: Stage, clerks: u64, profile: Profile) {
    let cluster = cluster(&stage, profile);
    let over = competitors(&cluster, clerks, millis(80));
    script(cluster.clone(), move |operator| async move {
        operator.bring(2..2 + MANY).await;
        operator.dismiss(2..2 + MANY).await;
        over.set(true);
    })
    .await;
    read_back(&cluster).await;
}

/// Reads every key after all writers have finished.
async fn read_back(cluster: &Cluster) {
    cluster.script("reader", |mut client| async move {
        let keys = client.keys();
        client.read_all(&keys).await;
    });
    cluster.finish(LAB).await;
}
