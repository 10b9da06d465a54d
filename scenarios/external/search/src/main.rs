//! The command `stormglass`, with generic cluster tests of Multi-Paxos and chain replication. They see only what
//! clients see, so that most planted bugs are hard to find. The ledger of costs uses this program too.

mod file_store;
mod tcp;

use std::collections::BTreeMap;
use std::process::ExitCode;

use stormglass_base::bugs::{Bugs, Known};
use stormglass_base::objects::Change;
use stormglass_base::retry::Retry;
use stormglass_chain as chain;
use stormglass_harness::cluster::{KvOp, Workload};
use stormglass_harness::{Stage, Story};
use stormglass_kvraft::client::{self, Clerk};
use stormglass_kvraft::message::ReadPath;
use stormglass_paxos as paxos;

/// The bytes of a log after which a snapshot replaces it, several times in a storm.
const COMPACT_AFTER: u64 = 1000;

const CLAIM: &str = "The store passes the cluster test";

fn main() -> ExitCode {
    let of_paxos = [
        Story::new("paxos/three", CLAIM, |stage| on_paxos(stage, 3)),
        Story::new("paxos/five", CLAIM, |stage| on_paxos(stage, 5)),
    ];
    let of_chain = [
        Story::new("chain/three", CLAIM, |stage| on_chain(stage, 3)),
        Story::new("chain/five", CLAIM, |stage| on_chain(stage, 5)),
    ];
    let stories = [of_paxos.map(with_bugs::<paxos::bugs::Bug>), of_chain.map(with_bugs::<chain::bugs::Bug>)];
    stormglass_frontends::cli(
        [stories.concat(), file_store::stories().into(), tcp::stories().into()].concat(),
    )
}

fn with_bugs<B: Known>(story: Story) -> Story {
    story.may_plant(B::ALL.iter().map(|bug| bug.name()))
}

fn planted<B: Known>(stage: &Stage) -> Bugs<B> {
    B::ALL.iter().copied().filter(|bug| Some(bug.name()) == stage.bug()).collect()
}

/// Returns the addresses of all servers, beginning with the number `first`.
fn addresses(first: u64, count: u64) -> Vec<String> {
    (0..count).map(|offset| format!("s{}:7000", (first - 1 + offset) % count + 1)).collect()
}

async fn on_paxos(stage: Stage, count: u64) {
    let bugs = planted(&stage);
    let cluster = stage.cluster().nodes("s", count, move |id| {
        let mut config = paxos::server::Config::new(id, BTreeMap::from_iter((1..).zip(addresses(1, count))));
        (config.protocol.bugs, config.compact_after) = (bugs, COMPACT_AFTER);
        stormglass_kvpaxos::run(config, Default::default())
    });
    let reads = [ReadPath::Quorum, ReadPath::Lease][stage.world().stream("plan").below(2) as usize];
    let connect = async move |first| {
        Ok(Clerk::new(addresses(first, count), client::Config { reads, ..Default::default() }))
    };
    let call = async |clerk: &mut Clerk, op| match op {
        KvOp::Get { key } => Ok(clerk.get(&key).await?.map(|found| found.value)),
        KvOp::Put { key, value } => Ok(clerk.put(&key, &value).await.map(|()| None)?),
    };
    cluster.run_with(Workload::kv(), connect, call).await;
}

async fn on_chain(stage: Stage, count: u64) {
    let (bugs, is_apportioned) = (planted(&stage), stage.world().stream("plan").below(2) == 0);
    let server = move |id| {
        chain::server::run(chain::server::Config {
            index: id as u32 - 1,
            servers: addresses(1, count),
            master: "master1:7000".into(),
            compact_after: COMPACT_AFTER,
            is_apportioned,
            bugs,
            ..Default::default()
        })
    };
    let master = move |_| {
        chain::master::run(chain::master::Config { servers: count as u32, bugs, ..Default::default() })
    };
    let connect = async move |_| {
        Ok(chain::client::Client::new(addresses(1, count), Retry::default(), chain::spec::Probe::disabled()))
    };
    let call = async |client: &mut chain::client::Client, op| match op {
        KvOp::Get { key } => Ok(client.get(&key).await?),
        KvOp::Put { key, value } => Ok(client.update(&key, Change::Put(value)).await.map(|()| None)?),
    };
    let cluster = stage.cluster().nodes("s", count, server).nodes("master", 1, master);
    cluster.run_with(Workload::kv(), connect, call).await;
}
