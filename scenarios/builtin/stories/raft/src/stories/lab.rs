//! This Raft as an implementation of the labs' trait. Its properties are checked after every step there, too.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_labs::raft::{Accepted, Machine, Raft, Status};
use stormglass_labs::{Observer, Setup};
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol;
use stormglass_raft::server::{self, ProposalQueue, SnapshotPolicy, StateMachine};
use stormglass_raft::spec::Probe;
use stormglass_sim::NodeId;
use stormglass_sim::task::spawn;

use super::background::millis;
use super::cluster::{Plan, RaftCluster, Server, report_events};
use super::statuses::watch_statuses;

/// The size of the largest cluster of the labs.
const MAX_SERVERS: ServerId = 7;

/// The deadline of an election in the course's instructions.
const ELECTION: Duration = Duration::from_secs(5);

/// What the servers of one run of the labs share.
pub struct LabObserver {
    /// The settings of the servers, apart from their number.
    pub plan: Plan,
    stage: Stage,
    probe: Probe,
    servers: Rc<[Server]>,
    /// The number of those that the story uses.
    count: Cell<u64>,
}

impl LabObserver {
    /// Checks Raft's properties from now on. Leaders send ten heartbeats per second.
    pub fn new(stage: &Stage) -> LabObserver {
        let mut plan = Plan::of(stage, 0);
        plan.protocol.heartbeat = millis(100);
        plan.protocol.election = millis(300)..=millis(600);
        let servers = (1..=MAX_SERVERS).map(|id| Server { id, queue: ProposalQueue::new() }).collect();
        LabObserver { plan, stage: stage.clone(), probe: kit::observer(stage), servers, count: Cell::new(0) }
    }

    /// Returns the cluster of the servers on these nodes.
    pub fn cluster(&self, nodes: Vec<NodeId>) -> RaftCluster {
        let (plan, servers) =
            (Plan { founders: self.count.get(), ..self.plan.clone() }, &self.servers[..nodes.len()]);
        RaftCluster::on_nodes(&self.stage, &plan, self.probe.clone(), servers.into(), nodes)
    }

    /// Starts a server on the current node, and returns its queue. `make` adds the state machine.
    pub fn start<S: StateMachine>(
        &self,
        setup: &Setup,
        make: impl FnOnce(protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
    ) -> ProposalQueue {
        let Server { id, queue } = self.servers[setup.me].clone();
        self.count.set(setup.servers.len() as u64);
        let plan = Plan { founders: self.count.get(), ..self.plan.clone() };
        let config = make(
            protocol::Config { id, ..plan.protocol.clone() },
            (1..).zip(setup.servers.clone()).collect(),
        );
        let (running, stage) = (server::run(plan.configure(config, &self.probe, &queue)), self.stage.clone());
        drop(spawn(async move {
            if let Err(error) = running.await {
                stage.fail("a server with a sound disk keeps running", format!("s{id}: {error}"));
            }
        }));
        queue
    }
}

impl Observer for LabObserver {
    /// The servers must also have the same log, commit index and leader.
    fn settle(&self, servers: Vec<NodeId>) -> LocalBoxFuture<'_, ()> {
        let cluster = self.cluster(servers);
        Box::pin(async move { _ = cluster.agree(&cluster.all(), ELECTION).await })
    }

    fn report_events(&self) -> bool {
        report_events(&self.stage, &self.probe, self.count.get());
        true
    }
}

pub(super) struct LabRaft(ProposalQueue);

impl Raft for LabRaft {
    const STEPS_DOWN: bool = true;

    async fn start(setup: Setup, machine: Machine) -> io::Result<LabRaft> {
        let observer: &LabObserver = setup.observer().expect("made by `observer`");
        let snapshots = SnapshotPolicy { entries: machine.snapshot_interval(), bytes: None };
        let machine = Rc::new(RefCell::new(machine));
        Ok(LabRaft(observer.start(&setup, |protocol, peers| {
            let config = server::Config::new(protocol, peers, move || LabMachine(machine.clone()));
            server::Config { snapshots, ..config }
        })))
    }

    async fn submit(&self, command: Vec<u8>) -> Option<Accepted> {
        self.0.propose(command).await.ok().map(|(index, term)| Accepted { index, term })
    }

    async fn execute(&self, command: Vec<u8>) -> bool {
        self.0.submit(command).await.is_ok()
    }

    fn status(&self) -> Status {
        let shown =
            |own: server::Status| Status { term: own.term, leads: own.leads, log_bytes: own.log_bytes };
        self.0.status().map(shown).unwrap_or_default()
    }

    fn observer(stage: &Stage) -> Rc<dyn Observer> {
        let mut observer = LabObserver::new(stage);
        // The first command has index 1.
        observer.plan.protocol.noop = false;
        observer.plan.segment = 512;
        // Late replies still count.
        observer.plan.patience = Duration::from_secs(2);
        watch_statuses(stage, observer.probe.clone(), observer.servers.clone());
        Rc::new(observer)
    }
}

struct LabMachine(Rc<RefCell<Machine>>);

impl StateMachine for LabMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        self.0.borrow_mut().apply(index, command);
        Vec::new()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.borrow().snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0.borrow_mut().restore(snapshot);
        Ok(())
    }
}
