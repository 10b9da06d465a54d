//! Owns the clients of a run, and what the story expects of each node.
//!
//! `Stage` starts its clients here. `roles.rs` decides which other nodes are clients, and `waiting.rs` waits for them.

mod roles;
mod waiting;

use std::cell::RefCell;
use std::future::pending;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::task::JoinHandle;
use stormglass_sim::{NodeId, World};

use super::{RunEvidence, RunSetup};
use crate::support::RandomStream;

/// A callback that gets a client's name and describes what it is waiting for, or returns `None` if it cannot tell.
type DescribeWait = Box<dyn Fn(&str) -> Option<String>>;

/// How long a run keeps waiting for an operation while all steps of its clients are ones that `shrink` has removed.
const MAX_IDLE: Duration = Duration::from_secs(1);

/// The owner of a run's clients, and of the story's waits.
///
/// Each client task has a node of its own, and finishes at most once.
pub struct ClientTracker {
    world: World,
    setup: Rc<RunSetup>,
    evidence: Rc<RunEvidence>,
    state: RefCell<TrackerState>,
}

#[derive(Default)]
struct TrackerState {
    tasks: Vec<ClientTask>,
    describe_wait: Vec<DescribeWait>,
    servers: Vec<NodeId>,
    clients: Vec<NodeId>,
    /// The nodes that are not meant to finish.
    indefinite: Vec<NodeId>,
    /// The nodes that may exit without failing the run.
    supervised: Vec<NodeId>,
    /// The clients that the story itself has started, in addition to those of a cluster test.
    administrators: Vec<NodeId>,
    /// The nodes created by `Stage::client` whose client task has completed.
    finished: Vec<NodeId>,
    /// In edition 2, the number of answers that clients had received when the latest storm ended.
    answers_at_calm: Option<u64>,
    /// The time at which the latest storm ended. It is only recorded in edition 2.
    calm_since: Option<Duration>,
    /// The time since which every step has been skipped because `shrink` removed it. `None` if the latest step ran.
    steps_removed_since: Option<Duration>,
    /// The time from which timeouts count: when an unfair schedule was replaced, or a deliberate pause ends.
    fair_from: Duration,
    /// The end of the latest pause between two steps of a client.
    paused_until: Duration,
    longest_wait: Option<Duration>,
}

struct ClientTask {
    name: String,
    node: NodeId,
    task: JoinHandle<()>,
}

impl TrackerState {
    /// Polls the first unfinished client, so that its end wakes the caller. Is ready if all have finished.
    fn poll_clients(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let node = self.unfinished_clients().next().map(|client| client.node);
        let client = self.tasks.iter_mut().find(|client| Some(client.node) == node);
        client.map_or(Poll::Ready(()), |client| Pin::new(&mut client.task).poll(cx).map(drop))
    }

    fn unfinished_clients(&self) -> impl Iterator<Item = &ClientTask> {
        self.tasks
            .iter()
            .filter(|client| !client.task.is_finished() && !self.indefinite.contains(&client.node))
    }
}

impl ClientTracker {
    pub(super) fn new(world: World, setup: Rc<RunSetup>, evidence: Rc<RunEvidence>) -> Self {
        Self { world, setup, evidence, state: RefCell::default() }
    }

    /// Starts a client on a new node. Its return is recorded, which distinguishes finishing from a crash of the node.
    #[track_caller]
    pub(crate) fn start(self: &Rc<Self>, name: &str, work: LocalBoxFuture<'static, ()>) -> NodeId {
        let node = self.world.node(name, pending::<()>);
        debug_assert!(!self.has_client_task(node), "each client has a node of its own");
        let tracker = self.clone();
        let work: LocalBoxFuture<'static, ()> = Box::pin(async move {
            work.await;
            let finished = &mut tracker.state.borrow_mut().finished;
            debug_assert!(!finished.contains(&node), "a client finishes once");
            finished.push(node);
        });
        let task = self.world.spawn_on(node, work);
        self.state.borrow_mut().tasks.push(ClientTask { name: name.into(), node, task });
        node
    }

    /// Returns whether `node` was created by [`client`](crate::Stage::client).
    fn has_client_task(&self, node: NodeId) -> bool {
        self.state.borrow().tasks.iter().any(|client| client.node == node)
    }

    /// Returns the first of the names `c0`, `c1` and so on that no client has.
    pub(crate) fn free_client_name(&self) -> String {
        let state = self.state.borrow();
        let mut names = (0..).map(|number| format!("c{number}"));
        let is_free = |name: &String| state.tasks.iter().all(|client| client.name != *name);
        names.find(is_free).expect("there are more names than clients")
    }

    pub(crate) fn step_enabled(&self, step: &str) -> bool {
        // This is true unless `shrink` has removed the step.
        let is_enabled = RandomStream::Step(step).open(self.world).happens();
        let since = &mut self.state.borrow_mut().steps_removed_since;
        *since = (!is_enabled).then(|| since.unwrap_or_else(|| self.world.now()));
        is_enabled
    }

    /// Returns whether a wait for an operation, which `began` at this time, should end because `shrink` has removed
    /// the operations.
    pub fn waits_for_removed_steps(&self, began: Duration) -> bool {
        let state = self.state.borrow();
        self.setup.options.switches().skips_removed_steps
            && state.steps_removed_since.is_some_and(|since| self.world.now() >= since.max(began) + MAX_IDLE)
    }

    pub(crate) fn describe_wait(&self, describe: impl Fn(&str) -> Option<String> + 'static) {
        self.state.borrow_mut().describe_wait.push(Box::new(describe));
    }

    /// Describes the clients that have not finished, with what each waits for.
    fn unfinished(&self) -> String {
        let programs = self.unfinished_programs();
        let mut names: Vec<_> =
            self.state.borrow().unfinished_clients().map(|client| client.name.clone()).collect();
        names.extend(programs.iter().map(|node| self.world.name(*node)));
        let mut text = self.describe_waits(&names);
        if !programs.is_empty() {
            text.push_str("; if a client is not meant to finish, call `stage.runs_indefinitely` for it");
        }
        text
    }

    /// Describes what each of these clients waits for.
    pub fn describe_waits(&self, clients: &[String]) -> String {
        let state = self.state.borrow();
        let waiting: Vec<String> = clients
            .iter()
            .map(|client| {
                let operation = state.describe_wait.iter().find_map(|describe| describe(client));
                operation.unwrap_or_else(|| format!("{client} has not finished"))
            })
            .collect();
        waiting.join("; ")
    }

    pub(super) fn clear(&self) {
        self.state.take();
    }
}
