//! The maximum size of a shard, and the time that it takes to move a large one.

use stormglass_base::rsm::encode;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::client::WriteError;
use stormglass_shardkv::message::ConfigChange;
use stormglass_shardkv::protocol::{Limits, PutError, shard_of};
use stormglass_shardkv::spec::Phase;
use stormglass_sim::net::{Bandwidth, Fate, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Admin, Operator, brisk, millis, rough};
use super::client::{Client, key_of};
use super::cluster::Cluster;
use super::moves::{CALM, GROUPS, plan};
use super::plan::Plan;
use super::scripted::{expect, scripted};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/full_shards",
            "A shard never exceeds its maximum size, so that it can always move",
            full,
        )
        .sometimes("shardkv: a write was refused by a full shard"),
        Story::new(
            "shardkv/last_byte",
            "A shard refuses only the writes for which it has no room",
            last_byte,
        )
        .requires_fair_schedule(),
        Story::new("shardkv/heavy_shards", "A large shard moves, however long the transfer takes", heavy)
            .sometimes("a shard moved"),
    ]
}

/// Shards are small. Clients write more than fits, and shards move.
async fn full(stage: Stage) {
    let bytes = 40 + stage.world().stream("plan").below(60);
    let limits = Limits { bytes, part: 32, ..Limits::default() };
    let cluster = Cluster::new(&stage, Plan { limits, shards: 2, ..plan(&stage) }.members(3));
    let bandwidth = Some(Bandwidth { bytes_per_second: 100_000, queue_bytes: 100_000 });
    stage.world().links(LinkConfig { bandwidth, ..rough() });
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..1]).await;
        admin.shuffle(&GROUPS, 4, millis(200)).await;
    });
    let keys = || (0..6).map(|n| key_of(n % 2, 2, n / 2)).collect::<Vec<String>>();
    for _ in 0..3 {
        cluster.client(move |client| async move { client.mix(keys(), 30, millis(20)).await });
    }
    cluster.finish(CALM).await;
    let checked = cluster.clone();
    cluster.client(move |mut client| async move {
        let mut stored = [0; 2];
        for key in keys() {
            let value = client.get(&key).await.map_or(0, |found| key.len() + found.value.len());
            stored[shard_of(&key, 2)] += value as u64;
        }
        let holds = stored.iter().all(|stored| *stored <= bytes);
        checked.stage.claim(holds, "a shard holds no more than it may", || {
            format!("the shards have {stored:?} bytes of keys and values; {bytes} are allowed")
        });
    });
    cluster.finish(CALM).await;
}

/// One client overwrites a key, fills the shard, makes room, and fills it again.
async fn last_byte(stage: Stage) {
    let bytes = 100 + stage.world().stream("plan").below(200);
    let plan = Plan { limits: Limits { bytes, ..Limits::default() }, shards: 1, ..Plan::store() }.members(1);
    scripted(&stage, plan, async move |mut client| {
        let (stage, cluster) = (client.stage().clone(), client.cluster.clone());
        let accepted = "a write for which there is room is accepted";
        let quarter = "v".repeat(bytes as usize / 4);
        for _ in client.steps(0..8) {
            expect(&stage, accepted, client.clerk.set("k", &quarter).await, Ok(()));
        }
        fill(&mut client).await;
        let refused = "a full shard refuses a new key";
        // Each first answer is lost, and the second one must tell the same.
        let lose = || cluster.world.rule(Rule::new(Fate::Drop).kind("Write reply").first(1));
        lose();
        expect(&stage, refused, client.clerk.set("set", "").await, Err(WriteError::Full));
        lose();
        expect(&stage, refused, client.clerk.cas("cas", None, "").await, Err(WriteError::Full));
        lose();
        expect(&stage, refused, client.put("put", "", 0).await, Err(PutError::Full));
        expect(&stage, "a refused write creates no key", client.get("set").await, None);
        let value = client.get("k").await.map(|found| found.value).unwrap_or_default();
        let (length, longer) = (value.len(), "é".repeat(value.len() / 2 + 1));
        let grows = "a full shard refuses a longer value";
        expect(&stage, grows, client.clerk.cas("k", Some(&value), &longer).await, Err(WriteError::Full));
        expect(&stage, grows, client.clerk.set("k", &longer).await, Err(WriteError::Full));
        expect(&stage, accepted, client.clerk.set("k", &"w".repeat(length)).await, Ok(()));
        expect(&stage, accepted, client.clerk.set("k", "").await, Ok(()));
        let long = "k".repeat(bytes as usize);
        expect(&stage, "keys need room, too", client.clerk.set(&long, "").await, Err(WriteError::Full));
        expect(&stage, accepted, client.put("put", &quarter, 0).await, Ok(()));
        fill(&mut client).await;
        let content = cluster.freeze_and_read(1, 0, 2).await;
        let encoded = encode(&content.data).len() as u64;
        stage.claim(
            content.bytes == bytes && encoded <= bytes,
            "a shard can be filled up to its limit",
            || format!("it counts {} bytes and has {encoded}; {bytes} are allowed", content.bytes),
        );
    })
    .await;
}

/// Appends to a key until not one more byte fits.
async fn fill(client: &mut Client) {
    for power in (0..9).rev() {
        _ = client.clerk.append("k", &"a".repeat(1 << power)).await;
    }
}

/// The size of a large value in bytes.
const VALUE: usize = 2 << 20;

/// Groups of three servers have one large shard. Within a group its transfer takes a second, which is longer
/// than an election timeout. Between groups it takes four, and the transfer of one part takes longer than the
/// usual timeout.
async fn heavy(stage: Stage) {
    let plan = if stage.world().stream("plan").below(2) == 0 {
        Plan { shards: 1, groups: vec![1, 2], ..Plan::store() }
    } else {
        Plan { shards: 1, ..Plan::followers() }
    };
    let cluster = Cluster::new(&stage, plan);
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        if client.cluster.store.is_some() {
            let mut operator = Operator::new(client);
            operator.init().await;
            operator.join(&[2]).await;
            burden(&mut operator.client).await;
            operator.change(&ConfigChange::Move(0, 2)).await;
            check(&mut operator.client).await;
        } else {
            let mut admin = Admin::new(client);
            admin.join(&GROUPS[..2]).await;
            burden(&mut admin.client).await;
            let from = admin.query().await.shards[0];
            let to = GROUPS[usize::from(from == GROUPS[0])];
            admin.move_shard(0, to).await;
            admin.settles().await;
            let deleted = async {
                let probe = &admin.client.cluster.probe;
                while probe.ghost(|ghost| ghost.held(0, from).phase) != Some(Phase::Absent) {
                    sleep(millis(10)).await;
                }
            };
            admin.client.perform(format!("deletion of the shard in group {from}"), deleted).await;
            check(&mut admin.client).await;
        }
    });
    cluster.finish(CALM).await;
}

/// Stores a large value, then limits the bandwidth.
async fn burden(client: &mut Client) {
    let value = "v".repeat(VALUE);
    client.set_to(&key_of(0, 1, 0), &value).await;
    let line = |bytes_per_second| {
        let bandwidth = Some(Bandwidth { bytes_per_second, queue_bytes: VALUE as u64 * 3 / 2 });
        LinkConfig { bandwidth, ..brisk() }
    };
    let cluster = &client.cluster;
    cluster.world.links(line(VALUE as u64 / 4));
    for group in cluster.plan.groups.iter().map(|gid| cluster.group(*gid)) {
        for (from, to) in group.iter().flat_map(|from| group.iter().map(move |to| (from.node, to.node))) {
            cluster.world.link(from, to, line(VALUE as u64));
        }
    }
}

async fn check(client: &mut Client) {
    client.cluster.world.links(brisk());
    let found = client.get(&key_of(0, 1, 0)).await.map_or(0, |found| found.value.len());
    client.cluster.stage.claim(found == VALUE, "the large value is complete", || format!("{found} bytes"));
}
