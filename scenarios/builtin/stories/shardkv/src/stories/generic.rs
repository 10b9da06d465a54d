//! The cluster test that a user would write for this store, while operators move its shards. It sees only what clients and
//! operators see: no observer checks the servers' states.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::checker::models::versioned_kv::{Input, Output};
use stormglass_harness::cluster::{Cluster, Feature, OpError, PartialOutages, StoreOp, StoreReply};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_raft as raft;
use stormglass_shardkv::bugs::Bug;
use stormglass_shardkv::client::{self, Clerk, ControllerClient, ControllerError, Directory, WriteError};
use stormglass_shardkv::message::{ConfigChange, Gid};
use stormglass_shardkv::protocol::{Limits, PutError};
use stormglass_shardkv::server::{ControllerConfig, GroupConfig, run};
use stormglass_sim::time::sleep;
use stormglass_stories_raft::generic::{self, BANDWIDTH, Faults, Settings};

use super::cluster::prompt;

/// The number of replicas of the shard controller.
const CONTROLLERS: u64 = 3;
const GROUPS: [Gid; 3] = [100, 101, 102];

pub(super) fn stories() -> Vec<Story> {
    let story = Story::new("shardkv/generic", "Clients must see one store while shards move", generic);
    vec![story.may_plant(raft::bugs::Bug::ALL.iter().map(|bug| bug.name()))]
}

fn name(gid: Gid) -> String {
    format!("g{gid}s")
}

fn peers(name: &str, count: u64) -> BTreeMap<u64, String> {
    (1..=count).map(|id| (id, format!("{name}{id}:7000"))).collect()
}

fn controllers() -> Vec<String> {
    kit::addresses_of("m", 1..=CONTROLLERS)
}

struct Sizes {
    shards: usize,
    /// The servers of each group.
    servers: u64,
    limits: Limits,
}

impl Sizes {
    fn draw(stage: &Stage, faults: Faults) -> Sizes {
        if faults == Faults::Bandwidth {
            // The replication of a part must take less than an election timeout.
            let servers = stage.setting("servers per group", [1, 3]);
            let part = if servers == 1 { BANDWIDTH } else { BANDWIDTH / 16 };
            return Sizes { shards: 1, servers, limits: Limits { part, ..Limits::default() } };
        }
        Sizes {
            shards: stage.setting("shards", [2, 3, 6]),
            servers: stage.setting("servers per group", [1, 1, 1, 1, 1, 1, 1, 3]),
            limits: Limits {
                clerks: stage.setting("clerks per shard", [32, 32, 2, 1]),
                part: stage.setting("bytes per part", [4096, 48]),
                ..Limits::default()
            },
        }
    }
}

async fn generic(stage: Stage) {
    use Faults::*;
    let faults = stage.setting("faults", [Links, Links, Links, Links, Links, Timing, Bandwidth]);
    let (settings, bugs) = (Settings::draw(&stage, faults), kit::planted_bugs::<Bug>(&stage));
    let (Sizes { shards, servers: size, limits }, of_servers) =
        (Sizes::draw(&stage, faults), settings.clone());
    let mut cluster = stage.cluster().nodes("m", CONTROLLERS, move |id| {
        let controller = ControllerConfig { bugs, ..ControllerConfig::new(shards) };
        let server = of_servers.apply(controller.server(of_servers.protocol(id), peers("m", CONTROLLERS)));
        raft::server::run(raft::server::Config { snapshots: of_servers.snapshots(), ..server })
    });
    for gid in GROUPS {
        let settings = settings.clone();
        cluster = cluster.nodes(&name(gid), size, move |id| {
            let group =
                GroupConfig { controller: controllers(), bugs, limits, ..GroupConfig::new(gid, shards) };
            let server = settings.apply(group.server(settings.protocol(id), peers(&name(gid), size)));
            run(group, raft::server::Config { snapshots: settings.snapshots(), ..server })
        });
    }
    if limits.clerks < 3 {
        // Three clients that take turns push each other out of the table, so all their writes have unknown outcomes.
        cluster = cluster.partial_outages(PartialOutages::Warn);
    }
    let timeout = settings.client_timeout(&stage);
    let open = move |_| {
        let config = client::Config {
            retry: Retry { patience: timeout, ..prompt() },
            bugs,
            ..client::Config::default()
        };
        Client(Clerk::new(Directory::controller(controllers()), config))
    };
    let cluster = settings.surround(&stage, operate(&stage, cluster, faults, shards, size));
    generic::run(&stage, cluster, open).await;
}

fn operate(stage: &Stage, cluster: Cluster, faults: Faults, shards: usize, size: u64) -> Cluster {
    let draw = stage.world().stream("orders");
    let any_group = move || GROUPS[draw.below(GROUPS.len() as u64) as usize];
    let joins = move || {
        GROUPS.map(|gid| ConfigChange::Join([(gid, peers(&name(gid), size).into_values().collect())].into()))
    };
    // All groups join at the end of each action, so one that is cancelled and repeated leaves none out.
    let rejoin = async move |groups| change([ConfigChange::Leave(groups)].into_iter().chain(joins())).await;
    // Over narrow links, moves in quick succession would queue up until long after the storm.
    let pause = async move || {
        if faults == Faults::Bandwidth {
            sleep(Duration::from_secs(2)).await;
        }
        Ok(())
    };
    cluster
        .setup(async move |_| {
            change(joins()).await?;
            if faults == Faults::Bandwidth { preload().await } else { Ok(()) }
        })
        .action("move", async move |_| {
            change([ConfigChange::Move(draw.below(shards as u64) as usize, any_group())]).await?;
            pause().await
        })
        .action("rejoin", async move |_| {
            rejoin(if draw.below(5) == 0 { GROUPS.into() } else { vec![any_group()] }).await?;
            pause().await
        })
}

/// Stores more data than a narrow link carries in a second.
async fn preload() -> Result<(), OpError> {
    let mut clerk = Clerk::new(Directory::controller(controllers()), client::Config::default());
    for number in 0..20 {
        clerk.set(&format!("large{number}"), &"x".repeat(BANDWIDTH / 16)).await?;
    }
    Ok(())
}

/// Makes one change after the other. One that is refused leaves the configuration valid.
async fn change(changes: impl IntoIterator<Item = ConfigChange>) -> Result<(), OpError> {
    let mut controller = ControllerClient::new(controllers(), prompt());
    for change in changes {
        match controller.change(change).await {
            Ok(_) | Err(ControllerError::Refused(_)) => {}
            Err(other) => return Err(other.into()),
        }
    }
    Ok(())
}

pub(super) struct Client(pub(super) Clerk);

impl generic::Clerk for Client {
    const FEATURES: &[Feature] = &[Feature::Cas, Feature::Append];

    async fn call(&mut self, op: StoreOp) -> Result<StoreReply, OpError> {
        let written = match op {
            StoreOp::Get { key } => return Ok(self.0.get(&key).await?.map(|found| found.value).into()),
            StoreOp::Put { key, value } => self.0.set(&key, &value).await.map(Into::into),
            StoreOp::Append { key, value } => self.0.append(&key, &value).await.map(Into::into),
            StoreOp::Cas { key, from, value } => {
                self.0.cas(&key, from.as_deref(), &value).await.map(Into::into)
            }
            other => unreachable!("the store has no {other:?}"),
        };
        written
            .map_err(|error| if error == WriteError::NotDone { OpError::Refused } else { OpError::Unknown })
    }

    async fn call_versioned(&mut self, op: Input) -> Result<Output, OpError> {
        match op {
            Input::Get { key } => Ok(self
                .0
                .get(&key)
                .await?
                .map_or(Output::NoKey, |it| Output::Value { value: it.value.into(), version: it.version })),
            Input::Put { key, value, version } => match self.0.put(&key, &value, version).await {
                Ok(()) => Ok(Output::Ok),
                Err(PutError::Version) => Ok(Output::Version),
                Err(PutError::NoKey) => Ok(Output::NoKey),
                Err(_) => Err(OpError::Unknown),
            },
        }
    }
}
