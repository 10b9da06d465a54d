//! The server and the clients of a kv story.

use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry, Unanswered};
use stormglass_harness::Stage;
use stormglass_harness::weather::{Profile, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Work};
use stormglass_kv::bugs::{Bug, Bugs};
use stormglass_kv::client::{self, Clerk, VersionedKv};
use stormglass_kv::lock::{self, Lock};
use stormglass_kv::message::{Version, Versioned};
use stormglass_kv::protocol::PutError;
use stormglass_kv::server::{self, Storage};
use stormglass_kv::spec::{self, Ghost, Probe};
use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;
use stormglass_sim::rand::{below, chance};

/// The server and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) server: NodeId,
    /// The time limits of the clients that start from now on.
    pub(super) retry: Retry,
    /// The address at which clients reach the server.
    target: String,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts a server with this storage. All properties of `spec` are checked after every step, and the
    /// history of all clients at the end.
    pub(super) fn new(stage: &Stage, storage: Storage) -> Cluster {
        Cluster::with_server(stage, server::Config { storage, ..server::Config::default() })
    }

    /// Starts a server with this configuration.
    pub(super) fn with_server(stage: &Stage, config: server::Config) -> Cluster {
        let base = kit::Cluster::new(stage);
        let config = server::Config { bugs: base.bugs, probe: base.probe.clone(), ..config };
        let target = format!("server{}", config.address);
        let server = kit::start_server(stage.world(), "server", config, server::run);
        base.check_history(spec::linearizable);
        Cluster { base, server, retry: Retry::default(), target }
    }

    /// Starts a client on its own node, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let (target, retry, bugs, probe) = (self.target.clone(), self.retry, self.bugs, self.probe.clone());
        self.clients.start(move |client| {
            let config = client::Config { retry, bugs, probe: probe.clone() };
            let clerk = Rc::new(Clerk::new(target, config));
            work(Client { client, clerk, bugs, probe })
        });
    }

    /// Sets the links between clients and server to one of the labs' networks.
    pub(super) fn network(&self, profile: Profile) {
        profile.set(self.world(), &self.clients.nodes(), &[self.server]);
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.storm_on(weather, &[self.server]).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished, and reports the events that have occurred.
    pub(super) async fn finish(&self, within: Duration) {
        self.base.finish(within).await;
        let counts = self.ghost(Ghost::counts);
        let events = [
            (counts.maybe, "a put ended as maybe"),
            (counts.refused, "a put was refused for certain"),
            (counts.started.saturating_sub(1), "the server restarted"),
        ];
        kit::report_events(&self.stage, events);
    }
}

/// A client with its clerk. Clones share both.
#[derive(Clone)]
pub(super) struct Client {
    client: ClientHandle,
    clerk: Rc<Clerk>,
    bugs: Bugs,
    probe: Probe,
}

impl Client {
    pub(super) fn name(&self) -> &str {
        self.client.name()
    }

    /// Returns those of `steps` that take place: all, except in a reduced run.
    pub(super) fn steps<I: IntoIterator>(&self, steps: I) -> impl Iterator<Item = I::Item> + use<I> {
        self.client.steps(steps)
    }

    /// Returns a value that was not written before: the observer identifies a Put by its value.
    pub(super) fn fresh_value(&self) -> String {
        format!("{}.{}", self.name(), self.client.next_number())
    }

    /// Returns `None` also if the time limit ends.
    pub(super) async fn get(&self, key: &str) -> Option<Versioned> {
        VersionedKv::get(self, key).await.unwrap_or_default()
    }

    pub(super) async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let operation = format!("put {key} = {value:?} at version {version}");
        self.client.perform(operation, self.clerk.put(key, value, version)).await
    }

    /// Returns a lock that is kept by the server.
    pub(super) fn lock(&self, name: &str) -> Lock<Client> {
        self.lock_with(name, lock::Config::default().wait)
    }

    /// Returns a lock for which the client waits with these pauses.
    pub(super) fn lock_with(&self, name: &str, wait: Backoff) -> Lock<Client> {
        Lock::new(self.clone(), name, lock::Config { wait, bugs: self.bugs, probe: self.probe.clone() })
    }

    /// Executes `count` operations on the keys: Gets, and Puts at the last known version, which other clients
    /// may have overwritten.
    pub(super) async fn compete(self, keys: &[&str], count: usize) {
        let mut known = vec![0; keys.len()];
        for _ in self.steps(0..count) {
            let at = below(keys.len() as u64) as usize;
            if chance(Ratio::percent(30)) {
                known[at] = self.get(keys[at]).await.map_or(0, |found| found.version);
                continue;
            }
            known[at] = match self.put(keys[at], &self.fresh_value(), known[at]).await {
                Ok(()) => known[at] + 1,
                Err(_) => self.get(keys[at]).await.map_or(0, |found| found.version),
            };
        }
    }
}

impl VersionedKv for Client {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, Unanswered> {
        self.client.perform(format!("get {key}"), self.clerk.get(key)).await
    }

    async fn put(&self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        Client::put(self, key, value, version).await
    }
}
