//! The storage nodes: each group replicates one partition by `raft`, whose leader holds a lease.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_base::requests;
use stormglass_base::rsm::{Reply, RequestHandler, Route, decode, encode};
use stormglass_raft as raft;
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::{ProposalQueue, StateMachine};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::Instant;

use crate::bugs::{Bug, Bugs};
use crate::message::{Command, DescribeLoad, Effect, Execute, Item, Load, NotServed, Partition, ReadItem};
use crate::protocol::{LoadCounter, PartitionAdmission, Rate, Replica, cost};
use crate::spec::{Observation, Probe};

requests! {
    ReadItem -> Reply<Result<Item, NotServed>>;
    Execute -> Reply<Result<Effect, NotServed>>;
    DescribeLoad -> Reply<Load>;
}

/// The cluster IDs of storage groups have this bit: 0 is the ID of services that have one cluster.
const CLUSTER: u64 = 1 << 32;

/// The configuration of a storage group, the same on all its servers.
#[derive(Debug, Clone)]
pub struct Config {
    /// The index of the group.
    pub group: u32,
    /// The partition that it serves at first; see [`initial`](crate::protocol::initial).
    pub initial: Option<Partition>,
    /// The provisioned throughput of the table, of which the partition has a part; `None`: it is limited by global
    /// admission control alone.
    pub provisioned: Option<Rate>,
    /// What a storage node can do for one partition.
    pub physical: Rate,
    /// The size in bytes up to which the partition is split. What is split off moves in one message.
    pub movable: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Creates the configuration of a group without a limit for the table. A partition can do 3000 consistent reads per
    /// second, and is split up to 4 MiB.
    pub fn new(group: u32, initial: Option<Partition>) -> Config {
        let physical = Rate { tokens: 6000, burst: 1 };
        let (movable, probe) = (4 << 20, Probe::disabled());
        Config { group, initial, provisioned: None, physical, movable, bugs: Bugs::NONE, probe }
    }

    /// Returns the configuration of server `protocol.id`. `peers` has the addresses of all servers of the group.
    pub fn server(
        &self,
        protocol: raft::protocol::Config,
        peers: BTreeMap<ServerId, String>,
    ) -> raft::server::Config<StorageMachine> {
        let (addresses, config) = (Rc::new(peers.clone()), Rc::new(self.clone()));
        let state = Rc::new(RefCell::new(Replica::default()));
        let (machine_config, machine_state) = (config.clone(), state.clone());
        let serve = Rc::new(move |server: &mut Server, raft: &ProposalQueue| {
            let node = Rc::new(Node {
                config: config.clone(),
                state: state.clone(),
                raft: raft.clone(),
                handler: RequestHandler::new(raft, &addresses),
                admission: RefCell::default(),
                load: RefCell::default(),
                started: Instant::now(),
            });
            let reader = node.clone();
            server.on(move |_, request| reader.clone().read(request));
            let writer = node.clone();
            server.on(move |_, Execute(command)| writer.clone().execute(command));
            server.on(move |_, DescribeLoad| std::future::ready(node.describe_load()));
        });
        // Called at each start of the server, before it reads its disk.
        let machine = move || {
            *machine_state.borrow_mut() = Replica { serving: machine_config.initial.clone(), leaving: None };
            StorageMachine { state: machine_state.clone(), config: machine_config.clone() }
        };
        raft::server::Config {
            serve,
            cluster: CLUSTER | u64::from(self.group),
            ..raft::server::Config::new(protocol, peers, machine)
        }
    }
}

/// The state machine of a storage node.
#[derive(Debug)]
pub struct StorageMachine {
    state: Rc<RefCell<Replica>>,
    config: Rc<Config>,
}

impl StateMachine for StorageMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        // The handlers write no other entries. If there is one, all servers skip it.
        let Ok(command) = decode::<Command>(command) else { return Vec::new() };
        let mut state = self.state.borrow_mut();
        let effect = state.execute(&command, self.config.bugs);
        let answer = encode(&effect);
        self.config.probe.observe(|| {
            let item = command.key().and_then(|key| state.read(key).ok()).unwrap_or_default();
            let serving = state.serving.as_ref();
            let range = serving.map(|partition| (partition.from.clone(), partition.to.clone()));
            let share = serving.map_or(0, |partition| partition.share);
            let (group, item) = (self.config.group, Box::new(item));
            Observation::Executed { group, index, command, effect, item, range, share }
        });
        answer
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        decode::<String>(query).map_or_else(|_| Vec::new(), |key| encode(&self.state.borrow().read(&key)))
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&*self.state.borrow())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        *self.state.borrow_mut() = decode(snapshot)?;
        Ok(())
    }
}

/// The request handlers of a storage node.
struct Node {
    config: Rc<Config>,
    state: Rc<RefCell<Replica>>,
    raft: ProposalQueue,
    handler: RequestHandler<ProposalQueue>,
    admission: RefCell<PartitionAdmission>,
    load: RefCell<LoadCounter>,
    started: Instant,
}

impl Node {
    async fn read(self: Rc<Self>, request: ReadItem) -> Reply<Result<Item, NotServed>> {
        let ReadItem { key, is_consistent } = request;
        if !self.admits(&key, if is_consistent { 2 } else { 1 }) {
            return Reply::Done(Err(NotServed::Throttled));
        }
        let without_proof = self.config.bugs.has(Bug::ReadsWithoutLease) && self.leads();
        if is_consistent && !without_proof {
            return self.handler.answer(Route::Read(encode(&key), ReadProof::Lease)).await;
        }
        let found = self.state.borrow().read(&key);
        if let (Ok(item), false) = (&found, is_consistent) {
            self.config.probe.observe(|| Observation::ReadEarlier { key, list: item.list.clone() });
        }
        Reply::Done(found)
    }

    async fn execute(self: Rc<Self>, command: Command) -> Reply<Result<Effect, NotServed>> {
        if let Some(key) = command.key()
            && !self.admits(key, cost(&command))
        {
            return Reply::Done(Err(NotServed::Throttled));
        }
        self.handler.answer(Route::Log(encode(&command))).await
    }

    /// Counts a request, and returns whether the partition has the throughput for it.
    fn admits(&self, key: &str, tokens: u64) -> bool {
        self.load.borrow_mut().count(key, tokens);
        let share = self.state.borrow().serving.as_ref().map_or(1, |partition| partition.share.max(1));
        // Enough for each request, however often the partition was split.
        let part = |rate: Rate| Rate { tokens: (rate.tokens / u64::from(share)).max(4), ..rate };
        let (provisioned, physical) = (self.config.provisioned.map(part), self.config.physical);
        self.admission.borrow_mut().admits(self.started.elapsed(), tokens, provisioned, physical)
    }

    fn leads(&self) -> bool {
        self.raft.leads()
    }

    fn describe_load(&self) -> Reply<Load> {
        if !self.leads() {
            return Reply::Elsewhere(None);
        }
        let mut load = self.load.borrow_mut().report();
        let is_movable = |partition: &Partition| partition.size() <= self.config.movable;
        load.split_at.take_if(|_| !self.state.borrow().serving.as_ref().is_some_and(is_movable));
        Reply::Done(load)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_service_has_the_cluster_of_a_storage_group() {
        let protocol = || raft::protocol::Config::new(1);
        let group = |index| Config::new(index, None).server(protocol(), BTreeMap::new()).cluster;
        let metadata = crate::metadata::Config::new(2).server(protocol(), BTreeMap::new()).cluster;
        // A server of a single cluster, such as `kvraft`, has 0. If its address is among the peers, it must not vote.
        let mut clusters = vec![0, group(0), group(1), group(u32::MAX), metadata];
        clusters.dedup();
        assert_eq!(clusters.len(), 5, "{clusters:?}");
    }
}
