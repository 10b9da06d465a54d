//! The tests of shardkv of 2024, labs 5A and 5B (4B before): three groups of three servers that follow a
//! controller.

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Work;
use stormglass_shardkv::message::Config;
use stormglass_sim::chance::Stream;
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis};
use super::cluster::Cluster;
use super::lab::{Gets, LAB, appenders, rotate};
use super::plan::Plan;

const JOIN: bool = true;
const LEAVE: bool = false;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lab_static_shards",
            "With one of two groups down, half of the keys can be read",
            |stage| static_shards(stage, false),
        ),
        Story::new(
            "shardkv/lab_rejection",
            "A group refuses keys of other groups, whatever configuration the clerk has",
            |stage| static_shards(stage, true),
        ),
        Story::new("shardkv/lab_join_leave", "Shards leave a group, which then stops", join_leave),
        Story::new(
            "shardkv/lab_snapshot",
            "Shards move, snapshots cut the logs, and all groups restart",
            snapshot,
        ),
        Story::new("shardkv/lab_miss_change", "Servers that miss configurations catch up later", miss_change),
        Story::new(
            "shardkv/lab_concurrent_1",
            "Appends during joins and leaves and while all groups are down",
            concurrent_1,
        ),
        Story::new(
            "shardkv/lab_concurrent_2",
            "Appends while shards move between groups and groups restart",
            concurrent_2,
        ),
        Story::new(
            "shardkv/lab_concurrent_3",
            "Appends at full speed while all groups restart repeatedly",
            concurrent_3,
        ),
        Story::new("shardkv/lab_unreliable_1", "Shards move on a lossy network", unreliable_1),
        Story::new("shardkv/lab_unreliable_2", "Appends while shards move on a lossy network", unreliable_2),
        Story::new(
            "shardkv/lab_unreliable_3",
            "All operations on all keys while shards move on a lossy network",
            unreliable_3,
        ),
    ]
}

fn cluster(stage: &Stage, snapshots: Option<u64>, profile: Profile) -> Cluster {
    let cluster = Cluster::new(stage, Plan { snapshots, ..Plan::followers() });
    stage.world().links(profile.requests());
    cluster
}

async fn script(cluster: Cluster, work: impl Work<Admin>) {
    cluster.script("admin", move |client| work(Admin::new(client)));
    cluster.finish(LAB).await;
    cluster.check_logs();
}

async fn static_shards(stage: Stage, rejection: bool) {
    let cluster = cluster(&stage, None, Profile::LabReliable);
    script(cluster.clone(), move |mut admin| async move {
        let keys = admin.client.keys();
        admin.join(&[100, 101]).await;
        admin.client.set_all(&keys).await;
        admin.client.read_all(&keys).await;
        let config = admin.query().await;
        let alone = Config { shards: vec![100; keys.len()], groups: cluster.named(&[100]), ..config.clone() };
        if rejection {
            let gets = Gets::begin(&cluster, &keys, Some(&alone));
            gets.count(|shard| config.shards[shard] == 100, false).await;
        } else {
            cluster.shut(101);
            let gets = Gets::begin(&cluster, &keys, None);
            gets.count(|shard| config.shards[shard] == 100, false).await;
            cluster.restart(101);
        }
        admin.client.read_all(&keys).await;
    })
    .await;
}

async fn join_leave(stage: Stage) {
    script(cluster(&stage, None, Profile::LabReliable), |mut admin| async move {
        let keys = admin.client.keys();
        admin.join(&[100]).await;
        admin.client.set_all(&keys).await;
        admin.join(&[101]).await;
        admin.client.check_and_append(&keys).await;
        admin.leave(&[100]).await;
        admin.client.check_and_append(&keys).await;
        sleep(millis(1000)).await;
        admin.client.cluster.shut(100);
        admin.client.read_all(&keys).await;
    })
    .await;
}

async fn snapshot(stage: Stage) {
    let cluster = cluster(&stage, Some(5), Profile::LabReliable);
    script(cluster.clone(), move |mut admin| async move {
        let keys: Vec<String> = (0..20).map(|n| super::client::key_of(n % 10, 10, n / 10)).collect();
        admin.join(&[100]).await;
        admin.client.set_all(&keys).await;
        rotate(&mut admin, &[(JOIN, 101), (JOIN, 102), (LEAVE, 100)], 0).await;
        admin.client.check_and_append(&keys).await;
        rotate(&mut admin, &[(LEAVE, 101), (JOIN, 100)], 0).await;
        admin.client.check_and_append(&keys).await;
        sleep(millis(500)).await;
        cluster.check_logs();
        for gid in [100, 101, 102] {
            cluster.shut(gid);
        }
        for gid in [100, 101, 102] {
            cluster.restart(gid);
        }
        admin.client.read_all(&keys).await;
    })
    .await;
}

async fn miss_change(stage: Stage) {
    let cluster = cluster(&stage, Some(8), Profile::LabReliable);
    script(cluster.clone(), move |mut admin| async move {
        let keys = admin.client.keys();
        let (down, up) = (
            |cluster: &Cluster, node| cluster.world.crash(node),
            |cluster: &Cluster, node| cluster.world.restart(node),
        );
        admin.join(&[100]).await;
        admin.client.set_all(&keys).await;
        admin.join(&[101]).await;
        cluster.each_group(0, down);
        rotate(&mut admin, &[(JOIN, 102), (LEAVE, 101), (LEAVE, 100)], 0).await;
        admin.client.check_and_append(&keys).await;
        admin.join(&[101]).await;
        admin.client.check_and_append(&keys).await;
        cluster.each_group(0, up);
        admin.client.check_and_append(&keys).await;
        sleep(millis(1000)).await;
        cluster.each_group(1, down);
        rotate(&mut admin, &[(JOIN, 100), (LEAVE, 102)], 0).await;
        admin.client.check_and_append(&keys).await;
        cluster.each_group(1, up);
        admin.client.read_all(&keys).await;
    })
    .await;
}

async fn concurrent_1(stage: Stage) {
    let cluster = cluster(&stage, Some(10), Profile::LabReliable);
    appenders(&cluster, 6, 20, millis(80));
    script(cluster.clone(), move |mut admin| async move {
        admin.join(&[100]).await;
        sleep(millis(150)).await;
        rotate(&mut admin, &[(JOIN, 101), (JOIN, 102), (LEAVE, 100)], 250).await;
        for gid in [100, 101, 102] {
            cluster.shut(gid);
            sleep(millis(100)).await;
        }
        admin.leave(&[102]).await;
        for gid in [100, 101, 102] {
            cluster.restart(gid);
        }
        rotate(&mut admin, &[(JOIN, 100), (LEAVE, 101), (JOIN, 101)], 250).await;
    })
    .await;
}

async fn concurrent_2(stage: Stage) {
    let cluster = cluster(&stage, None, Profile::LabReliable);
    appenders(&cluster, 6, 20, millis(120));
    script(cluster.clone(), move |mut admin| async move {
        rotate(&mut admin, &[(JOIN, 101), (JOIN, 100), (JOIN, 102), (LEAVE, 100), (LEAVE, 102)], 0).await;
        sleep(millis(600)).await;
        rotate(&mut admin, &[(JOIN, 100), (JOIN, 102), (LEAVE, 101)], 0).await;
        sleep(millis(600)).await;
        rotate(&mut admin, &[(JOIN, 101), (LEAVE, 100), (LEAVE, 102)], 0).await;
        sleep(millis(600)).await;
        cluster.shut(101);
        cluster.shut(102);
        sleep(millis(500)).await;
        cluster.restart(101);
        cluster.restart(102);
    })
    .await;
}

async fn concurrent_3(stage: Stage) {
    let cluster = cluster(&stage, Some(10), Profile::LabReliable);
    appenders(&cluster, 6, 25, millis(60));
    let draw: Stream = stage.world().stream("pauses");
    script(cluster.clone(), move |mut admin| async move {
        admin.join(&[100]).await;
        for _ in admin.client.steps(0..3) {
            admin.join(&[102, 101]).await;
            sleep(millis(draw.below(400))).await;
            for gid in [100, 101, 102] {
                cluster.shut(gid);
            }
            for gid in [100, 101, 102] {
                cluster.restart(gid);
            }
            sleep(millis(draw.below(400))).await;
            admin.leave(&[101, 102]).await;
            sleep(millis(draw.below(400))).await;
        }
    })
    .await;
}

async fn unreliable_1(stage: Stage) {
    script(cluster(&stage, Some(10), Profile::LabUnreliable), |mut admin| async move {
        let keys = admin.client.keys();
        admin.join(&[100]).await;
        admin.client.set_all(&keys).await;
        rotate(&mut admin, &[(JOIN, 101), (JOIN, 102), (LEAVE, 100)], 0).await;
        admin.client.check_and_append(&keys).await;
        rotate(&mut admin, &[(JOIN, 100), (LEAVE, 101)], 0).await;
        admin.client.read_all(&keys).await;
    })
    .await;
}

/// The changes that the second and the third test make meanwhile.
const ROUND: [(bool, u64); 6] =
    [(JOIN, 101), (JOIN, 102), (LEAVE, 100), (LEAVE, 101), (JOIN, 101), (JOIN, 100)];

async fn unreliable_2(stage: Stage) {
    let cluster = cluster(&stage, Some(10), Profile::LabUnreliable);
    appenders(&cluster, 6, 15, millis(20));
    script(cluster, |mut admin| async move {
        admin.join(&[100]).await;
        rotate(&mut admin, &ROUND, 300).await;
    })
    .await;
}

async fn unreliable_3(stage: Stage) {
    let cluster = cluster(&stage, Some(10), Profile::LabUnreliable);
    for _ in 0..6 {
        cluster.client(|client| async move {
            let keys = client.keys();
            client.mix(keys, 15, millis(20)).await;
        });
    }
    script(cluster, |mut admin| async move {
        admin.join(&[100]).await;
        rotate(&mut admin, &ROUND, 300).await;
    })
    .await;
}
