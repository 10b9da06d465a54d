//! The configuration of the servers in a story.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_raft::message::ServerId;
use stormglass_raft::protocol::{self, ReadProof};
use stormglass_raft::server::{self, ProposalQueue, SnapshotPolicy};
use stormglass_raft::spec::Probe;
use stormglass_raft::storage;
use stormglass_shardkv::message::Gid;
use stormglass_shardkv::protocol::{LeaseConfig, Limits};
use stormglass_sim::NodeId;
use stormglass_stories_raft::{Accident, Mistake, Replacements, with_small_limits};

use super::cluster::{Member, REPLY};

/// How shards are moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Design {
    /// Design of 2024: groups follow a replicated controller with this number of servers.
    Followers(u64),
    /// Design of 2025: controllers meet in a store. Group 1 has all shards at first.
    Store,
}

/// The configuration of the servers in a story.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) design: Design,
    pub(super) shards: usize,
    /// The groups that run from the start.
    pub(super) groups: Vec<Gid>,
    /// The number of servers in each group.
    pub(super) members: u64,
    /// A group that has only one server, however many the others have.
    pub(super) single: Option<Gid>,
    /// The number of entries after which a snapshot is taken.
    pub(super) snapshots: Option<u64>,
    pub(super) reads: Option<ReadProof>,
    pub(super) limits: Limits,
    pub(super) heartbeat: Duration,
    /// The timeout of a group's first message to another one.
    pub(super) patience: Duration,
    /// The lease that controllers of [`Design::Store`] share.
    pub(super) lease: Option<LeaseConfig>,
    /// Whether the store of [`Design::Store`] survives a crash.
    pub(super) is_store_durable: bool,
    /// Whether servers may lose their disks, after which an operator replaces them.
    pub(super) has_wipes: bool,
    /// What an operator may do to the log of one server of each group, and of the controller.
    pub(super) mistake: Option<Mistake>,
    /// Whether the controller, if it is one server, may restart once without its directory.
    pub(super) is_controller_unmounted: bool,
}

impl Plan {
    /// Groups 100, 101 and 102, which follow a controller, as in the labs of 2024.
    pub(super) fn followers() -> Plan {
        Plan { design: Design::Followers(3), shards: 10, groups: vec![100, 101, 102], ..Plan::store() }
    }

    /// Group 1, which has all shards, and a store for the configurations, as in the labs of 2025.
    pub(super) fn store() -> Plan {
        Plan {
            design: Design::Store,
            shards: 12,
            groups: vec![1],
            members: 3,
            single: None,
            snapshots: None,
            reads: Some(ReadProof::Quorum),
            limits: Limits::default(),
            heartbeat: Duration::from_millis(100),
            patience: REPLY,
            lease: None,
            is_store_durable: false,
            has_wipes: false,
            mistake: None,
            is_controller_unmounted: false,
        }
    }

    pub(super) fn snapshots(mut self, entries: u64) -> Plan {
        self.snapshots = Some(entries);
        self
    }

    pub(super) fn members(mut self, members: u64) -> Plan {
        self.members = members;
        if let Design::Followers(controllers) = &mut self.design {
            *controllers = members;
        }
        self
    }

    /// Returns the number of servers of a group.
    pub(super) fn size(&self, gid: Gid) -> u64 {
        if self.single == Some(gid) { 1 } else { self.members }
    }

    /// Returns the addresses of a group's servers.
    pub(super) fn addresses(&self, gid: Gid) -> Vec<String> {
        (1..=self.size(gid)).map(|id| format!("g{gid}s{id}:7000")).collect()
    }

    fn loses_data(&self) -> bool {
        self.has_wipes || self.mistake.is_some()
    }

    /// Returns the Raft configuration of server `id` of a group or of the controller.
    pub(super) fn protocol(&self, id: ServerId) -> protocol::Config {
        protocol::Config {
            election: self.heartbeat * 3..=self.heartbeat * 6,
            heartbeat: self.heartbeat,
            ..with_small_limits(id)
        }
    }

    /// Applies the plan to the configuration of a server.
    pub(super) fn dress<S>(&self, server: server::Config<S>) -> server::Config<S> {
        server::Config {
            snapshots: SnapshotPolicy { entries: self.snapshots, bytes: None },
            storage: storage::Config { segment: 4096, ..storage::Config::default() },
            patience: self.heartbeat * 3,
            trusts_empty_directory: !self.loses_data(),
            ..server
        }
    }
}

/// Runs the servers of one group, or of the controller.
pub(super) struct RaftOperator {
    stage: Stage,
    replacements: Replacements,
    /// Raft's own observer is only worth its cost where a server may lose data.
    probe: Probe,
}

impl RaftOperator {
    pub(super) fn new(stage: &Stage, plan: &Plan) -> RaftOperator {
        let probe = if plan.loses_data() { kit::observer(stage) } else { Probe::disabled() };
        let replacements = Replacements::new(plan.mistake.map(|mistake| Accident::new(stage, mistake)));
        RaftOperator { stage: stage.clone(), replacements, probe }
    }

    /// Starts a node on which `run` runs a server.
    pub(super) fn start<S: 'static, F: Future<Output = Result<(), server::Error>> + 'static>(
        &self,
        name: &str,
        mut config: server::Config<S>,
        run: impl Fn(server::Config<S>) -> F + Clone + 'static,
    ) -> NodeId {
        (config.probe, config.protocol.bugs) = (self.probe.clone(), kit::planted_bugs(&self.stage));
        let replacements = self.replacements.clone();
        self.stage.world().node(name, move || replacements.supervise(config.clone(), run.clone()))
    }
}

/// Starts the servers of a cluster. Their names consist of `name` and a number.
pub(super) fn members(
    name: &str,
    count: u64,
    start: impl Fn(ServerId, BTreeMap<ServerId, String>) -> (ProposalQueue, NodeId),
) -> Vec<Member> {
    let peers: BTreeMap<ServerId, String> = (1..=count).map(|id| (id, format!("{name}{id}:7000"))).collect();
    let started = |id| {
        let (queue, node) = start(id, peers.clone());
        Member { node, queue }
    };
    (1..=count).map(started).collect()
}
