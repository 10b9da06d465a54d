//! The challenges of shardkv of 2024: shards that have moved are deleted, and shards that do not move are
//! served.

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis};
use super::client::key_of;
use super::cluster::Cluster;
use super::lab::{LAB, rotate};
use super::plan::Plan;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lab_challenge1_delete",
            "A group deletes the shards that have moved to others",
            delete,
        ),
        Story::new(
            "shardkv/lab_challenge2_unaffected",
            "Shards that do not move are served while others cannot arrive",
            unaffected,
        ),
        Story::new(
            "shardkv/lab_challenge2_partial",
            "A shard that has arrived is served while others cannot arrive",
            partial,
        ),
    ]
}

fn cluster(stage: &Stage, snapshots: u64, profile: Profile) -> Cluster {
    let cluster = Cluster::new(stage, Plan::followers().snapshots(snapshots));
    stage.world().links(profile.requests());
    cluster
}

/// The size of a value in bytes, and the number of keys. Together they have as many bytes as the lab's 30
/// keys of 1000 bytes.
const VALUE: usize = 3000;
const KEYS: usize = 10;

async fn delete(stage: Stage) {
    let cluster = cluster(&stage, 1, Profile::LabReliable);
    let checked = cluster.clone();
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let keys: Vec<String> = (0..KEYS).map(|n| key_of(n % 10, 10, n / 10)).collect();
        admin.join(&[100]).await;
        for key in admin.client.steps(keys.clone()) {
            let value = admin.client.fresh().repeat(VALUE / 9);
            admin.client.set_to(&key, &value).await;
        }
        admin.client.read_all(&keys).await;
        for _ in 0..2 {
            rotate(
                &mut admin,
                &[(true, 101), (false, 100), (true, 102), (false, 101), (true, 100), (false, 102)],
                200,
            )
            .await;
        }
        admin.join(&[101, 102]).await;
        admin.settles().await;
        sleep(millis(1000)).await;
        // Small writes trigger snapshots, so that no large value remains in the logs.
        for shard in (0..10).chain(0..10) {
            let value = admin.client.fresh().repeat(25);
            _ = admin.client.clerk.set(&key_of(shard, 10, 1), &value).await;
        }
        sleep(millis(200)).await;
        checked.check_garbage(&admin.query().await);
        // The limit is between three copies of all values, which must exist, and nine copies, which there
        // would be without deletion.
        let (bytes, most) = (checked.stored(), (9 * KEYS * VALUE / 2) as u64);
        checked
            .stage
            .claim(bytes <= most, "garbage", || format!("{bytes} bytes are on the disks, not {most}"));
        admin.client.read_all(&keys).await;
    });
    cluster.finish(LAB).await;
}

async fn unaffected(stage: Stage) {
    let cluster = cluster(&stage, 10, Profile::LabUnreliable);
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let keys = admin.client.keys();
        admin.join(&[100]).await;
        admin.client.set_all(&keys).await;
        admin.join(&[101]).await;
        let owned = theirs(&mut admin, 101).await;
        admin.settles().await;
        sleep(millis(500)).await;
        admin.client.set_all(&owned).await;
        admin.client.cluster.shut(100);
        admin.leave(&[100]).await;
        sleep(millis(1000)).await;
        use_all(&mut admin, &owned).await;
    });
    cluster.finish(LAB).await;
}

async fn partial(stage: Stage) {
    let cluster = cluster(&stage, 10, Profile::LabUnreliable);
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let keys = admin.client.keys();
        admin.join(&[100, 101, 102]).await;
        admin.settles().await;
        sleep(millis(500)).await;
        admin.client.set_all(&keys).await;
        let moved = theirs(&mut admin, 102).await;
        admin.client.cluster.shut(100);
        admin.leave(&[100, 102]).await;
        sleep(millis(1000)).await;
        use_all(&mut admin, &moved).await;
    });
    cluster.finish(LAB).await;
}

/// Returns the keys of the shards that a group serves.
async fn theirs(admin: &mut Admin, gid: u64) -> Vec<String> {
    let config = admin.query().await;
    let keys = admin.client.keys();
    keys.into_iter()
        .enumerate()
        .filter(|(shard, _)| config.shards[*shard] == gid)
        .map(|(_, key)| key)
        .collect()
}

async fn use_all(admin: &mut Admin, keys: &[String]) {
    for key in admin.client.steps(keys.to_vec()) {
        admin.client.get(&key).await;
        admin.client.set(&key).await;
        admin.client.get(&key).await;
    }
}
