//! Whether a thread stalls at a place, and for how long.
//!
//! Each place has its own stream of decisions, `switches/NODE/PLACE`, with one decision for each visit. So when `shrink` removes
//! a stall, those at other places keep their meaning.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::handoffs::RareWake;
use crate::NodeId;
use crate::engine::{WorldState, with_world};
use crate::linux::quirks::python;
use crate::linux::timing;
use crate::model::random::{DecisionKind, StreamId, StreamName, mix, name_hash};
use crate::process::Program;
use crate::schedule::strategy::{Dice, Schedule};

/// The nanoseconds from which a stall is long. Only a busy machine has these.
const LONG: u64 = 1 << 24;
const LONGEST_SHORT: u64 = 16_000_000;
/// The minimum stall, in nanoseconds, after which another Python thread has requested the global
/// interpreter lock.
const LASTING: u64 = timing::nanos(python::LOCK_HANDOFF_TIME);
/// The nanoseconds of a stall for which the node has no credit. The others still run until they wait.
const SHORTEST: u64 = 1000;
/// The most nanoseconds that short stalls take in a row.
const SHORT_CREDIT: u64 = 250_000_000;

/// Where a thread may stall.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Place {
    Instruction {
        pid: i32,
        address: u64,
    },
    /// Before a system call.
    Call {
        tid: i32,
        number: i64,
    },
    /// After a call that has waited. A thread that begins has waited in `clone`.
    WakeUp {
        tid: i32,
        number: i64,
    },
}

/// How likely a stall at a place is to matter.
#[derive(Clone, Copy)]
pub(super) struct Interest {
    /// False in a runtime and before a call.
    pub(super) is_high: bool,
    /// Whether another thread is ready, or stalls itself.
    pub(super) has_rival: bool,
    /// Whether the stall must take [`LASTING`].
    pub(super) must_last: bool,
    /// Whether a sleep or a timeout has just ended.
    pub(super) is_timer: bool,
    /// Whether there are only a few breakpoints, so that each one has to stall more often.
    pub(super) is_sparse: bool,
    /// The factor by which fewer breakpoints are set. A short stall is as many times more likely.
    pub(super) thinning: u64,
    pub(super) aim: Option<Aim>,
}

/// A stall that [`handoffs`](super::handoffs) requests.
#[derive(Clone, Copy)]
pub(super) struct Aim {
    pub(super) nanos: u64,
    /// How many of four such requests are granted.
    pub(super) quarters: u64,
    /// Whether it may use the half of the credit that other requests leave.
    pub(super) uses_reserve: bool,
}

/// One arrival at a place.
pub(super) struct Visit {
    /// The number of earlier ones.
    pub(super) index: u64,
    pub(super) stall: Option<Duration>,
    /// Random numbers that do not depend on other visits.
    pub(super) dice: Dice,
}

/// What a seed draws once. No setting suits all programs: a short one needs many stalls, and a long one would spend its credit
/// on its start.
pub(super) struct Policy {
    pub(super) key: u64,
    /// The number of the first breakpoints in a program.
    pub(super) breakpoints: usize,
    /// One in this many calls sets more.
    pub(super) more_one_in: u64,
    /// One in this many first visits of interest has a short stall.
    short_one_in: u64,
    /// Short stalls are below two to this power, in nanoseconds.
    short_bits: u32,
    /// One in this many first wake-ups has a long stall.
    long_one_in: Option<u64>,
    /// Whether only timers have long stalls. There are so few that other places would leave them no credit.
    only_timers: bool,
}

/// The time that stalls may take. It grows back as time passes.
#[derive(Default)]
struct Credit {
    spent: Cell<u64>,
    at: Cell<u64>,
}

struct Stream {
    id: StreamId,
    visits: u64,
}

/// The stalls of one start of a node.
pub(crate) struct Stalls {
    /// `NODE` at its first start, and then `NODE/START`.
    name: String,
    /// A stream without further decisions, whose next bits are the policy. So a redraw changes it.
    policy: StreamId,
    /// The factor by which calls are slower.
    pub(crate) slowdown: u64,
    /// In nanoseconds.
    longest: u64,
    streams: RefCell<FxHashMap<Place, Stream>>,
    short: Credit,
    long: Credit,
    /// The time at which the last short stall ends.
    last_end: Cell<u64>,
    /// The same for stalls of any length.
    all_end: Cell<u64>,
    pub(super) rare_wake: RareWake,
}

fn open(world: &mut WorldState, name: &str) -> StreamId {
    world.chance.open(name_hash(name), || StreamName::Named(name))
}

impl Credit {
    /// Returns what is left of `most`, of which one nanosecond comes back in `period`.
    fn left(&self, most: u64, period: u64, now: u64) -> u64 {
        self.spent.update(|spent| spent.saturating_sub((now - self.at.replace(now)) / period));
        most.saturating_sub(self.spent.get())
    }
}

impl Policy {
    fn new(key: u64) -> Policy {
        let mut dice = Dice::new(key);
        let load = dice.below(8);
        let only_timers = load < 2;
        Policy {
            key,
            only_timers,
            breakpoints: 256 << dice.below(4),
            more_one_in: 2 << dice.below(4),
            short_one_in: 2 << dice.below(3),
            short_bits: 18 + dice.below(5) as u32,
            long_one_in: (load < 5)
                .then(|| if only_timers { 2 << dice.below(3) } else { 4 << dice.below(7) }),
        }
    }
}

impl Stalls {
    /// Returns `None` for a node whose threads never stall.
    pub(crate) fn new(node: NodeId, program: &Program) -> Option<Stalls> {
        let longest = program.max_stall.map(|most| u64::try_from(most.as_nanos()).unwrap_or(u64::MAX));
        let is_busy = longest.is_some_and(|longest| longest > 0);
        with_world(|world| {
            if world.schedule == Schedule::Fifo || !(is_busy || program.processors > 1) {
                return None;
            }
            let name = match world.nodes[node.index()].starts {
                ..=1 => world.node_name(node).to_owned(),
                start => format!("{}/{start}", world.node_name(node)),
            };
            let policy = open(world, &format!("speed/{name}"));
            // Half of the busy machines have the full speed.
            let draw = |bits: u64| if is_busy { (bits % 10).saturating_sub(4) } else { 0 };
            let slowdown = 1 << world.chance.decide(policy, DecisionKind::Below, 0, draw).min(5);
            let (streams, short, long, last_end, all_end) = Default::default();
            Some(Stalls {
                name,
                policy,
                slowdown,
                longest: longest.unwrap_or(LONG).max(1),
                streams,
                short,
                long,
                last_end,
                all_end,
                rare_wake: RareWake::default(),
            })
        })
    }

    pub(super) fn policy(&self) -> Policy {
        Policy::new(with_world(|world| world.chance.ahead(self.policy)))
    }

    /// Returns whether a stall lasts beyond this time.
    pub(super) fn last_beyond(&self, now: u64) -> bool {
        self.all_end.get() > now
    }

    /// Decides whether the thread that has arrived at a place stalls.
    pub(super) fn visit(&self, place: Place, interest: Interest) -> Visit {
        let (policy, mut streams) = (self.policy(), self.streams.borrow_mut());
        with_world(|world| {
            let stream = streams.entry(place).or_insert_with(|| {
                let place = match place {
                    Place::Instruction { pid, address } => format!("{pid}@{address:x}"),
                    Place::Call { tid, number } => format!("{tid}-calls-{number}"),
                    Place::WakeUp { tid, number } => format!("{tid}-wakes-{number}"),
                };
                Stream { id: open(world, &format!("switches/{}/{place}", self.name)), visits: 0 }
            });
            let index = stream.visits;
            stream.visits += 1;
            let dice = Dice::new(mix(world.chance.ahead(stream.id)));
            let most = if world.stalls.have_ended { SHORTEST } else { u64::MAX }.min(self.longest);
            let now = world.now;
            let draw = |bits| self.draw(&policy, place, interest, index, Dice::new(bits), now).min(most);
            let nanos = world.chance.decide(stream.id, DecisionKind::Below, 0, draw).min(most);
            if nanos < LONG {
                // Stalls that overlap count once.
                let before = self.last_end.replace(self.last_end.get().max(now + nanos)).max(now);
                self.short.spent.update(|spent| spent + (self.last_end.get() - before));
            } else {
                self.long.spent.update(|spent| spent.saturating_add(nanos));
            }
            self.all_end.update(|end| end.max(now.saturating_add(nanos)));
            world.stalls.total = world.stalls.total.saturating_add(nanos);
            Visit { index, stall: (nanos > 0).then(|| Duration::from_nanos(nanos)), dice }
        })
    }

    /// Returns the nanoseconds of a stall, or 0. Stalls become rarer at a place that is visited often.
    fn draw(
        &self,
        policy: &Policy,
        place: Place,
        interest: Interest,
        index: u64,
        mut dice: Dice,
        now: u64,
    ) -> u64 {
        if let Some(Aim { nanos, quarters, uses_reserve }) = interest.aim {
            let most = if uses_reserve { SHORT_CREDIT } else { SHORT_CREDIT / 2 };
            let is_affordable = nanos <= self.short.left(most, 4, now);
            return if is_affordable && dice.below(4) + quarters >= 4 { nanos } else { 0 };
        }
        let rarity = (1 + index / 4).min(64) * if interest.is_high { 1 } else { 4 };
        let long_rarity = if matches!(place, Place::WakeUp { .. }) { rarity } else { 2 * rarity };
        if self.longest > LONG
            && (interest.is_timer || !policy.only_timers)
            && policy.long_one_in.is_some_and(|one_in| dice.below(one_in * long_rarity) == 0)
        {
            let nanos = dice.power(LONG.ilog2(), self.longest.ilog2() + 1).min(self.longest);
            // The start of a program must not use up the credit.
            let is_wanted = matches!(place, Place::WakeUp { .. }) || interest.is_high || dice.below(4) == 0;
            if is_wanted && nanos <= self.long.left(self.longest.saturating_add(self.longest / 2), 16, now) {
                return nanos;
            }
        }
        let one_in =
            policy.short_one_in * rarity * if interest.has_rival || interest.is_sparse { 1 } else { 3 };
        if dice.below(one_in) >= interest.thinning {
            return 0;
        }
        // A stall that ends before those of the others lets none of them run.
        let others =
            if interest.is_high && dice.below(2) == 0 { self.last_end.get().saturating_sub(now) } else { 0 };
        let least = others.max(if interest.must_last { LASTING } else { 0 });
        let nanos = (least + dice.power(if interest.is_high { 15 } else { 12 }, policy.short_bits))
            .min(LONGEST_SHORT);
        // Half of the credit is kept for the places that matter most.
        let most = if interest.is_high && interest.has_rival { SHORT_CREDIT } else { SHORT_CREDIT / 2 };
        if nanos <= self.short.left(most, 4, now) { nanos } else { SHORTEST }
    }
}
