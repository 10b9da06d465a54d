//! The cluster of a shardkv story: groups of servers, a replicated controller or the store in which
//! controllers meet, clients, and the observer that checks every step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::TryFutureExt;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{Clients, Work, about};
use stormglass_kv as kv;
use stormglass_raft as raft;
use stormglass_raft::server::ProposalQueue;
use stormglass_shardkv::bugs::{Bug, Bugs};
use stormglass_shardkv::client::{
    CURRENT, Clerk, Config as ClerkConfig, Controller, ControllerClient, ControllerConfig as OperatorConfig,
    Directory, LEASE, NEXT, parse, parse_lease,
};
use stormglass_shardkv::message::{Config, Gid};
use stormglass_shardkv::protocol::LeaseConfig;
use stormglass_shardkv::server::{ControllerConfig, Error, GroupConfig, run};
use stormglass_shardkv::spec::{self, Observation, Probe};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::client::Client;
use super::plan::{Design, Plan, RaftOperator, members};
use super::unmounted::Unmounted;

/// A server, in all its incarnations.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) node: NodeId,
    pub(super) queue: ProposalQueue,
}

/// The cluster of one run. Clones share their state.
#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) probe: Probe,
    pub(super) bugs: Bugs,
    pub(super) plan: Rc<Plan>,
    groups: Rc<RefCell<BTreeMap<Gid, Vec<Member>>>>,
    pub(super) controllers: Rc<[Member]>,
    /// The node of the store that has the configurations, in [`Design::Store`].
    pub(super) store: Option<NodeId>,
    pub(super) clients: Clients,
}

impl Cluster {
    /// Starts the servers, and checks the history of all clients at the end.
    pub(super) fn new(stage: &Stage, plan: Plan) -> Cluster {
        let cluster = Cluster::of_servers(stage, plan);
        kit::check_history(stage, &cluster.probe, spec::linearizable);
        cluster
    }

    /// Starts the servers, whose properties are checked after every step.
    pub(super) fn of_servers(stage: &Stage, plan: Plan) -> Cluster {
        let (world, bugs) = (stage.world(), kit::planted_bugs::<Bug>(stage));
        let probe = Probe::new(move || world.now());
        let configs = kv::spec::Probe::new(move || world.now());
        let plan = Rc::new(plan);
        let mut store = None;
        let mut controllers: Vec<Member> = Vec::new();
        match plan.design {
            Design::Followers(servers) => {
                let controller =
                    ControllerConfig { bugs, probe: probe.clone(), ..ControllerConfig::new(plan.shards) };
                let operator = RaftOperator::new(stage, &plan);
                let unmounted = Unmounted::new(stage, &plan, &controller);
                let run = move |server| unmounted.clone().run(server);
                controllers = members("m", servers, |id, peers| {
                    let server = plan.dress(controller.server(plan.protocol(id), peers));
                    (server.door.clone(), operator.start(&format!("m{id}"), server, run.clone()))
                });
            }
            Design::Store => {
                let mut config = kv::server::Config { probe: configs.clone(), ..Default::default() };
                if plan.is_store_durable {
                    config.storage = kv::server::Storage::Durable(kv::log::Config::default());
                }
                store = Some(world.node("store", move || kit::supervise(config.clone(), kv::server::run)));
            }
        }
        watch(stage, &probe, configs);
        let gids = plan.groups.clone();
        let cluster = Cluster {
            stage: stage.clone(),
            world,
            probe,
            bugs,
            plan,
            groups: Rc::default(),
            controllers: controllers.into(),
            store,
            clients: Clients::new(stage),
        };
        for gid in gids {
            cluster.start(gid);
        }
        cluster
    }

    /// Returns the configuration that the plan gives a group.
    pub(super) fn group_config(&self, gid: Gid) -> GroupConfig {
        GroupConfig {
            founder: self.store.is_some() && gid == 1,
            controller: self.controller_addresses(),
            patience: self.plan.patience,
            reads: self.plan.reads,
            limits: self.plan.limits,
            bugs: self.bugs,
            probe: self.probe.clone(),
            ..GroupConfig::new(gid, self.plan.shards)
        }
    }

    /// Starts the servers of a group.
    pub(super) fn start(&self, gid: Gid) {
        let group = self.group_config(gid);
        if group.founder {
            self.probe.observe(|| Observation::Founded { gid, shards: self.plan.shards });
        }
        let operator = RaftOperator::new(&self.stage, &self.plan);
        let started = members(&format!("g{gid}s"), self.plan.size(gid), |id, peers| {
            let (server, group) =
                (self.plan.dress(group.server(self.plan.protocol(id), peers)), group.clone());
            let runs = move |server| {
                run(group.clone(), server).map_err(|error| match error {
                    Error::Raft(error) => error,
                    other @ Error::Shards { .. } => raft::server::Error::Broken(other.to_string()),
                })
            };
            (server.door.clone(), operator.start(&format!("g{gid}s{id}"), server, runs))
        });
        self.groups.borrow_mut().insert(gid, started);
    }

    pub(super) fn controller_addresses(&self) -> Vec<String> {
        (1..=self.controllers.len()).map(|id| format!("m{id}:7000")).collect()
    }

    /// Returns the addresses of a group's servers.
    pub(super) fn addresses(&self, gid: Gid) -> Vec<String> {
        self.plan.addresses(gid)
    }

    /// Returns groups with the addresses of their servers, as a join needs them.
    pub(super) fn named(&self, gids: &[Gid]) -> BTreeMap<Gid, Vec<String>> {
        gids.iter().map(|gid| (*gid, self.addresses(*gid))).collect()
    }

    /// Returns a random group of the plan.
    pub(super) fn any_group(&self) -> Gid {
        self.plan.groups[below(self.plan.groups.len() as u64) as usize]
    }

    /// Returns the servers of a group.
    pub(super) fn group(&self, gid: Gid) -> Vec<Member> {
        self.groups.borrow().get(&gid).cloned().unwrap_or_default()
    }

    /// Returns the nodes of all servers of groups and controller.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        let groups = self.groups.borrow();
        groups.values().flatten().chain(self.controllers.iter()).map(|member| member.node).collect()
    }

    /// Crashes all servers of a group.
    pub(super) fn shut(&self, gid: Gid) {
        for member in self.group(gid) {
            self.world.crash(member.node);
        }
    }

    pub(super) fn restart(&self, gid: Gid) {
        for member in self.group(gid).iter().filter(|member| !self.world.is_up(member.node)) {
            self.world.restart(member.node);
        }
    }

    /// Crashes a random node of `nodes` for `times` times, each after about `pause`, and restarts it after
    /// about `down`.
    pub(super) async fn crashes(
        &self,
        nodes: impl Fn(&Cluster) -> Vec<NodeId>,
        times: usize,
        pause: Duration,
        down: Duration,
    ) {
        let draw = self.world.stream("crashes");
        for _ in self.stage.each("crashes", 0..times) {
            sleep(about(draw, pause)).await;
            let nodes = nodes(self);
            let node = nodes[draw.below(nodes.len() as u64) as usize];
            self.world.crash(node);
            sleep(about(draw, down)).await;
            self.world.restart(node);
        }
    }

    /// Starts a client that does `work` once, with a clerk of its own.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let cluster = self.clone();
        self.clients.start(move |handle| work(Client::new(handle, cluster)));
    }

    /// Starts an administrator, which does `work` like a client. Shrinking never removes it.
    pub(super) fn script(&self, name: &str, work: impl Work<Client>) -> NodeId {
        let cluster = self.clone();
        self.clients.start_named(name, move |handle| work(Client::new(handle, cluster)))
    }

    /// Creates a clerk. Must be called on the clerk's node.
    pub(super) fn clerk(&self) -> Clerk {
        self.clerk_of(self.directory(), prompt())
    }

    /// Creates a clerk that gives up. Must be called on the clerk's node.
    pub(super) fn clerk_with_timeout(&self, reply: Duration, patience: Duration) -> Clerk {
        self.clerk_of(self.directory(), Retry { reply, patience: Some(patience), ..prompt() })
    }

    /// Creates a clerk with its own timeouts and pauses. Must be called on the clerk's node.
    pub(super) fn clerk_with_retry(&self, retry: Retry) -> Clerk {
        self.clerk_of(self.directory(), retry)
    }

    fn directory(&self) -> Directory {
        if self.store.is_some() {
            Directory::Store(self.store_clerk())
        } else {
            Directory::controller(self.controller_addresses())
        }
    }

    /// Creates a clerk that finds the configuration in this directory.
    fn clerk_of(&self, directory: Directory, retry: Retry) -> Clerk {
        let config = ClerkConfig { retry, bugs: self.bugs, probe: self.probe.clone() };
        Clerk::new(directory, config)
    }

    /// Creates a clerk that always uses this configuration.
    pub(super) fn clerk_with_config(&self, config: Config) -> Clerk {
        self.clerk_of(Directory::Fixed(config), prompt())
    }

    pub(super) fn store_clerk(&self) -> kv::client::Clerk {
        kv::client::Clerk::new(
            "store:7000",
            kv::client::Config { retry: prompt(), ..kv::client::Config::default() },
        )
    }

    /// Creates a client of the replicated controller. Must be called on the client's node.
    pub(super) fn controller_client(&self) -> ControllerClient {
        ControllerClient::new(self.controller_addresses(), prompt())
    }

    /// Creates a controller that moves shards itself. Must be called on the controller's node.
    pub(super) fn controller(&self) -> Controller<kv::client::Clerk> {
        self.controller_with_lease(self.plan.lease)
    }

    /// Creates such a controller with a lease other than that of the plan.
    pub(super) fn controller_with_lease(&self, lease: Option<LeaseConfig>) -> Controller<kv::client::Clerk> {
        let probe = self.probe.clone();
        Controller::new(self.store_clerk(), OperatorConfig { retry: prompt(), lease, bugs: self.bugs, probe })
    }

    /// Returns the first configuration of [`Design::Store`].
    pub(super) fn first(&self) -> Config {
        let shards = self.plan.shards;
        Config { num: 1, shards: vec![1; shards], origins: vec![0; shards], groups: self.named(&[1]) }
    }

    /// Waits until every client has finished, then reports the events that the run has seen.
    pub(super) async fn finish(&self, within: Duration) {
        self.stage.clients_finish(within).await;
        let counts = self.probe.ghost(spec::Ghost::counts).unwrap_or_default();
        let events = [
            (counts.installed, "a shard moved"),
            (counts.deleted, "a shard was deleted"),
            (counts.refused, "a group refused a request for another group's shard"),
            (counts.maybe, "a put ended as maybe"),
            (counts.configs, "the configuration changed"),
            (counts.objections, "a change of the configuration was refused"),
            (counts.successions, "a lease ended and another controller took it"),
        ];
        kit::report_events(&self.stage, events);
    }
}

/// The timeout of a message. It is short, so that lost messages are soon repeated.
pub(super) const REPLY: Duration = Duration::from_millis(200);

/// Returns short timeouts and pauses, so that clients soon find a new leader.
pub(super) fn prompt() -> Retry {
    let backoff = Backoff { first: Duration::from_millis(20), most: Duration::from_millis(200) };
    Retry { reply: REPLY, backoff, patience: None }
}

/// Checks all properties after every step that reports something. The observer reads configurations and leases from the store in
/// which controllers meet.
fn watch(stage: &Stage, probe: &Probe, store: kv::spec::Probe) {
    let (checked, seen_versions) = (probe.clone(), Cell::new([0; 3]));
    stage.context().evidence.watch_probes(move || {
        let keys = [NEXT, CURRENT, LEASE];
        let latest = store.ghost(|ghost| keys.map(|key| ghost.latest(key))).unwrap_or_default();
        let known = seen_versions.replace(latest);
        if latest != known {
            for (at, key) in keys.into_iter().enumerate() {
                for version in known[at] + 1..=latest[at] {
                    let value = store.ghost(|ghost| ghost.value_at(key, version).cloned()).flatten();
                    if let Some(seen) = value.and_then(|value| stored(key, &value)) {
                        checked.observe(|| seen);
                    }
                }
            }
        }
        kit::check_properties(&checked)
    });
}

/// Converts a stored value to an observation.
fn stored(key: &str, value: &str) -> Option<Observation> {
    if key == LEASE {
        return parse_lease(value).map(|grant| Observation::Leased { holder: grant.holder });
    }
    parse(value).map(|config| Observation::Stored { current: key == CURRENT, config })
}
