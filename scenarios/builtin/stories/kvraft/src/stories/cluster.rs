//! The cluster of a kvraft story: Raft servers with the store as their state machine, clients on nodes of
//! their own, and the observer.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_harness::weather::Profile;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Clients, Work};
use stormglass_kvraft::bugs::{Bug, Bugs};
use stormglass_kvraft::client::{self, Clerk, WriteError};
use stormglass_kvraft::message::{Page, ReadPath, Version, Versioned};
use stormglass_kvraft::protocol::PutError;
use stormglass_kvraft::server;
use stormglass_kvraft::spec::{self, Probe};
use stormglass_raft::message::ServerId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, RaftCluster};

/// The cluster of one run. Clones share their state.
#[derive(Clone)]
pub(super) struct Cluster {
    raft: RaftCluster,
    pub(super) probe: Probe,
    pub(super) clients: Clients,
    bugs: Bugs,
}

impl Deref for Cluster {
    type Target = RaftCluster;

    fn deref(&self) -> &RaftCluster {
        &self.raft
    }
}

impl Cluster {
    /// Starts servers with this maximum number of sessions.
    pub(super) fn new(stage: &Stage, plan: Plan, sessions: usize) -> Cluster {
        Cluster::with_rooms(stage, plan, move |_| sessions)
    }

    /// Does the same as [`start`](Cluster::start), and checks the history of all clients at the end.
    pub(super) fn with_rooms(stage: &Stage, plan: Plan, room: impl Fn(ServerId) -> usize + 'static) -> Self {
        let cluster = Cluster::start(stage, plan, room);
        kit::check_history(stage, &cluster.probe, spec::linearizable);
        cluster
    }

    /// Starts servers, each with its own maximum number of sessions for when it is the leader. All properties
    /// of Raft and of the store are checked after every step.
    pub(super) fn start(stage: &Stage, plan: Plan, room: impl Fn(ServerId) -> usize + 'static) -> Cluster {
        let world = stage.world();
        let (probe, bugs) = (Probe::new(move || world.now()), kit::planted_bugs::<Bug>(stage));
        let config = server::Config { snapshots: plan.snapshots, sessions: 1, bugs, probe: probe.clone() };
        let raft = RaftCluster::of(stage, plan, move |protocol, peers| {
            let config = server::Config { sessions: room(protocol.id), ..config.clone() };
            server::config(config, protocol, peers)
        });
        // After Raft's properties, because a violation there explains those of the store.
        let checked = probe.clone();
        stage.context().evidence.watch_probes(move || kit::check_properties(&checked));
        Cluster { raft, probe, clients: Clients::new(stage), bugs }
    }

    /// Draws a read path from the seed. Clocks do not drift here, so that leaders may trust their leases.
    pub(super) fn any_path(&self) -> ReadPath {
        let paths = [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease];
        paths[self.world.stream("reads").below(3) as usize]
    }

    /// Starts a client that does `work` once, with a clerk of its own.
    pub(super) fn client(&self, reads: ReadPath, work: impl Work<Client>) {
        self.client_with(reads, Retry::default(), work);
    }

    /// Starts a client with these timeouts that does `work` once.
    pub(super) fn client_with(&self, reads: ReadPath, retry: Retry, work: impl Work<Client>) {
        let (servers, config) = (self.addresses(1), client::Config { retry, ..self.clerk_config(reads) });
        self.clients.start(move |handle| {
            let clerk = Clerk::new(servers, config);
            work(Client { handle, clerk })
        });
    }

    /// Returns the configuration of a clerk that has the planted bug, and reports to the observer.
    pub(super) fn clerk_config(&self, reads: ReadPath) -> client::Config {
        client::Config { retry: Retry::default(), reads, bugs: self.bugs, probe: self.probe.clone() }
    }

    /// Sets one of the labs' networks between clients and servers only.
    pub(super) fn lines(&self, profile: Profile) {
        profile.set(self.world, &self.clients.nodes(), &self.nodes());
    }

    /// Waits until every client has finished and all servers agree, then reports the events that the run has
    /// seen.
    pub(super) async fn finish(&self, within: Duration) {
        self.stage.clients_finish(within).await;
        self.agree(&self.all(), within).await;
        self.raft.rests(within).await;
        self.raft.report_events();
        report_events(&self.stage, &self.probe);
    }
}

/// Reports the events that the store's observer has counted.
pub(super) fn report_events(stage: &Stage, probe: &Probe) {
    let counts = probe.ghost(spec::Ghost::counts).unwrap_or_default();
    let events = [
        (counts.repeated, "a copy was not executed again"),
        (counts.ended, "a session ended"),
        (counts.maybe, "a put ended as maybe"),
        (counts.refused, "a put was refused for certain"),
        (counts.not_done, "a client gave up for certain"),
        (counts.restored, "a snapshot was restored"),
        (counts.cut, "a scan was cut off"),
        (counts.raced, "two keys of a scan's range changed meanwhile"),
    ];
    kit::report_events(stage, events);
}

/// A client with its clerk.
pub(super) struct Client {
    handle: ClientHandle,
    clerk: Clerk,
}

impl Deref for Client {
    type Target = ClientHandle;

    fn deref(&self) -> &ClientHandle {
        &self.handle
    }
}

impl Client {
    /// Returns a value that no other write uses.
    pub(super) fn fresh(&mut self) -> String {
        format!("{}.{},", self.name(), self.next_number())
    }

    /// Reads a key. Returns `None` if the clerk gave up, too; the operation then stays open in the history.
    pub(super) async fn get(&mut self, key: &str) -> Option<Versioned> {
        self.handle.perform(format!("get {key}"), self.clerk.get(key)).await.unwrap_or_default()
    }

    /// Scans a range. Returns `None` if the clerk gave up. The observer checks the page.
    pub(super) async fn scan(&mut self, from: &str, to: Option<&str>, limit: usize) -> Option<Page> {
        let end = to.map_or_else(String::new, |to| format!(" to {to}"));
        let scan = self.clerk.scan(from, to, limit);
        self.handle.perform(format!("scan of {limit} keys from {from}{end}"), scan).await.ok()
    }

    pub(super) async fn put(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        self.handle.perform(format!("put {key} = {value:?}"), self.clerk.put(key, value)).await
    }

    pub(super) async fn append(&mut self, key: &str, value: &str) -> Result<(), WriteError> {
        self.handle.perform(format!("append of {value:?} to {key}"), self.clerk.append(key, value)).await
    }

    pub(super) async fn cas(&mut self, key: &str, from: Option<&str>, to: &str) -> Result<bool, WriteError> {
        let description = format!("compare-and-set of {key} from {from:?} to {to:?}");
        self.handle.perform(description, self.clerk.cas(key, from, to)).await
    }

    pub(super) async fn put_at(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let description = format!("put {key} = {value:?} over version {version}");
        let result = self.handle.perform(description, self.clerk.put_at(key, value, version)).await;
        match result {
            Err(PutError::NotDone) => self.stage().sometimes("a put was given up for certain"),
            Err(PutError::Unknown) => self.stage().sometimes("a put was given up in doubt"),
            _ => {}
        }
        result
    }

    /// Does `count` operations that are executed once, mostly appends, because they show a repeated
    /// execution.
    pub(super) async fn mix(&mut self, keys: &[&str], count: usize, pause: u64) {
        for _ in self.steps(0..count) {
            let key = keys[below(keys.len() as u64) as usize];
            let value = self.fresh();
            // Operations with an unknown outcome stay open in the history.
            match below(10) {
                0..3 => drop(self.get(key).await),
                3 => drop(self.put(key, &value).await),
                4 => {
                    let found = self.get(key).await.map(|found| found.value);
                    _ = self.cas(key, found.as_deref(), &value).await;
                }
                _ => drop(self.append(key, &value).await),
            }
            sleep(Duration::from_millis(below(pause + 1))).await;
        }
    }

    /// Does `count` versioned puts and gets. Puts use the version last seen, so that clients collide.
    pub(super) async fn compete(&mut self, keys: &[&str], count: usize, pause: u64) {
        let mut known = vec![0; keys.len()];
        for _ in self.steps(0..count) {
            let at = below(keys.len() as u64) as usize;
            let value = self.fresh();
            known[at] = match self.put_at(keys[at], &value, known[at]).await {
                Ok(()) if below(3) > 0 => known[at] + 1,
                _ => self.get(keys[at]).await.map_or(0, |found| found.version),
            };
            sleep(Duration::from_millis(below(pause + 1))).await;
        }
    }
}
