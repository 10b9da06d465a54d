//! A cluster of Raft servers, whose properties are checked after every step.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Violation};
use stormglass_kit as kit;
use stormglass_kit::Servers;
use stormglass_raft::bugs::Bug;
use stormglass_raft::list;
use stormglass_raft::message::{Configuration, Index, ServerId, Term};
use stormglass_raft::server::{self, ProposalQueue, SnapshotPolicy, StateMachine, Status};
use stormglass_raft::spec::{self, Probe};
use stormglass_raft::{protocol, storage};
use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, World};

use super::accidents::{Accident, Mistake};
use super::checksum_machine::{AppliedLog, ChecksumMachine, command};
use super::replacements::Replacements;

/// Settings of the servers.
#[derive(Clone)]
pub struct Plan {
    /// Servers in the initial configuration.
    pub founders: u64,
    /// How many of the founders, counted from the last, begin as learners.
    pub learners: u64,
    /// Further servers that can be added.
    pub joiners: u64,
    /// The protocol's settings. The ID is set per server.
    pub protocol: protocol::Config,
    /// When the servers make snapshots.
    pub snapshots: SnapshotPolicy,
    /// Bytes per log segment.
    pub segment: u64,
    /// The timeout for replies of other servers.
    pub patience: Duration,
    /// An extra delay before entries are applied.
    pub apply_pause: Duration,
    /// The capacity of the event queue.
    pub queue: usize,
    /// Extra bytes per snapshot.
    pub bulk: usize,
    /// Whether servers may lose their disks, after which an operator replaces them.
    pub has_wipes: bool,
    /// What an operator may do to the log of one server, which is then replaced too.
    pub mistake: Option<Mistake>,
}

impl Plan {
    /// Returns settings for a network with a latency of 1 to 10 ms.
    pub fn of(stage: &Stage, founders: u64) -> Plan {
        let millis = Duration::from_millis;
        let protocol = protocol::Config {
            election: millis(150)..=millis(300),
            heartbeat: millis(40),
            bugs: kit::planted_bugs::<Bug>(stage),
            observed: true,
            ..with_small_limits(0)
        };
        Plan {
            founders,
            learners: 0,
            joiners: 0,
            protocol,
            snapshots: SnapshotPolicy::default(),
            segment: 4096,
            patience: millis(150),
            apply_pause: Duration::ZERO,
            queue: 1024,
            bulk: 0,
            has_wipes: false,
            mistake: None,
        }
    }

    /// Completes the settings of a server.
    pub(super) fn configure<S>(
        &self,
        config: server::Config<S>,
        probe: &Probe,
        queue: &ProposalQueue,
    ) -> server::Config<S> {
        let is_founder = config.protocol.id <= self.founders;
        let members = (1..=self.founders).filter(|_| is_founder);
        let (voters, learners) = members.partition(|id| *id <= self.founders - self.learners);
        server::Config {
            initial: Configuration { voters, learners, ..Configuration::default() },
            storage: storage::Config { segment: self.segment, ..storage::Config::default() },
            patience: self.patience,
            apply_pause: self.apply_pause,
            queue: self.queue,
            trusts_empty_directory: !self.has_wipes && self.mistake.is_none(),
            probe: probe.clone(),
            door: queue.clone(),
            ..config
        }
    }

    /// Makes a snapshot after this many entries.
    pub fn snapshots(mut self, entries: u64) -> Plan {
        self.snapshots.entries = Some(entries);
        self
    }
}

/// Returns the settings of a server with limits that short runs reach.
pub fn with_small_limits(id: ServerId) -> protocol::Config {
    protocol::Config {
        batch_entries: 64,
        batch_bytes: 64 << 10,
        pipeline: 4,
        uncommitted: 256,
        chunk: 4096,
        ..protocol::Config::new(id)
    }
}

/// A server, running or not.
#[derive(Clone)]
pub struct Server {
    /// Its id.
    pub id: ServerId,
    /// The queue through which a story submits commands to it.
    pub queue: ProposalQueue,
}

/// The cluster of a run. Clones are the same cluster. Functions take a server's index in `servers`.
#[derive(Clone)]
pub struct RaftCluster {
    /// The stage of the story.
    pub stage: Stage,
    /// The world of the stage.
    pub world: World,
    /// The observer.
    pub probe: Probe,
    /// The founders, then the servers that join later.
    pub servers: Rc<[Server]>,
    nodes: Servers,
    /// The number of servers in the initial configuration.
    pub(super) founders: u64,
    pub(super) heartbeat: Duration,
    pub(super) has_wipes: bool,
    /// The last value returned by [`fresh`](RaftCluster::fresh).
    last_value: Rc<Cell<u64>>,
}

impl Deref for RaftCluster {
    type Target = Servers;

    fn deref(&self) -> &Servers {
        &self.nodes
    }
}

impl RaftCluster {
    /// Starts servers that replicate a [`ChecksumMachine`].
    pub fn new(stage: &Stage, plan: Plan) -> RaftCluster {
        let (log, bulk, snapshots) = (AppliedLog::default(), plan.bulk, plan.snapshots);
        let shared = log.clone();
        let cluster = RaftCluster::start(stage, plan, log, move |protocol, peers| {
            let (log, id) = (shared.clone(), protocol.id);
            let config = server::Config::new(protocol, peers, move || ChecksumMachine::new(&log, id, bulk));
            server::Config { snapshots, ..config }
        });
        cluster.watch_statuses();
        cluster
    }

    /// Starts servers that replicate the list.
    pub(super) fn of_list(stage: &Stage, plan: Plan) -> RaftCluster {
        let snapshots = plan.snapshots;
        let make =
            move |protocol, peers| server::Config { snapshots, ..list::server::config(protocol, peers) };
        let cluster = RaftCluster::start(stage, plan, AppliedLog::default(), make);
        cluster.watch_statuses();
        cluster
    }

    /// Starts servers with another state machine. `make` sets the snapshot policy.
    pub fn of<S: StateMachine>(
        stage: &Stage,
        plan: Plan,
        make: impl Fn(protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
    ) -> RaftCluster {
        RaftCluster::start(stage, plan, AppliedLog::default(), make)
    }

    fn start<S: StateMachine>(
        stage: &Stage,
        plan: Plan,
        applied_log: AppliedLog,
        make: impl Fn(protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
    ) -> RaftCluster {
        let world = stage.world();
        let probe = Probe::new(move || world.now());
        let all = 1..=plan.founders + plan.joiners;
        let peers: BTreeMap<ServerId, String> = all.clone().map(|id| (id, format!("s{id}:7000"))).collect();
        let (mut servers, mut nodes) = (Vec::new(), Vec::new());
        let replacements = Replacements::new(plan.mistake.map(|mistake| Accident::new(stage, mistake)));
        for id in all {
            let protocol = protocol::Config { id, ..plan.protocol.clone() };
            let queue = ProposalQueue::new();
            let config = plan.configure(make(protocol, peers.clone()), &probe, &queue);
            let replacements = replacements.clone();
            nodes.push(
                world.node(&format!("s{id}"), move || replacements.supervise(config.clone(), server::run)),
            );
            servers.push(Server { id, queue });
        }
        let checked = probe.clone();
        stage.context().evidence.watch_probes(move || {
            kit::check_properties(&checked)?;
            match &applied_log.borrow().difference {
                Some(difference) => {
                    Err(Violation::new("claim", "the states of all servers are equal", difference.clone()))
                }
                None => Ok(()),
            }
        });
        RaftCluster::on_nodes(stage, &plan, probe, servers.into(), nodes)
    }

    /// Returns the cluster of servers that run already.
    pub(super) fn on_nodes(
        stage: &Stage,
        plan: &Plan,
        probe: Probe,
        servers: Rc<[Server]>,
        nodes: Vec<NodeId>,
    ) -> RaftCluster {
        let world = stage.world();
        RaftCluster {
            stage: stage.clone(),
            world,
            probe,
            servers,
            nodes: Servers::new(world, nodes),
            founders: plan.founders,
            heartbeat: plan.protocol.heartbeat,
            has_wipes: plan.has_wipes,
            last_value: Rc::default(),
        }
    }

    /// Returns the addresses of all servers, beginning with the one that has this id.
    pub fn addresses(&self, first: ServerId) -> Vec<String> {
        kit::addresses_of("s", (first..=self.servers.len() as u64).chain(1..first))
    }

    /// Returns the status of the server with this index, if it runs.
    pub fn status(&self, at: usize) -> Option<Status> {
        self.servers[at].queue.status()
    }

    /// Returns the server among these that leads the highest term.
    pub fn leader(&self, among: &[usize]) -> Option<usize> {
        let leads =
            |&at: &usize| self.status(at).filter(|status| status.leads).map(|status| (status.term, at));
        among.iter().filter_map(leads).max().map(|(_, at)| at)
    }

    /// Returns a value that was not proposed before.
    pub fn fresh(&self) -> u64 {
        self.last_value.set(self.last_value.get() + 1);
        self.last_value.get()
    }

    /// Proposes a command at a server. Returns its index and term if the server leads.
    pub async fn propose(&self, at: usize, value: u64) -> Option<(Index, Term)> {
        self.propose_bytes(at, command(value, 0)).await
    }

    pub(super) async fn propose_bytes(&self, at: usize, command: Vec<u8>) -> Option<(Index, Term)> {
        let queue = self.servers[at].queue.clone();
        timeout(Duration::from_secs(1), queue.propose(command)).await.ok()?.ok()
    }

    /// Reports the events of the run, for the [`sometimes`](stormglass_harness::Story::sometimes) of the story.
    pub fn report_events(&self) {
        report_events(&self.stage, &self.probe, self.servers.len() as u64);
    }
}

/// Reports the events that the observer of a cluster with this number of servers has counted.
pub(super) fn report_events(stage: &Stage, probe: &Probe, servers: u64) {
    let counts = probe.ghost(spec::Ghost::counts).unwrap_or_default();
    let events = [
        (counts.elected.saturating_sub(1), "leadership changed"),
        (counts.truncated, "a log was cut"),
        (counts.installed, "a snapshot was installed"),
        (counts.compacted, "a log was compacted"),
        (counts.booted.saturating_sub(servers), "a server restarted"),
        (counts.changed, "the membership changed"),
        (counts.read, "a read was served"),
    ];
    kit::report_events(stage, events);
}
