//! The cluster test that a user would write for this store. It has the default faults and workloads, and sees only what
//! clients see: no observer checks the servers' states.

use std::collections::BTreeMap;

use stormglass_harness::cluster::{KvOp, ListOp, OpError, Workload};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kvraft::bugs::Bug;
use stormglass_kvraft::client::{self, Clerk};
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::server;
use stormglass_kvraft::spec::Probe;
use stormglass_raft as raft;
use stormglass_raft::server::SnapshotPolicy;
use stormglass_stories_raft::with_small_limits;

const SERVERS: u64 = 3;

pub(super) fn stories() -> Vec<Story> {
    let story = Story::new("kvraft/generic", "The store passes the default cluster test", generic);
    vec![story.edition(2).may_plant(raft::bugs::Bug::ALL.iter().map(|bug| bug.name()))]
}

fn address(id: u64) -> String {
    format!("s{id}:7000")
}

async fn generic(stage: Stage) {
    let (bugs, raft_bugs) = (kit::planted_bugs::<Bug>(&stage), kit::planted_bugs(&stage));
    let cluster = stage.cluster().nodes("s", SERVERS, move |id| {
        let snapshots = SnapshotPolicy { entries: Some(10), bytes: None };
        let config = server::Config { snapshots, sessions: 8, bugs, probe: Probe::disabled() };
        let protocol = raft::protocol::Config { bugs: raft_bugs, ..with_small_limits(id) };
        let peers = BTreeMap::from_iter((1..=SERVERS).map(|id| (id, address(id))));
        raft::server::run(server::config(config, protocol, peers))
    });
    let draw = stage.world().stream("plan");
    let reads = [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease][draw.below(3) as usize];
    let connect = async move |first| {
        let servers = (0..SERVERS).map(|offset| address((first - 1 + offset) % SERVERS + 1));
        Ok(Clerk::new(servers.collect(), client::Config { reads, bugs, ..client::Config::default() }))
    };
    match draw.below(2) {
        0 => cluster.run_with(Workload::kv(), connect, on_keys).await,
        _ => cluster.run_with(Workload::list(), connect, on_list).await,
    }
}

async fn on_keys(clerk: &mut Clerk, op: KvOp) -> Result<Option<String>, OpError> {
    match op {
        KvOp::Get { key } => Ok(clerk.get(&key).await?.map(|found| found.value)),
        KvOp::Put { key, value } => Ok(clerk.put(&key, &value).await.map(|()| None)?),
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
