//! The cluster test that a user would write for this store, while an administrator moves its shards. It has the default
//! faults and workloads, and sees only what clients see: no observer checks the servers' states.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::cluster::{KvOp, ListOp, OpError, Workload};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_raft as raft;
use stormglass_shardkv::bugs::Bug;
use stormglass_shardkv::client::{self, Clerk, ControllerClient, Directory};
use stormglass_shardkv::message::{ConfigChange, Gid};
use stormglass_shardkv::server::{ControllerConfig, GroupConfig, run};
use stormglass_sim::time::sleep;

use super::cluster::prompt;
use super::plan::Plan;

/// The number of servers of the controller, and of each group.
const SERVERS: u64 = 3;
const GROUPS: [Gid; 2] = [100, 101];
const CONTROLLER: &str = "m";

pub(super) fn stories() -> Vec<Story> {
    let story =
        Story::new("shardkv/generic", "The store passes the default cluster test while shards move", generic);
    vec![story.edition(2).may_plant(raft::bugs::Bug::ALL.iter().map(|bug| bug.name()))]
}

fn name(gid: Gid) -> String {
    format!("g{gid}s")
}

fn peers(name: &str) -> BTreeMap<u64, String> {
    (1..=SERVERS).map(|id| (id, format!("{name}{id}:7000"))).collect()
}

fn addresses(name: &str) -> Vec<String> {
    peers(name).into_values().collect()
}

async fn generic(stage: Stage) {
    let (bugs, raft_bugs) = (kit::planted_bugs::<Bug>(&stage), kit::planted_bugs(&stage));
    let plan = || Plan::followers().snapshots(10);
    let protocol = move |id| raft::protocol::Config { bugs: raft_bugs, ..plan().protocol(id) };
    let mut cluster = stage.cluster().nodes(CONTROLLER, SERVERS, move |id| {
        let controller = ControllerConfig { bugs, ..ControllerConfig::new(plan().shards) };
        raft::server::run(plan().dress(controller.server(protocol(id), peers(CONTROLLER))))
    });
    for gid in GROUPS {
        cluster = cluster.nodes(&name(gid), SERVERS, move |id| {
            let controller = addresses(CONTROLLER);
            let group = GroupConfig { controller, bugs, ..GroupConfig::new(gid, plan().shards) };
            let server = plan().dress(group.server(protocol(id), peers(&name(gid))));
            run(group, server)
        });
    }
    stage.client("admin", administer(stage.clone()));
    let connect = async move |_| {
        let config = client::Config { retry: prompt(), bugs, ..client::Config::default() };
        Ok(Clerk::new(Directory::controller(addresses(CONTROLLER)), config))
    };
    match stage.world().stream("plan").below(2) {
        0 => cluster.run_with(Workload::kv(), connect, on_keys).await,
        _ => cluster.run_with(Workload::list(), connect, on_list).await,
    }
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// Keeps shards moving: adds both replica groups, and then removes and re-adds each in turn.
async fn administer(stage: Stage) {
    let mut controller = ControllerClient::new(addresses(CONTROLLER), prompt());
    let join = |gid| ConfigChange::Join([(gid, addresses(&name(gid)))].into());
    // A change that is refused leaves the configuration valid.
    for gid in GROUPS {
        _ = controller.change(join(gid)).await;
    }
    for gid in stage.each("admin", GROUPS.into_iter().cycle().take(6)) {
        for change in [ConfigChange::Leave(vec![gid]), join(gid)] {
            sleep(Duration::from_millis(800)).await;
            _ = controller.change(change).await;
        }
    }
}

async fn on_keys(clerk: &mut Clerk, op: KvOp) -> Result<Option<String>, OpError> {
    match op {
        KvOp::Get { key } => Ok(clerk.get(&key).await?.map(|found| found.value)),
        KvOp::Put { key, value } => Ok(clerk.set(&key, &value).await.map(|()| None)?),
    }
}

async fn on_list(clerk: &mut Clerk, op: ListOp) -> Result<Vec<u64>, OpError> {
    match op {
        ListOp::Read => {
            let text = clerk.get("list").await?.map(|found| found.value).unwrap_or_default();
            Ok(text.split_whitespace().map(|word| word.parse().expect("only numbers are appended")).collect())
        }
        ListOp::Append { element } => {
            Ok(clerk.append("list", &format!("{element} ")).await.map(|()| Vec::new())?)
        }
    }
}
