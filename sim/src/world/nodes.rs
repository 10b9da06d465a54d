//! Creating, stopping and restarting nodes.

use std::fmt::Display;
use std::future::Future;
use std::net::IpAddr;
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

use super::World;
use crate::NodeId;
use crate::engine::lifecycle::{self, Node, NodeStatus, StopKind};
use crate::engine::trace::code;
use crate::engine::{CONTEXT, with_shared_world, with_world};
use crate::model::disk::Disk;
use crate::model::timers::clock::ClockFault;
use crate::net::address::standard_ip;

/// The result types that the main function of a node may have.
pub trait IntoExit {
    /// Converts the result; an error becomes text.
    fn into_exit(self) -> Result<(), String>;
}

impl IntoExit for () {
    fn into_exit(self) -> Result<(), String> {
        Ok(())
    }
}

impl<E: Display> IntoExit for Result<(), E> {
    fn into_exit(self) -> Result<(), String> {
        self.map_err(|error| error.to_string())
    }
}

/// Makes the type `!` nameable in stable Rust, as `<fn() -> ! as Returns>::Type`.
#[doc(hidden)]
pub trait Returns {
    /// The return type of the function.
    type Type;
}

impl<T> Returns for fn() -> T {
    type Type = T;
}

/// The result of a main function that never returns.
impl IntoExit for <fn() -> ! as Returns>::Type {
    fn into_exit(self) -> Result<(), String> {
        self
    }
}

/// A function that creates the main function of a node, at its start and at every restart.
pub trait Factory<Fut>: Fn() -> Fut + 'static {}

impl<Fut, F: Fn() -> Fut + 'static> Factory<Fut> for F {}

/// Adds a node and starts it if it has a factory.
#[track_caller]
pub(crate) fn add_node(name: &str, ip: Option<IpAddr>, factory: Option<lifecycle::Factory>) -> NodeId {
    let site = Location::caller();
    let starts = factory.is_some();
    let id = CONTEXT.with(|context| {
        let world = &mut *context.world.borrow_mut();
        let id = NodeId::at(world.nodes.len());
        let address = ip.unwrap_or_else(|| standard_ip(id));
        let taken = world.nodes.iter().find(|node| node.ip == address);
        assert!(
            taken.is_none(),
            "the address {address} belongs to node '{}' already",
            taken.map_or("", |node| &node.name)
        );
        let name: Rc<str> = name.into();
        let named = *world.names.entry(name.clone()).or_insert(id);
        assert!(named == id, "a node named '{name}' exists already");
        world.nodes.push(Node::new(name, address, factory, site));
        world.net.add_node(world.nodes.len());
        if ip.is_some() {
            world.net.addresses.insert(address, id);
        }
        context.executor.borrow_mut().add_node();
        if !starts {
            world.nodes[id.index()].life = NodeStatus::Up;
        }
        id
    });
    if starts {
        lifecycle::start(id);
    }
    id
}

impl World {
    /// Creates a node and starts it. `factory` creates the node's main function, at this start and at every
    /// restart. When it returns, the tasks that it has spawned end. Those of [`spawn_on`](World::spawn_on)
    /// continue.
    ///
    /// # Panics
    /// If a node with this name exists.
    #[track_caller]
    pub fn node<Fut>(self, name: &str, factory: impl Factory<Fut>) -> NodeId
    where
        Fut: Future<Output: IntoExit> + 'static,
    {
        self.make(name, None, factory)
    }

    /// Creates a node with this address and starts it.
    ///
    /// # Panics
    /// If a node with this name or address exists.
    #[track_caller]
    pub fn node_at<Fut>(self, name: &str, ip: IpAddr, factory: impl Factory<Fut>) -> NodeId
    where
        Fut: Future<Output: IntoExit> + 'static,
    {
        self.make(name, Some(ip), factory)
    }

    #[track_caller]
    fn make<Fut>(self, name: &str, ip: Option<IpAddr>, factory: impl Factory<Fut>) -> NodeId
    where
        Fut: Future<Output: IntoExit> + 'static,
    {
        // `map` instead of an async block, which would reserve space for the future twice.
        let factory: lifecycle::Factory =
            Rc::new(move |node| lifecycle::main_task(node, factory(), IntoExit::into_exit));
        add_node(name, ip, Some(factory))
    }

    /// Returns the node with this name.
    pub fn id(self, name: &str) -> Option<NodeId> {
        with_world(|world| world.names.get(name).copied())
    }

    /// Returns the node with this host name, so that a fault can name its target: `world.crash(world.host("n1"))`.
    ///
    /// # Panics
    /// If there is no such node. [`id`](World::id) returns `None` instead.
    #[track_caller]
    pub fn host(self, name: &str) -> NodeId {
        let Some(node) = self.id(name) else {
            let count = with_world(|world| world.nodes.len());
            let nodes = (0..count).map(NodeId::at).filter(|node| *node != NodeId::WORLD);
            let names: Vec<_> = nodes.map(|node| self.name(node)).collect();
            panic!("there is no node '{name}'; the nodes are {names:?}");
        };
        node
    }

    /// Does the same for a group: `world.partition(&world.hosts(["n1"]), &world.hosts(["n2", "n3"]))`.
    ///
    /// # Panics
    /// If one of the nodes does not exist.
    #[track_caller]
    pub fn hosts(self, names: impl IntoIterator<Item: AsRef<str>>) -> Vec<NodeId> {
        let mut nodes = Vec::new();
        // A closure would hide the caller from the panic.
        for name in names {
            nodes.push(self.host(name.as_ref()));
        }
        nodes
    }

    /// Returns the name of a node.
    pub fn name(self, node: NodeId) -> String {
        with_world(|world| world.node_name(node).to_owned())
    }

    /// Gives every node a second address, of IPv6: the node with 10.0.0.2 gets `fd53:746f:726d::a00:2`. Call it before the nodes run.
    ///
    /// Linked processes and executables find the address on their interface, and a node's name resolves to both. By default
    /// nodes have only IPv4 besides `::1`, as containers do.
    pub fn enable_ipv6(self) {
        with_world(|world| world.net.has_ipv6 = true);
    }

    /// Returns the address of a node.
    pub fn ip(self, node: NodeId) -> IpAddr {
        with_world(|world| world.nodes[node.index()].ip)
    }

    /// Returns whether a node is up. A paused node is.
    pub fn is_up(self, node: NodeId) -> bool {
        with_shared_world(|world| world.nodes[node.index()].life == NodeStatus::Up)
    }

    /// Returns whether a node is paused.
    pub fn is_paused(self, node: NodeId) -> bool {
        with_shared_world(|world| world.nodes[node.index()].paused)
    }

    /// Ends the process of a node as if it had exited. Unlike a crash, that counts as no fault.
    #[doc(hidden)]
    pub fn stop(self, node: NodeId) {
        lifecycle::stop(node, StopKind::Exit);
    }

    /// Returns how often a node was started.
    pub fn starts(self, node: NodeId) -> u64 {
        with_shared_world(|world| world.nodes[node.index()].starts)
    }

    /// Returns a message for each node whose main function has returned an error since its last start. Only
    /// [`restart`](World::restart) starts such a node again.
    pub fn errors(self) -> Vec<String> {
        with_shared_world(|world| lifecycle::errors(world).collect())
    }

    /// Returns the lines that linked processes and native nodes still repeat.
    #[doc(hidden)]
    pub fn repeated_lines(self) -> Vec<crate::engine::repeated_lines::RepeatedLine> {
        with_shared_world(|world| world.repeated_lines())
    }

    /// Kills the process of a node. Its writes remain in the host's page cache and are available after a
    /// restart. As on Linux, its connections are closed, and those with unread data are reset.
    pub fn crash(self, node: NodeId) {
        lifecycle::stop(node, StopKind::Crash);
    }

    /// Cuts the power of a node. Unsynced writes may be lost, and peers receive no answer.
    pub fn power_off(self, node: NodeId) {
        lifecycle::stop(node, StopKind::PowerLoss);
    }

    /// Calls `act` with the disk of a node, to inject faults or inspect it.
    pub fn disk<R>(self, node: NodeId, act: impl FnOnce(&mut Disk) -> R) -> R {
        let mut disk = with_world(|world| world.take_disk(node));
        let result = act(&mut disk);
        with_world(|world| world.put_disk(node, disk));
        result
    }

    /// Replaces a node's disk by an empty one.
    pub fn wipe(self, node: NodeId) {
        with_world(|world| {
            world.activity.add_fault("wiped disk");
            world.nodes[node.index()].observed.was_damaged = true;
            world.record_node(node, "wipe", 0);
        });
        self.disk(node, Disk::wipe);
    }

    /// Starts a node that is down. Does nothing if it is up.
    pub fn restart(self, node: NodeId) {
        lifecycle::start(node);
    }

    /// Pauses a node, like a long garbage collection or a suspended virtual machine: time passes and messages
    /// arrive, but no task runs.
    pub fn pause(self, node: NodeId) {
        self.set_paused(node, true);
    }

    /// Resumes a paused node. Timers that have expired fire late.
    pub fn resume(self, node: NodeId) {
        self.set_paused(node, false);
    }

    fn set_paused(self, node: NodeId, paused: bool) {
        // A preempted thread may hold a lock that the test or another node needs during the pause.
        if paused && let Some(hooks) = CONTEXT.with(|context| context.preemption.get()) {
            (hooks.end)(node);
        }
        CONTEXT.with(|context| {
            let world = &mut *context.world.borrow_mut();
            let state = &mut world.nodes[node.index()];
            if state.paused == paused || state.life != NodeStatus::Up {
                return;
            }
            state.paused = paused;
            if paused {
                world.activity.add_fault("pause");
                world.log_fault("pause", node, None);
            }
            world.record_node(node, if paused { "pause" } else { "resume" }, 0);
            context.executor.borrow_mut().pause(node, paused);
        });
    }

    /// Asks a node to terminate, as SIGTERM does: `sim::signal::terminate()` completes on the node. A process
    /// ([`World::process`]) gets the signal, and ends if it has no handler for it.
    pub fn terminate(self, node: NodeId) {
        let wakers = with_world(|world| {
            world.record_stop(node, "graceful stop");
            world.record_node(node, "terminate", 0);
            world.nodes[node.index()].terminations += 1;
            world.nodes[node.index()].observed.was_terminated = true;
            let mut wakers = Vec::new();
            world.nodes[node.index()].signal.drain_into(&mut wakers);
            wakers
        });
        wakers.into_iter().for_each(std::task::Waker::wake);
    }

    /// Applies a fault to the clocks of a node.
    pub fn skew(self, node: NodeId, fault: ClockFault) {
        let number = match fault {
            ClockFault::Offset(by) | ClockFault::Drift(by) | ClockFault::Step(by) => by as u64,
            ClockFault::Freeze | ClockFault::Thaw => 0,
        };
        let watchers = with_world(|world| {
            world.record(code::CLOCK, node, number, 0, |line, _| {
                line.text("what", &format!("{fault:?}"));
            });
            if number != 0 || matches!(fault, ClockFault::Freeze) {
                world.activity.add_fault("wrong clock");
            }
            let now = world.now;
            let clock = &mut world.nodes[node.index()].clock;
            clock.apply(fault, now);
            let clock = *clock;
            world.clocks_are_exact = world.nodes.iter().all(|node| node.clock.is_exact());
            world.timers.replan(&mut world.queue, node, |deadline| clock.when(deadline));
            world.executables.clock_watchers.get(&node.index()).cloned()
        });
        for watcher in watchers.iter().flatten().filter_map(std::rc::Weak::upgrade) {
            watcher.borrow().wake_by_ref();
        }
    }

    /// Returns the monotonic clock of a node, since the start of the world.
    pub fn clock(self, node: NodeId) -> Duration {
        with_shared_world(|world| Duration::from_nanos(world.local_time(node)))
    }
}
