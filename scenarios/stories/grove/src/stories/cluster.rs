//! The servers, the configuration service, the reconfigurers and the clients of a story.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_grove::bugs::{Bug, Bugs};
use stormglass_grove::message::Config;
use stormglass_grove::spec::{self, Ghost, Probe};
use stormglass_grove::{config_service, reconfigurer, server};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::Clients;
use stormglass_kit::objects::Client;
use stormglass_paxos as paxos;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The processes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    /// The servers of the configuration service.
    pub(super) service: Vec<NodeId>,
    pub(super) servers: Vec<NodeId>,
    pub(super) reconfigurers: Vec<NodeId>,
    pub(super) clients: Clients,
}

impl Cluster {
    /// Starts at least `min` servers and this many reconfigurers. All properties of `spec` are checked after every step, and
    /// the history of all clients at the end.
    pub(super) fn new(stage: &Stage, min: u64, reconfigurers: u64) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(min, stream.below(5 - min));
        let service = start_service(world, 1 + 2 * stream.below(2), bugs, &probe);
        let config_service: Vec<String> = (1..=service.len() as u64).map(service_address).collect();
        let servers: Vec<String> = (0..count).map(address).collect();
        let piece = kit::some_piece(world);
        let nodes = (0..count).map(|index| {
            let config = server::Config {
                piece,
                index: index as u32,
                servers: servers.clone(),
                config_service: config_service.clone(),
                compact_after: 2000,
                bugs,
                probe: probe.clone(),
                ..Default::default()
            };
            kit::start_server(world, &format!("server{index}"), config, server::run)
        });
        let nodes = nodes.collect();
        let config = reconfigurer::Config { servers, config_service, piece, bugs };
        let reconfigurers = (0..reconfigurers).map(|index| {
            let config = config.clone();
            world.node(&format!("reconfigurer{index}"), move || {
                let config = config.clone();
                async move { match reconfigurer::run(config).await {} }
            })
        });
        let reconfigurers = reconfigurers.collect();
        kit::check_history(stage, &probe, spec::linearizable);
        let clients = Clients::new(stage);
        Cluster { stage: stage.clone(), probe, service, servers: nodes, reconfigurers, clients }
    }

    pub(super) fn world(&self) -> World {
        self.stage.world()
    }

    /// Returns the current configuration.
    pub(super) fn config(&self) -> Config {
        self.probe.ghost(|ghost| ghost.config().cloned()).flatten().unwrap_or_default()
    }

    /// Returns the nodes of all processes except for the clients.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&self.service[..], &self.servers, &self.reconfigurers].concat()
    }

    /// Starts clients, which work on some of the keys, and may give up early.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            self.client(kit::some_patience(&self.stage), move |client| client.work(keys, count));
        }
    }

    /// Starts a client of all servers, which waits for an operation for `patience`, or without end.
    pub(super) fn client<T>(
        &self,
        patience: Option<Duration>,
        work: impl FnOnce(Client<Ghost>) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let (probe, servers) = (self.probe.clone(), (0..self.servers.len() as u64).map(address).collect());
        self.clients.start(move |handle| work(Client::new(handle, servers, patience, probe)));
    }

    /// Starts a client that knows only these servers, and that no reduced run leaves out.
    pub(super) fn client_of<T>(
        &self,
        servers: &[u32],
        name: &str,
        work: impl FnOnce(Client<Ghost>) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let (probe, servers) =
            (self.probe.clone(), servers.iter().map(|server| address((*server).into())).collect());
        self.clients.start_named(name, move |handle| work(Client::new(handle, servers, None, probe)));
    }

    /// Waits until all servers belong to the configuration, and have all updates.
    pub(super) async fn settles(&self, within: Duration) {
        let count = self.servers.len();
        let has_settled = || self.probe.ghost(|ghost| ghost.has_settled(count)).unwrap_or_default();
        self.stage.converges(within, "every server has every update", has_settled, || self.progress()).await;
    }

    pub(super) fn progress(&self) -> String {
        self.probe.ghost(Ghost::progress).unwrap_or_default()
    }

    /// Waits until every client has finished and every server has all updates. Then nothing may be changed, and only the
    /// messages that look for failures may be sent.
    pub(super) async fn finish(&self) {
        self.stage.clients_finish(Duration::from_secs(60)).await;
        self.settles(Duration::from_secs(30)).await;
        // Requests that were sent twice may still be on their way.
        sleep(Duration::from_secs(3)).await;
        let before = self.messages();
        sleep(Duration::from_secs(4)).await;
        let mut sent = self.messages();
        sent.iter_mut().for_each(|(kind, count)| *count -= before.get(kind).copied().unwrap_or_default());
        sent.retain(|_, count| *count > 0);
        let [servers, reconfigurers, service] =
            [&self.servers, &self.reconfigurers, &self.service].map(|nodes| nodes.len() as u64);
        let (leases, polls) = (24 * servers, 18 * reconfigurers);
        let limits = BTreeMap::from([
            ("GetLease", leases),
            ("GetConfig", polls),
            ("GetStatus", polls * servers),
            ("ApplyAsBackup", 10 * (servers - 1)),
            // Heartbeats of Paxos, and one message for each request.
            ("Accept", (service - 1) * (48 + leases + polls)),
        ]);
        let is_allowed =
            |(kind, count): (&String, &u64)| limits.get(&**kind).is_some_and(|limit| count <= limit);
        self.stage.claim(sent.iter().all(is_allowed), "a quiet store only looks for failures", || {
            format!("sent in four seconds: {sent:?}; at most: {limits:?}")
        });
    }

    /// Returns the number of requests so far, by their names.
    fn messages(&self) -> BTreeMap<String, u64> {
        let kinds = self.world().counters().kinds;
        let requests = kinds.iter().filter(|(name, _)| !name.ends_with(" reply"));
        requests.map(|(name, tally)| (name.clone(), tally.messages)).collect()
    }
}

/// Starts the servers of the configuration service.
fn start_service(world: World, count: u64, bugs: Bugs, probe: &Probe) -> Vec<NodeId> {
    let nodes = (1..=count).map(|id| {
        let peers = (1..=count).map(|id| (id, service_address(id))).collect();
        let log = paxos::server::Config { compact_after: 10, ..paxos::server::Config::new(id, peers) };
        let config =
            config_service::Config { bugs, probe: probe.clone(), ..config_service::Config::new(log) };
        kit::start_server(world, &format!("config{id}"), config, config_service::run)
    });
    nodes.collect()
}

fn service_address(id: u64) -> String {
    format!("config{id}:7000")
}

fn address(server: u64) -> String {
    format!("server{server}:7000")
}
