//! The master, the servers and the clients of a story.

use std::future::Future;
use std::time::Duration;

use stormglass_chain::bugs::Bug;
use stormglass_chain::message::Chain;
use stormglass_chain::protocol::HEARTBEAT;
use stormglass_chain::spec::{self, Ghost, Probe};
use stormglass_chain::{master, server};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::Clients;
use stormglass_kit::objects::Client;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The processes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    pub(super) master: NodeId,
    pub(super) servers: Vec<NodeId>,
    /// For each server whether it answers queries when it is not the tail (CRAQ).
    pub(super) is_apportioned: Vec<bool>,
    pub(super) clients: Clients,
}

impl Cluster {
    /// Starts the master and at least `min` servers. All properties of `spec` are checked after every step, and the history
    /// of all clients at the end.
    pub(super) fn new(stage: &Stage, min: u64) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(min, stream.below(6 - min));
        // Half of the runs are CRAQ, and in some the servers differ.
        let (all_answer, differ) = (stream.below(2) == 0, stream.below(8) == 7);
        let is_apportioned: Vec<bool> =
            (0..count).map(|index| all_answer ^ (differ && index % 2 == 0)).collect();
        // A server that restarts reads a snapshot, or a log of all that it has done.
        let compact_after = [2000, 100_000][stream.below(2) as usize];
        let config = master::Config {
            servers: count as u32,
            compact_after: 100,
            bugs,
            probe: probe.clone(),
            ..Default::default()
        };
        let master = kit::start_server(world, "master", config, master::run);
        let piece = kit::some_piece(world);
        let servers = (0..count).map(|index| {
            let config = server::Config {
                piece,
                index: index as u32,
                servers: (0..count).map(address).collect(),
                is_apportioned: is_apportioned[index as usize],
                compact_after,
                bugs,
                probe: probe.clone(),
                ..Default::default()
            };
            kit::start_server(world, &format!("server{index}"), config, server::run)
        });
        let servers = servers.collect();
        kit::check_history(stage, &probe, spec::linearizable);
        let (stage, clients) = (stage.clone(), Clients::new(stage));
        Cluster { stage, probe, master, servers, is_apportioned, clients }
    }

    pub(super) fn world(&self) -> World {
        self.stage.world()
    }

    /// Returns the last chain.
    pub(super) fn chain(&self) -> Chain {
        self.probe.ghost(|ghost| ghost.chain().cloned()).flatten().unwrap_or_default()
    }

    /// Returns the master and the servers.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&[self.master], &self.servers[..]].concat()
    }

    /// Starts clients, which work on some of the keys.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            self.client(move |client| client.work(keys, count));
        }
    }

    /// Starts a client of all servers, which may give up early.
    pub(super) fn client<T>(&self, work: impl FnOnce(Client<Ghost>) -> T + 'static)
    where
        T: Future<Output = ()> + 'static,
    {
        self.client_with(kit::some_patience(&self.stage), work);
    }

    /// Starts a client of all servers, which waits for an operation for `patience`, or without end.
    pub(super) fn client_with<T>(
        &self,
        patience: Option<Duration>,
        work: impl FnOnce(Client<Ghost>) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let (probe, servers) = (self.probe.clone(), (0..self.servers.len() as u64).map(address).collect());
        self.clients.start(move |handle| work(Client::new(handle, servers, patience, probe)));
    }

    /// Starts a client that knows only one server, and that no reduced run leaves out.
    pub(super) fn client_of<T>(
        &self,
        server: u64,
        name: &str,
        work: impl FnOnce(Client<Ghost>) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let probe = self.probe.clone();
        let servers = vec![address(server)];
        self.clients.start_named(name, move |handle| work(Client::new(handle, servers, None, probe)));
    }

    /// Waits until every server is in the chain and has all updates.
    pub(super) async fn settles(&self) {
        let count = self.servers.len();
        let has_settled = || self.probe.ghost(|ghost| ghost.has_settled(count)).unwrap_or_default();
        let state = || self.probe.ghost(Ghost::progress).unwrap_or_default();
        self.stage
            .converges(Duration::from_secs(30), "every server has every update", has_settled, state)
            .await;
    }

    /// Waits until every client has finished, and every server is in the chain and has all updates. Then only heartbeats
    /// may be sent.
    pub(super) async fn finish(&self) {
        self.stage.clients_finish(Duration::from_secs(60)).await;
        // The master may still remove a server whose heartbeats were lost in the storm.
        sleep(Duration::from_secs(1)).await;
        self.settles().await;
        sleep(Duration::from_secs(1)).await;
        let (heartbeats, others) = self.messages();
        let (count, beats) = (self.servers.len(), 10);
        sleep(HEARTBEAT * beats).await;
        let now = self.messages();
        let (heartbeats, others) = (now.0 - heartbeats, now.1 - others);
        let limit = (u64::from(beats) + 1) * count as u64;
        self.stage.claim(others == 0 && heartbeats <= limit, "a quiet chain sends only heartbeats", || {
            format!(
                "{heartbeats} heartbeats of {count} servers and {others} other requests in {:?}",
                HEARTBEAT * beats
            )
        });
    }

    /// Returns how many requests of these types were sent so far.
    pub(super) fn sent(&self, kinds: &[&str]) -> u64 {
        let counters = self.world().counters();
        kinds.iter().filter_map(|kind| counters.kinds.get(*kind)).map(|tally| tally.messages).sum()
    }

    /// Returns the number of heartbeats and of other requests so far.
    fn messages(&self) -> (u64, u64) {
        let counters = self.world().counters();
        let requests = counters.kinds.iter().filter(|(name, _)| !name.ends_with(" reply"));
        requests.fold((0, 0), |(heartbeats, others), (name, tally)| match name.as_str() {
            "Heartbeat" => (heartbeats + tally.messages, others),
            _ => (heartbeats, others + tally.messages),
        })
    }
}

fn address(server: u64) -> String {
    format!("server{server}:7000")
}
