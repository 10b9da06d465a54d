//! The lifecycle of a node: start, crash, power loss, restart.

use std::future::Future;
use std::net::IpAddr;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;

use crate::NodeId;
use crate::engine::executor::{self, Runnable};
use crate::engine::observed::{Observed, record_ending};
use crate::engine::trace::code;
use crate::engine::{CONTEXT, WorldState};
use crate::model::disk::PowerLoss;
use crate::model::exit::Exit;
use crate::model::network::Waiters;
use crate::model::random::{StreamId, StreamName, mix, name_hash};
use crate::model::timers::clock::Clock;

/// Creates the main task of a node, at its start and at every restart: see [`main_task`].
pub(crate) type Factory = Rc<dyn Fn(NodeId) -> Pin<Box<dyn Runnable>>>;

/// The state of a node's process and host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeStatus {
    /// The process runs or is paused.
    Up,
    /// The process has ended. Its host is up and refuses connections.
    Down,
    /// The host is off and does not answer.
    Off,
}

pub(crate) struct Node {
    pub(crate) name: Rc<str>,
    /// A hash of the name, from which the keys of the node's random streams are derived.
    pub(crate) key: u64,
    pub(crate) ip: IpAddr,
    pub(crate) life: NodeStatus,
    /// The virtual time at which the node last stopped or lost power.
    pub(crate) stopped_at: u64,
    pub(crate) paused: bool,
    pub(crate) factory: Option<Factory>,
    /// The source location at which the node was created: the spawn site of its main task.
    pub(crate) site: &'static Location<'static>,
    pub(crate) clock: Clock,
    pub(crate) rand: StreamId,
    /// The offset of the next ephemeral port.
    pub(crate) next_port: u16,
    /// The number of starts.
    pub(crate) starts: u64,
    /// The number of its threads that have passed a preemption point, over all starts.
    pub(crate) preempted_threads: u32,
    /// The time until which the stalls of these threads have used up their share.
    pub(crate) stalls_charged_until: u64,
    /// The error with which the main function ended since the last start, and its time.
    pub(crate) error: Option<(u64, String)>,
    /// The tasks that wait for the signal to terminate.
    pub(crate) signal: Waiters,
    /// The numbers of termination signals sent to the node and received by it.
    pub(crate) terminations: u64,
    pub(crate) terminations_received: u64,
    /// The disk, created at its first use.
    pub(crate) disk: Option<Box<crate::model::disk::Disk>>,
    pub(crate) disk_stream: StreamId,
    /// The tasks that wait for the node to begin a sync.
    pub(crate) sync_watchers: Vec<futures::channel::oneshot::Sender<()>>,
    /// The path that the node last synced. Only recorded while crash points are enabled.
    pub(crate) synced_path: Option<std::path::PathBuf>,
    /// Its program, if it runs an executable.
    pub(crate) executable: Option<Rc<dyn std::any::Any>>,
    /// What its executable adds to the monotonic clock, wrapping, to get the time since its machine has booted.
    pub(crate) uptime_offset: u64,
    pub(crate) observed: Observed,
}

impl Node {
    pub(crate) fn new(
        name: Rc<str>,
        ip: IpAddr,
        factory: Option<Factory>,
        site: &'static Location<'static>,
    ) -> Node {
        Node {
            key: name_hash(&name),
            name,
            ip,
            life: NodeStatus::Down,
            stopped_at: 0,
            paused: false,
            factory,
            site,
            clock: Clock::STEADY,
            rand: StreamId::NONE,
            next_port: 0,
            starts: 0,
            preempted_threads: 0,
            stalls_charged_until: 0,
            error: None,
            signal: Waiters::default(),
            terminations: 0,
            terminations_received: 0,
            disk: None,
            disk_stream: StreamId::NONE,
            sync_watchers: Vec::new(),
            synced_path: None,
            executable: None,
            uptime_offset: 0,
            observed: Observed::default(),
        }
    }
}

impl WorldState {
    /// Returns the random stream from which the code of a node draws.
    pub(crate) fn node_rand(&mut self, node: NodeId) -> StreamId {
        let state = &mut self.nodes[node.index()];
        if state.rand == StreamId::NONE {
            let name = &state.name;
            state.rand = self.chance.open(mix(state.key ^ 0x7261_6e64), || StreamName::Random(name));
        }
        state.rand
    }

    pub(crate) fn record_node(&mut self, node: NodeId, what: &'static str, number: u64) {
        let event = self.record(code::NODE, node, number, 0, |line, _| {
            line.text("what", what);
        });
        if let (Some(trace), false) = (&mut self.trace, matches!(what, "pause" | "resume" | "terminate")) {
            trace.remember_stop(node, what, event);
        }
    }
}

/// Starts a node from its factory. Does nothing if the node runs already. The caller may be code of a crashed
/// node.
pub(crate) fn start(node: NodeId) {
    CONTEXT.with(|context| {
        let (factory, site) = {
            let world = &mut *context.world.borrow_mut();
            let state = &mut world.nodes[node.index()];
            if state.life == NodeStatus::Up {
                return;
            }
            let before = std::mem::replace(&mut state.life, NodeStatus::Up);
            world.off -= usize::from(before == NodeStatus::Off);
            context.shared_access.set(true);
            state.terminations_received = state.terminations;
            state.starts += 1;
            state.error = None;
            state.observed.was_terminated = false;
            state.observed.had_disk_fault = false;
            state.observed.has_listened = false;
            state.observed.was_stopped_without_port = false;
            state.observed.last_change = None;
            state.observed.started_at = world.now;
            let (starts, factory, site) = (state.starts, state.factory.clone(), state.site);
            world.activity.add_start(node);
            world.record_node(node, if starts == 1 { "start" } else { "restart" }, starts);
            (factory, site)
        };
        if let Some(factory) = factory {
            // The factory is code of the node: it sees the node's clock and draws from the node's stream.
            let (caller, fenced) = (context.node.replace(node), context.fenced.replace(false));
            let statics = context.world.borrow_mut().start_statics(node);
            let task = crate::guard::inside(|| factory(node));
            drop(statics);
            context.node.set(caller);
            let key = executor::spawn_boxed(node, task, site);
            context.executor.borrow_mut().begin_main(key);
            executor::detach(key);
            context.fenced.set(fenced);
        }
    });
}

/// Creates the task that runs the main function of a node. `exit` converts its result.
pub(crate) fn main_task<F: Future + 'static>(
    node: NodeId,
    main: F,
    exit: fn(F::Output) -> Result<(), String>,
) -> Pin<Box<dyn Runnable>> {
    // `map` instead of an async block, which would reserve space for the future twice.
    let task = main.map(move |output| end_main(node, exit(output)));
    executor::hosted(node, Box::pin(futures::future::maybe_done(task)))
}

/// Ends the tasks that the main function of a node has spawned, as those of a process end with it. Records an error.
fn end_main(node: NodeId, result: Result<(), String>) {
    if let Err(error) = &result {
        record_error(node, error.clone());
        tracing::error!("the node's main function failed: {error}");
    }
    if !CONTEXT.with(|context| context.fenced.get()) {
        record_ending(node, Exit::Code(result.is_err().into()));
    }
    let removed = CONTEXT.with(|context| context.executor.borrow_mut().end_main(node, context.task.get()));
    for task in removed {
        executor::dispose(node, task);
    }
    // `World::wait` may be waiting for this.
    let mut wakers = Vec::new();
    CONTEXT.with(|context| context.world.borrow_mut().nodes[node.index()].signal.drain_into(&mut wakers));
    wakers.into_iter().for_each(std::task::Waker::wake);
}

/// Records the error with which the main function of a node has ended.
pub(crate) fn record_error(node: NodeId, error: String) {
    CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        world.annotate("error", node, |line| {
            line.text("message", &error);
        });
        world.nodes[node.index()].error = Some((world.now, error));
    });
}

/// Returns a message for each node whose main function has returned an error since its last start.
pub(crate) fn errors(world: &WorldState) -> impl Iterator<Item = String> {
    world.nodes.iter().filter_map(error_of)
}

/// Returns that message for one node.
pub(crate) fn error_of(node: &Node) -> Option<String> {
    let (at, error) = node.error.as_ref()?;
    let at = Duration::from_nanos(*at);
    Some(format!("{} ended with an error at {at:?} and was not started again: {error}", node.name))
}

/// The panic payload of [`abort_node`].
pub(crate) struct NodeAborts;

/// Crashes the running node by unwinding its task.
pub(crate) fn abort_node() -> ! {
    // Until the crash, destructors of the unwinding task can neither send nor write.
    CONTEXT.with(|context| context.fenced.set(true));
    std::panic::resume_unwind(Box::new(NodeAborts))
}

/// The way in which a node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopKind {
    /// The process dies. What it wrote remains in the host's page cache, and the host closes its connections.
    Crash,
    /// The process ends by itself, and has closed its connections. Otherwise like a crash.
    Exit,
    /// The host loses power. Unsynced data may be lost, and peers get no answer.
    PowerLoss,
}

/// Stops a node. All its tasks are dropped now, and their destructors can neither send nor write. If the
/// running task belongs to the node, the rest of its step cannot either.
pub(crate) fn stop(node: NodeId, death: StopKind) {
    stop_losing(node, death, PowerLoss::Drawn);
}

/// Does the same, and `how` says what a power loss destroys.
pub(crate) fn stop_losing(node: NodeId, death: StopKind, how: PowerLoss) {
    CONTEXT.with(|context| {
        let (removed, its_own) = {
            let world = &mut *context.world.borrow_mut();
            let state = &mut world.nodes[node.index()];
            if state.life == NodeStatus::Off
                || (state.life == NodeStatus::Down && death != StopKind::PowerLoss)
            {
                return;
            }
            state.paused = false;
            state.stopped_at = world.now;
            state.life = if death == StopKind::PowerLoss { NodeStatus::Off } else { NodeStatus::Down };
            world.off += usize::from(death == StopKind::PowerLoss);
            context.shared_access.set(true);
            let what = match death {
                StopKind::Crash => "crash",
                StopKind::Exit => "exit",
                StopKind::PowerLoss => "power off",
            };
            // After a finding, the node has died of its own panic or abort, which is no injected fault.
            if death != StopKind::Exit && !context.stop.get() {
                world.record_stop(node, if death == StopKind::Crash { "crash" } else { "power loss" });
            }
            world.end_lines(node);
            world.record_node(node, what, 0);
            let mut exec = context.executor.borrow_mut();
            let its_own = exec.is_running(context.task.get(), node);
            let removed = exec.remove_node(node);
            exec.pause(node, false);
            (removed, its_own)
        };
        let fenced = context.fenced.replace(true);
        for task in removed {
            executor::dispose(node, task);
        }
        context.fenced.set(fenced || its_own);
        let world = &mut *context.world.borrow_mut();
        world.close_ports(node, death);
        if world.nodes[node.index()].disk.is_some() {
            world.with_disk(node, |disk, draw, now| match death {
                StopKind::Crash | StopKind::Exit => disk.process_crash(now, draw),
                StopKind::PowerLoss => disk.power_loss(how, now, draw),
            });
        }
        if death == StopKind::PowerLoss {
            world.cut_power_of_volumes(node);
        }
        // Wakers of this node's own tasks have no effect any more; other nodes' wakers may be in the list,
        // too.
        world.nodes[node.index()].signal.drain_into(&mut world.wakers);
    });
}

impl WorldState {
    /// Closes the sockets that no task of the node owned.
    fn close_ports(&mut self, node: NodeId, death: StopKind) {
        self.close_streams(node, death);
        for port in self.net.ports.of_node(node) {
            self.net.close_port(port, &mut self.wakers);
        }
        self.net.bindings.remove_node(node);
    }
}
