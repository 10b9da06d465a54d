//! The servers and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_dynamodb::bugs::{Bug, Bugs};
use stormglass_dynamodb::message::{Change, ItemWrite, Outcome};
use stormglass_dynamodb::protocol::{Rate, initial};
use stormglass_dynamodb::spec::{self, Ghost, Probe};
use stormglass_dynamodb::{admission_control, auto_admin, metadata, router, storage};
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::{Work, addresses_of};
use stormglass_raft as raft;
use stormglass_raft::message::ServerId;
use stormglass_raft::server::{SnapshotPolicy, StateMachine};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};
use stormglass_stories_raft::with_small_limits;

use super::client::Client;

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The servers of a story.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// The number of storage nodes of each group, and of the metadata service.
    pub(super) members: u64,
    /// The keys at which the table is split at first.
    pub(super) split_at: Vec<String>,
    /// The number of storage groups without a partition at first.
    pub(super) spare: u32,
    /// The number of auto-admins, which split partitions that get many requests.
    pub(super) auto_admins: u32,
    /// The throughput of the table, if global admission control limits it.
    pub(super) global: Option<Rate>,
    /// The throughput of the table, if its partitions limit it.
    pub(super) provisioned: Option<Rate>,
    /// What a storage node can do for its partition.
    pub(super) physical: Rate,
    /// The size in bytes up to which a partition is split.
    pub(super) movable: usize,
    /// The number of complete transactions whose tokens the ledger knows.
    pub(super) tokens: usize,
}

impl Plan {
    /// Two partitions, without replicas or limits.
    pub(super) fn small() -> Plan {
        Plan {
            members: 1,
            split_at: vec!["c".to_owned()],
            spare: 0,
            auto_admins: 0,
            global: None,
            provisioned: None,
            physical: Rate { tokens: 6000, burst: 1 },
            movable: 4 << 20,
            tokens: 10_000,
        }
    }

    /// One partition with three replicas.
    pub(super) fn replicated() -> Plan {
        Plan { members: 3, split_at: Vec::new(), ..Plan::small() }
    }
}

/// The servers and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) routers: Vec<NodeId>,
    /// The storage nodes, group by group.
    pub(super) storage: Vec<Vec<NodeId>>,
    pub(super) metadata: Vec<NodeId>,
    /// Global admission control and the auto-admins.
    others: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

/// Starts the servers of a replicated group.
fn replicas<S: StateMachine>(
    world: World,
    name: &str,
    count: u64,
    make: impl Fn(raft::protocol::Config, std::collections::BTreeMap<ServerId, String>) -> raft::server::Config<S>,
) -> Vec<NodeId> {
    let start = |id: ServerId| {
        let protocol = raft::protocol::Config {
            election: millis(240)..=millis(480),
            heartbeat: millis(60),
            // Clocks drift by up to a tenth, in both directions.
            drift_ppm: 210_000,
            ..with_small_limits(id)
        };
        let config = make(protocol, (1..).zip(addresses_of(name, 1..=count)).collect());
        let config = raft::server::Config {
            snapshots: SnapshotPolicy { entries: Some(30), bytes: None },
            storage: raft::storage::Config { segment: 4096, ..config.storage },
            patience: millis(200),
            trusts_empty_directory: true,
            ..config
        };
        kit::start_server(world, &format!("{name}{id}"), config, raft::server::run)
    };
    (1..=count).map(start).collect()
}

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step, and the history of all clients at
    /// the end.
    pub(super) fn new(stage: &Stage, plan: &Plan) -> Cluster {
        let cluster = Cluster::unchecked(stage, plan);
        cluster.check_history(spec::linearizable);
        cluster.check_transactions(spec::serializable);
        cluster
    }

    /// Starts the servers, without a check of the clients' history.
    pub(super) fn unchecked(stage: &Stage, plan: &Plan) -> Cluster {
        let base = kit::Cluster::new(stage);
        let (world, groups) = (stage.world(), plan.split_at.len() as u32 + 1 + plan.spare);
        let config = metadata::Config {
            split_at: plan.split_at.clone(),
            tokens: plan.tokens,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..metadata::Config::new(groups)
        };
        let metadata =
            replicas(world, "metadata", plan.members, |protocol, peers| config.server(protocol, peers));
        let group = |index| {
            let config = storage::Config {
                provisioned: plan.provisioned,
                physical: plan.physical,
                movable: plan.movable,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..storage::Config::new(index, initial(&plan.split_at, index))
            };
            let name = format!("storage{index}-");
            replicas(world, &name, plan.members, |protocol, peers| config.server(protocol, peers))
        };
        let storage = (0..groups).map(group).collect();
        let (routers, others) = start_others(world, plan, base.bugs, &base.probe);
        others.iter().for_each(|node| base.stage.runs_indefinitely(*node));
        Cluster { base, routers, storage, metadata, others }
    }

    /// Returns all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        let storage = self.storage.iter().flatten();
        storage.chain(&self.metadata).chain(&self.routers).chain(&self.others).copied().collect()
    }

    /// Starts a client, which executes `work` once. Each prefers another router than the one before.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let patience = kit::some_patience(&self.stage);
        let number = self.next_client_number();
        let new_client = self.new_client(number, number as usize, patience);
        self.clients.start(move |handle| work(new_client(handle)));
    }

    /// Starts a client that no reduced run leaves out, and that does not give up.
    pub(super) fn client_named(&self, name: &str, work: impl Work<Client>) {
        let number = self.next_client_number();
        let new_client = self.new_client(number, number as usize, None);
        self.clients.start_named(name, move |handle| work(new_client(handle)));
    }

    /// Starts such a client, which prefers this router.
    pub(super) fn client_of(&self, router: usize, name: &str, work: impl Work<Client>) {
        let new_client = self.new_client(self.next_client_number(), router, None);
        self.clients.start_named(name, move |handle| work(new_client(handle)));
    }

    /// Starts such a client, which gives up after this time.
    pub(super) fn impatient(&self, patience: Duration, work: impl Work<Client>) {
        let new_client = self.new_client(self.next_client_number(), 0, Some(patience));
        self.clients.start_named("impatient", move |handle| work(new_client(handle)));
    }

    fn new_client(
        &self,
        number: u64,
        router: usize,
        patience: Option<Duration>,
    ) -> impl FnOnce(kit::ClientHandle) -> Client + use<> {
        let (mut routers, probe) = (addresses_of("router", 1..=self.routers.len()), self.probe.clone());
        routers.rotate_left(router % self.routers.len());
        move |handle| Client::new(handle, number, routers, patience, probe)
    }

    /// Injects faults into these servers and all clients. Then every client must finish, and another one writes all items:
    /// no transaction is left behind.
    pub(super) async fn storm(&self, weather: Weather, servers: &[NodeId], keys: &'static [&'static str]) {
        self.storm_on(weather, servers).await;
        self.finish(keys).await;
    }

    /// Waits until every client has finished, and another one has written all items. Then reports the events that have
    /// occurred.
    pub(super) async fn finish(&self, keys: &'static [&'static str]) {
        self.base.finish(Duration::from_secs(60)).await;
        // Routers complete the transactions of others also if no client wants their items.
        let unfinished = || self.ghost(Ghost::unfinished);
        let describe = || format!("{} are not", unfinished());
        let claim = "all transactions are completed";
        self.stage.converges(Duration::from_secs(15), claim, || unfinished() == 0, describe).await;
        self.client_named("last", async move |mut client: Client| {
            // Single writes, so seldom that the servers must free the items themselves.
            for key in keys {
                loop {
                    let write = client.append(key);
                    if client.write(write).await == Some(Outcome::Written) {
                        break;
                    }
                    sleep(millis(1200)).await;
                }
            }
            // An attempt uses tokens even if it fails. Without longer and longer pauses there may never be enough for all.
            for attempt in 0.. {
                let writes = keys.iter().map(|key| client.append(key)).collect();
                if client.transact_write(writes).await == Some(Outcome::Written) {
                    return;
                }
                sleep(millis(20 << attempt.min(6))).await;
            }
        });
        self.stage.clients_finish(Duration::from_secs(20)).await;
        let counts = self.ghost(Ghost::counts);
        let events = [
            (counts.conflicts, "a transaction was in the way"),
            (counts.before_pending, "a write took effect before a pending transaction"),
            (counts.installed, "a partition was split"),
        ];
        kit::report_events(&self.stage, events);
    }
}

/// Starts the routers, global admission control and the auto-admins.
fn start_others(world: World, plan: &Plan, bugs: Bugs, probe: &Probe) -> (Vec<NodeId>, Vec<NodeId>) {
    let groups = plan.split_at.len() as u32 + 1 + plan.spare;
    let metadata = addresses_of("metadata", 1..=plan.members);
    let storage: Vec<_> =
        (0..groups).map(|group| addresses_of(&format!("storage{group}-"), 1..=plan.members)).collect();
    let backoff = Backoff { first: millis(20), most: millis(200) };
    let retry = Retry { reply: millis(200), backoff, patience: Some(millis(1000)) };
    let router = |index| {
        let config = router::Config {
            index,
            metadata: metadata.clone(),
            storage: storage.clone(),
            admission: plan.global.map(|_| "admission:7000".to_owned()),
            retry,
            recover_every: millis(500),
            bugs,
            ..Default::default()
        };
        kit::start_server(world, &format!("router{index}"), config, router::run)
    };
    let routers = (1..=2).map(router).collect();
    let mut others = Vec::new();
    if let Some(provisioned) = plan.global {
        let config =
            admission_control::Config { provisioned, bugs, probe: probe.clone(), ..Default::default() };
        others.push(kit::start_server(world, "admission", config, admission_control::run));
    }
    for index in 1..=plan.auto_admins {
        let config = auto_admin::Config {
            metadata: metadata.clone(),
            storage: storage.clone(),
            retry,
            every: millis(200),
            split_above: 20,
        };
        others.push(world.node(&format!("auto-admin{index}"), move || {
            let config = config.clone();
            async move { match auto_admin::run(config).await {} }
        }));
    }
    (routers, others)
}

/// Returns an unconditional append.
pub(super) fn append(key: &str, number: i64) -> ItemWrite {
    ItemWrite { key: key.to_owned(), expected: None, change: Change::Append(number) }
}
