//! A cluster of servers, and the observer that checks them.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};
use stormglass_systems::list::client::{self, Clerk};
use stormglass_systems::list::server::{self as list, ListMachine};
use stormglass_systems::raft::message::{Configuration, ServerId};
use stormglass_systems::raft::protocol;
use stormglass_systems::raft::server::{self, Error, ProposalQueue, SnapshotPolicy, Status};
use stormglass_systems::raft::spec::{self, Budget, Probe};
use stormglass_systems::raft::storage::{self, StorageError};
use stormglass_systems::retry::{Backoff, Retry};

/// Settings of a cluster of servers 1 to `all`, of which the first `founders` are its initial members.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) founders: u64,
    pub(crate) all: u64,
    pub(crate) snapshots: SnapshotPolicy,
}

impl Default for Plan {
    fn default() -> Self {
        Plan { founders: 3, all: 3, snapshots: SnapshotPolicy::default() }
    }
}

/// Runs a server and restarts it when it stops, unless its files are damaged.
async fn keep_running(config: server::Config<ListMachine>) {
    let damaged = |error: &Error| matches!(error, Error::Storage(StorageError::Damaged { .. }));
    while server::run(config.clone()).await.is_err_and(|error| !damaged(&error)) {
        sleep(Duration::from_millis(20)).await;
    }
}

/// A running cluster.
pub(crate) struct Cluster {
    pub(crate) world: World,
    pub(crate) probe: Probe,
    pub(crate) servers: BTreeMap<ServerId, (NodeId, ProposalQueue)>,
}

impl Cluster {
    pub(crate) fn start(world: World, plan: &Plan) -> Cluster {
        let Plan { founders, all, snapshots } = *plan;
        let probe = Probe::new(move || world.now());
        let address = |id: ServerId| (id, format!("s{id}:7000"));
        let peers: BTreeMap<ServerId, String> = (1..=all).map(address).collect();
        let voters = (1..=founders).collect();
        let initial = Configuration { voters, ..Configuration::default() };
        let start = |id: ServerId| {
            let (queue, protocol) =
                (ProposalQueue::new(), protocol::Config { chunk: 64, ..protocol::Config::new(id) });
            let config: server::Config<ListMachine> = server::Config {
                initial: if id <= founders { initial.clone() } else { Configuration::default() },
                storage: storage::Config { segment: 400, ..storage::Config::default() },
                snapshots,
                probe: probe.clone(),
                door: queue.clone(),
                ..list::config(protocol, peers.clone())
            };
            let node = world.node(&format!("s{id}"), move || keep_running(config.clone()));
            (id, (node, queue))
        };
        let servers = (1..=all).map(start).collect();
        Cluster { world, probe, servers }
    }

    pub(crate) fn clerk(&self) -> Clerk {
        self.clerk_for(Duration::from_secs(20))
    }

    pub(crate) fn clerk_for(&self, timeout: Duration) -> Clerk {
        let backoff = Backoff { first: Duration::from_millis(20), most: Duration::from_millis(200) };
        let retry = Retry { reply: Duration::from_millis(300), backoff, patience: Some(timeout) };
        let config = client::Config { retry, probe: self.probe.clone(), ..client::Config::default() };
        Clerk::new(self.servers.keys().map(|id| format!("s{id}:7000")).collect(), config)
    }

    pub(crate) fn node(&self, id: ServerId) -> NodeId {
        self.servers[&id].0
    }

    pub(crate) fn queue(&self, id: ServerId) -> &ProposalQueue {
        &self.servers[&id].1
    }

    pub(crate) fn up(&self) -> Vec<Status> {
        self.servers.values().filter_map(|(_, queue)| queue.status()).collect()
    }

    /// Waits until `ask` returns a value. `what` describes it for the error.
    pub(crate) async fn until<T>(&self, what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
        for _ in 0..2000 {
            if let Some(answer) = ask() {
                return answer;
            }
            sleep(Duration::from_millis(5)).await;
        }
        panic!("not within ten seconds: {what}; {:#?}", self.up());
    }

    /// Waits until all running servers follow one leader. Returns it.
    pub(crate) async fn leader(&self) -> ServerId {
        let agreed = || {
            let up = self.up();
            let leader = up.iter().find(|status| status.leads)?;
            up.iter().all(|status| status.leader == Some(leader.id)).then_some(leader.id)
        };
        self.until("a leader", agreed).await
    }

    /// Waits until all running servers have applied all entries.
    pub(crate) async fn converge(&self) {
        let converge = || {
            let up = self.up();
            let last = up.iter().map(|status| status.last_index).max()?;
            up.iter().all(|status| status.applied == last && status.commit == last).then_some(())
        };
        self.until("all entries are applied everywhere", converge).await;
    }

    pub(crate) fn power_off_all(&self) {
        for (node, _) in self.servers.values() {
            self.world.power_off(*node);
        }
    }

    pub(crate) fn restart_all(&self) {
        for (node, _) in self.servers.values() {
            self.world.restart(*node);
        }
    }

    pub(crate) fn check(&self) {
        self.probe.verdict().unwrap();
        let verdict = spec::linearizable(&self.probe, Budget::default());
        assert!(verdict.is_linearizable(), "{verdict:?}");
    }
}

impl Cluster {
    /// Waits until the first `count` servers follow one leader. Returns it.
    pub(crate) async fn leader_of(&self, count: usize) -> ServerId {
        let agreed = || {
            let up = self.up();
            let leader = up.iter().find(|status| status.leads)?;
            up[..count].iter().all(|status| status.leader == Some(leader.id)).then_some(leader.id)
        };
        self.until("a leader", agreed).await
    }

    pub(crate) async fn caught_up(&self, leader: ServerId, learner: ServerId) {
        let caught_up = || {
            let last = self.queue(leader).status()?.last_index;
            (self.queue(learner).status()?.last_index == last).then_some(())
        };
        self.until("the learner has caught up", caught_up).await;
    }
}
