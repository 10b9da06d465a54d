//! What is rarer than an append: new files and chunks, snapshots, deleted files, and a master that starts again. Nothing else fails, so
//! that each has an exact cost. A needless attempt makes no result wrong.

use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_gfs::client::Client;
use stormglass_gfs::message::Opened;
use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, MASTER};

pub(super) fn story() -> Story {
    Story::new(
        "gfs/new_chunks",
        "New chunks, snapshots and deletions cost no more than necessary, and load is spread over all chunkservers",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    // The master has the first heartbeats.
    sleep(Duration::from_secs(1)).await;
    let mut client = patient_client(&cluster);
    check_chunks(&cluster, &mut client).await;
    check_snapshots(&cluster, &mut client).await;
    check_deleted(&cluster, &mut client).await;
    check_master(&cluster, &mut client).await;
}

/// Creates a client that sends its requests again without a pause, so that each operation takes the same time.
fn patient_client(cluster: &Cluster) -> Client {
    let backoff = Backoff { first: Duration::ZERO, most: Duration::ZERO };
    Client::new(MASTER.to_owned(), Retry { backoff, ..Retry::default() }, cluster.probe.clone())
}

/// Creates a file.
async fn create(client: &mut Client, path: &str) -> Option<Opened> {
    client.create(path).await.ok()?;
    client.open(path).await.ok()?
}

/// Appends so many records to a file, of which four fill a chunk. Returns their offsets.
async fn append(client: &mut Client, file: &Opened, count: u32) -> Vec<u64> {
    let mut offsets = Vec::new();
    for _ in 0..count {
        offsets.extend(client.append(file, &[b'x'; 240]).await.ok());
    }
    offsets
}

async fn check_chunks(cluster: &Cluster, client: &mut Client) {
    let stage = &cluster.stage;
    let costs = stored_costs!(stage).disks(&cluster.nodes());
    let first = async |n: u32| {
        let Some(file) = create(client, &format!("/{n}")).await else { return };
        append(client, &file, 1).await;
    };
    costs.operation("the first append to a file", 5, first).await;

    let Some(file) = create(client, "/full").await else { return };
    append(client, &file, 4).await;
    // The first record finds no place, and is sent again. All disk writes together take the time of one more message.
    let fill = async |n: u32| {
        let offsets = append(client, &file, 4).await;
        let expected: Vec<u64> = (0..4).map(|record| u64::from(n + 1) * 1024 + record * 256).collect();
        stage.claim(offsets == expected, "records fill a chunk", || format!("they are at {offsets:?}"));
        // So that a few disk writes more or less do not count as a message.
        sleep(Duration::from_millis(10)).await;
    };
    costs.operation("the next chunk", 4, fill).await;

    // Another client fills some chunks. This one does not try one after the other.
    sleep(Duration::from_secs(10)).await;
    append(&mut patient_client(cluster), &file, 11).await;
    let next = async |_: u32| _ = append(client, &file, 1).await;
    costs.operation("an append after a while", 1, next).await;
}

async fn check_snapshots(cluster: &Cluster, client: &mut Client) {
    let stage = &cluster.stage;
    let costs = stored_costs!(stage).disks(&cluster.nodes());
    let Some(source) = create(client, "/source").await else { return };
    append(client, &source, 1).await;
    // The client asks the former primary first. Then each chunkserver copies its replica.
    let copy = async |n: u32| {
        _ = client.snapshot(&source, &format!("/copy/{n}")).await;
        append(client, &source, 1).await;
    };
    costs.operation("a snapshot, and the next append", 3, copy).await;
    for (path, count) in [("/copy/0", 1), ("/copy/1", 2), ("/copy/2", 3), ("/source", 4)] {
        let Ok(Some(file)) = client.open(path).await else { return };
        let records = client.records(&file).await.unwrap_or_default();
        stage.claim(records.len() == count, "a snapshot has what its source had", || {
            format!("{path} has {} records, and {count} are expected", records.len())
        });
    }
}

/// A deleted file can be read by those who have opened it, but not indefinitely.
async fn check_deleted(cluster: &Cluster, client: &mut Client) {
    let Some(file) = create(client, "/deleted").await else { return };
    append(client, &file, 1).await;
    _ = client.delete("/deleted").await;
    for (wait, count) in [(0, 1), (4, 1), (3, 0)] {
        sleep(Duration::from_secs(wait)).await;
        // It does not remember where the chunk was.
        let found = patient_client(cluster).records(&file).await.unwrap_or_default().len();
        cluster.stage.claim(found == count, "a deleted file is kept for five seconds", || {
            format!("{wait} s later it has {found} records, and {count} are expected")
        });
    }
}

/// Clients go on while the master is away, and read at all chunkservers. When it returns, it knows little at first, and must not copy
/// chunks for this reason.
async fn check_master(cluster: &Cluster, client: &mut Client) {
    let (world, stage) = (cluster.world(), &cluster.stage);
    let Some(file) = create(client, "/read").await else { return };
    append(client, &file, 1).await;
    _ = client.read(&file, 0, 10).await;
    world.crash(cluster.master);
    let start = world.now();
    append(client, &file, 1).await;
    let before = world.counters();
    for _ in 0..60 {
        _ = client.read(&file, 0, 10).await;
    }
    let (took, after) = (world.now() - start, world.counters());
    stage.claim(took <= Duration::from_secs(3), "clients do not need the master", || {
        format!("an append and 60 reads took {took:?}")
    });
    // The chance that one is not asked is less than one in a thousand million.
    let mut names = (0..3).map(|index| format!("chunkserver{index}"));
    let idle = names.find(|name| after.to(name).messages == before.to(name).messages);
    stage.claim(idle.is_none(), "all chunkservers are read", || format!("{idle:?} was not"));

    world.restart(cluster.master);
    let copies = || world.counters().kinds.get("CopyChunk").map_or(0, |tally| tally.messages);
    let before = copies();
    sleep(Duration::from_secs(6)).await;
    let copied = copies() - before;
    stage.claim(copied == 0, "a master that starts again copies no chunk", || {
        format!("it has copied {copied}")
    });
    check_unused_lease(cluster, client, &file).await;
}

/// A lease that no client uses ends. So the master need not wait for it when the primary has failed.
async fn check_unused_lease(cluster: &Cluster, client: &mut Client, file: &Opened) {
    let primary = cluster.probe.ghost(|ghost| {
        let chunk = ghost.metadata.file(file.file)?.chunks.last()?;
        ghost.leases.get(chunk)?.replicas.first().cloned()
    });
    let Some(primary) = primary.flatten() else { return };
    cluster.world().crash(cluster.server(&primary));
    let start = cluster.world().now();
    append(client, file, 1).await;
    let took = cluster.world().now() - start;
    cluster.stage.claim(took <= Duration::from_secs(2), "an unused lease delays no one", || {
        format!("without its primary an append took {took:?}")
    });
}
