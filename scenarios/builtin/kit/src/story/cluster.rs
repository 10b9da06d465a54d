//! What the clusters of all systems have in common.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::bugs::{Bugs, Known};
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::retry::Retry;
use stormglass_checker::{Budget, Verdict, transactions};
use stormglass_harness::{Stage, Weather};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::clients::{Clients, some_patience};
use super::observer::{check_history, check_transactions, observer, planted_bugs};
use super::servers::start_server;

/// The observer, the planted bugs and the clients of one run. Clones are the same cluster.
///
/// The cluster of a system adds its servers, and dereferences to this one.
pub struct Cluster<G: Ghost, B> {
    /// The stage of the story.
    pub stage: Stage,
    /// The probe that servers and clients report to.
    pub probe: Probe<G>,
    /// The bugs that the run plants.
    pub bugs: Bugs<B>,
    /// The clients.
    pub clients: Clients,
    next_number: Rc<Cell<u64>>,
}

impl<G: Ghost, B> Clone for Cluster<G, B> {
    fn clone(&self) -> Self {
        let Cluster { stage, probe, bugs, clients, next_number } = self;
        Cluster {
            stage: stage.clone(),
            probe: probe.clone(),
            bugs: *bugs,
            clients: clients.clone(),
            next_number: next_number.clone(),
        }
    }
}

impl<G: Ghost, B: Known> Cluster<G, B> {
    /// Creates a cluster without nodes. All properties of the system's `spec` are checked after every step.
    pub fn new(stage: &Stage) -> Self {
        Cluster::with_probe(stage, observer(stage))
    }

    /// Creates a cluster that reports to this probe, and adds no check. The probe must not be disabled.
    pub fn with_probe(stage: &Stage, probe: Probe<G>) -> Self {
        let clients = Clients::new(stage);
        Cluster {
            stage: stage.clone(),
            probe,
            bugs: planted_bugs(stage),
            clients,
            next_number: Rc::default(),
        }
    }

    /// Returns the world of the run.
    pub fn world(&self) -> World {
        self.stage.world()
    }

    /// Starts one server for each id, on a node named `{name}{id}`. See [`start_server`].
    pub fn start_servers<I, C, F, T, E>(
        &self,
        name: &str,
        ids: impl IntoIterator<Item = I>,
        run: fn(C) -> F,
        config: impl Fn(I) -> C,
    ) -> Vec<NodeId>
    where
        I: Display,
        C: Clone + 'static,
        F: Future<Output = Result<T, E>> + 'static,
        T: 'static,
        E: 'static,
    {
        let start = |id: I| start_server(self.world(), &format!("{name}{id}"), config(id), run);
        ids.into_iter().map(start).collect()
    }

    /// Checks the history of the clients when the run is over.
    pub fn check_history(&self, check: fn(&Probe<G>, Budget) -> Verdict) {
        check_history(&self.stage, &self.probe, check);
    }

    /// Checks the history of the clients' transactions when the run is over.
    pub fn check_transactions(&self, check: fn(&Probe<G>, Budget) -> transactions::Verdict) {
        check_transactions(&self.stage, &self.probe, check);
    }

    /// Returns 0, 1, 2, …: a number for each client, also for one that a reduced run leaves out.
    pub fn next_client_number(&self) -> u64 {
        self.next_number.replace(self.next_number.get() + 1)
    }

    /// Draws the retries of a client, which may give up early: see [`some_patience`].
    pub fn some_retry(&self) -> Retry {
        Retry { patience: some_patience(&self.stage), ..Retry::default() }
    }

    /// Runs a storm on these servers and all clients.
    pub async fn storm_on(&self, weather: Weather, servers: &[NodeId]) {
        self.stage.storm(weather, servers, &self.clients.nodes()).await;
    }

    /// Claims that every client finishes within this time.
    pub async fn finish(&self, within: Duration) {
        self.stage.clients_finish(within).await;
    }

    /// Returns what `look` finds in the observer's state.
    pub fn ghost<T>(&self, look: impl FnOnce(&G) -> T) -> T {
        self.probe.ghost(look).expect("the probe of a cluster is not disabled")
    }

    /// Claims that the observer's state meets a condition within this time. `describe` gives the witness.
    pub async fn ghost_converges(
        &self,
        within: Duration,
        claim: &str,
        condition: impl Fn(&G) -> bool,
        describe: impl Fn(&G) -> String,
    ) {
        self.stage.converges(within, claim, || self.ghost(&condition), || self.ghost(&describe)).await;
    }

    /// Returns the number of messages of these types so far.
    pub fn sent(&self, kinds: &[&str]) -> u64 {
        let sent = self.world().counters().kinds;
        kinds.iter().filter_map(|kind| sent.get(*kind)).map(|tally| tally.messages).sum()
    }

    /// Returns the number of requests so far, by their type.
    pub fn messages(&self) -> BTreeMap<String, u64> {
        let kinds = self.world().counters().kinds.into_iter();
        let requests = kinds.filter(|(kind, _)| !kind.ends_with(" reply"));
        requests.map(|(kind, tally)| (kind, tally.messages)).collect()
    }

    /// Waits for this time, and returns the number of requests of each type that was sent meanwhile.
    pub async fn messages_during(&self, time: Duration) -> BTreeMap<String, u64> {
        let before = self.messages();
        sleep(time).await;
        let mut sent = self.messages();
        sent.retain(|kind, count| {
            *count -= before.get(kind).unwrap_or(&0);
            *count > 0
        });
        sent
    }

    /// Returns the number of changes to the disks of these nodes so far.
    pub fn disk_changes(&self, nodes: &[NodeId]) -> u64 {
        nodes.iter().map(|node| self.world().disk(*node, |disk| disk.revision())).sum()
    }
}

/// Returns the addresses of the servers that [`Cluster::start_servers`] starts with this name and these ids.
pub fn addresses_of(name: &str, ids: impl IntoIterator<Item: Display>) -> Vec<String> {
    ids.into_iter().map(|id| format!("{name}{id}:7000")).collect()
}
