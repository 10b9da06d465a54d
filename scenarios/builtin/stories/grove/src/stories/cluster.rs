//! The servers, the configuration service, the reconfigurers and the clients of a story.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use stormglass_grove::bugs::Bug;
use stormglass_grove::message::Config;
use stormglass_grove::spec::{self, Ghost};
use stormglass_grove::{config_service, reconfigurer, server};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::objects::Client;
use stormglass_kit::{Work, addresses_of};
use stormglass_paxos as paxos;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    /// The servers of the configuration service.
    pub(super) service: Vec<NodeId>,
    pub(super) servers: Vec<NodeId>,
    pub(super) reconfigurers: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts at least `min` servers and this many reconfigurers. All properties of `spec` are checked after every step, and
    /// the history of all clients at the end.
    pub(super) fn new(stage: &Stage, min: u64, reconfigurers: u64) -> Cluster {
        let base = kit::Cluster::new(stage);
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(min, stream.below(5 - min));
        let size = 1 + 2 * stream.below(2);
        let config_service = addresses_of("config", 1..=size);
        let service = base.start_servers("config", 1..=size, config_service::run, |id| {
            let peers = (1..).zip(config_service.clone()).collect();
            let log = paxos::server::Config { compact_after: 10, ..paxos::server::Config::new(id, peers) };
            config_service::Config {
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..config_service::Config::new(log)
            }
        });
        let servers = addresses_of("server", 0..count);
        let piece = kit::some_piece(world);
        let nodes = base.start_servers("server", 0..count, server::run, |index| server::Config {
            piece,
            index: index as u32,
            servers: servers.clone(),
            config_service: config_service.clone(),
            compact_after: 2000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        let config = reconfigurer::Config { servers, config_service, piece, bugs: base.bugs };
        let reconfigurers = (0..reconfigurers).map(|index| {
            let config = config.clone();
            world.node(&format!("reconfigurer{index}"), move || {
                let config = config.clone();
                async move { match reconfigurer::run(config).await {} }
            })
        });
        let reconfigurers = reconfigurers.inspect(|node| stage.runs_indefinitely(*node)).collect();
        base.check_history(spec::linearizable);
        Cluster { base, service, servers: nodes, reconfigurers }
    }

    /// Returns the current configuration.
    pub(super) fn config(&self) -> Config {
        self.ghost(|ghost| ghost.config().cloned()).unwrap_or_default()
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
    pub(super) fn client(&self, patience: Option<Duration>, work: impl Work<Client<Ghost>>) {
        let (probe, servers) = (self.probe.clone(), addresses_of("server", 0..self.servers.len()));
        self.clients.start(move |handle| work(Client::new(handle, servers, patience, probe)));
    }

    /// Starts a client that knows only these servers, and that no reduced run leaves out.
    pub(super) fn client_of(&self, servers: &[u32], name: &str, work: impl Work<Client<Ghost>>) {
        let (probe, servers) = (self.probe.clone(), addresses_of("server", servers));
        self.clients.start_named(name, move |handle| work(Client::new(handle, servers, None, probe)));
    }

    /// Waits until all servers belong to the configuration, and have all updates.
    pub(super) async fn settles(&self, within: Duration) {
        let has_settled = |ghost: &Ghost| ghost.has_settled(self.servers.len());
        self.ghost_converges(within, "every server has every update", has_settled, Ghost::progress).await;
    }

    pub(super) fn progress(&self) -> String {
        self.ghost(Ghost::progress)
    }

    /// Waits until every client has finished and every server has all updates. Then nothing may be changed, and only the
    /// messages that look for failures may be sent.
    pub(super) async fn finish(&self) {
        self.base.finish(Duration::from_secs(60)).await;
        self.settles(Duration::from_secs(30)).await;
        // Requests that were sent twice may still be in flight.
        sleep(Duration::from_secs(3)).await;
        let sent = self.messages_during(Duration::from_secs(4)).await;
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
}
