//! The control of a world by a test.

// The API reference lists methods in the order of their modules, so the most needed come first.
mod nodes;

mod network;

mod disks;
mod observed;
mod points;

pub use disks::Damage;
pub(crate) use nodes::add_node;
pub use nodes::{Factory, IntoExit};
pub use points::Held;

use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

use crate::NodeId;
use crate::engine::activity::Activity;
use crate::engine::candidates;
use crate::engine::crash_point::{self, CrashPoint};
use crate::engine::executables::Timing;
use crate::engine::executor::{self, JoinHandle};
use crate::engine::property::found;
use crate::engine::stream::Stream;
use crate::engine::trace::code;
use crate::engine::{CONTEXT, ThreadContext, Watcher, with_shared_world, with_world};
use crate::net::{Counters, Tally};
use crate::outcome::FindingKind;

/// The simulated machines of a run, with their network, disks and clocks. A test uses it to start nodes and to inject
/// faults at moments of its own choice.
///
/// A story gets it from `Stage::world`, and a bare simulation from [`Sim::run`](crate::Sim::run). It is a handle that can be
/// copied. Its methods take effect at once, and virtual time passes only while the test awaits something. Code of a node
/// should not use it, because a real process has no such access.
///
/// ```
/// use std::time::Duration;
/// use stormglass_sim::net::{TcpListener, TcpStream};
/// use stormglass_sim::{Seed, Sim, World, time};
///
/// async fn serve() -> std::io::Result<()> {
///     let listener = TcpListener::bind("0.0.0.0:80").await?;
///     loop {
///         listener.accept().await?;
///     }
/// }
///
/// async fn connects() -> bool {
///     matches!(time::timeout(Duration::from_secs(5), TcpStream::connect("server:80")).await, Ok(Ok(_)))
/// }
///
/// async fn test(world: World) {
///     world.node("server", serve);
///     let client = world.node("client", std::future::pending::<()>);
///     world.partition(&[client], &world.hosts(["server"]));
///     assert!(!world.spawn_on(client, connects()).await.unwrap());
///     world.heal();
///     assert!(world.spawn_on(client, connects()).await.unwrap());
/// }
///
/// Sim::new(Seed(1)).run(test).unwrap();
/// ```
///
/// | to | call |
/// | --- | --- |
/// | start unmodified Rust code, a node that uses this crate's API, or an executable | [`process`](World::process), [`node`](World::node), [`exec`](World::exec) |
/// | run code on a node, or wait for a node's end | [`spawn_on`](World::spawn_on), [`wait`](World::wait) |
/// | find nodes by their host names | [`host`](World::host), [`hosts`](World::hosts) |
/// | stop a node and start it again | [`crash`](World::crash), [`power_off`](World::power_off), [`restart`](World::restart) |
/// | freeze a node | [`pause`](World::pause), [`resume`](World::resume) |
/// | cut links | [`partition`](World::partition), [`heal`](World::heal) |
/// | delay or lose messages | [`hold_between`](World::hold_between), [`release_between`](World::release_between), [`links`](World::links) |
/// | read the time, or make a choice that follows from the seed | [`now`](World::now), [`stream`](World::stream) |
#[derive(Clone, Copy, Debug)]
pub struct World {
    here: PhantomData<*const ()>,
}

impl World {
    pub(crate) fn here() -> World {
        World { here: PhantomData }
    }

    /// Returns the world in which this thread runs, for parts of the harness that processes call.
    #[doc(hidden)]
    pub fn of_this_thread() -> World {
        World::here()
    }

    /// Returns the virtual time since the start of the world. Nodes cannot read it, only their own clocks.
    ///
    /// A step that reads it can tell its order relative to steps on other nodes, so
    /// [`search`](crate::schedule::search) counts this as an access to shared state.
    pub fn now(self) -> Duration {
        with_shared_world(|world| Duration::from_nanos(world.now))
    }

    /// Hands over from the scheduling strategy to the default schedule: from now on events happen at their
    /// times, ready tasks run in random order, and preempted threads are not delayed. Returns whether a strategy was in
    /// control or a thread was delayed. The harness calls this after the storm, because progress can only be required under a fair schedule.
    pub fn default_schedule(self) -> bool {
        CONTEXT.with(candidates::end_strategy) | with_world(|world| world.stalls.end())
    }

    /// Divides the lateness of the strategy by 64. Real servers take many steps for an operation, and each may be delayed.
    #[doc(hidden)]
    pub fn shorten_delays(self) {
        CONTEXT.with(|context| context.candidates.borrow_mut().iter_mut().for_each(|it| it.shorten_delays()));
    }

    /// Sets which timing adjustments (throttling and runtime workarounds) apply to executables from
    /// this point on.
    pub fn set_timing(self, timing: Timing) {
        with_world(|world| world.executables.timing = timing);
    }

    /// Marks the end of the executables' startup. From now on, seven in eight seeds wake the
    /// idle threads of Go's runtime late; the other seeds keep exact timers.
    #[doc(hidden)]
    pub fn end_startup(self) {
        let prolongs_naps = self.stream("naps").below(8) > 0;
        with_world(|world| world.executables.prolongs_naps = prolongs_naps);
    }

    /// Spawns a task on a node, as the node's own code would. Does nothing if the node is down.
    #[track_caller]
    pub fn spawn_on<F>(self, node: NodeId, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: 'static> + 'static,
    {
        with_world(|world| world.nodes[node.index()].observed.has_task_of_test = true);
        executor::spawn_on(node, future, Location::caller())
    }

    /// Checks an invariant after every step of every task. The first failure is a finding and ends the run.
    /// `check` must neither wait nor change anything. With a watcher, a [`search`](crate::schedule::search)
    /// treats all steps as dependent.
    ///
    /// A node may hold a lock between its steps, so use `try_lock`, and skip the check if that fails. While a thread of
    /// a linked process is preempted, the check is put off, by at most 50 ms.
    #[track_caller]
    pub fn watch(self, name: impl Into<String>, check: impl Fn() -> Result<(), String> + 'static) {
        add_watcher(Watcher {
            name: name.into(),
            check: Rc::new(check),
            every_step: true,
            site: Location::caller(),
        });
    }

    /// Checks an invariant like [`watch`](World::watch), but only after steps that call [`notify_watchers`]. This is
    /// quicker for an invariant of something that changes rarely, if every change calls that function.
    #[track_caller]
    pub fn watch_notified(self, name: impl Into<String>, check: impl Fn() -> Result<(), String> + 'static) {
        add_watcher(Watcher {
            name: name.into(),
            check: Rc::new(check),
            every_step: false,
            site: Location::caller(),
        });
    }

    /// Calls `decide` each time a node reaches a [`CrashPoint`], and crashes the node, as [`World::crash`] does,
    /// if it returns true. `decide` may draw random numbers and send to channels, but must not wait. A second call
    /// replaces the first.
    pub fn set_crash_points(self, decide: impl Fn(NodeId, CrashPoint) -> bool + 'static) {
        crash_point::set(Some(Rc::new(decide)));
    }

    /// Removes the function that [`set_crash_points`](World::set_crash_points) set.
    pub fn clear_crash_points(self) {
        crash_point::set(None);
    }

    /// Reports a failure of the test and ends the run.
    pub fn fail(self, message: impl Into<String>) {
        found(FindingKind::Claim, message.into(), None);
    }

    /// Returns a random stream for decisions of the test, such as its workload or faults.
    pub fn stream(self, name: &str) -> Stream {
        with_world(|world| world.named_stream(name))
    }

    /// Writes a note to the trace. It is not an event and does not change the digest.
    pub fn note(self, text: &str) {
        self.note_on(NodeId::WORLD, text);
    }

    /// Writes a note about a node to the trace, such as "lies to b". It is not an event and does not change
    /// the digest.
    pub fn note_on(self, node: NodeId, text: &str) {
        with_world(|world| {
            world.annotate("note", node, |line| {
                line.text("message", text);
            });
        });
    }

    /// Records an operation of a client in the digest and the trace. `what` is its stage, such as "call" or
    /// "return".
    pub fn client_event(self, client: u64, what: &str, text: &str) {
        with_world(|world| {
            let node = crate::engine::CONTEXT.with(|context| context.node.get());
            world.activity.add_operation(client, what);
            world.record(code::CLIENT, node, client, crate::model::random::name_hash(text), |line, _| {
                line.field("client", client).text("what", what).text("message", text);
            });
        });
    }

    /// Calls `record`, whose [client events](World::client_event) are then those of `node`.
    #[doc(hidden)]
    pub fn as_node<R>(self, node: NodeId, record: impl FnOnce() -> R) -> R {
        let running = CONTEXT.with(|context| context.node.replace(node));
        let result = record();
        CONTEXT.with(|context| context.node.set(running));
        result
    }

    /// Calls `act` with the counts of faults and operations. It must not use the world.
    #[doc(hidden)]
    pub fn activity<R>(self, act: impl FnOnce(&mut Activity) -> R) -> R {
        with_world(|world| act(&mut world.activity))
    }

    /// Notes that a storm begins or ends.
    #[doc(hidden)]
    pub fn enter_phase(self, phase: crate::engine::activity::Phase) {
        with_world(|world| world.enter_phase(phase));
    }

    /// Returns the counters of the messages sent so far.
    pub fn counters(self) -> Counters {
        with_shared_world(|world| world.counters())
    }

    /// Returns the counter of the messages that one node has sent to another so far.
    pub fn sent(self, from: NodeId, to: NodeId) -> Tally {
        with_shared_world(|world| world.sent(from, to))
    }

    /// Returns the digest of all events so far.
    pub fn digest(self) -> u64 {
        with_shared_world(|world| world.digest)
    }

    /// Returns the number of events so far.
    pub fn events(self) -> u64 {
        with_shared_world(|world| world.events)
    }
}

/// Lets the world call its watchers after this step: see [`World::watch_notified`]. Does nothing outside of a world.
#[inline]
pub fn notify_watchers() {
    // A thread that is ending runs no world.
    _ = CONTEXT.try_with(|context| context.watchers_due.set(true));
}

fn add_watcher(watcher: Watcher) {
    with_world(|world| world.watchers.push(watcher));
    notify_watchers();
}

/// Calls the watchers after a step.
#[cold]
pub(crate) fn run_watchers(context: &ThreadContext) {
    context.watchers_due.set(false);
    // Watchers may read the state of any node, so this step depends on all others.
    context.shared_access.set(true);
    let watchers = std::mem::take(&mut context.world.borrow_mut().watchers);
    let failed = watchers.iter().find_map(|watcher| {
        crate::guard::as_watcher(watcher.site, &*watcher.check).err().map(|why| (&watcher.name, why))
    });
    let message = failed.map(|(name, why)| format!("{name}: {why}"));
    {
        // A watcher may have added another one.
        let added = std::mem::replace(&mut context.world.borrow_mut().watchers, watchers);
        let every_step = {
            let mut world = context.world.borrow_mut();
            world.watchers.extend(added);
            world.watchers.iter().any(|watcher| watcher.every_step)
        };
        if every_step {
            context.watchers_due.set(true);
        }
    }
    if let Some(message) = message {
        context.node.set(NodeId::WORLD);
        found(FindingKind::Invariant, message, None);
    }
}
