//! Performs `Cluster::run`: starts the clients of a Rust cluster test, and hands them to the phases in `engine/`.

use std::cell::RefCell;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{LocalBoxFuture, join, join_all, maybe_done};
use stormglass_sim::NodeId;
use stormglass_sim::time::{sleep, timeout};

use super::caller::{CallTask, OnServer, UserFunctions};
use super::client::{ClientSetup, RustClient};
use super::engine::{
    CatchUp, ClusterFrontEnd, Driver, FINAL_TIMEOUT, InvariantMonitor, OpMeter, OpSource, OpWeights, Pace,
    Participants, PendingCall, PhasePlan, Phases, ProbeLog, RESTART, Server, SpikeLimits, StartedClient,
};
use super::log_lines::watch_lines;
use super::member::members;
use super::workload::SharedTally;
use super::workload::erased::AnyWorkload;
use super::{Cluster, ConnectionMode};
use crate::faults::operator::ending_of;
use crate::history::Level;
use crate::recovery::{OperationKind, Participant, ProbeScope};
use crate::story::is_fair;
use crate::support::printable;
use crate::weather::Kind;
use crate::{Stage, Weather};

const MIN_CLIENTS: u64 = 3;

/// How many operations a run may perform in spikes, without pauses, if it tests a single embedded library. They are
/// cheap without a network, and a storage engine needs many to flush and compact.
const ENGINE_OPERATIONS: u64 = 1200;

/// How long servers are assumed to form their cluster by themselves.
const FORMING: Duration = Duration::from_secs(1);

/// An unfair schedule may keep a cluster from its first answer only for the `deadline` divided by this. It can
/// delay an election forever, and a whole deadline of that would cost more than the rest of the run.
const UNFAIR_START_DIVISOR: u32 = 12;

/// Validates the test, runs its setup, starts the clients, and then passes through the phases.
///
/// The body of an `async fn` is compiled in the crate that polls it. The box keeps this one out of the user's.
#[inline(never)]
pub(super) fn run(
    cluster: Cluster,
    workload: AnyWorkload,
    functions: UserFunctions,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(perform(cluster, workload, functions))
}

async fn perform(cluster: Cluster, workload: AnyWorkload, functions: UserFunctions) {
    let stage = &cluster.stage;
    let mut test =
        or_end(stage, ClusterTest::new(&cluster, plan(&cluster, &workload), workload.may_block)).await;
    let checks_convergence = cluster.state.is_some();
    let workload = or_end(stage, workload.start(stage, test.tally.clone(), checks_convergence)).await;
    // Clients that exist already are the story's own, such as an administrator. The run awaits them separately.
    stage.context().clients.note_story_clients();
    test.form_cluster(&cluster.setup).await;
    let shared = Rc::new(ClientSetup {
        stage: stage.clone(),
        meter: test.meter.clone(),
        workload,
        functions: Rc::new(functions),
        catch_up: CatchUp::default(),
        deadline: cluster.deadline,
        timeout: cluster.pace.timeout,
        servers: test.reachable_servers.clone(),
    });
    for number in 1..=test.client_count {
        test.start_client(&shared, number);
    }
    test.has_large_values = shared.workload.generator.borrow().has_large_values();
    let (for_kinds, for_check, for_reopening) = (shared.clone(), shared.clone(), shared.clone());
    test.kinds = Box::new(move || for_kinds.workload.generator.borrow().kinds());
    test.is_history_valid = Box::new(move || for_check.workload.history.untyped.is_valid());
    test.reopen_history = Box::new(move || {
        for_reopening.workload.history.untyped.reopen();
        for_reopening.catch_up.reset();
    });
    test.run().await;
    shared.workload.history.record_end();
}

fn plan(cluster: &Cluster, workload: &AnyWorkload) -> PhasePlan {
    // A plain workload has a built-in check, and no operation that may wait for another.
    let is_plain = !workload.may_block && workload.rules.own_claim.is_none();
    let spikes = match cluster.connections {
        // Each overlap of operations can multiply the states of a user's model, such as a queue.
        _ if workload.has_own_model() => None,
        _ if !is_plain => Some(SpikeLimits { clients: 1, ..SpikeLimits::DEFAULT }),
        ConnectionMode::LoneLibrary => {
            Some(SpikeLimits { operations: ENGINE_OPERATIONS, ..SpikeLimits::DEFAULT })
        }
        _ => Some(SpikeLimits::DEFAULT),
    };
    let (_, longest_storm) = cluster.weather.lasts;
    let servers = cluster.groups.first().map_or(0, |group| group.nodes.len());
    PhasePlan {
        storm: longest_storm,
        expects_faults: cluster.weather.has_faults(),
        recovery: cluster.recovery,
        deadline: cluster.deadline,
        progress: cluster.progress,
        weights: OpWeights::default(),
        spikes: spikes.map(|limits| limits.for_servers(servers)),
        // The weaker levels compare the final reads of the clients.
        // With several groups, the first may be a proxy that sends each client to another replica.
        reads_once_per_server: is_plain
            && cluster.groups.len() == 1
            && workload.final_reads.is_none()
            && workload.rules.level == Level::Linearizable
            && cluster.connections != ConnectionMode::Sessions,
        strictness: cluster.strictness,
    }
}

/// Ends the run instead of returning if the test is set up wrongly.
async fn or_end<T>(stage: &Stage, result: Result<T, String>) -> T {
    match result {
        Ok(value) => value,
        Err(mistake) => {
            stage.context().evidence.end_broken(super::VALID, mistake);
            pending().await
        }
    }
}

/// Why the latest operation of a client had no reply.
struct LastError {
    client: String,
    text: Rc<RefCell<Option<String>>>,
}

/// A run without the types of its workload. `run` sets the closures, which reach the workload, after the setup.
struct ClusterTest {
    stage: Stage,
    phases: Rc<Phases>,
    driver: Rc<Driver>,
    tally: SharedTally,
    meter: Rc<OpMeter>,
    weather: Weather,
    pace: Pace,
    servers: Vec<Rc<dyn Server>>,
    /// The servers that clients talk to, which are those of the first group.
    reachable_servers: Vec<NodeId>,
    client_count: u64,
    clients: Vec<StartedClient>,
    /// For each client, a signal that the cluster has answered it, so that the storm may begin.
    first_answers: Vec<oneshot::Receiver<()>>,
    /// How long an unfair schedule may delay these answers.
    unfair_start: Duration,
    last_errors: Rc<RefCell<Vec<LastError>>>,
    monitors: Rc<[InvariantMonitor]>,
    is_history_valid: Box<dyn Fn() -> bool>,
    /// Allows further writes and a second round of final reads, for the restart after the first.
    reopen_history: Box<dyn Fn()>,
    kinds: Box<dyn Fn() -> Vec<OperationKind>>,
    pending_call: Rc<dyn Fn() -> Option<NodeId>>,
    /// Whether an operation of the workload may wait for another.
    may_block: bool,
    has_large_values: bool,
}

impl ClusterTest {
    fn new(cluster: &Cluster, plan: PhasePlan, may_block: bool) -> Result<Self, String> {
        let Cluster { stage, groups, pace, leader_line, .. } = cluster;
        let reachable_servers = groups.first().map(|group| group.nodes.clone()).unwrap_or_default();
        let client_count = cluster.clients.unwrap_or(MIN_CLIENTS.max(reachable_servers.len() as u64));
        if reachable_servers.is_empty() || client_count == 0 {
            return Err("a cluster test needs at least one server and one client".into());
        }
        if pace.pause.is_zero() {
            return Err("the `pause` of clients must not be zero, or virtual time might never pass".into());
        }
        let weather = cluster.declare_actions(&reachable_servers)?;
        let monitor = |invariant: &super::Invariant| match invariant.clone().compile() {
            Ok(invariant) => Ok(InvariantMonitor::new(stage, invariant)),
            Err(error) => Err(printable(&format!("{error}\nin {invariant:?}"))),
        };
        let monitors: Rc<[InvariantMonitor]> =
            cluster.invariants.iter().map(monitor).collect::<Result<_, _>>()?;
        let servers = members(cluster)?;
        if !monitors.is_empty() || leader_line.is_some() {
            let nodes = servers.iter().map(|server| server.id()).collect();
            watch_lines(stage, nodes, monitors.clone(), *leader_line);
        }
        if !weather.has_faults() {
            stage.without_faults();
        }
        let plan = PhasePlan { expects_faults: weather.has_faults(), ..plan };
        let (tally, last_errors) = (SharedTally::default(), Rc::<RefCell<Vec<LastError>>>::default());
        let errors = last_errors.clone();
        let last_lines = Box::new(move |_: &[String]| describe_errors(&errors.borrow()));
        let meter = Rc::new(OpMeter::new(stage, cluster.strictness.policy()));
        let phases = Phases::new(stage, plan, Some(tally.clone()), meter.clone(), last_lines);
        Ok(Self {
            stage: stage.clone(),
            driver: Driver::new(&phases),
            phases,
            tally,
            meter,
            weather: weather.leader_line(*leader_line),
            pace: *pace,
            servers,
            reachable_servers,
            client_count,
            clients: Vec::new(),
            first_answers: Vec::new(),
            unfair_start: cluster.deadline / UNFAIR_START_DIVISOR,
            last_errors,
            monitors,
            is_history_valid: Box::new(|| false),
            reopen_history: Box::new(|| ()),
            kinds: Box::new(Vec::new),
            pending_call: cluster.pending_call.clone(),
            may_block,
            has_large_values: false,
        })
    }

    /// Runs the steps of the setup. In some seeds, faults strike meanwhile.
    async fn form_cluster(&self, steps: &[OnServer<()>]) {
        let setup = async {
            for step in steps {
                self.retry_setup_step(step).await;
            }
        };
        let faults = &self.stage.context().faults;
        if !faults.draws_early_faults(self.weather) {
            return setup.await;
        }
        let servers = self.server_nodes();
        self.stage.context().clients.assign_roles(&servers, &[]);
        let forming = join(setup, sleep(FORMING)).map(drop).boxed_local();
        // These servers have no test of readiness.
        faults.strike_during(forming, self.weather, &servers, async |_| ()).await;
    }

    /// Tries a step of the setup on one server after the other, until it succeeds.
    async fn retry_setup_step(&self, step: &OnServer<()>) {
        self.stage.context().clients.assign_roles(&self.server_nodes(), &[]);
        let errors = RefCell::new(vec![String::new(); self.reachable_servers.len()]);
        let attempts = async {
            let (mut worker, limit) = (CallTask::default(), self.pace.timeout.max(FINAL_TIMEOUT));
            let faults = &self.stage.context().faults;
            let may_run = |number: &usize| !faults.is_kept_down(self.reachable_servers[number - 1]);
            for server in (1..=self.reachable_servers.len()).filter(may_run).cycle() {
                let Err(what) = worker.ask(step, server as u64, limit).await else { return };
                errors.borrow_mut()[server - 1] = printable(&format!("\nserver {server} {what:.300}"));
                sleep(RESTART).await;
            }
        };
        let describe =
            || format!("every attempt has failed (`deadline` gives more time){}", errors.borrow().concat());
        self.phases.within_deadline("the setup succeeds", attempts, describe, Vec::new).await;
    }

    /// Starts a client on a node of its own. It waits for a first answer, and then does what the driver tells it.
    fn start_client(&mut self, shared: &Rc<ClientSetup>, number: u64) {
        // The clients do not need each other, so `shrink` may leave out all but the first.
        let takes_part = number == 1 || self.stage.step_enabled("clients");
        let mut client = RustClient::new(shared, number);
        let name = client.name.clone();
        let last_error = LastError { client: name.clone(), text: client.last_error.clone() };
        self.last_errors.borrow_mut().push(last_error);
        let (driver, pace) = (self.driver.clone(), self.pace);
        let (is_served, first_answer) = oneshot::channel();
        let work = async move {
            if takes_part {
                client.wait_for_answer(pace.timeout).await;
                // One client asks each server, to learn how many of them work without faults.
                if number == 1 {
                    client.survey(pace.timeout).await;
                }
                _ = is_served.send(());
                let name = client.name.clone();
                let final_tasks = driver.operate(&name, &mut client, pace).await;
                driver.finish(&name, &mut client, pace, final_tasks).await;
            }
        };
        self.add_client(name, Box::pin(work));
        self.first_answers.push(first_answer);
    }

    fn add_client(&mut self, name: String, work: LocalBoxFuture<'static, ()>) {
        let (has_ended, end) = oneshot::channel();
        let host = self.stage.client(&name, work.map(|()| _ = has_ended.send(())));
        let end = end.map(drop).boxed_local().shared();
        self.clients.push(StartedClient { name, host, is_guest: false, work: OpSource::Generated, end });
    }

    /// Waits until each client has had an answer, and then runs the phases.
    async fn run(&mut self) {
        self.stage.context().clients.assign_roles(&self.server_nodes(), &self.client_nodes());
        let mut answered = pin!(maybe_done(join_all(std::mem::take(&mut self.first_answers))));
        let context = self.stage.context();
        if !is_fair(context.setup.random.get().schedule)
            && timeout(self.unfair_start, &mut answered).await.is_err()
        {
            self.stage.use_fair_schedule();
        }
        let describe = || {
            let attempt =
                self.clients.iter().find_map(|client| self.stage.world().failed_attempt(client.host));
            let attempt = attempt.map(|attempt| format!("\n{}", attempt.text)).unwrap_or_default();
            let errors = attempt + &describe_errors(&self.last_errors.borrow());
            let has_struck = self.stage.world().activity(|activity| activity.has_injected_fault());
            let when = if has_struck {
                " since the faults during the start"
            } else {
                ", although there was no fault"
            };
            format!("a client has had no answer{when} (`deadline` gives more time){errors}")
        };
        let clients = || self.clients.iter().map(|client| client.name.clone()).collect();
        self.phases
            .within_deadline("the cluster answers before the storm", answered, describe, clients)
            .await;
        let participants = Participants {
            servers: self.servers.clone(),
            clients: self.clients.clone(),
            driver: Some(self.driver.clone()),
        };
        if let Some(operator) = self.stage.context().faults.operator() {
            operator.watch(&self.server_nodes());
        }
        self.phases.run(&participants, self).await;
    }

    fn server_nodes(&self) -> Vec<NodeId> {
        self.servers.iter().map(|server| server.id()).collect()
    }

    fn client_nodes(&self) -> Vec<NodeId> {
        self.clients.iter().map(|client| client.host).collect()
    }
}

impl ClusterFrontEnd for ClusterTest {
    fn inject_faults(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            self.stage.context().faults.settle_disks(&self.server_nodes());
            self.stage.storm(self.weather, &self.server_nodes(), &self.client_nodes()).await
        })
    }

    fn weather(&self) -> Option<Weather> {
        Some(self.weather)
    }

    fn targets_of(&self, kind: Kind) -> Vec<NodeId> {
        if self.weather.has(kind) { self.server_nodes() } else { Vec::new() }
    }

    fn scope(&self, _: ProbeLog) -> ProbeScope {
        let (world, clients) = (self.stage.world(), self.driver.names());
        let servers = self.reachable_servers.iter().zip(clients.iter().cycle());
        ProbeScope {
            servers: servers.map(|(node, client)| Participant::new(&world.name(*node), client)).collect(),
            clients: clients.iter().map(|name| Participant::new(name, name)).collect(),
            kinds: (self.kinds)(),
            has_large_values: self.has_large_values,
            is_read_only: false,
        }
    }

    fn has_surveyed(&self) -> bool {
        true
    }

    fn pending_call(&self) -> Option<PendingCall> {
        let may_wait = self.may_block || self.servers.len() > 1;
        (self.pending_call)().map(|node| PendingCall { node, may_wait })
    }

    fn may_change_members(&self) -> bool {
        let world = self.stage.world();
        // After the storm, only the story itself can keep a server down.
        let was_stopped =
            |node| !world.is_up(node) || world.is_paused(node) || ending_of(world, node).is_some();
        // Any further client was started by the story, and may act as an administrator.
        let has_further_client = self.stage.context().clients.client_nodes().count() > self.clients.len();
        let faults = &self.stage.context().faults;
        has_further_client
            || self.server_nodes().into_iter().any(|node| !faults.is_kept_down(node) && was_stopped(node))
    }

    fn reopen_history(&self) {
        (self.reopen_history)();
    }

    fn is_history_valid(&self) -> bool {
        (self.is_history_valid)()
    }

    fn record_end(&self) {
        self.monitors.iter().for_each(InvariantMonitor::finish);
        let errors = describe_errors(&self.last_errors.borrow());
        self.stage.context().evidence.set_last_output(errors);
    }
}

/// Returns a line for each client whose latest operation had no reply. Each follows a line break.
fn describe_errors(errors: &[LastError]) -> String {
    let line = |error: &LastError| {
        let text = format!("{}: {:.300}", error.client, error.text.borrow().as_ref()?);
        Some(format!("\n{}", printable(&text).replace('\n', " ")))
    };
    errors.iter().filter_map(line).collect()
}
