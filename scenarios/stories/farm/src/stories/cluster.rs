//! The machines, the configuration service and the clients of a story.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_farm::bugs::Bug;
use stormglass_farm::message::Configuration;
use stormglass_farm::spec::{self, Counts, Ghost, Probe};
use stormglass_farm::{client, config_service, machine};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::Clients;
use stormglass_kit::transactions::TransactionClient;
use stormglass_paxos as paxos;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The processes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    /// The servers of the configuration service.
    pub(super) service: Vec<NodeId>,
    pub(super) machines: Vec<NodeId>,
    pub(super) clients: Clients,
    /// The number of replicas of each region.
    replicas: usize,
    /// The number of clients so far.
    count: Cell<u64>,
}

/// A client of all machines, or of some.
pub(super) type Client = TransactionClient<client::Client>;

impl Cluster {
    /// Starts at least `min` machines. All properties of `spec` are checked after every step, and the history of all clients
    /// at the end.
    pub(super) fn new(stage: &Stage, min: u64, has_battery: bool) -> Cluster {
        Cluster::with(stage, min, has_battery, |config| config)
    }

    /// Starts at least `min` machines, whose drawn configuration `choose` may change.
    pub(super) fn with(
        stage: &Stage,
        min: u64,
        has_battery: bool,
        choose: impl FnOnce(machine::Config) -> machine::Config,
    ) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(min, stream.below(6 - min));
        let service = start_service(world, 1 + 2 * stream.below(2));
        let config = machine::Config {
            machines: (0..count).map(address).collect(),
            config_service: (1..=service.len() as u64).map(service_address).collect(),
            regions: 1 + stream.below(4) as u32,
            replicas: 2 + stream.below(2) as usize,
            poll: Duration::from_millis([0, 5, 100][stream.below(3) as usize]),
            block: 1 + stream.below(3) as usize,
            compact_after: 4000,
            has_battery,
            bugs,
            probe: probe.clone(),
            ..Default::default()
        };
        let config = choose(config);
        let replicas = config.replicas;
        let machines = (0..count).map(|index| {
            let config = machine::Config { index: index as u32, ..config.clone() };
            kit::start_server(world, &format!("machine{index}"), config, machine::run)
        });
        let machines = machines.collect();
        kit::check_transactions(stage, &probe, spec::strictly_serializable);
        let (stage, clients) = (stage.clone(), Clients::new(stage));
        Cluster { stage, probe, service, machines, clients, replicas, count: Cell::new(0) }
    }

    pub(super) fn world(&self) -> World {
        self.stage.world()
    }

    /// Returns the last committed configuration.
    pub(super) fn configuration(&self) -> Configuration {
        self.probe.ghost(|ghost| ghost.configuration().clone()).unwrap_or_default()
    }

    /// Returns whether another configuration than the last committed one may be stored.
    pub(super) fn may_change(&self) -> bool {
        self.probe.ghost(Ghost::may_change).unwrap_or_default()
    }

    /// Returns whether no other machine has some region, in the last configuration or in one that may be stored.
    pub(super) fn may_need(&self, machines: &[u32]) -> bool {
        self.probe.ghost(|ghost| ghost.may_need(machines)).unwrap_or_default()
    }

    pub(super) fn counts(&self) -> Counts {
        self.probe.ghost(Ghost::counts).unwrap_or_default()
    }

    /// Returns the nodes of all processes except for the clients.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&self.service[..], &self.machines].concat()
    }

    /// Starts a client, which executes `work` once.
    pub(super) fn client<T>(&self, work: impl FnOnce(Client) -> T + 'static)
    where
        T: Future<Output = ()> + 'static,
    {
        let new_client = self.new_client(0..self.machines.len() as u32, kit::some_patience(&self.stage));
        self.clients.start(move |handle| work(new_client(handle)));
    }

    /// Starts a client of these machines, which no reduced run leaves out.
    pub(super) fn client_of<T>(
        &self,
        machines: impl IntoIterator<Item = u32>,
        name: &str,
        work: impl FnOnce(Client) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let new_client = self.new_client(machines, None);
        self.clients.start_named(name, move |handle| work(new_client(handle)));
    }

    fn new_client(
        &self,
        machines: impl IntoIterator<Item = u32>,
        patience: Option<Duration>,
    ) -> impl FnOnce(kit::ClientHandle) -> Client + 'static {
        let number = self.count.replace(self.count.get() + 1);
        let (probe, retry) = (self.probe.clone(), Retry { patience, ..Retry::default() });
        let machines = machines.into_iter().map(|machine| address(machine.into())).collect();
        move |handle| TransactionClient {
            handle,
            client: client::Client::new(machines, retry, probe),
            number,
        }
    }

    /// Waits until all machines are members, and each region has all its replicas.
    pub(super) async fn settles(&self, within: Duration) {
        self.settles_with(self.machines.len(), within).await;
    }

    /// Waits until so many machines are members, and each region has all its replicas.
    pub(super) async fn settles_with(&self, machines: usize, within: Duration) {
        let has_settled =
            || self.probe.ghost(|ghost| ghost.has_settled(machines, self.replicas)).unwrap_or_default();
        let claim = "every machine is a member, and every region has its replicas";
        self.stage.converges(within, claim, has_settled, || format!("{:?}", self.configuration())).await;
    }

    /// Waits until every client has finished, every region has its replicas, and another client has appended to all keys: no lock
    /// is left behind. Then nothing may be changed, and only leases are renewed.
    pub(super) async fn finish(&self, keys: &'static [&'static str]) {
        self.stage.clients_finish(Duration::from_secs(60)).await;
        self.settles(Duration::from_secs(20)).await;
        self.client_of(0..self.machines.len() as u32, "last", |client| client.commit_all(keys));
        self.stage.clients_finish(Duration::from_secs(20)).await;
        // Messages of the storm may be late by 12 s.
        sleep(Duration::from_secs(12)).await;
        let (before, disks) = (self.messages(), self.disks());
        sleep(Duration::from_secs(4)).await;
        let mut sent = self.messages();
        sent.iter_mut().for_each(|(kind, count)| *count -= before.get(kind).copied().unwrap_or_default());
        sent.retain(|_, count| *count > 0);
        // Leases are renewed five times in their length of 200 ms.
        let (leases, others) = (100 * (self.machines.len() as u64 - 1), self.service.len() as u64 - 1);
        let limits = BTreeMap::from([("RenewLease", leases), ("Accept", 60 * others)]);
        let is_allowed =
            |(kind, count): (&String, &u64)| limits.get(&**kind).is_some_and(|limit| count <= limit);
        let renewed = sent.get("RenewLease").copied().unwrap_or_default();
        self.stage.claim(
            sent.iter().all(is_allowed) && renewed >= leases / 2,
            "at rest, leases are renewed",
            || format!("sent in four seconds: {sent:?}; at most: {limits:?}"),
        );
        self.stage
            .claim(self.disks() == disks, "at rest, memories do not change", || "a disk has changed".into());
        let unrest = self.probe.ghost(Ghost::unrest).flatten();
        self.stage.claim(unrest.is_none(), "at rest, all replicas of a region are equal", || {
            unrest.unwrap_or_default()
        });
        let counts = self.counts();
        let events = [
            (counts.aborted, "a transaction was aborted"),
            (counts.recovered, "an interrupted transaction was committed"),
            (counts.refused, "an interrupted transaction was aborted"),
        ];
        kit::report_events(&self.stage, events);
    }

    /// Returns how often each machine's disk has changed.
    fn disks(&self) -> Vec<u64> {
        self.machines.iter().map(|node| self.world().disk(*node, |disk| disk.revision())).collect()
    }

    /// Returns the number of requests so far, by their names.
    pub(super) fn messages(&self) -> BTreeMap<String, u64> {
        let kinds = self.world().counters().kinds;
        let requests = kinds.iter().filter(|(name, _)| !name.ends_with(" reply"));
        requests.map(|(name, tally)| (name.clone(), tally.messages)).collect()
    }
}

/// Starts the servers of the configuration service.
fn start_service(world: World, count: u64) -> Vec<NodeId> {
    let nodes = (1..=count).map(|id| {
        let peers = (1..=count).map(|id| (id, service_address(id))).collect();
        let log = paxos::server::Config { compact_after: 50, ..paxos::server::Config::new(id, peers) };
        kit::start_server(world, &format!("config{id}"), log, config_service::run)
    });
    nodes.collect()
}

fn service_address(id: u64) -> String {
    format!("config{id}:7000")
}

pub(super) fn address(machine: u64) -> String {
    format!("machine{machine}:7000")
}
