//! Preemption: when a thread loses its turn although it does not wait.
//!
//! A linked process, and an executable that `stormglass cargo` has built, has *points* at its atomic operations. After a random number of points a thread makes a
//! *switch*: it yields, or it stalls for a while, so that others get far ahead. Each switch is one decision of the thread's own
//! stream, with the calm value "none". The distances are no decisions, so that removing one switch leaves the others in place.

use std::cell::Cell;
use std::ffi::c_int;
use std::time::Duration;

use super::caller::Caller;
use super::clock::pass;
use super::failure::{Result, errno};
use crate::engine::trace::code;
use crate::engine::{CONTEXT, WorldState, with_world};
use crate::model::random::{DecisionKind, Overrides, StreamId, StreamName, name_hash};
use crate::schedule::strategy::{Dice, Schedule};
use crate::{NodeId, task};

/// The option of `prctl` by which an executable says that it has passed its points. The result is their next number.
pub(super) const POINTS_PASSED: c_int = 0x5347_5031;

/// The points and the fruitless calls at one instant after which a thread lets time pass, since it may be spinning.
const BUSY_POINTS: u64 = 1000;
const BUSY_CALLS: u64 = 200;
/// The points that take the place of [`BUSY_POINTS`] while nothing suggests that a thread spins. Ordinary work has thousands.
const FIRST_BUSY_POINTS: u64 = 100 * BUSY_POINTS;
/// The virtual time of [`BUSY_POINTS`], which is about what they take on Linux.
const BUSY_TIME: Duration = Duration::from_micros(10);
/// After this many rounds without a rest, that time doubles with every [`DOUBLING_ROUNDS`] in which the thread may have been
/// spinning, up to [`BUSY_MOST`]. So a timeout ends a livelock within seconds, while long work keeps its realistic time.
const STEADY_ROUNDS: u32 = 10_000;
const DOUBLING_ROUNDS: u32 = 500;
const BUSY_MOST: Duration = Duration::from_millis(4);
/// The nanoseconds of waiting that make up for being busy once.
const REST: u64 = 50_000;

const LONGEST_STALL: u64 = 1 << 22;
/// The long stalls of a node take at most twice [`LONGEST_STALL`] at once, and beyond that this fraction of the time. So they
/// delay its work by less than 20 ms within any 50 ms.
const STALL_SHARE: u64 = 5;

/// The nanoseconds of a stall beyond that allowance, or under a fair schedule. The others still run until they wait.
const SHORTEST_STALL: u64 = Overrides::SHORTEST_STALL;

/// One in this many runs that allow a *delay* has one. That is a stall which outlasts short timeouts, as on an overloaded machine.
const DELAYED_ONE_IN: u64 = 4;
/// A delay ends early if other threads are busy this often within a slice of it. They probably spin on a lock of the delayed
/// thread, and seconds of that would take long to run.
const DELAY_SLICE: Duration = Duration::from_millis(16);
const SPINNING_ROUNDS: u64 = 200;

/// The number of a thread's decisions after which its distances begin to grow, so that long runs stay cheap.
const DENSE_DECISIONS: u64 = 32;

/// How the threads of a run are preempted. It only depends on the seed. `docs/internals/processes.md` has the reasons.
struct Policy {
    /// Distances are log-uniform, at first below two to this power.
    distance_bits: u32,
    /// How many of four short switches let the others run until they wait. The rest let one of them run.
    stalls: u64,
    /// One in this many switches is a long stall. Frequent ones use up the allowance at the first points after each wait.
    long_one_in: u64,
    /// Each decision is the moment of the delay with a chance of one in this many.
    delay_one_in: u64,
}

impl Policy {
    fn of(world: &WorldState) -> Policy {
        let mut dice = Dice::new(world.chance.hash_key());
        Policy {
            distance_bits: 2 + dice.below(6) as u32,
            stalls: 1 + dice.below(4),
            long_one_in: dice.power(1, 5),
            delay_one_in: dice.power(1, 9),
        }
    }

    /// Returns the points before the decision that has these bits, and this many before it.
    fn distance(&self, bits: u64, decisions: u64) -> u64 {
        Dice::new(!bits).power(0, self.distance_bits + (1 + decisions / DENSE_DECISIONS).ilog2())
    }

    /// Returns the value of a decision. Long stalls take from 0.5 to 4 ms, so that another request may arrive.
    fn switch(&self, bits: u64) -> u64 {
        let mut dice = Dice::new(bits);
        if dice.below(self.long_one_in) == 0 {
            return dice.power(19, LONGEST_STALL.ilog2());
        }
        if dice.below(4) < self.stalls { SHORTEST_STALL } else { YIELD }
    }
}

/// The value of a decision: 0 for no switch, this for a yield, and otherwise the nanoseconds of a stall.
const YIELD: u64 = 1;

/// Why a thread lets others run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Switch {
    Yield,
    Stall(Duration),
    /// It has passed many points at one instant. This is no decision.
    Busy(Duration),
}

impl Switch {
    fn nanos(self) -> u64 {
        match self {
            Switch::Yield => 0,
            Switch::Stall(duration) | Switch::Busy(duration) => duration.as_nanos() as u64,
        }
    }

    pub(crate) fn is_long_stall(self) -> bool {
        matches!(self, Switch::Stall(_)) && self.nanos() > SHORTEST_STALL
    }

    pub(crate) fn record(self, world: &mut WorldState, node: NodeId, tid: libc::pid_t) {
        let nanos = self.nanos();
        world.record(code::SWITCH, node, tid as u64, nanos, |line, _| {
            line.field("thread", tid as u64).field("stall", nanos);
        });
    }

    /// Lets others run.
    pub(crate) async fn happen(self) {
        match self {
            Switch::Yield => task::yield_now().await,
            Switch::Stall(mut left) if left > DELAY_SLICE => {
                let stalls = || with_world(|world| (world.stalls.busy_rounds, world.stalls.have_ended));
                while !left.is_zero() {
                    let (before, slice) = (stalls().0, left.min(DELAY_SLICE));
                    pass(slice).await;
                    let (rounds, have_ended) = stalls();
                    left = if rounds - before < SPINNING_ROUNDS && !have_ended {
                        left - slice
                    } else {
                        Duration::ZERO
                    };
                }
            }
            Switch::Stall(duration) | Switch::Busy(duration) => pass(duration).await,
        }
    }
}

/// Counts what a thread does at one instant.
#[derive(Default)]
struct AtOnce {
    instant: Cell<u64>,
    count: Cell<u64>,
}

impl AtOnce {
    /// Adds to the count, which begins again at each instant. Returns whether it has reached the limit.
    fn reaches(&self, limit: u64, more: u64, now: u64) -> bool {
        self.count.set(if self.instant.replace(now) == now { self.count.get() + more } else { 0 });
        self.count.get() >= limit
    }
}

/// The state of a thread's preemption.
#[derive(Default)]
pub(crate) struct Pace {
    /// `None` before the first point.
    stream: Cell<Option<StreamId>>,
    decisions: Cell<u64>,
    /// The points until the next decision.
    distance: Cell<u64>,
    /// The points that the thread may pass without asking.
    granted: Cell<u64>,
    points: AtOnce,
    /// How often it was busy, less its rests.
    busy_rounds: Cell<u32>,
    /// Whether it may have been spinning in this round, and in how many since [`STEADY_ROUNDS`].
    is_spinning: Cell<bool>,
    spinning_rounds: Cell<u32>,
    /// The time at which it continues, unless it waits for something else.
    continues_at: Cell<u64>,
    calls: AtOnce,
}

impl Pace {
    /// Returns the number of points after which the thread must call [`renew`](Self::renew).
    pub(crate) fn granted(&self) -> u64 {
        self.granted.get()
    }

    pub(crate) fn note_spinning(&self) {
        self.is_spinning.set(true);
    }

    /// Grants more points. Returns the switch that is due first. A thread that is not `parallel` only lets time pass when busy.
    pub(crate) fn renew(&self, node: NodeId, tid: libc::pid_t, is_parallel: bool) -> Option<Switch> {
        with_world(|world| {
            let passed = self.granted.replace(BUSY_POINTS);
            let switch = if is_parallel { self.decide_if_due(world, node, passed) } else { None };
            if let Some(switch) = switch {
                switch.record(world, node, tid);
            }
            let rests = world.now.saturating_sub(self.continues_at.get()) / REST;
            self.busy_rounds.update(|rounds| rounds.saturating_sub(rests.try_into().unwrap_or(u32::MAX)));
            let may_spin = self.busy_rounds.get() > 0 || world.now < world.stalls.last_end;
            let is_busy = self.points.reaches(
                if may_spin { BUSY_POINTS } else { FIRST_BUSY_POINTS },
                passed,
                world.now,
            );
            let is_stall = matches!(switch, Some(Switch::Stall(_)));
            let switch = if is_busy && !is_stall { Some(self.busy(world, node)) } else { switch };
            self.continues_at.set(world.now + switch.map_or(0, Switch::nanos));
            switch
        })
    }

    fn decide_if_due(&self, world: &mut WorldState, node: NodeId, passed: u64) -> Option<Switch> {
        let is_first = self.stream.get().is_none();
        let stream = self.stream.get().unwrap_or_else(|| open(world, node));
        self.stream.set(Some(stream));
        self.distance.update(|distance| distance.saturating_sub(passed));
        let mut switch = None;
        if self.distance.get() == 0 {
            let policy = Policy::of(world);
            if !is_first {
                self.decisions.update(|count| count + 1);
                let delay = decide_delay(world, stream, &policy);
                switch = delay.or(decide(world, node, stream, &policy));
            }
            let distance = policy.distance(world.chance.ahead(stream), self.decisions.get());
            self.distance.set(if world.schedule == Schedule::Fifo { u64::MAX } else { distance });
        }
        self.granted.set(self.distance.get().min(BUSY_POINTS));
        switch
    }

    fn busy(&self, world: &mut WorldState, node: NodeId) -> Switch {
        self.busy_rounds.update(|rounds| rounds.saturating_add(1));
        world.stalls.busy_rounds += 1;
        let excess = self.busy_rounds.get().saturating_sub(STEADY_ROUNDS);
        self.spinning_rounds
            .update(|rounds| rounds.saturating_add(self.is_spinning.take().into()).min(excess));
        if excess == 1 {
            world.stalls.has_spinning_thread = true;
            let name = world.node_name(node).to_owned();
            world.executables.report.throttled.insert(name);
        }
        Switch::Busy(
            (BUSY_TIME * (1 << (self.spinning_rounds.get() / DOUBLING_ROUNDS).min(20))).min(BUSY_MOST),
        )
    }
}

/// Opens the stream of a thread, `switches/NODE/NUMBER`. Threads are numbered in the order of their first points.
fn open(world: &mut WorldState, node: NodeId) -> StreamId {
    let state = &mut world.nodes[node.index()];
    state.preempted_threads += 1;
    let name = format!("switches/{}/{}", state.name, state.preempted_threads);
    world.chance.open(name_hash(&name), || StreamName::Named(&name))
}

fn decide(world: &mut WorldState, node: NodeId, stream: StreamId, policy: &Policy) -> Option<Switch> {
    let charged_until = world.nodes[node.index()].stalls_charged_until.max(world.now);
    let may_be_long = !world.stalls.have_ended && charged_until - world.now <= STALL_SHARE * LONGEST_STALL;
    let most = if may_be_long { LONGEST_STALL } else { SHORTEST_STALL };
    // A short switch that lets nothing else run would only cost time, and be one more to remove from a failure.
    let has_company = may_others_run(world);
    let draw = |bits| {
        Some(policy.switch(bits).min(most)).filter(|it| has_company || *it > SHORTEST_STALL).unwrap_or(0)
    };
    match world.chance.decide(stream, DecisionKind::Below, 0, draw).min(most) {
        0 => None,
        YIELD => Some(Switch::Yield),
        nanos => {
            world.stalls.total += nanos;
            world.stalls.last_end = world.stalls.last_end.max(world.now + nanos);
            if nanos > SHORTEST_STALL {
                world.nodes[node.index()].stalls_charged_until = charged_until + STALL_SHARE * nanos;
            }
            Some(Switch::Stall(Duration::from_nanos(nanos)))
        }
    }
}

/// Decides the run's delay, if the next decision of `switches` is its moment. Half of the delays are almost the longest.
fn decide_delay(world: &mut WorldState, switches: StreamId, policy: &Policy) -> Option<Switch> {
    let (name, longest) = world.stalls.delay.filter(|_| !world.stalls.have_ended)?;
    if Dice::new(world.chance.ahead(switches).rotate_left(32)).below(policy.delay_one_in) != 0 {
        return None;
    }
    world.stalls.delay = None;
    let draw = |bits| {
        let mut dice = Dice::new(bits);
        let most = longest >> (dice.below(2) * dice.below(8));
        if dice.below(DELAYED_ONE_IN) == 0 { most - dice.below(most / 2 + 1) } else { 0 }
    };
    let stream = world.chance.open(name_hash(name), || StreamName::Named(name));
    let nanos = world.chance.decide(stream, DecisionKind::Below, 0, draw).min(longest);
    world.stalls.total += nanos;
    (nanos > 0).then(|| Switch::Stall(Duration::from_nanos(nanos)))
}

/// Returns whether another task is ready, or may be within the shortest stall.
fn may_others_run(world: &WorldState) -> bool {
    let is_task_ready = CONTEXT.with(|context| {
        // A strategy keeps the ready tasks to itself.
        context.has_strategy.get()
            || context.has_woken.get()
            || context.executor.try_borrow().map_or(true, |executor| executor.ready() > 0)
    });
    is_task_ready || !world.wakers.is_empty() || world.queue.may_have_event_by(world.now + SHORTEST_STALL)
}

impl Caller<'_> {
    /// Answers [`POINTS_PASSED`].
    pub(super) async fn points_passed(&self) -> Result {
        // Only a library that it has loaded asks so, with a runtime of its own.
        if self.process.is_linked() {
            return errno(libc::EINVAL);
        }
        let pace = &self.thread.pace;
        // Its points do not tell.
        pace.note_spinning();
        if let Some(switch) = pace.renew(self.process.node, self.thread.tid, true) {
            switch.happen().await;
        }
        Ok(pace.granted.get() as i64)
    }

    /// Counts a call that a thread may repeat while it waits for another one, and lets time pass after many.
    pub(crate) async fn count_fruitless_call(&self) {
        if self.thread.pace.calls.reaches(BUSY_CALLS, 1, with_world(|world| world.now)) {
            self.thread.pace.calls.count.set(0);
            self.kernel.let_time_pass().await;
        }
    }
}
