//! The servers and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Clients, Servers, Work};
use stormglass_kvpaxos::run;
use stormglass_kvraft::client::{self, Clerk};
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::{server as store, spec as store_spec};
use stormglass_paxos::bugs::Bug;
use stormglass_paxos::protocol;
use stormglass_paxos::server::{Config, ServerError};
use stormglass_paxos::spec::{Ghost, Probe};
use stormglass_sim::NodeId;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::net::LinkConfig;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Settings of the servers.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    pub(super) servers: u64,
    pub(super) lease: Duration,
    pub(super) drift_ppm: u32,
    pub(super) heartbeat: Duration,
    /// Bytes of commands after which a snapshot replaces them.
    pub(super) compact_after: u64,
    /// The longest time that a server needs to start.
    pub(super) start: Duration,
}

impl Plan {
    /// Returns settings for this number of servers.
    pub(super) fn of(servers: u64) -> Plan {
        let (lease, heartbeat) = (millis(300), millis(40));
        Plan { servers, lease, drift_ppm: 1000, heartbeat, compact_after: 1000, start: Duration::ZERO }
    }
}

/// The servers and the clients of one run.
pub(super) struct Group {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    store: store_spec::Probe,
    servers: Servers,
    pub(super) clients: Clients,
    plan: Plan,
}

impl Deref for Group {
    type Target = Servers;

    fn deref(&self) -> &Servers {
        &self.servers
    }
}

impl Group {
    /// Starts the servers. All properties of the log and of the store are checked after every step, and the history of all
    /// clients at the end.
    pub(super) fn new(stage: &Stage, plan: Plan) -> Group {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let store = kit::observer(stage);
        kit::check_history(stage, &store, store_spec::linearizable);
        let all = 1..=plan.servers;
        let stream = stage.world().stream("start");
        let nodes = all.clone().map(|id| {
            let config = Config::new(id, all.clone().map(|id| (id, format!("s{id}:7000"))).collect());
            let Plan { lease, drift_ppm, heartbeat, compact_after, start, .. } = plan;
            let config = Config {
                protocol: protocol::Config { lease, drift_ppm, bugs, ..config.protocol },
                compact_after,
                heartbeat,
                backoff: Backoff { first: millis(20), most: millis(500) },
                probe: probe.clone(),
                ..config
            };
            let store = store::Config { probe: store.clone(), ..store::Config::default() };
            let start = start.mul_f64(stream.below(1000) as f64 / 1000.0);
            kit::start_server(
                stage.world(),
                &format!("s{id}"),
                SlowServer { config, store, start },
                SlowServer::run,
            )
        });
        let servers = Servers::new(stage.world(), nodes.collect());
        Group { stage: stage.clone(), probe, store, servers, clients: Clients::new(stage), plan }
    }

    /// Starts a client that executes `work` once.
    pub(super) fn client(&self, reads: ReadPath, work: impl Work<Client>) {
        let (reply, patience) = (2 * self.plan.lease, kit::some_patience(&self.stage));
        let retry = Retry { reply, backoff: Backoff { first: millis(20), most: millis(200) }, patience };
        self.client_with(reads, retry, work);
    }

    /// Starts a client with these time limits that executes `work` once.
    pub(super) fn client_with(&self, reads: ReadPath, retry: Retry, work: impl Work<Client>) {
        let servers: Vec<String> = (1..=self.plan.servers).map(|id| format!("s{id}:7000")).collect();
        let config = client::Config { retry, reads, probe: self.store.clone(), ..client::Config::default() };
        self.clients.start(move |handle| work(Client { handle, clerk: Clerk::new(servers, config) }));
    }

    /// Returns the index of the server that last became the leader; 0 before the first.
    pub(super) fn leader(&self) -> usize {
        self.probe.ghost(Ghost::leader).unwrap_or_default().saturating_sub(1) as usize
    }

    /// Waits until a majority has accepted another leader than `old`.
    pub(super) async fn elects_other_than(&self, old: usize, within: Duration) {
        let is_new = || self.leader() != old;
        let describe = || format!("server {} still leads", old + 1);
        self.stage.converges(within, "another server leads", is_new, describe).await;
    }

    /// Injects faults into all servers and clients.
    pub(super) async fn storm(&self, weather: Weather) {
        let (servers, clients): (Vec<NodeId>, _) = (self.nodes(), self.clients.nodes());
        self.stage.storm(weather, &servers, &clients).await;
    }

    /// Waits until every client has finished and all servers have executed the same slots. Then nothing but heartbeats may
    /// be sent.
    pub(super) async fn finish(&self, within: Duration) {
        // Another schedule may delay a leader so long that it is replaced again.
        self.stage.use_fair_schedule();
        self.stage.clients_finish(within).await;
        let executed = || self.probe.ghost(Ghost::executed).unwrap_or_default();
        let agree = || executed().windows(2).all(|pair| pair[0] == pair[1]);
        let describe = || format!("the next slots of the servers are {:?}", executed());
        self.stage.converges(within, "all servers execute all decisions", agree, describe).await;
        let sizes = self.probe.ghost(Ghost::log_sizes).unwrap_or_default();
        let limit = self.plan.compact_after as usize;
        let is_short = |(log, snapshot): &(usize, usize)| *log < limit.max(*snapshot).max(1);
        self.stage.claim(sizes.iter().all(is_short), "snapshots replace the log", || {
            format!("the bytes of the servers' logs and snapshots are {sizes:?}, with a limit of {limit}")
        });
        self.is_quiet().await;
    }

    /// Returns the number of ballots that were begun.
    pub(super) fn ballots(&self) -> usize {
        self.probe.ghost(Ghost::ballots).unwrap_or_default()
    }

    /// Loses a few messages, and checks that no other server tries to lead because of that.
    pub(super) async fn keeps_its_leader(&self) {
        let world = self.stage.world();
        // A server that has just restarted may still try to lead.
        self.stage.use_fair_schedule();
        sleep(Duration::from_secs(1)).await;
        let before = self.ballots();
        world.links(LinkConfig { loss: Ratio::percent(3), ..LinkConfig::default() });
        sleep(Duration::from_secs(4)).await;
        world.links(LinkConfig::default());
        self.stage.claim(self.ballots() == before, "a leader survives lost messages", || {
            format!("{} ballots were begun although no server failed", self.ballots() - before)
        });
    }

    /// Checks that no server begins a ballot, and that there are only as many messages as the heartbeats need.
    async fn is_quiet(&self) {
        const QUIET: Duration = Duration::from_secs(4);
        let world = self.stage.world();
        // A server that has just restarted may still try to lead.
        sleep(Duration::from_secs(1)).await;
        let (before, begun) = (world.counters().total(), self.ballots());
        sleep(QUIET).await;
        let now = world.counters().total();
        let (messages, bytes) = (now.messages - before.messages, now.bytes - before.bytes);
        let heartbeats = QUIET.as_millis() / self.plan.heartbeat.as_millis() + 1;
        let most = 2 * (self.plan.servers - 1) * heartbeats as u64;
        self.stage.claim(self.ballots() == begun, "a leader stays", || {
            format!("{} ballots were begun while no client worked", self.ballots() - begun)
        });
        self.stage.claim(messages <= most && bytes <= 16 * most, "a group without clients is quiet", || {
            format!("{messages} messages with {bytes} bytes were sent in {QUIET:?}, where {most} are enough")
        });
    }
}

/// A server that needs some time to start.
#[derive(Clone)]
struct SlowServer {
    config: Config,
    store: store::Config,
    start: Duration,
}

impl SlowServer {
    async fn run(self) -> Result<(), ServerError> {
        sleep(self.start).await;
        run(self.config, self.store).await
    }
}

/// A client with its clerk.
pub(super) struct Client {
    handle: ClientHandle,
    pub(super) clerk: Clerk,
}

impl Client {
    /// Does `count` operations on `keys` keys. Values are new, repeated, empty or long.
    pub(super) async fn work(mut self, keys: u64, count: usize, pause: Duration) {
        for _ in self.handle.steps(0..count) {
            let key = format!("k{}", below(keys));
            let new = format!("{}.{},", self.handle.name(), self.handle.next_number());
            let value = match below(10) {
                0 => String::new(),
                1 => "again,".to_owned(),
                2 => new.repeat(50),
                _ => new,
            };
            self.operate(&key, &value).await;
            sleep(pause.mul_f64(below(200) as f64 / 100.0)).await;
        }
    }

    /// Reads `count` times from `keys` keys, so that it stays at the server that answered last.
    pub(super) async fn read(mut self, keys: u64, count: usize, pause: Duration) {
        for _ in self.handle.steps(0..count) {
            let key = format!("k{}", below(keys));
            _ = self.handle.perform(format!("get {key}"), self.clerk.get(&key)).await;
            sleep(pause.mul_f64(below(200) as f64 / 100.0)).await;
        }
    }

    async fn operate(&mut self, key: &str, value: &str) {
        let Client { handle, clerk } = self;
        // An operation with an unknown outcome stays open in the history.
        match below(10) {
            0..4 => _ = handle.perform(format!("get {key}"), clerk.get(key)).await,
            4 | 5 => _ = handle.perform(format!("put {key}"), clerk.put(key, value)).await,
            6 => {
                let found = handle.perform(format!("get {key}"), clerk.get(key)).await;
                let found = found.ok().flatten().map(|found| found.value);
                _ = handle.perform(format!("cas {key}"), clerk.cas(key, found.as_deref(), value)).await;
            }
            _ => _ = handle.perform(format!("append to {key}"), clerk.append(key, value)).await,
        }
    }
}

/// Draws how a client reads.
pub(super) fn any_path(draw: Stream) -> ReadPath {
    [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease][draw.below(3) as usize]
}
