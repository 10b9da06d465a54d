//! The servers and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::Work;
use stormglass_kit::transactions::TransactionClient;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_sim::{NodeId, World};
use stormglass_spanner::bugs::Bug;
use stormglass_spanner::spec::{self, Ghost, Probe};
use stormglass_spanner::{client, server};

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The servers of a story, and their clocks.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    /// The number of groups.
    pub(super) groups: u32,
    /// The number of servers in each group.
    pub(super) servers: usize,
    /// The stated bound of the clocks' error.
    pub(super) uncertainty: Duration,
    pub(super) lease: Duration,
    /// The age at which transactions are aborted.
    pub(super) max_age: Duration,
    /// What all clocks are ahead of the world's time, in nanoseconds.
    pub(super) offset: i64,
}

impl Plan {
    pub(super) fn new(groups: u32, servers: usize, uncertainty: Duration, lease: Duration) -> Plan {
        Plan { groups, servers, uncertainty, lease, max_age: Duration::from_secs(2), offset: 0 }
    }
}

/// The servers and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    /// The servers, by group.
    pub(super) groups: Vec<Vec<NodeId>>,
    plan: Plan,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

/// A client of all groups.
pub(super) type Client = TransactionClient<client::Client>;

impl Cluster {
    /// Starts the servers, with clocks that are as wrong as they may be. All properties of `spec` are checked after every step,
    /// and the history of all clients at the end.
    pub(super) fn new(stage: &Stage, plan: Plan) -> Cluster {
        let probe = kit::observer(stage);
        kit::check_transactions(stage, &probe, spec::strictly_serializable);
        let cluster = Cluster::with_probe(stage, plan, probe);
        let nodes: Vec<NodeId> = cluster.servers();
        nodes.iter().for_each(|node| cluster.skew(*node));
        cluster
    }

    /// Starts the servers with right clocks, and checks nothing.
    pub(super) fn with_probe(stage: &Stage, plan: Plan, probe: Probe) -> Cluster {
        let (world, base) = (stage.world(), kit::Cluster::with_probe(stage, probe));
        let addresses = addresses(plan);
        let start = |group: u32, id: u64| {
            let mut config = server::Config::new(group, id, addresses.clone());
            // A server that restarts reads most of its state from a snapshot.
            config.paxos.compact_after = 500;
            config.paxos.backoff = Backoff { first: millis(20), most: millis(500) };
            let config = server::Config {
                uncertainty: plan.uncertainty,
                lease: plan.lease,
                max_age: plan.max_age,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..config
            };
            kit::start_server(world, &format!("g{group}s{id}"), config, server::run)
        };
        let servers = 1..=plan.servers as u64;
        let groups =
            (0..plan.groups).map(|group| servers.clone().map(|id| start(group, id)).collect()).collect();
        Cluster { base, groups, plan }
    }

    /// Returns all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        self.groups.concat()
    }

    /// Returns the server that has the lease of a group, or its first one before there is a lease.
    pub(super) fn leader(&self, group: u32) -> NodeId {
        let leader = self.ghost(|ghost| ghost.leader(group));
        self.groups[group as usize][leader.saturating_sub(1) as usize]
    }

    /// Sets a clock to another error within its uncertainty, often the greatest.
    pub(super) fn skew(&self, node: NodeId) {
        skew(self.world(), node, self.plan);
    }

    /// Changes the error of random clocks from time to time.
    pub(super) fn vary_clocks(&self) {
        let (world, plan) = (self.world(), self.plan);
        let nodes = [self.servers(), self.clients.nodes()].concat();
        let stream = world.stream("clock times");
        drop(spawn(async move {
            loop {
                sleep(millis(20 + stream.below(400))).await;
                if let Some(node) = stream.pick(&nodes) {
                    skew(world, *node, plan);
                }
            }
        }));
    }

    /// Starts a client, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let new_client = self.new_client(kit::some_patience(&self.stage));
        let before = self.clients.nodes().len();
        self.clients.start(move |handle| work(new_client(handle)));
        self.clients.nodes()[before..].iter().for_each(|node| self.skew(*node));
    }

    /// Starts a client that no reduced run leaves out.
    pub(super) fn client_named(&self, name: &str, work: impl Work<Client>) -> NodeId {
        let new_client = self.new_client(None);
        let node = self.clients.start_named(name, move |handle| work(new_client(handle)));
        self.skew(node);
        node
    }

    fn new_client(&self, patience: Option<Duration>) -> impl FnOnce(kit::ClientHandle) -> Client + use<> {
        let number = self.next_client_number();
        let config = client::Config::new(addresses(self.plan));
        let config = client::Config {
            uncertainty: self.plan.uncertainty,
            probe: self.probe.clone(),
            keeps_age: self.plan.max_age / 2,
            retry: Retry { reply: self.plan.lease, ..config.retry },
            ..config
        };
        let config = client::Config { retry: Retry { patience, ..config.retry }, ..config };
        move |handle| Client { handle, client: client::Client::new(config), number }
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.storm_on(weather, &self.servers()).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished, and another one has appended to all keys: no lock is left behind.
    pub(super) async fn finish(&self, within: Duration) {
        self.base.finish(within).await;
        self.client_named("last", |client| client.commit_all(&super::KEYS));
        self.stage.clients_finish(Duration::from_secs(20)).await;
        let is_resolved = || self.ghost(Ghost::unresolved) == 0;
        let describe = || "a participant has not heard of a decision".to_owned();
        self.stage.converges(Duration::from_secs(20), "all transactions end", is_resolved, describe).await;
        let counts = self.ghost(Ghost::counts);
        let events = [
            (counts.distributed, "a transaction was committed in several groups"),
            (counts.aborted, "a transaction was aborted"),
            (counts.successions, "a leader was replaced"),
        ];
        kit::report_events(&self.stage, events);
    }
}

fn addresses(plan: Plan) -> Vec<Vec<String>> {
    let servers = |group| (1..=plan.servers).map(|id| format!("g{group}s{id}:7000")).collect();
    (0..plan.groups).map(servers).collect()
}

fn skew(world: World, node: NodeId, plan: Plan) {
    let (stream, bound) = (world.stream("clocks"), plan.uncertainty.as_nanos() as i64);
    let error = match stream.below(3) {
        0 => bound,
        1 => -bound,
        _ => stream.below(2 * bound as u64 + 1) as i64 - bound,
    };
    world.skew(node, ClockFault::Offset(plan.offset + error));
}
