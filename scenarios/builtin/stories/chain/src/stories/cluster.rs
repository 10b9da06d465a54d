//! The master, the servers and the clients of a story.

use std::ops::{Deref, RangeInclusive};
use std::time::Duration;

use stormglass_chain::bugs::Bug;
use stormglass_chain::message::Chain;
use stormglass_chain::protocol::HEARTBEAT;
use stormglass_chain::spec::{self, Ghost};
use stormglass_chain::{master, server};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::objects::Client;
use stormglass_kit::{RunServer, Work, addresses_of};
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) master: NodeId,
    pub(super) servers: Vec<NodeId>,
    /// For each server whether it answers queries when it is not the tail (CRAQ).
    pub(super) is_apportioned: Vec<bool>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the master and at least `min` servers. All properties of `spec` are checked after every step, and the history
    /// of all clients at the end.
    pub(super) fn new(stage: &Stage, min: u64) -> Cluster {
        Cluster::running(stage, min..=5, master::run, server::run)
    }

    /// Like [`new`](Cluster::new), but draws the number of servers from `counts`. The nodes run `run_master` and
    /// `run_server`, so a story can choose servers that refuse to start after they have lost their data directory.
    pub(super) fn running(
        stage: &Stage,
        counts: RangeInclusive<u64>,
        run_master: RunServer<master::Config>,
        run_server: RunServer<server::Config>,
    ) -> Cluster {
        let base = kit::Cluster::new(stage);
        let (world, stream) = (stage.world(), stage.world().stream("cluster"));
        let count = stage.server_count(*counts.start(), stream.below(counts.end() + 1 - counts.start()));
        // Half of the runs are CRAQ, and in some the servers differ.
        let (all_answer, differ) = (stream.below(2) == 0, stream.below(8) == 7);
        let is_apportioned: Vec<bool> =
            (0..count).map(|index| all_answer ^ (differ && index % 2 == 0)).collect();
        // A server that restarts reads a snapshot, or a log of all that it has done.
        let compact_after = [2000, 100_000][stream.below(2) as usize];
        let config = master::Config {
            servers: count as u32,
            compact_after: 100,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let master = kit::start_server(world, "master", config, run_master);
        let piece = kit::some_piece(world);
        let servers = base.start_servers("server", 0..count, run_server, |index| server::Config {
            piece,
            index: index as u32,
            servers: addresses_of("server", 0..count),
            is_apportioned: is_apportioned[index as usize],
            compact_after,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        base.check_history(spec::linearizable);
        Cluster { base, master, servers, is_apportioned }
    }

    /// Returns the last chain.
    pub(super) fn chain(&self) -> Chain {
        self.ghost(|ghost| ghost.chain().cloned()).unwrap_or_default()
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
    pub(super) fn client(&self, work: impl Work<Client<Ghost>>) {
        self.client_with(kit::some_patience(&self.stage), work);
    }

    /// Starts a client of all servers, which waits for an operation for `patience`, or without end.
    pub(super) fn client_with(&self, patience: Option<Duration>, work: impl Work<Client<Ghost>>) {
        let (probe, servers) = (self.probe.clone(), addresses_of("server", 0..self.servers.len()));
        self.clients.start(move |handle| work(Client::new(handle, servers, patience, probe)));
    }

    /// Starts a client that knows only one server, and that no reduced run leaves out.
    pub(super) fn client_of(&self, server: u64, name: &str, work: impl Work<Client<Ghost>>) {
        let (probe, servers) = (self.probe.clone(), addresses_of("server", [server]));
        self.clients.start_named(name, move |handle| work(Client::new(handle, servers, None, probe)));
    }

    /// Waits until every server is in the chain and has all updates.
    pub(super) async fn settles(&self) {
        let has_settled = |ghost: &Ghost| ghost.has_settled(self.servers.len());
        let claim = "every server has every update";
        self.ghost_converges(Duration::from_secs(30), claim, has_settled, Ghost::progress).await;
    }

    /// Waits until every client has finished, and every server is in the chain and has all updates. Then only heartbeats
    /// may be sent.
    pub(super) async fn finish(&self) {
        self.base.finish(Duration::from_secs(60)).await;
        // The master may still remove a server whose heartbeats were lost in the storm.
        sleep(Duration::from_secs(1)).await;
        self.settles().await;
        sleep(Duration::from_secs(1)).await;
        let (count, beats) = (self.servers.len(), 10);
        let mut sent = self.messages_during(HEARTBEAT * beats).await;
        let heartbeats = sent.remove("Heartbeat").unwrap_or_default();
        let others: u64 = sent.values().sum();
        let limit = (u64::from(beats) + 1) * count as u64;
        self.stage.claim(others == 0 && heartbeats <= limit, "a quiet chain sends only heartbeats", || {
            format!(
                "{heartbeats} heartbeats of {count} servers and {others} other requests in {:?}",
                HEARTBEAT * beats
            )
        });
    }
}
