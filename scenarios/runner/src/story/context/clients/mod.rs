//! Owns the clients of a run, and what the story expects of each node.
//!
//! A client is either a *task* that `Stage::client` starts here, or a *process*: the main program of a node that the
//! story has created. `roles.rs` decides which nodes are clients, and `waiting.rs` waits for them.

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
    wait_describers: Vec<DescribeWait>,
    /// The nodes that the story has declared as servers and as clients, for example by passing them to a storm.
    servers: Vec<NodeId>,
    clients: Vec<NodeId>,
    /// The nodes that are not meant to finish.
    indefinite: Vec<NodeId>,
    /// The nodes that may exit without failing the run.
    may_exit: Vec<NodeId>,
    /// The clients that the story itself has started, in addition to those of a cluster test.
    story_clients: Vec<NodeId>,
    /// The nodes whose client task has completed.
    finished: Vec<NodeId>,
    /// The end of the latest storm.
    storm_end: Option<StormEnd>,
    /// The time since which every step has been skipped because `shrink` removed it. `None` if the latest step ran.
    steps_removed_since: Option<Duration>,
    /// The time from which timeouts count: when an unfair schedule was replaced, or a deliberate pause ends.
    timeouts_from: Duration,
    /// The end of the latest pause between two steps of a client.
    paused_until: Duration,
    longest_wait: Option<Duration>,
}

#[derive(Clone, Copy)]
struct StormEnd {
    at: Duration,
    /// The number of messages that clients had received by then.
    answers: u64,
}

struct ClientTask {
    name: String,
    node: NodeId,
    task: JoinHandle<()>,
}

impl TrackerState {
    /// Polls the first unfinished client, so that its end wakes the caller. Is ready if all have finished.
    fn poll_clients(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let node = self.unfinished_tasks().next().map(|client| client.node);
        let client = self.tasks.iter_mut().find(|client| Some(client.node) == node);
        client.map_or(Poll::Ready(()), |client| Pin::new(&mut client.task).poll(cx).map(drop))
    }

    fn unfinished_tasks(&self) -> impl Iterator<Item = &ClientTask> {
        let must_finish = |client: &ClientTask| !self.indefinite.contains(&client.node);
        self.tasks.iter().filter(move |client| !client.task.is_finished() && must_finish(client))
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

    /// Returns `true` unless `shrink` has removed the step.
    pub(crate) fn step_enabled(&self, step: &str) -> bool {
        let is_enabled = RandomStream::Step(step).open(self.world).happens();
        let since = &mut self.state.borrow_mut().steps_removed_since;
        *since = if is_enabled { None } else { since.or(Some(self.world.now())) };
        is_enabled
    }

    /// Returns whether a wait for an operation, which `began` then, should end because `shrink` has removed them all.
    pub fn waits_for_removed_steps(&self, began: Duration) -> bool {
        let state = self.state.borrow();
        state.steps_removed_since.is_some_and(|since| self.world.now() >= since.max(began) + MAX_IDLE)
    }

    pub(crate) fn describe_wait(&self, describe: impl Fn(&str) -> Option<String> + 'static) {
        self.state.borrow_mut().wait_describers.push(Box::new(describe));
    }

    /// Describes the clients that have not finished, with what each waits for.
    fn describe_unfinished(&self) -> String {
        let processes = self.unfinished_processes();
        let mut names: Vec<_> =
            self.state.borrow().unfinished_tasks().map(|client| client.name.clone()).collect();
        names.extend(processes.iter().map(|node| self.world.name(*node)));
        let mut text = self.describe_waits(&names);
        if !processes.is_empty() {
            text.push_str("; if a client is not meant to finish, call `stage.runs_indefinitely` for it");
        }
        text
    }

    /// Describes what each of these clients waits for.
    pub fn describe_waits(&self, clients: &[String]) -> String {
        let state = self.state.borrow();
        let describe = |client: &String| {
            let operation = state.wait_describers.iter().find_map(|describe| describe(client));
            operation.unwrap_or_else(|| format!("{client} has not finished"))
        };
        clients.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn clear(&self) {
        self.state.take();
    }
}
