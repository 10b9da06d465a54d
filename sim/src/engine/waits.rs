//! What the tasks and threads of a run that does not end wait for, and where.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::Location;
use std::time::Duration;

use super::backtrace::{Frame, frames};
use super::executor::{TaskInfo, TaskKey, Wait};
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
}

impl Waiting {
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
            node: self.node_name(node).to_owned(),
            text,
            is_obstacle: true,
            site: None,
            awaited_site: None,
            is_idle: false,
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

/// Returns the obstacles, and then what the test and each task wait for. `running` is left out.
pub(crate) fn all(context: &ThreadContext, stacks: &[Stack], running: Option<TaskKey>) -> Vec<Waiting> {
    let (world, exec) = (context.world.borrow(), context.executor.borrow());
    let mut all = world.obstacles();
    let test =
        TaskInfo { key: TaskKey::MAIN, node: NodeId::WORLD, serial: 0, site: None, wait: exec.main_wait() };
    for task in [test].into_iter().chain(exec.unfinished()).filter(|task| Some(task.key) != running) {
        let stack = stacks.iter().find(|stack| stack.task == task.key);
        let place = stack.and_then(|stack| place(&stack.backtrace));
        // The task in which the destructors of the test would run.
        if task.site == Some(world.nodes[0].site) && task.wait == Wait::Nothing && place.is_none() {
            continue;
        }
        let is_unused = |stack: &Stack| stack.name.as_deref() == Some(RUNTIME_THREAD) && stack.tasks == 0;
        if stack.is_some_and(is_unused) && world.sockets(task.node).is_empty() {
            continue;
        }
        let mut site = None;
        let who = match (stack.and_then(|stack| stack.name.as_deref()), task.site) {
            (_, None) => "the test itself".to_owned(),
            (Some(name), _) if name != "task" => {
                format!("thread '{name}' of node '{}'", world.node_name(task.node))
            }
            (None, _) if stack.is_some() => format!("a thread of node '{}'", world.node_name(task.node)),
            _ => {
                site = task.site;
                describe(&world, &task)
            }
        };
        let mut wait = what(&world, context, task.wait);
        let mut is_idle = place.is_none() && matches!(task.wait, Wait::Nothing | Wait::Sleep | Wait::Join(_));
        match (task.wait, stack.and_then(|stack| primitive(&stack.backtrace))) {
            (Wait::Futex | Wait::Nothing, Some(primitive)) => {
                wait = primitive.to_owned();
                is_idle = false;
            }
            // A task with a thread of its own may use tokio, whose driver waits in its place.
            (Wait::Nothing, None) if stack.is_some() && !world.sockets(task.node).is_empty() => {
                wait = format!("for another task, or on a socket{}", world.sockets(task.node));
            }
            (Wait::Events, _) => wait.push_str(&world.sockets(task.node)),
            _ => {}
        }
        let mut text =
            format!("{who} waits {wait}{}", place.map_or_else(String::new, |place| format!(", in {place}")));
        // Of the threads of a runtime, one waits for its events.
        match stack.filter(|_| task.wait == Wait::Events).map_or(0, |stack| stack.tasks) {
            0 => {}
            1 => text.push_str("; 1 spawned task of its tokio runtime waits"),
            tasks => text.push_str(&format!("; {tasks} spawned tasks of its tokio runtime wait")),
        }
        let awaited_site = match task.wait {
            Wait::Join(key) => exec.info(key).and_then(|awaited| awaited.site),
            _ => None,
        };
        let node = world.node_name(task.node).to_owned();
        all.push(Waiting { node, text, is_obstacle: false, site, awaited_site, is_idle });
    }
    all
}

/// Returns what a thread waits for, by the innermost function of its backtrace that tells.
pub(crate) fn primitive(backtrace: &str) -> Option<&'static str> {
    const FUNCTIONS: [(&str, &str); 13] = [
        ("tokio::runtime::blocking::pool::Inner::run", "for work of tokio's blocking pool"),
        ("multi_thread::park", "for work of its tokio runtime"),
        ("Barrier", "at a barrier"),
        ("Mutex", "for a mutex"),
        ("RwLock", "for a read-write lock"),
        ("sync::mpmc", "on a channel"),
        ("crossbeam_channel", "on a channel"),
        ("flume", "on a channel"),
        ("JoinInner", "for the end of a thread"),
        ("pthread_join", "for the end of a thread"),
        ("sync::once", "for an initialisation"),
        ("tokio::runtime::park", "in `block_on`"),
        ("local_pool::", "in `block_on`"),
    ];
    // Beyond the first function of the program there are only callers.
    let inner = || frames(backtrace).take_while(|frame| !frame.is_own()).map(|frame| frame.function);
    let path = |function: &str, name: &str| function.split('<').take(2).any(|part| part.contains(name));
    let known = inner().find_map(|function| FUNCTIONS.iter().find(|(name, _)| path(function, name)));
    let condition =
        || inner().any(|function| function.contains("Condvar")).then_some("for a condition variable");
    known.map(|(_, wait)| *wait).or_else(condition)
}

/// Returns the innermost function of a backtrace that is the program's own, with its line if that is known.
pub(crate) fn place(backtrace: &str) -> Option<String> {
    let Frame { function, source } = frames(backtrace).find(Frame::is_own)?;
    let function = function.replace("::{{closure}}", "");
    let function = function.split("::{closure#").next().unwrap_or_default();
    Some(match source.trim_start_matches("./") {
        "" => function.to_owned(),
        file if function.starts_with('{') => file.to_owned(),
        file => format!("{function} ({file})"),
    })
}

impl Frame<'_> {
    fn is_own(&self) -> bool {
        const RUNTIME: &str = "std core alloc test libc rustix nix tokio mio lock_api flume __rustc";
        const FAMILIES: [&str; 4] = ["stormglass_", "futures", "parking_lot", "crossbeam"];
        let path = self.function.trim_start_matches(['<', '&']).split('<').next().unwrap_or_default();
        // Functions of C have no path, and with line tables alone neither have those that are inlined.
        let owner = match path.split_once("::") {
            Some((owner, _)) => owner,
            None if self.source.contains(".rs:") => "",
            None => return false,
        };
        let is_library = self.source.contains("/registry/src/") || self.is_in_runtime_source();
        let is_runtime = RUNTIME.split(' ').any(|name| name == owner)
            || FAMILIES.iter().any(|name| owner.starts_with(name));
        !is_library && !is_runtime && !owner.contains(' ')
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backtrace_tells_what_a_thread_waits_for_and_where() {
        let backtrace = "   0: stormglass_sim::linux::linked::thread::pause\n   1: syscall
           2: std::sys::sync::mutex::futex::Mutex::lock_contended\n at /rustc/abc/library/std/src/a.rs:1:2
           3: pool::Pool::get\n at /cargo/registry/src/index/pool-1.0.0/src/lib.rs:5:1
           4: bank::transfer::{{closure}}\n at ./tests/bank.rs:7:9\n   5: std::sync::mpmc::Receiver<T>::recv";
        assert_eq!(primitive(backtrace), Some("for a mutex"));
        assert_eq!(place(backtrace).unwrap(), "bank::transfer (tests/bank.rs:7:9)");
        let inlined = "0: wait<a::B>\n at ./src/a.rs:1:1\n1: lock<u8>\n at /rust/lib/rustlib/src/mutex.rs:1:1\n2: pay\n at ./tests/bank.rs:2:1";
        assert_eq!(place(inlined).unwrap(), "pay (tests/bank.rs:2:1)");
        assert_eq!((primitive("disabled backtrace"), place("disabled backtrace")), (None, None));
    }
}
