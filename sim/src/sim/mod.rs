//! Worlds: their creation, runs and end.

mod broken_steps;
mod main_loop;
mod visit;

use std::future::Future;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Weak;
use std::time::Duration;

use futures::future::LocalBoxFuture;

use crate::config::Config;
use crate::engine::candidates::Candidates;
use crate::engine::caught::{self, CaughtPanic};
use crate::engine::executables::{EndlessLoop, Report};
use crate::engine::executor::TaskKey;
use crate::engine::waits::{self, Waiting};
use crate::engine::{CONTEXT, ThreadContext, libc_hooks, panics, trace, with_world};
use crate::guard::Owner;
use crate::linux::linked::deadlock;
use crate::net::rpc::forget_connections;
use crate::outcome::{FindingKind, Outcome};
use crate::schedule::strategy::Strategy;
use crate::world::{self, World};
use crate::{NodeId, Seed, guard};
use broken_steps::panicked;
use main_loop::drive;

/// A simulated world on this thread. A thread can have one at a time. Dropping it ends the world
/// and runs all destructors. The nodes' destructors cannot change host files that existed before
/// the world was created.
///
/// ```
/// use stormglass_sim::{Seed, Sim, time};
///
/// let outcome = Sim::new(Seed(417)).run(|world| async move {
///     time::sleep(std::time::Duration::from_secs(3600)).await; // Returns immediately.
///     world.now()
/// });
/// assert_eq!(outcome.unwrap().as_secs(), 3600);
/// ```
pub struct Sim {
    seed: Seed,
    limits: Limits,
    visitor: Option<AssertUnwindSafe<LocalBoxFuture<'static, ()>>>,
    /// Makes the type `!Send`: a world cannot leave its thread.
    here: PhantomData<*const ()>,
}

/// The limits of a run, in nanoseconds of virtual time and in numbers of events and steps.
#[derive(Clone, Copy)]
struct Limits {
    end: u64,
    events: u64,
    steps_at_once: u64,
    /// The time of [`Sim::visit_at`].
    visit: Option<u64>,
}

impl Sim {
    /// Creates a world without faults.
    ///
    /// # Panics
    /// If this thread has a world already.
    pub fn new(seed: Seed) -> Sim {
        Sim::with(seed, Config::default())
    }

    /// Creates a world with this configuration.
    ///
    /// # Panics
    /// If this thread has a world already.
    pub fn with(seed: Seed, config: Config) -> Sim {
        Sim::made(seed, &config, None)
    }

    /// Creates a world in which `strategy` replaces `config.schedule`.
    ///
    /// # Panics
    /// If this thread has a world already.
    pub fn scheduled(seed: Seed, config: Config, strategy: Box<dyn Strategy>) -> Sim {
        Sim::made(seed, &config, Some(strategy))
    }

    fn made(seed: Seed, config: &Config, strategy: Option<Box<dyn Strategy>>) -> Sim {
        panics::install();
        libc_hooks::install();
        CONTEXT.with(|context| {
            assert!(!context.occupied.replace(true), "this thread has a world already: drop its `Sim` first");
            context.node.set(NodeId::WORLD);
            context.task.set(TaskKey::MAIN);
            context.cause.set(0);
            context.stop.set(false);
            context.watchers_due.set(false);
            context.has_crash_points.set(false);
            context.has_backtraces.set(true);
            context.fenced.set(false);
            context.host.set(None);
            context.woken.borrow_mut().clear();
            context.executor.borrow_mut().reset();
            context.shared_access.set(false);
            context.has_custom_strategy.set(strategy.is_some());
            let world = &mut *context.world.borrow_mut();
            world.reset(seed, config);
            let candidates = strategy
                .or_else(|| config.schedule.strategy())
                .map(|strategy| Candidates::new(world, strategy));
            context.has_strategy.set(candidates.is_some());
            context.candidates.replace(candidates);
        });
        world::add_node("world", None, None);
        let limit = |time: Option<Duration>| time.map_or(u64::MAX, crate::model::link::nanos);
        with_world(|world| world.limit_time(limit(config.max_time), limit(config.ends_at)));
        let limits = Limits {
            end: limit(config.ends_at),
            events: config.max_events.unwrap_or(u64::MAX),
            steps_at_once: config.max_steps_at_once,
            visit: None,
        };
        Sim { seed, limits, visitor: None, here: PhantomData }
    }

    /// Leaves the backtraces of panics empty. The first one of a process takes longer than most runs.
    pub fn without_backtraces(&mut self) {
        CONTEXT.with(|context| context.has_backtraces.set(false));
    }

    /// Allows the panics whose message or source location contains one of these texts, as long as the program or its
    /// runtime catches them. Any other panic is a finding, even one in a task of tokio. The empty text allows all.
    pub fn supervised_panics(&mut self, texts: impl IntoIterator<Item = &'static str>) {
        let texts = Vec::from_iter(texts);
        with_world(|world| world.caught.supervised.extend(texts));
    }

    /// Keeps a panic from failing the run if its node has had an injected disk error. An uncaught panic then only stops
    /// that node.
    #[doc(hidden)]
    pub fn excuse_panics_after_disk_errors(&mut self) {
        with_world(|world| world.caught.allows_disk_errors = true);
    }

    /// Returns the panics that are tolerated because of disk errors, up to a fixed limit.
    #[doc(hidden)]
    pub fn excused_panics(&self) -> Vec<CaughtPanic> {
        with_world(|world| world.caught.excused.clone())
    }

    /// Sets the number of tokio's workers in linked processes.
    #[doc(hidden)]
    pub fn set_workers(&mut self, count: usize) {
        with_world(|world| world.workers.count = Some(count));
    }

    /// Returns the names of the nodes that had a multi-thread runtime, but whose tasks could never overlap.
    #[doc(hidden)]
    pub fn serial_nodes(&self) -> Vec<String> {
        with_world(|world| {
            let used = &world.workers.used;
            used.serial.difference(&used.parallel).map(|node| world.node_name(*node).to_owned()).collect()
        })
    }

    /// Returns the lines that nodes still repeat.
    #[doc(hidden)]
    pub fn repeated_lines(&self) -> Vec<crate::activity::RepeatedLine> {
        with_world(|world| world.repeated_lines())
    }

    /// Returns why parallel tasks have lacked some of their preemption points, if they have.
    #[doc(hidden)]
    pub fn missing_points(&self) -> Option<&'static str> {
        with_world(|world| world.workers.missing_points)
    }

    /// Returns the paths of the [watched](crate::activity::watch_statics) variables that had changed when a native node restarted.
    #[doc(hidden)]
    pub fn surviving_statics(&self) -> Vec<String> {
        with_world(|world| world.native_statics.survivors.iter().map(ToString::to_string).collect())
    }

    /// Gives each native node its own copy of some variables. Call this before the first run. It has no effect outside
    /// of a [fork](guard::in_fork), since a program that shares references to them may crash.
    #[doc(hidden)]
    pub fn make_private(&mut self, statics: &crate::engine::native_statics::PrivateStatics) {
        if guard::is_fork() {
            with_world(|world| world.native_statics.make_private(statics));
        }
    }

    /// Runs the world until the future that `f` returns completes, or until a finding. The nodes then stop
    /// where they are, and another `run` continues from there.
    pub fn run<F: Future>(&mut self, f: impl FnOnce(World) -> F) -> Outcome<F::Output> {
        let tracing = CONTEXT.with(|context| context.world.borrow().trace.is_some());
        if tracing {
            trace::logs::begin_on_world_thread();
        }
        let value = CONTEXT.with(|context| {
            context.running.set(true);
            context.stop.set(false);
            context.executor.borrow_mut().start_main();
            // The closure is code of the test and may panic.
            let made = catch_unwind(AssertUnwindSafe(|| guard::inside(|| f(World::here()))));
            let mut value = None;
            match made {
                Ok(main) => {
                    let mut main = pin!(Some(async { value = Some(main.await) }));
                    drive(context, main.as_mut().as_pin_mut().expect("it is set above"), self.limits);
                    if let Some(visitor) = self.visitor.take() {
                        visit::visit(context, visitor.0, self.limits);
                    }
                    drop_test(context, &mut || main.set(None));
                }
                Err(payload) => panicked(context, payload),
            }
            // Nothing can handle them any more.
            let panics = std::mem::take(&mut context.world.borrow_mut().panics);
            panics.iter().filter_map(Weak::upgrade).for_each(|panic| panic.settle());
            caught::settle(context);
            context.world.borrow_mut().end_all_lines();
            context.running.set(false);
            context.node.set(NodeId::WORLD);
            value
        });
        self.outcome(value)
    }

    /// Adds to the trace, if there is one, each TCP segment and UDP datagram as an IP packet.
    pub fn trace_packets(&mut self) {
        with_world(|world| world.trace.iter_mut().for_each(|trace| trace.has_packets = true));
    }

    /// Adds to the trace, if there is one, which messages and files contain one of these byte strings.
    #[doc(hidden)]
    pub fn trace_bytes(&mut self, patterns: &[Vec<u8>]) {
        let search = || Some(Box::new(crate::engine::trace::Search::new(patterns)));
        with_world(|world| world.trace.iter_mut().for_each(|trace| trace.search = search()));
    }

    /// Sets how the standard streams of this program show what nodes print.
    pub fn output(&mut self, output: trace::output::Output) {
        with_world(|world| world.printed.shown = output);
    }

    /// Returns what the test, each task and each thread waited for when the last run ended, after the nodes that have ended with
    /// an error and the addresses at which nothing answers.
    ///
    /// With `places`, each thread is listed with its function and line, which costs a backtrace.
    pub fn waits(&self, places: bool) -> Vec<Waiting> {
        let stacks = crate::process::stacks(places);
        let futures = if places { deadlock::wakers::suspended() } else { None };
        CONTEXT.with(|context| waits::all(context, &stacks, futures.as_deref(), None))
    }

    /// Lets [`waits`](Sim::waits) list each task of tokio and each async main function with its line. Call this in a
    /// [fork](guard::in_fork), before the first run. Its events stay the same, but each `.await` that waits costs a backtrace.
    pub fn locate_futures(&mut self) {
        deadlock::wakers::watch();
    }

    /// Returns whether the world has had linked processes, or tasks on threads.
    #[doc(hidden)]
    pub fn has_threads(&self) -> bool {
        deadlock::has_threads()
    }

    /// Returns how a node rests, if it is a linked process that may have been deadlocked when the last run ended.
    #[doc(hidden)]
    pub fn rest_of(&self, node: NodeId) -> Option<waits::Rest> {
        deadlock::rest_of(node)
    }

    /// Ends a run with a finding once this process and the executables have used `limit` of real
    /// CPU time. The finding says how far the run got, and which executable used the most. In a
    /// forked process (where linked processes run), the limit applies only if the run has
    /// executables.
    pub fn limit_cpu_time(&mut self, limit: Duration) {
        with_world(|world| world.executables.time_limit = Some(limit));
    }

    /// Lets time pass in a loop that has ended an earlier run of the same seed and test. Real time finds such a loop, but
    /// must not decide where it is interrupted: so this run counts its rounds from the start.
    pub fn pause_in(&mut self, endless: EndlessLoop) {
        with_world(|world| world.executables.loops.push(endless));
    }

    /// Returns the counts of faults and operations so far.
    #[doc(hidden)]
    pub fn activity(&self) -> crate::engine::activity::Activity {
        with_world(|world| world.activity.clone())
    }

    /// Returns what the run has cost before, during and after its storm.
    #[doc(hidden)]
    pub fn phase_costs(&self) -> [crate::engine::activity::Cost; 3] {
        with_world(|world| world.phase_costs())
    }

    /// Sets the rules of the run. Call it before any other setting.
    #[doc(hidden)]
    pub fn set_rules(&mut self, rules: crate::engine::rules::SimulatorRules) {
        with_world(|world| world.rules = rules);
    }

    /// Does the same as [`World::set_file_system`](crate::World::set_file_system), before the run.
    #[doc(hidden)]
    pub fn set_file_system(&mut self, model: crate::fs::FileSystem) {
        with_world(|world| world.set_file_system(model));
    }

    /// Returns the file system model under which a program lost unsynced changes or had a sync
    /// fail, or `None` if neither happened in this run.
    #[doc(hidden)]
    pub fn file_system_relied_on(&self) -> Option<crate::fs::FileSystem> {
        with_world(|world| world.file_system_relied_on())
    }

    /// Returns what the executables of this world have missed and used so far.
    pub fn executables(&self) -> Report {
        with_world(|world| world.executables.report.clone())
    }

    fn outcome<T>(&self, value: Option<T>) -> Outcome<T> {
        CONTEXT.with(|context| {
            let world = &mut *context.world.borrow_mut();
            Outcome {
                seed: self.seed,
                // After a finding the value may be wrong.
                value: value.filter(|_| world.findings.is_empty()),
                findings: std::mem::take(&mut world.findings),
                now: Duration::from_nanos(world.now),
                digest: world.digest,
                events: world.events,
                properties: world.properties.take(),
                drawn: world.chance.drawn(),
                coverage: world.coverage.take(),
                decisions: world.chance.take_record(),
                trace: world.trace.as_mut().map(|trace| std::mem::take(&mut trace.lines)),
            }
        })
    }
}

/// Calls `drop`, which drops the future of the test. If the run has ended early, that still holds values, also those of nodes.
fn drop_test(context: &ThreadContext, drop: &mut dyn FnMut()) {
    let before = context.world.borrow().findings.len();
    guard::as_owner(Owner::Test, drop);
    // What its destructors were refused is not why the run has ended.
    let findings = &mut context.world.borrow_mut().findings;
    let later = findings.split_off(before);
    findings.extend(later.into_iter().filter(|finding| finding.kind != FindingKind::Refused));
}

impl Drop for Sim {
    fn drop(&mut self) {
        CONTEXT.with(|context| {
            // Destructors of the nodes' tasks can neither send nor write any more.
            context.running.set(true);
            context.fenced.set(true);
            context.node.set(NodeId::WORLD);
            let tasks = context.executor.borrow_mut().take_all();
            let dropped = catch_unwind(AssertUnwindSafe(|| drop(tasks)));
            let user_code = context.world.borrow_mut().end();
            let candidates = context.candidates.take();
            context.has_strategy.set(false);
            // The closures of the test may share values with nodes.
            let drop_closures = || guard::as_owner(Owner::Test, || drop((user_code, candidates)));
            let dropped = dropped.and(catch_unwind(AssertUnwindSafe(drop_closures)));
            let mut nodes = std::mem::take(&mut context.world.borrow_mut().nodes);
            nodes.clear();
            context.world.borrow_mut().nodes = nodes;
            context.world.borrow_mut().end_all_lines();
            trace::logs::end_on_world_thread();
            guard::end_world();
            forget_connections();
            panics::take();
            context.fenced.set(false);
            context.running.set(false);
            context.occupied.set(false);
            if let (Err(payload), false) = (dropped, std::thread::panicking()) {
                std::panic::resume_unwind(payload);
            }
        });
    }
}
