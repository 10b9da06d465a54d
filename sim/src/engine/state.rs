//! The state of a world, except for its tasks: time, random streams, nodes, network, findings.

use std::rc::Rc;
use std::sync::Weak;
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::activity::Activity;
use super::caught::Caught;
use super::context::CONTEXT;
use super::coverage::Coverage;
use super::crash_point::CrashDecision;
use super::executor::TaskPanic;
use super::lifecycle::{Factory, Node};
use super::property::Properties;
use super::real_files::RealFiles;
use super::stream::Stream;
use super::trace::output::Printed;
use super::trace::{Trace, code};
use super::waits::Misses;
use super::workers::Workers;
use crate::config::Config;
use crate::model::network::{Net, Rules};
use crate::model::random::{Chance, DecisionKind, Ratio, SCHEDULE, StreamId, StreamName, mix, name_hash};
use crate::model::timers::Timers;
use crate::model::timers::clock::{Clock, NEVER};
use crate::model::timers::queue::Queue;
use crate::outcome::Finding;
use crate::schedule::strategy::Schedule;
use crate::{NodeId, Seed};

/// An invariant that is checked after every step, and its name.
pub(crate) struct Watcher {
    pub(crate) name: String,
    pub(crate) check: Rc<dyn Fn() -> Result<(), String>>,
    /// Whether it is called after every step, or only after those that call [`notify_watchers`].
    ///
    /// [`notify_watchers`]: crate::notify_watchers
    pub(crate) every_step: bool,
    /// Where the test has added it.
    pub(crate) site: &'static std::panic::Location<'static>,
}

/// The delays of preempted threads.
pub(crate) struct Stalls {
    /// Their sum, in nanoseconds.
    pub(crate) total: u64,
    /// The end of the latest stall at a preemption point.
    pub(crate) last_end: u64,
    /// Whether a thread has passed millions of points without a rest, and so may never end.
    pub(crate) has_spinning_thread: bool,
    /// Whether the run needs a fair schedule, in which stalls take only a microsecond.
    pub(crate) have_ended: bool,
    /// The name of the stream that decides the run's one delay, and the most nanoseconds, until it is decided.
    pub(crate) delay: Option<(&'static str, u64)>,
    /// How often threads have been busy.
    pub(crate) busy_rounds: u64,
}

impl Stalls {
    const NONE: Stalls = Stalls {
        total: 0,
        last_end: 0,
        has_spinning_thread: false,
        have_ended: false,
        delay: None,
        busy_rounds: 0,
    };

    /// Allows no more long stalls. Returns whether this ends them, and there were any.
    pub(crate) fn end(&mut self) -> bool {
        !std::mem::replace(&mut self.have_ended, true) && self.total > 0
    }
}

/// The state of a world.
pub(crate) struct WorldState {
    /// The virtual time, in nanoseconds since the start.
    pub(crate) now: u64,
    /// The wall-clock time at the start, since the Unix epoch.
    pub(crate) epoch: Duration,
    pub(crate) events: u64,
    pub(crate) digest: u64,
    /// The event number at which the running step is aborted, because it does not yield.
    pub(crate) event_limit: u64,
    max_steps_at_once: u64,
    pub(crate) trace: Option<Box<Trace>>,
    /// Whether there is a trace or coverage.
    pub(crate) is_observed: bool,
    pub(crate) chance: Chance,
    pub(crate) queue: Queue,
    pub(crate) timers: Timers,
    pub(crate) nodes: Vec<Node>,
    /// The number of nodes whose host is off.
    pub(crate) off: usize,
    /// Whether all monotonic clocks show the virtual time. This frequent case is fast.
    pub(crate) clocks_are_exact: bool,
    pub(crate) names: FxHashMap<Rc<str>, NodeId>,
    pub(crate) net: Net,
    pub(crate) findings: Vec<Finding>,
    /// The panics of tasks. Code that joins such a task may handle its panic.
    pub(crate) panics: Vec<Weak<TaskPanic>>,
    pub(crate) properties: Properties,
    pub(crate) coverage: Coverage,
    pub(crate) watchers: Vec<Watcher>,
    /// The function that crashes nodes at crash points.
    pub(crate) crash_decision: Option<CrashDecision>,
    pub(crate) event_waiters: super::events::Waiters,
    pub(crate) activity: Activity,
    pub(crate) caught: Caught,
    pub(crate) workers: Workers,
    pub(crate) buggify: bool,
    /// Whether calls travel over byte streams.
    pub(crate) rpc_over_streams: bool,
    /// The share of reads and writes on byte streams that are short.
    pub(crate) short_io: Ratio,
    /// The limit on virtual time under the default schedule, and the time at which the run is cut off.
    time_limits: (u64, u64),
    /// The time at which one of these limits is exceeded.
    pub(crate) latest: u64,
    pub(crate) schedule: Schedule,
    pub(crate) stalls: Stalls,
    schedule_stream: StreamId,
    /// The streams that a test opened by name.
    named: FxHashMap<String, StreamId>,
    /// The wakers to call once no borrow is held.
    pub(crate) wakers: Vec<std::task::Waker>,
    pub(crate) real_files: RealFiles,
    pub(crate) printed: Printed,
    pub(crate) misses: Misses,
    pub(crate) native_statics: super::native_statics::NativeStatics,
    pub(crate) executables: super::executables::Accounts,
    pub(crate) file_systems: super::file_systems::FileSystems,
    pub(crate) rules: super::rules::SimulatorRules,
    pub(crate) timeout: super::timeout::Timeout,
}

/// The panic payload that aborts a step which does not yield.
pub(crate) struct NeverYields;

/// User code left in a world that has ended: closures and wakers with destructors.
pub(crate) struct UserCode {
    _factories: Vec<Factory>,
    _watchers: Vec<Watcher>,
    _crash_decision: Option<CrashDecision>,
    _rules: Rules,
    _wakers: Vec<std::task::Waker>,
}

impl WorldState {
    pub(crate) const fn new() -> WorldState {
        WorldState {
            now: 0,
            epoch: Duration::ZERO,
            events: 0,
            digest: 0,
            event_limit: u64::MAX,
            max_steps_at_once: u64::MAX,
            trace: None,
            is_observed: false,
            chance: Chance::new(),
            queue: Queue::new(),
            timers: Timers::new(),
            nodes: Vec::new(),
            off: 0,
            clocks_are_exact: true,
            names: FxHashMap::with_hasher(rustc_hash::FxBuildHasher),
            net: Net::new(),
            findings: Vec::new(),
            panics: Vec::new(),
            properties: Properties::new(),
            coverage: Coverage::new(),
            watchers: Vec::new(),
            crash_decision: None,
            event_waiters: super::events::Waiters::NONE,
            activity: Activity::NONE,
            caught: Caught::NONE,
            workers: Workers::NONE,
            buggify: false,
            rpc_over_streams: false,
            short_io: Ratio::ZERO,
            time_limits: (u64::MAX, u64::MAX),
            latest: u64::MAX,
            schedule: Schedule::Random,
            stalls: Stalls::NONE,
            schedule_stream: StreamId::NONE,
            named: FxHashMap::with_hasher(rustc_hash::FxBuildHasher),
            wakers: Vec::new(),
            real_files: RealFiles::new(),
            printed: Printed::new(),
            misses: Misses::new(),
            native_statics: super::native_statics::NativeStatics::new(),
            executables: super::executables::Accounts::new(),
            file_systems: super::file_systems::FileSystems::new(),
            rules: super::rules::SimulatorRules::USUAL,
            timeout: super::timeout::Timeout::new(),
        }
    }

    /// Ends a world. Returns the user code in it, which the caller drops while no borrow is held. Memory is
    /// kept.
    pub(crate) fn end(&mut self) -> UserCode {
        let mut wakers = std::mem::take(&mut self.wakers);
        self.timers.reset(&mut wakers);
        let rules = self.net.end(&mut wakers);
        UserCode {
            _factories: self.nodes.iter_mut().filter_map(|node| node.factory.take()).collect(),
            _watchers: std::mem::take(&mut self.watchers),
            _crash_decision: self.crash_decision.take(),
            _rules: rules,
            _wakers: wakers,
        }
    }

    /// Starts a world in the memory of an earlier one that has ended.
    pub(crate) fn reset(&mut self, seed: Seed, config: &Config) {
        self.now = 0;
        self.epoch = config.epoch;
        self.activity = Activity::NONE;
        self.event_waiters = super::events::Waiters::NONE;
        self.caught = Caught::NONE;
        self.workers = Workers::NONE;
        self.events = 0;
        self.digest = mix(seed.0);
        self.event_limit = u64::MAX;
        // Half of the range is effectively unlimited, and cannot overflow when added to the event count.
        self.max_steps_at_once = config.max_steps_at_once.min(u64::MAX / 2);
        self.trace = config.trace.then(Box::default);
        self.is_observed = config.trace || config.coverage;
        self.chance.reset(seed, config.overrides.clone(), config.record_decisions, config.witness.clone());
        self.chance.set_cause(|| CONTEXT.with(|context| context.cause.get()));
        self.queue.clear();
        self.off = 0;
        self.clocks_are_exact = true;
        self.names.clear();
        self.net.reset(&config.link);
        self.findings.clear();
        self.panics.clear();
        self.properties.clear();
        self.coverage.reset(config.coverage);
        self.buggify = config.buggify;
        self.rpc_over_streams = config.rpc_over_streams;
        self.short_io = config.short_io;
        self.schedule = config.schedule;
        self.stalls = Stalls::NONE;
        self.schedule_stream = StreamId::NONE;
        self.named.clear();
        self.real_files = RealFiles::new();
        self.printed = Printed::new();
        self.misses = Misses::new();
        self.native_statics = super::native_statics::NativeStatics::new();
        self.executables = super::executables::Accounts::new();
        self.file_systems = super::file_systems::FileSystems::new();
        self.rules = super::rules::SimulatorRules::USUAL;
        self.timeout = super::timeout::Timeout::new();
    }

    #[inline]
    pub(crate) fn clock(&self, node: NodeId) -> &Clock {
        &self.nodes[node.index()].clock
    }

    /// Returns the monotonic clock of a node, in nanoseconds.
    #[inline(always)]
    pub(crate) fn local_time(&self, node: NodeId) -> u64 {
        if self.clocks_are_exact { self.now } else { self.faulty_local_time(node) }
    }

    #[cold]
    fn faulty_local_time(&self, node: NodeId) -> u64 {
        self.clock(node).local(self.now)
    }

    /// Returns the virtual time at which the monotonic clock of a node will show `local`, or now if that is in the
    /// past; [`NEVER`] if the clock is stopped.
    #[inline(always)]
    pub(crate) fn time_of(&self, node: NodeId, local: u64) -> u64 {
        let at = if self.clocks_are_exact { local } else { self.faulty_time_of(node, local) };
        at.max(self.now)
    }

    #[cold]
    fn faulty_time_of(&self, node: NodeId, local: u64) -> u64 {
        self.clock(node).when(local).unwrap_or(NEVER)
    }

    /// Begins the step of a task: resets the limit on its events. Returns the number of its first event.
    #[inline(always)]
    pub(crate) fn begin_step(&mut self, node: NodeId, task: u64) -> u64 {
        self.event_limit = self.events + self.max_steps_at_once;
        self.digest_event(code::RUN, node, task, 0)
    }

    /// Aborts a step that does not yield: it has caused as many events as the limit on steps at one instant.
    ///
    /// # Panics
    /// Always: unwinding is the only way out of a poll that does not return. The executor turns the panic
    /// into a finding that names the task.
    #[cold]
    pub(crate) fn abort_step(&mut self) -> ! {
        self.event_limit = u64::MAX;
        std::panic::panic_any(NeverYields);
    }

    /// Returns the position of the next task among `ready` ones.
    #[inline]
    pub(crate) fn schedule(&mut self, ready: usize) -> usize {
        match self.schedule {
            Schedule::Fifo => 0,
            _ if ready < 2 => 0,
            // `Random`, or a strategy that has handed over.
            _ => {
                let stream = self.schedule_stream();
                self.chance.below(stream, DecisionKind::Task, ready as u64) as usize
            }
        }
    }

    #[inline(always)]
    pub(crate) fn schedule_stream(&mut self) -> StreamId {
        if self.schedule_stream == StreamId::NONE {
            self.schedule_stream = self.chance.open(SCHEDULE, || StreamName::Schedule);
        }
        self.schedule_stream
    }

    /// Continues the stream `world/schedule` after the end of a strategy's control.
    pub(crate) fn end_strategy(&mut self, stream: StreamId) {
        self.schedule_stream = stream;
        let (passing, end) = self.time_limits;
        self.limit_time(passing, end);
    }

    /// Limits the virtual time that may pass from now on, and the end of the run.
    pub(crate) fn limit_time(&mut self, passing: u64, end: u64) {
        self.time_limits = (passing, end);
        self.latest = self.now.saturating_add(passing).min(end);
    }

    /// Returns the stream of this name, which is opened at its first use.
    pub(crate) fn named_stream(&mut self, name: &str) -> Stream {
        if let Some(&id) = self.named.get(name) {
            return Stream(id);
        }
        let id = self.chance.open(name_hash(name), || StreamName::Named(name));
        self.named.insert(name.to_owned(), id);
        Stream(id)
    }

    pub(crate) fn node_name(&self, node: NodeId) -> &str {
        &self.nodes[node.index()].name
    }
}
