//! The machines, the configuration service and the clients of a story.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_farm::bugs::Bug;
use stormglass_farm::message::Configuration;
use stormglass_farm::spec::{self, Counts, Ghost};
use stormglass_farm::{client, config_service, machine};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::transactions::TransactionClient;
use stormglass_kit::{Work, addresses_of};
use stormglass_paxos as paxos;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    /// The servers of the configuration service.
    pub(super) service: Vec<NodeId>,
    pub(super) machines: Vec<NodeId>,
    /// The number of replicas of each region.
    replicas: usize,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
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
        let base = kit::Cluster::new(stage);
        let stream = stage.world().stream("cluster");
        let count = stage.server_count(min, stream.below(6 - min));
        let size = 1 + 2 * stream.below(2);
        let service = base.start_servers("config", 1..=size, config_service::run, |id| {
            let peers = (1..).zip(addresses_of("config", 1..=size)).collect();
            paxos::server::Config { compact_after: 50, ..paxos::server::Config::new(id, peers) }
        });
        let config = machine::Config {
            machines: addresses_of("machine", 0..count),
            config_service: addresses_of("config", 1..=size),
            regions: 1 + stream.below(4) as u32,
            replicas: 2 + stream.below(2) as usize,
            poll: Duration::from_millis([0, 5, 100][stream.below(3) as usize]),
            block: 1 + stream.below(3) as usize,
            compact_after: 4000,
            has_battery,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let config = choose(config);
        let replicas = config.replicas;
        let machines = base.start_servers("machine", 0..count, machine::run, |index| machine::Config {
            index: index as u32,
            ..config.clone()
        });
        base.check_transactions(spec::strictly_serializable);
        Cluster { base, service, machines, replicas }
    }

    /// Returns the last committed configuration.
    pub(super) fn configuration(&self) -> Configuration {
        self.ghost(|ghost| ghost.configuration().clone())
    }

    /// Returns whether another configuration than the last committed one may be stored.
    pub(super) fn may_change(&self) -> bool {
        self.ghost(Ghost::may_change)
    }

    /// Returns whether no other machine has some region, in the last configuration or in one that may be stored.
    pub(super) fn may_need(&self, machines: &[u32]) -> bool {
        self.ghost(|ghost| ghost.may_need(machines))
    }

    pub(super) fn counts(&self) -> Counts {
        self.ghost(Ghost::counts)
    }

    /// Returns the nodes of all processes except for the clients.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&self.service[..], &self.machines].concat()
    }

    /// Starts a client, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let new_client = self.new_client(0..self.machines.len() as u32, kit::some_patience(&self.stage));
        self.clients.start(move |handle| work(new_client(handle)));
    }

    /// Starts a client of these machines, which no reduced run leaves out.
    pub(super) fn client_of(
        &self,
        machines: impl IntoIterator<Item = u32>,
        name: &str,
        work: impl Work<Client>,
    ) {
        let new_client = self.new_client(machines, None);
        self.clients.start_named(name, move |handle| work(new_client(handle)));
    }

    fn new_client(
        &self,
        machines: impl IntoIterator<Item = u32>,
        patience: Option<Duration>,
    ) -> impl FnOnce(kit::ClientHandle) -> Client + 'static {
        let number = self.next_client_number();
        let (probe, retry) = (self.probe.clone(), Retry { patience, ..Retry::default() });
        let machines = addresses_of("machine", machines);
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
        let has_settled = |ghost: &Ghost| ghost.has_settled(machines, self.replicas);
        let claim = "every machine is a member, and every region has its replicas";
        self.ghost_converges(within, claim, has_settled, |ghost| format!("{:?}", ghost.configuration()))
            .await;
    }

    /// Waits until every client has finished, every region has its replicas, and another client has appended to all keys: no lock
    /// is left behind. Then nothing may be changed, and only leases are renewed.
    pub(super) async fn finish(&self, keys: &'static [&'static str]) {
        self.base.finish(Duration::from_secs(60)).await;
        self.settles(Duration::from_secs(20)).await;
        self.client_of(0..self.machines.len() as u32, "last", |client| client.commit_all(keys));
        self.stage.clients_finish(Duration::from_secs(20)).await;
        // Messages of the storm may be late by 12 s.
        sleep(Duration::from_secs(12)).await;
        let disks = self.disk_changes(&self.machines);
        let sent = self.messages_during(Duration::from_secs(4)).await;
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
        self.stage.claim(
            self.disk_changes(&self.machines) == disks,
            "at rest, memories do not change",
            || "a disk has changed".into(),
        );
        let unrest = self.ghost(Ghost::unrest);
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
}

pub(super) fn address(machine: u64) -> String {
    format!("machine{machine}:7000")
}
