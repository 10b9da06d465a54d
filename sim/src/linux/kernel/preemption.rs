//! Preemption: when a thread loses its turn although it does not wait.
//!
//! A build by `stormglass cargo` has a *point* before each atomic operation. After a random number of points a thread makes a
//! *switch*: it yields, or it stalls for a while, so that others get far ahead. Each switch is one decision of the thread's own
//! stream, with the calm value "none". The distances are no decisions, so that removing one switch leaves the others in place.

use std::cell::Cell;
use std::ffi::c_int;
use std::time::Duration;

use super::caller::Caller;
use super::clock::pass;
use super::failure::{Result, errno};
use crate::engine::trace::code;
use crate::engine::{WorldState, with_world};
use crate::model::random::{DecisionKind, StreamId, StreamName, name_hash};
use crate::schedule::strategy::{Dice, Schedule};
use crate::{NodeId, task};

/// The option of `prctl` by which an executable says that it has passed its points. The result is their next number.
pub(super) const POINTS_PASSED: c_int = 0x5347_5031;

/// The points and the fruitless calls at one instant after which a thread lets time pass, since it may be spinning.
const BUSY_POINTS: u64 = 1000;
const BUSY_CALLS: u64 = 200;
/// The virtual time of those points. A thread that does nothing else gets as much again after every [`BUSY_ROUNDS`], up to
/// [`BUSY_MOST`], so that a timeout ends its livelock within seconds.
const BUSY_TIME: Duration = Duration::from_micros(50);
const BUSY_ROUNDS: u32 = 100;
const BUSY_MOST: Duration = Duration::from_millis(4);
/// The nanoseconds of waiting that make up for being busy once.
const REST: u64 = 250_000;

/// All stalls of a run together take at most this many nanoseconds, and a quarter of its time.
const STALL_ALLOWANCE: u64 = 250_000_000;

/// The nanoseconds of a stall beyond the allowance, or under a fair schedule. The others still run until they wait.
const SHORTEST_STALL: u64 = 1000;

/// The number of a thread's decisions after which its distances begin to grow, so that long runs stay cheap.
const DENSE_DECISIONS: u64 = 32;

/// The distances suit atomic operations. A point of a thread that has them only at locks and polls stands for this many.
const SPARSE_POINT: u64 = 8;

/// How the threads of a run are preempted. It only depends on the seed. `docs/internals/processes.md` has the reasons.
struct Policy {
    /// Distances are log-uniform, at first below two to this power.
    distance_bits: u32,
    /// How many of four switches are stalls.
    stalls: u64,
}

impl Policy {
    fn of(world: &WorldState) -> Policy {
        let mut dice = Dice::new(world.chance.hash_key());
        Policy { distance_bits: 2 + dice.below(7) as u32, stalls: 1 + dice.below(4) }
    }

    /// Returns the points before the decision that has these bits, and this many before it.
    fn distance(&self, bits: u64, decisions: u64) -> u64 {
        Dice::new(!bits).power(0, self.distance_bits + (1 + decisions / DENSE_DECISIONS).ilog2())
    }

    /// Returns the value of a decision. Stalls take from 1 µs to 4 ms.
    fn switch(&self, bits: u64) -> u64 {
        let mut dice = Dice::new(bits);
        if dice.below(4) < self.stalls { dice.power(10, 22) } else { YIELD }
    }
}

/// The value of a decision: 0 for no switch, this for a yield, and otherwise the nanoseconds of a stall.
const YIELD: u64 = 1;

/// Why a thread lets others run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Switch {
    Yield,
    Stall(Duration),
    /// It has passed many points at one instant, or yields after an earlier switch. This is no decision.
    Busy(Duration),
}

impl Switch {
    fn nanos(self) -> u64 {
        match self {
            Switch::Yield => 0,
            Switch::Stall(duration) | Switch::Busy(duration) => duration.as_nanos() as u64,
        }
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
    /// Whether the thread has points only at locks and polls.
    pub(crate) is_sparse: Cell<bool>,
    /// The points until the next decision.
    distance: Cell<u64>,
    /// The points that the thread may pass without asking, and how many of them are left.
    granted: Cell<u64>,
    left: Cell<u64>,
    points: AtOnce,
    /// How often it was busy, less its rests.
    busy_rounds: Cell<u32>,
    /// The time at which it continues, unless it waits for something else.
    continues_at: Cell<u64>,
    calls: AtOnce,
}

impl Pace {
    /// Counts a point. Returns whether it is the last one that was granted.
    #[inline]
    pub(crate) fn pass_point(&self) -> bool {
        self.left.set(self.left.get().saturating_sub(1));
        self.left.get() == 0
    }

    pub(crate) fn points_until_decision(&self) -> u64 {
        self.distance.get() - self.granted.get() + self.left.get()
    }

    /// Grants more points. Returns the switch that is due first.
    pub(crate) fn renew(&self, node: NodeId, tid: libc::pid_t) -> Option<Switch> {
        with_world(|world| {
            let (policy, passed) = (Policy::of(world), self.granted.get());
            let is_first = self.stream.get().is_none();
            let stream = self.stream.get().unwrap_or_else(|| open(world, node));
            self.stream.set(Some(stream));
            self.distance.set(self.distance.get() - passed);
            let mut switch = None;
            if self.distance.get() == 0 {
                if !is_first {
                    self.decisions.update(|count| count + 1);
                    switch = decide(world, stream, &policy);
                }
                let distance = policy.distance(world.chance.ahead(stream), self.decisions.get());
                let distance = if self.is_sparse.get() { distance.div_ceil(SPARSE_POINT) } else { distance };
                self.distance.set(if world.schedule == Schedule::Fifo { u64::MAX } else { distance });
            }
            self.granted.set(self.distance.get().min(BUSY_POINTS));
            self.left.set(self.granted.get());
            if let Some(switch) = switch {
                switch.record(world, node, tid);
            }
            let is_stall = matches!(switch, Some(Switch::Stall(_)));
            let is_busy = self.points.reaches(BUSY_POINTS, passed, world.now) && !is_stall;
            let rests = world.now.saturating_sub(self.continues_at.get()) / REST;
            self.busy_rounds.update(|rounds| rounds.saturating_sub(rests.try_into().unwrap_or(u32::MAX)));
            let switch = if is_busy { Some(self.busy()) } else { switch };
            self.continues_at.set(world.now + switch.map_or(0, Switch::nanos));
            switch
        })
    }

    fn busy(&self) -> Switch {
        self.busy_rounds.update(|rounds| rounds.saturating_add(1));
        Switch::Busy((BUSY_TIME * (1 + self.busy_rounds.get() / BUSY_ROUNDS)).min(BUSY_MOST))
    }
}

/// Opens the stream of a thread, `switches/NODE/NUMBER`. Threads are numbered in the order of their first points.
fn open(world: &mut WorldState, node: NodeId) -> StreamId {
    let state = &mut world.nodes[node.index()];
    state.preempted_threads += 1;
    let name = format!("switches/{}/{}", state.name, state.preempted_threads);
    world.chance.open(name_hash(&name), || StreamName::Named(&name))
}

fn decide(world: &mut WorldState, stream: StreamId, policy: &Policy) -> Option<Switch> {
    let allowance = (STALL_ALLOWANCE + world.now / 4).saturating_sub(world.stalls.total);
    let most = if world.stalls.have_ended { SHORTEST_STALL } else { allowance.max(SHORTEST_STALL) };
    let draw = |bits| Some(policy.switch(bits)).filter(|nanos| *nanos <= most).unwrap_or(SHORTEST_STALL);
    match world.chance.decide(stream, DecisionKind::Below, 0, draw).min(most) {
        0 => None,
        YIELD => Some(Switch::Yield),
        nanos => {
            world.stalls.total += nanos;
            Some(Switch::Stall(Duration::from_nanos(nanos)))
        }
    }
}

impl Caller<'_> {
    /// Answers [`POINTS_PASSED`].
    pub(super) async fn points_passed(&self) -> Result {
        // Only a library that it has loaded asks so, with a runtime of its own.
        if self.process.is_linked() {
            return errno(libc::EINVAL);
        }
        let pace = &self.thread.pace;
        if let Some(switch) = pace.renew(self.process.node, self.thread.tid) {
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
