//! What the tasks and threads of a run that does not end wait for, and where.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::Location;
use std::time::Duration;

use super::executor::{TaskInfo, TaskKey, Wait};
use super::wait_sites::{self, Place, WaitKind};
use super::{ThreadContext, WorldState, lifecycle};
use crate::model::network::Protocol;
use crate::{NodeId, text};

/// The most ports and connections that are named for a node.
const SOCKETS: usize = 4;

/// For how long a failed attempt counts in any case, in nanoseconds.
const RECENT: u64 = 10_000_000_000;

/// The name of the thread that runs the tokio runtime of a native node.
pub(crate) const RUNTIME_THREAD: &str = "tokio";

/// One line of the report on a run that does not end.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Waiting {
    /// The name of the node; `world` for the test.
    pub node: String,
    /// A sentence without a full stop.
    pub text: String,
    /// Whether it says why others may wait in vain: a node has ended with an error, or an address is wrong.
    pub is_obstacle: bool,
    /// Where the waiting task was spawned, if `text` says so.
    #[doc(hidden)]
    pub site: Option<&'static Location<'static>>,
    /// Where the task that it waits for was spawned.
    #[doc(hidden)]
    pub awaited_site: Option<&'static Location<'static>>,
    /// Whether it waits for a timer, a task or something unknown, and in no function of the program.
    #[doc(hidden)]
    pub is_idle: bool,
    /// What can end the wait.
    #[doc(hidden)]
    pub kind: WaitKind,
    /// The line of the program at which it waits, or else the function, in a form that is the same on all hosts.
    #[doc(hidden)]
    pub place: Option<String>,
    /// Whether it is the main function of a linked process.
    #[doc(hidden)]
    pub is_main: bool,
}

impl Waiting {
    fn new(node: &str, text: String, kind: WaitKind, place: Option<&Place>) -> Waiting {
        Waiting {
            node: node.to_owned(),
            text: place.iter().fold(text, |text, place| format!("{text}, in {}", place.text)),
            is_obstacle: false,
            site: None,
            awaited_site: None,
            is_idle: false,
            kind,
            place: place.map(|place| place.key.clone()),
            is_main: false,
        }
    }

    /// Removes this place of a spawn from the text.
    #[doc(hidden)]
    pub fn omit_site(&mut self, site: &Location<'_>) {
        self.text = self.text.replace(&spawned_at(site), "");
    }
}

/// A thread that waits.
pub(crate) struct Stack {
    pub(crate) task: TaskKey,
    pub(crate) name: Option<String>,
    pub(crate) backtrace: String,
    /// The number of unfinished tasks in its tokio runtime. Stable tokio tells nothing else about them.
    pub(crate) tasks: usize,
}

/// A future that waits, as one of the wakers shows that it has stored.
pub(crate) struct Suspended {
    pub(crate) node: NodeId,
    /// The data of its wakers, which tells it from other futures.
    pub(crate) address: usize,
    /// The thread whose `block_on` polls it; `None` if it is a task of tokio.
    pub(crate) thread: Option<TaskKey>,
    /// The call that has stored the waker.
    pub(crate) backtrace: String,
}

/// The attempts of nodes to reach something that is not there, each with its latest time.
pub(crate) struct Misses {
    ports: BTreeMap<Refusal, u64>,
    names: RefCell<BTreeMap<(NodeId, String), u64>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Refusal {
    client: NodeId,
    server: NodeId,
    port: u16,
}

impl Misses {
    pub(crate) const fn new() -> Misses {
        Misses { ports: BTreeMap::new(), names: RefCell::new(BTreeMap::new()) }
    }

    /// Returns one of the host names that this node failed to resolve, if there are any.
    pub(crate) fn name_sought_by(&self, node: NodeId) -> Option<String> {
        self.names.borrow().keys().find(|(client, _)| *client == node).map(|(_, name)| name.clone())
    }
}

impl WorldState {
    /// Records that a call or a connection was refused.
    #[cold]
    pub(crate) fn miss_port(&mut self, client: NodeId, server: NodeId, port: u16) {
        self.misses.ports.insert(Refusal { client, server, port }, self.now);
        self.count_refusal(client, server, port);
    }

    /// Records that a name was not found.
    #[cold]
    pub(crate) fn miss_name(&self, client: NodeId, name: &str) {
        self.misses.names.borrow_mut().insert((client, name.to_owned()), self.now);
    }

    fn called(&self, node: NodeId) -> &str {
        if node == NodeId::WORLD { "the test" } else { self.node_name(node) }
    }

    /// Returns the ports on which a node accepts connections or calls.
    fn listening(&self, node: NodeId) -> Vec<u16> {
        let is_bound = |port: &u16| self.net.bindings.is_bound(Protocol::Call.port(node, *port));
        let listeners = &self.net.streams.listeners;
        let ports =
            listeners.indices(|it| it.node == node).into_iter().filter_map(|index| listeners.peek(index));
        let calls = self.net.ports.numbers_of(node).filter(is_bound);
        let mut ports: Vec<u16> = ports.map(|it| it.port).chain(calls).collect();
        ports.sort_unstable();
        ports.dedup();
        ports
    }

    /// Returns what is missing still, and was asked for lately or in the second half of the run.
    fn obstacles(&self) -> Vec<Waiting> {
        let obstacle = |node, text| Waiting {
            is_obstacle: true,
            ..Waiting::new(self.node_name(node), text, WaitKind::Other, None)
        };
        let errors = self.nodes.iter().enumerate();
        let errors =
            errors.filter_map(|(index, node)| Some(obstacle(NodeId::at(index), lifecycle::error_of(node)?)));
        let mut obstacles: Vec<Waiting> = errors.collect();
        let is_recent = |at: u64| self.now - at <= RECENT.max(self.now / 2);
        for ((client, name), _) in self.misses.names.borrow().iter().filter(|(_, at)| is_recent(**at)) {
            if !self.names.contains_key(name.as_str()) {
                let nodes: Vec<&str> = self.nodes.iter().skip(1).map(|node| &*node.name).collect();
                let (who, nodes) = (self.called(*client), nodes.join(", "));
                obstacles
                    .push(obstacle(*client, format!("{who} looks for '{name}', but the nodes are {nodes}")));
            }
        }
        for (&Refusal { client, server, port }, at) in
            self.misses.ports.iter().filter(|(_, at)| is_recent(**at))
        {
            let (ports, name) = (self.listening(server), self.node_name(server));
            let why = match &ports[..] {
                _ if ports.contains(&port) => continue,
                _ if self.nodes[server.index()].life != lifecycle::NodeStatus::Up => "is down".to_owned(),
                [] => "listens on no port".to_owned(),
                _ => format!("listens only on {}", list(ports.iter().map(|port| format!("port {port}")))),
            };
            let (who, at) = (self.called(client), text::span(Duration::from_nanos(*at)));
            obstacles.push(obstacle(
                client,
                format!("{who} is refused at {name}:{port}, last at {at}: {name} {why}"),
            ));
        }
        obstacles
    }

    /// Describes the sockets for whose events a thread of a node may wait.
    fn sockets(&self, node: NodeId) -> String {
        let (ports, endpoints) = (self.listening(node), &self.net.streams.endpoints);
        let open = endpoints.indices(|it| it.ends.node == node && it.handles > 0).into_iter();
        let open =
            open.filter_map(|index| endpoints.peek(index)).map(|it| match self.node_name(it.ends.peer) {
                peer if ports.contains(&it.ends.port) => format!("a connection from {peer}"),
                peer => format!("a connection to {peer}:{}", it.ends.peer_port),
            });
        match list(open.chain(ports.iter().map(|port| format!("port {port}")))) {
            all if all.is_empty() => all,
            all => format!(" ({all})"),
        }
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.collect();
    let more = items.len().saturating_sub(SOCKETS);
    let named = items[..items.len() - more].join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}

/// Returns the obstacles, and then what the test and each task wait for. `running` is left out. Without `futures`, the tasks of
/// tokio are only counted.
pub(crate) fn all(
    context: &ThreadContext,
    stacks: &[Stack],
    futures: Option<&[Suspended]>,
    running: Option<TaskKey>,
) -> Vec<Waiting> {
    let (world, exec) = (context.world.borrow(), context.executor.borrow());
    let mut all = world.obstacles();
    let test =
        TaskInfo { key: TaskKey::MAIN, node: NodeId::WORLD, serial: 0, site: None, wait: exec.main_wait() };
    for task in [test].into_iter().chain(exec.unfinished()).filter(|task| Some(task.key) != running) {
        let stack = stacks.iter().find(|stack| stack.task == task.key);
        all.extend(of_task(context, &task, stack, futures));
    }
    all.extend(of_spawned_tasks(&world, futures.unwrap_or_default()));
    all
}

/// Describes a task of the world's executor, which may be a thread. One in `block_on` may wait for several things.
fn of_task(
    context: &ThreadContext,
    task: &TaskInfo,
    stack: Option<&Stack>,
    futures: Option<&[Suspended]>,
) -> Vec<Waiting> {
    let world = context.world.borrow();
    let (node, name) = (world.node_name(task.node), stack.and_then(|stack| stack.name.as_deref()));
    let place = stack.and_then(|stack| wait_sites::place(&stack.backtrace));
    let primitive = stack.and_then(|stack| wait_sites::of_thread(&stack.backtrace));
    let (sockets, tasks) = (world.sockets(task.node), stack.map_or(0, |stack| stack.tasks));
    // The task in which the destructors of the test would run.
    let is_last_of_test =
        task.site == Some(world.nodes[0].site) && task.wait == Wait::Nothing && place.is_none();
    if is_last_of_test || name == Some(RUNTIME_THREAD) && tasks == 0 && sockets.is_empty() {
        return Vec::new();
    }
    let (who, site) = match (name, task.site) {
        (_, None) => ("the test itself".to_owned(), None),
        (Some(name), _) if name != "task" => (format!("thread '{name}' of node '{node}'"), None),
        (None, _) if stack.is_some() => (format!("a thread of node '{node}'"), None),
        _ => (describe(&world, task), task.site),
    };
    let (kind, is_main) = (primitive.map_or(WaitKind::Other, |it| it.kind), name == Some("main"));
    // Of the threads of a runtime, one waits for its events. It counts the tasks, unless each has a line of its own.
    let is_listed = |future: &&Suspended| future.node == task.node && future.thread.is_none();
    let listed: BTreeSet<_> =
        futures.unwrap_or_default().iter().filter(is_listed).map(|it| it.address).collect();
    let counted = if task.wait == Wait::Events && listed.len() < tasks { tasks } else { 0 };
    if let Some(futures) = futures.filter(|_| kind == WaitKind::Runtime) {
        let polled = futures.iter().filter(|future| future.thread == Some(task.key));
        let describe =
            |future| Waiting { site, is_main, ..of_polled_future(node, &who, future, place.as_ref()) };
        let mut lines: Vec<_> = polled.map(describe).collect();
        lines.dedup();
        // An idle worker says nothing that the lines of its tasks do not.
        let is_idle_worker = !is_main && place.is_none() && (task.wait != Wait::Events || sockets.is_empty());
        if !lines.is_empty() || is_idle_worker && counted == 0 {
            return lines;
        }
    }
    let mut is_idle = place.is_none() && matches!(task.wait, Wait::Nothing | Wait::Sleep | Wait::Join(_));
    let wait = match (task.wait, primitive) {
        (Wait::Futex | Wait::Nothing, Some(primitive)) => {
            is_idle = false;
            primitive.text.to_owned()
        }
        // A task with a thread of its own may use tokio, whose driver waits in its place.
        (Wait::Nothing, None) if stack.is_some() && !sockets.is_empty() => {
            format!("for another task, or on a socket{sockets}")
        }
        (Wait::Events, _) => what(&world, context, task.wait) + &sockets,
        _ => what(&world, context, task.wait),
    };
    let mut line = Waiting::new(node, format!("{who} waits {wait}"), kind, place.as_ref());
    match counted {
        0 => {}
        1 => line.text.push_str("; 1 spawned task of its tokio runtime waits"),
        tasks => line.text.push_str(&format!("; {tasks} spawned tasks of its tokio runtime wait")),
    }
    let awaited_site = match task.wait {
        Wait::Join(key) => context.executor.borrow().info(key).and_then(|awaited| awaited.site),
        _ => None,
    };
    vec![Waiting { site, awaited_site, is_idle, is_main, ..line }]
}

/// Describes a future that a thread polls. If no code of the program is in the future, the place is that of the thread.
fn of_polled_future(node: &str, who: &str, future: &Suspended, caller: Option<&Place>) -> Waiting {
    let (wait, place) = (wait_sites::of_future(&future.backtrace), wait_sites::place(&future.backtrace));
    Waiting::new(node, format!("{who} waits {}", wait.text), wait.kind, place.as_ref().or(caller))
}

/// Describes the tasks of tokio, with one line for all those of a node that wait at the same place.
fn of_spawned_tasks(world: &WorldState, futures: &[Suspended]) -> Vec<Waiting> {
    let mut groups = BTreeMap::new();
    for future in futures.iter().filter(|future| future.thread.is_none()) {
        let (wait, place) = (wait_sites::of_future(&future.backtrace), wait_sites::place(&future.backtrace));
        let key = (future.node, place.as_ref().map(|place| place.text.clone()), wait.text);
        groups.entry(key).or_insert((0, wait, place)).0 += 1;
    }
    let lines = groups.into_iter().map(|((node, ..), (count, wait, place))| {
        let node = world.node_name(node);
        let text = match count {
            1 => format!("a tokio task of node '{node}' waits {}", wait.text),
            _ => format!("{count} tokio tasks of node '{node}' wait {}", wait.text),
        };
        Waiting::new(node, text, wait.kind, place.as_ref())
    });
    lines.collect()
}

/// A linked process that cannot continue by itself, and that no socket, timer or signal can wake.
#[derive(Clone, Copy, Debug)]
pub struct Rest {
    /// Whether it shares no memory with the test and other nodes, so that they cannot wake it either.
    pub is_isolated: bool,
}

fn spawned_at(site: &Location<'_>) -> String {
    format!(" (spawned at {})", super::place::place(site))
}

pub(super) fn describe(world: &WorldState, task: &TaskInfo) -> String {
    let site = task.site.map_or_else(String::new, spawned_at);
    format!("task {} of node '{}'{site}", task.serial, world.node_name(task.node))
}

pub(super) fn what(world: &WorldState, context: &ThreadContext, wait: Wait) -> String {
    match wait {
        Wait::Nothing => "for another task, as on a channel or a lock".to_owned(),
        Wait::Sleep => "for a timer".to_owned(),
        Wait::Futex => "for a lock, a channel or another thread".to_owned(),
        Wait::Join(key) => match context.executor.borrow().info(key) {
            Some(task) => format!("for {}", describe(world, &task)),
            None => "for a task that has ended".to_owned(),
        },
        Wait::Datagram(port) => format!("for a datagram at port {port}"),
        Wait::Accept(port) => format!("for a connection at port {port}"),
        Wait::Stream(place, wait_for) => world.describe_stream(place, wait_for),
        Wait::Reply(node) => format!("for a reply from node '{}'", world.node_name(node)),
        Wait::Request(port) => format!("for a request at port {port}"),
        Wait::Events => "for an event of its files, sockets and timers".to_owned(),
        Wait::Disk => "for the disk".to_owned(),
        Wait::Signal => "for a signal".to_owned(),
    }
}
