//! The server and the clients of a kvonce story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_harness::weather::{Profile, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Work, values};
use stormglass_kvonce::bugs::Bug;
use stormglass_kvonce::client::{self, Clerk};
use stormglass_kvonce::server;
use stormglass_kvonce::spec::{self, Ghost};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;

/// The server and the clients of one run. The server does not crash, because it keeps its data in memory.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    server: NodeId,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts a server. All properties of `spec` are checked after every step, and the history at the end.
    pub(super) fn new(stage: &Stage) -> Cluster {
        let (server, probe) = kit::single_server(stage, server::run);
        let base = kit::Cluster::with_probe(stage, probe);
        base.check_history(spec::linearizable);
        Cluster { base, server }
    }

    /// Starts a client on its own node, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let probe = self.probe.clone();
        self.clients.start(move |client| {
            // A clerk must ignore this limit: it may not begin an operation before the last one is answered.
            let retry = Retry { patience: Some(Duration::from_secs(1)), ..Retry::default() };
            let clerk = Clerk::new("server:7000", client::Config { retry, probe });
            work(Client { client, clerk })
        });
    }

    /// Sets the links between clients and server to one of the labs' networks.
    pub(super) fn network(&self, profile: Profile) {
        profile.set(self.world(), &self.clients.nodes(), &[self.server]);
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.clients.storm(weather, &[self.server], within).await;
    }
}

/// A client with its clerk.
pub(super) struct Client {
    client: ClientHandle,
    clerk: Clerk,
}

impl Client {
    pub(super) async fn get(&mut self, key: &str) -> String {
        self.client.perform(format!("get {key}"), self.clerk.get(key)).await
    }

    pub(super) async fn put(&mut self, key: &str, value: &str) {
        let operation = format!("put {key} ({} bytes)", value.len());
        self.client.perform(operation, self.clerk.put(key, value)).await;
    }

    pub(super) async fn append(&mut self, key: &str, value: &str) -> String {
        let operation = format!("append to {key} ({} bytes)", value.len());
        self.client.perform(operation, self.clerk.append(key, value)).await
    }

    /// Writes and appends `count` values: empty ones, the same one as other clients, and all kinds of unique ones.
    pub(super) async fn write_unusual_values(&mut self, keys: &[&str], count: usize) {
        for n in self.client.steps(0..count) {
            let key = keys[below(keys.len() as u64) as usize];
            let value = match below(5) {
                0 => String::new(),
                1 => "same".to_owned(),
                _ => values::value(&format!("{}.{n},", self.client.name())),
            };
            match below(4) {
                0 => self.put(key, &value).await,
                _ => drop(self.append(key, &value).await),
            }
        }
    }

    /// Executes `count` operations on the keys. Most are Appends, which show whether they were executed
    /// twice.
    pub(super) async fn mix(&mut self, keys: &[&str], count: usize) {
        for n in self.client.steps(0..count) {
            let key = keys[below(keys.len() as u64) as usize];
            let value = format!("{}.{n},", self.client.name());
            match below(10) {
                0..2 => drop(self.get(key).await),
                2..4 => self.put(key, &value).await,
                _ => drop(self.append(key, &value).await),
            }
        }
    }
}
