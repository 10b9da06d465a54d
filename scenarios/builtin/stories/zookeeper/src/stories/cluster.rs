//! The servers and the clients of a story.

use std::collections::BTreeMap;
use std::ops::{Deref, Range};
use std::time::Duration;

use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Servers, Work, addresses_of};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_zookeeper::bugs::Bug;
use stormglass_zookeeper::client::{self, Lost};
use stormglass_zookeeper::message::{Change, Op, Outcome, Part, TICK};
use stormglass_zookeeper::server::{self, Config};
use stormglass_zookeeper::spec::{Ghost, Probe};

use crate::history;

/// The timeout of the clients' sessions.
pub(super) const SESSION: Duration = Duration::from_secs(2);

/// The servers and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) servers: Servers,
    addresses: Vec<String>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step, and the clients' history at the end.
    pub(super) fn new(stage: &Stage, count: u64) -> Cluster {
        let base = kit::Cluster::new(stage);
        let addresses = addresses_of("server", 0..count);
        let nodes = base.start_servers("server", 0..count as u32, server::run, |id| {
            let (servers, probe) = (addresses.clone(), base.probe.clone());
            Config { servers, id, compact_after: 2048, keep: 8, bugs: base.bugs, probe, ..Config::default() }
        });
        let servers = Servers::new(stage.world(), nodes);
        base.check_history(history::linearizable);
        Cluster { base, servers, addresses }
    }

    /// Returns the index of the last leader.
    pub(super) fn leader(&self) -> usize {
        self.ghost(Ghost::epoch) as usize % self.addresses.len()
    }

    /// Starts a client of all servers, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        self.client_of(0..self.addresses.len(), work);
    }

    /// Starts a client of these servers, which executes `work` once.
    pub(super) fn client_of(&self, servers: Range<usize>, work: impl Work<Client>) {
        let number = self.next_client_number();
        let (servers, probe) = (self.addresses[servers].to_vec(), self.probe.clone());
        self.clients.start(move |handle| work(Client::new(handle, number, servers, probe)));
    }

    /// Runs the storm, and then the calm.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.storm_on(weather, &self.servers.nodes()).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished. Then a last one must find that their sessions have ended, keep its own, and
    /// see all servers agree. Without clients there is only one message to each follower in a tick, and one back.
    pub(super) async fn finish(&self, within: Duration) {
        self.stage.use_fair_schedule();
        self.base.finish(within).await;
        let (servers, probe) = (self.addresses.clone(), self.probe.clone());
        self.clients.start_named("last", |handle| Client::new(handle, 999, servers, probe).inspect());
        self.stage.clients_finish(Duration::from_secs(20)).await;
        let count = self.addresses.len();
        let describe = |ghost: &Ghost| {
            let last = ghost.committed();
            format!("not all servers have applied transaction {}.{}", last.0, last.1)
        };
        let claim = "all servers apply what is committed";
        self.ghost_converges(Duration::from_secs(5), claim, |ghost| ghost.is_level(count), describe).await;

        let (epoch, before) = (self.ghost(Ghost::epoch), self.sent(&["Packet"]));
        sleep(TICK * 10).await;
        let (messages, followers) = (self.sent(&["Packet"]) - before, count as u64 - 1);
        self.stage.claim(self.ghost(Ghost::epoch) == epoch, "a leader stays", || {
            "there was an election although no server had failed".to_owned()
        });
        let lengths = self.ghost(Ghost::log_lengths);
        self.stage.claim(lengths.iter().all(|length| *length <= 80), "snapshots replace the log", || {
            format!("the servers keep {lengths:?} transactions after their last snapshots")
        });
        self.stage.claim(messages <= 2 * followers * 12, "an idle ensemble sends only heartbeats", || {
            format!("{messages} messages in 10 ticks to {followers} followers")
        });
    }
}

/// A client of the ensemble.
pub(super) struct Client {
    pub(super) handle: ClientHandle,
    pub(super) client: client::Client,
    number: u64,
    /// The versions of the nodes below `/data`, as far as they are known.
    versions: BTreeMap<String, u64>,
}

/// Creates a node.
pub(super) fn create(path: &str, data: &str, is_ephemeral: bool, is_sequential: bool) -> Change {
    Change::Create(path.to_owned(), data.to_owned(), is_ephemeral, is_sequential)
}

pub(super) fn read(path: &str, children: bool, watch: bool) -> Op {
    Op::Read(Part(path.to_owned(), children), watch)
}

impl Client {
    fn new(handle: ClientHandle, number: u64, servers: Vec<String>, probe: Probe) -> Client {
        let client = client::Client::new(servers, SESSION, probe);
        Client { handle, client, number, versions: BTreeMap::new() }
    }

    /// Executes operations once.
    pub(super) async fn call(&mut self, ops: &[Op]) -> Result<Vec<Outcome>, Lost> {
        self.handle.perform(stormglass_zookeeper::spec::describe(ops), self.client.call(ops)).await
    }

    /// Executes operations until there is an outcome.
    pub(super) async fn retry(&mut self, ops: &[Op]) -> Vec<Outcome> {
        loop {
            if let Ok(outcomes) = self.call(ops).await {
                return outcomes;
            }
        }
    }

    /// Returns data that no other write has.
    fn data(&self) -> String {
        format!("{}.{}", self.number, self.handle.next_number())
    }

    /// Writes one of these nodes below `/data` at the version that it had last, or reads it after `sync`.
    pub(super) async fn use_data(&mut self, nodes: u64) {
        let path = format!("/data/{}", below(nodes));
        let data = self.data();
        let mut ops = match (below(3), self.versions.get(&path)) {
            (0, _) => vec![Op::Write(Vec::new())],
            (_, None) => vec![Op::Write(vec![create(&path, &data, false, false)])],
            (_, version) => vec![Op::Write(vec![Change::Set(path.clone(), data, version.copied())])],
        };
        ops.push(read(&path, false, below(4) == 0));
        if let Some(Outcome::Found(node, _)) =
            self.call(&ops).await.ok().and_then(|mut outcomes| outcomes.pop())
        {
            self.versions.extend(node.map(|node| (path, node.version)));
        }
    }

    /// Uses nodes that come and go: ephemeral and sequential ones, several changes at once, and watches.
    pub(super) async fn use_queue(&mut self) {
        let (data, own) = (self.data(), format!("/queue/{}", below(3)));
        let ops = match below(8) {
            0 => vec![
                Op::Write(vec![create("/queue/n-", &data, below(2) == 0, true)]),
                read("/queue", true, true),
            ],
            1 => vec![Op::Write(vec![
                create(&own, &data, true, false),
                create("/queue/m-", &data, true, true),
            ])],
            2 => vec![Op::Write(vec![create("/queue/m-", &data, false, true), Change::Delete(own, None)])],
            3 => vec![
                read(&own, false, true),
                Op::Write(vec![create(&own, &data, true, false)]),
                read(&own, false, true),
            ],
            4 => vec![
                Op::Write(vec![Change::Set("/queue".to_owned(), data, Some(below(4)))]),
                read("/queue", false, true),
            ],
            5 => vec![Op::Write(vec![
                Change::Set("/queue".to_owned(), data, None),
                create(&own, "", false, false),
            ])],
            _ => vec![read("/queue", true, below(2) == 0)],
        };
        let outcomes = self.call(&ops).await.unwrap_or_default();
        if let Some(Outcome::Found(_, names)) = outcomes.last()
            && let Some(name) = names.get(below(2 * names.len() as u64) as usize)
        {
            _ = self.call(&[Op::Write(vec![Change::Delete(format!("/queue/{name}"), None)])]).await;
        }
    }

    /// Creates the nodes that all clients use. Then does `count` random things.
    pub(super) async fn work(mut self, count: u64) {
        for path in ["/data", "/queue"] {
            self.retry(&[Op::Write(vec![create(path, "", false, false)])]).await;
        }
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            match below(10) {
                0 => self.client.disconnect(),
                1 => _ = self.client.events(Duration::from_millis(below(400))).await,
                2..6 => self.use_data(4).await,
                _ => self.use_queue().await,
            }
        }
    }

    /// Writes and reads below `/data`, each time at another server.
    pub(super) async fn change_servers(mut self, count: u64) {
        self.retry(&[Op::Write(vec![create("/data", "", false, false)])]).await;
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            self.use_data(2).await;
            self.client.disconnect();
            _ = self.call(&[read("/data/0", false, false), read("/data/1", false, false)]).await;
        }
    }

    /// Waits until the sessions of other clients have ended, and with them the ephemeral nodes. Then keeps a session for
    /// longer than its timeout.
    async fn inspect(mut self) {
        self.retry(&[Op::Write(vec![create("/queue", "", false, false)])]).await;
        loop {
            let outcomes = self.retry(&[Op::Write(Vec::new()), read("/queue", true, false)]).await;
            let Some(Outcome::Found(_, names)) = outcomes.last() else { continue };
            let reads: Vec<Op> =
                names.iter().map(|name| read(&format!("/queue/{name}"), false, false)).collect();
            let outcomes = self.retry(&reads).await;
            let is_owned =
                |outcome: &Outcome| matches!(outcome, Outcome::Found(Some(node), _) if node.owner.is_some());
            if !outcomes.iter().any(is_owned) {
                break;
            }
            sleep(TICK).await;
        }
        self.retry(&[Op::Write(vec![create("/last", "", true, false)])]).await;
        let events = self.client.events(SESSION + 5 * TICK).await;
        let outcomes = self.retry(&[read("/last", false, false)]).await;
        let is_there = matches!(outcomes[0], Outcome::Found(Some(_), _));
        self.handle.stage().claim(events.is_ok() && is_there, "a live session does not expire", || {
            format!("the client waited for events: {events:?}; then its ephemeral node was {:?}", outcomes[0])
        });
        // Without a reply the session expires.
        _ = self.call(&[Op::Write(vec![Change::Close])]).await;
    }
}
