//! The exact results of one client's operations, with keys and values that programs seldom get.

use stormglass_harness::{Stage, Story};
use stormglass_kit::values::{KEYS, start_clocks, value};
use stormglass_shardkv::message::{Version, Versioned};
use stormglass_shardkv::protocol::{Limits, PutError};

use super::admin::Admin;
use super::client::Client;
use super::moves::{GROUPS, plan};
use super::plan::Plan;
use super::scripted::{expect, scripted};

const CLAIM: &str = "while nothing fails, every result is exact";

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/unusual_values",
            "Empty, long and repeated keys and values are kept through moves and restarts",
            unusual,
        )
        .requires_fair_schedule()
        .sometimes("a shard moved"),
    ]
}

/// Keys are written in one group, and read in another after it has lost its power.
async fn unusual(stage: Stage) {
    let draw = stage.world().stream("plan/values");
    let limits = Limits { part: draw.log_uniform(1000.0, 50_000.0) as usize, ..Limits::default() };
    let plan =
        Plan { limits, shards: 1 + draw.below(4) as usize, groups: GROUPS[..2].to_vec(), ..plan(&stage) };
    scripted(&stage, plan.snapshots(10 + draw.below(30)), async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        start_clocks(cluster.world, &cluster.servers());
        admin.join(&GROUPS[..1]).await;
        let (mut keys, mut stored) = (KEYS, Vec::new());
        draw.shuffle(&mut keys);
        for (nth, key) in admin.client.steps(keys.into_iter().enumerate()) {
            let client = &mut admin.client;
            let last = if nth % 2 == 0 { write(client, key).await } else { put(client, key).await };
            stored.push((key, last));
        }
        admin.join(&GROUPS[1..2]).await;
        admin.leave(&GROUPS[..1]).await;
        admin.settles().await;
        if cluster.stage.fault_enabled("power loss") {
            cluster.group(GROUPS[1]).iter().for_each(|member| cluster.world.power_off(member.node));
            cluster.restart(GROUPS[1]);
        }
        for (key, last) in stored {
            expect(&cluster.stage, CLAIM, admin.client.get(key).await, last);
        }
        // An open operation may have any result, so the check of the history would pass whatever happened.
        let open = cluster.probe.history().into_iter().find(|operation| operation.ret.is_none());
        expect(&cluster.stage, "the history has the result of every operation", open, None);
    })
    .await;
}

/// Writes a key without versions, and returns what it has in the end.
async fn write(client: &mut Client, key: &str) -> Option<Versioned> {
    let (stage, more, clerk) = (client.stage().clone(), value("more"), &mut client.clerk);
    expect(&stage, CLAIM, clerk.cas(key, Some(""), "wrong").await, Ok(false));
    expect(&stage, CLAIM, clerk.get(key).await, Ok(None));
    expect(&stage, CLAIM, clerk.append(key, "").await, Ok(()));
    expect(&stage, CLAIM, clerk.get(key).await, Ok(versioned("", 1)));
    expect(&stage, CLAIM, clerk.cas(key, None, "wrong").await, Ok(false));
    expect(&stage, CLAIM, clerk.cas(key, Some("wrong"), "wrong").await, Ok(false));
    expect(&stage, CLAIM, clerk.cas(key, Some(""), &more).await, Ok(true));
    expect(&stage, CLAIM, clerk.set(key, &more).await, Ok(()));
    for _ in 0..2 {
        expect(&stage, CLAIM, clerk.append(key, &more).await, Ok(()));
    }
    versioned(&more.repeat(3), 5)
}

/// Writes a key with versions, and returns what it has in the end.
async fn put(client: &mut Client, key: &str) -> Option<Versioned> {
    let (stage, first) = (client.stage().clone(), value("first"));
    expect(&stage, CLAIM, client.put(key, "wrong", 1).await, Err(PutError::NoKey));
    expect(&stage, CLAIM, client.put(key, &first, 0).await, Ok(()));
    for version in [0, 2, (1 << 32) + 1, Version::MAX] {
        // A new clerk first asks for the shard's number of writes, which leaves no doubt.
        client.clerk = client.cluster.clerk();
        expect(&stage, CLAIM, client.put(key, &first, version).await, Err(PutError::Version));
    }
    expect(&stage, CLAIM, client.put(key, &first, 1).await, Ok(()));
    expect(&stage, CLAIM, client.put(key, "", 2).await, Ok(()));
    versioned("", 3)
}

fn versioned(value: &str, version: Version) -> Option<Versioned> {
    Some(Versioned { value: value.to_owned(), version })
}
