//! Steers one repetition of a run from stop to stop, on the thread of its world.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, Sender};
use std::time::Duration;

use stormglass_sim::process::debugger::{
    Debuggee, Description, Ending, Observer, ProcessId, ThreadRegisters, Traps,
};

/// A point in a run, which every repetition finds again without counting instructions.
#[derive(Clone, Default)]
pub(super) struct Position {
    /// The number of the turn among those of the followed processes, from 1. The end of a process counts as a turn.
    pub(super) turn: usize,
    /// The way from the start of the turn: to the next occurrence of each event in order.
    pub(super) path: Vec<Event>,
}

#[derive(Clone, PartialEq)]
pub(super) enum Event {
    /// The thread is about to run the instruction at this address.
    Reach(u64),
    /// The content of this memory has changed.
    Change(Range<u64>),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cause {
    /// A step is complete, or another goal is reached.
    Arrival,
    Breakpoint,
    Watchpoint(u64),
    Interrupt,
    End(Ending),
    /// The way back has reached the end of an earlier process, whose libraries the debugger must read before it continues.
    EarlierProcess,
    /// There is nothing earlier to go back to.
    Beginning,
}

/// How the debugger lets the threads continue.
#[derive(Clone, Default)]
pub(super) struct Resume {
    pub(super) stepping: Option<i32>,
    /// The threads that the debugger believes to run, unless all do. The others must run too, but pass its breakpoints.
    pub(super) only: Option<Vec<i32>>,
}

pub(super) enum Goal {
    /// The first turn of a process at or after a time.
    Moment {
        process: ProcessId,
        time: Duration,
    },
    NextStop(Resume),
    /// A known position. In `stepped_turn`, single steps lead to the last event of its path, or to the end of the turn.
    Position {
        target: Position,
        stepped_turn: Option<usize>,
    },
    EndOfRun,
    Abandon,
}

pub(super) enum Order {
    Read { address: u64, length: usize, answer: Sender<Vec<u8>> },
    Go { goal: Goal, traps: Traps },
}

#[derive(Clone)]
pub(super) struct Hit {
    pub(super) position: Position,
    pub(super) cause: Cause,
}

/// What a replay of the run has encountered since it last stopped.
#[derive(Default)]
pub(super) struct Passed {
    /// The thread of each turn.
    pub(super) turns: Vec<i32>,
    pub(super) last_hit: Option<Hit>,
    /// The last position in the stepped turn, if that is over.
    pub(super) end_of_steps: Option<Position>,
}

pub(super) struct Stop {
    pub(super) position: Position,
    pub(super) cause: Cause,
    pub(super) time: Duration,
    pub(super) process: ProcessId,
    pub(super) description: Description,
    /// The current thread comes first.
    pub(super) threads: Vec<ThreadRegisters>,
    pub(super) passed: Passed,
}

pub(super) struct Channels {
    pub(super) orders: Receiver<Order>,
    pub(super) stops: Sender<Stop>,
    pub(super) is_interrupted: Arc<AtomicBool>,
}

pub(super) struct Navigator {
    channels: Channels,
    /// The processes to follow that have not ended yet.
    followed: BTreeSet<ProcessId>,
    goal: Goal,
    /// The breakpoints and watchpoints of the debugger.
    wanted: Traps,
    /// The traps with which the thread has last continued, and what their watchpoints held then.
    armed: Traps,
    values: Vec<Vec<u8>>,
    position: Position,
    /// The number of events on the path to the goal that have occurred.
    progress: usize,
    passed: Passed,
}

fn read(process: &dyn Debuggee, range: &Range<u64>) -> Vec<u8> {
    process.read(range.start, (range.end - range.start) as usize)
}

impl Navigator {
    pub(super) fn new(
        channels: Channels,
        followed: BTreeSet<ProcessId>,
        goal: Goal,
        wanted: Traps,
    ) -> Navigator {
        let (armed, values, position, passed) = Default::default();
        Navigator { channels, followed, goal, wanted, armed, values, position, progress: 0, passed }
    }

    fn begin_turn(&mut self, tid: i32) {
        let next = Position { turn: self.position.turn + 1, path: Vec::new() };
        let last = std::mem::replace(&mut self.position, next);
        if matches!(self.goal, Goal::Position { stepped_turn, .. } if stepped_turn == Some(last.turn)) {
            self.passed.end_of_steps = Some(last);
        }
        self.passed.turns.push(tid);
    }

    /// Returns what the armed traps have caught. Comparing values also catches the writes of system calls.
    fn events(&self, process: &dyn Debuggee) -> Vec<Event> {
        let is_reached = self.armed.steps || self.armed.breakpoints.contains(&process.pc());
        let mut events = Vec::from_iter(is_reached.then(|| Event::Reach(process.pc())));
        for (range, old) in self.armed.watchpoints.iter().zip(&self.values) {
            let new = read(process, range);
            events.extend((new.len() == old.len() && new != *old).then(|| Event::Change(range.clone())));
        }
        events
    }

    /// Returns the next event on the path to the goal, if that is in this turn.
    fn awaited(&self) -> Option<&Event> {
        let Goal::Position { target, .. } = &self.goal else { return None };
        target.path.get(self.progress).filter(|_| target.turn == self.position.turn)
    }

    /// Returns why the run stops at the present position, if it does.
    fn decide(&mut self, process: &dyn Debuggee, events: &[Event], end: Option<Cause>) -> Option<Cause> {
        let mut watched = self.wanted.watchpoints.iter();
        let watchpoint = watched
            .find(|it| events.contains(&Event::Change((*it).clone())))
            .map(|it| Cause::Watchpoint(it.start));
        let breakpoint =
            (end.is_none() && self.wanted.breakpoints.contains(&process.pc())).then_some(Cause::Breakpoint);
        match &self.goal {
            Goal::Moment { process: id, time } => {
                (process.id() == *id && process.now() >= *time).then(|| end.unwrap_or(Cause::Arrival))
            }
            Goal::NextStop(Resume { stepping, only }) => {
                let step = (*stepping == Some(process.tid())).then_some(Cause::Arrival);
                let is_resumed = only.as_ref().is_none_or(|tids| tids.contains(&process.tid()));
                let interrupt = self.channels.is_interrupted.swap(false, Relaxed).then_some(Cause::Interrupt);
                end.or(interrupt).or(watchpoint.or(step).or(breakpoint).filter(|_| is_resumed))
            }
            Goal::Position { target, .. } => {
                let has_arrived = self.position.turn >= target.turn && self.awaited().is_none();
                // A write lies before this position, and a breakpoint does not.
                let passed = end.map(|_| Cause::EarlierProcess).or(breakpoint);
                if let Some(cause) = passed.filter(|_| !has_arrived).or(watchpoint) {
                    self.note_hit(cause);
                }
                has_arrived.then_some(Cause::Arrival)
            }
            Goal::EndOfRun | Goal::Abandon => None,
        }
    }

    fn note_hit(&mut self, cause: Cause) {
        // Copying the whole path at each hit in a loop would take quadratic time.
        let earlier = self.passed.last_hit.take().filter(|hit| hit.position.turn == self.position.turn);
        let mut path = earlier.map(|hit| hit.position.path).unwrap_or_default();
        path.extend_from_slice(&self.position.path[path.len()..]);
        self.passed.last_hit = Some(Hit { position: Position { turn: self.position.turn, path }, cause });
    }

    /// Reports a stop, and answers questions until there is a new goal.
    fn stop(&mut self, process: &dyn Debuggee, cause: Cause) {
        // If the other side is gone, there are no orders either, and the run is abandoned.
        self.goal = Goal::Abandon;
        _ = self.channels.stops.send(Stop {
            position: self.position.clone(),
            cause,
            time: process.now(),
            process: process.id(),
            description: process.describe(),
            threads: process.threads(),
            passed: std::mem::take(&mut self.passed),
        });
        for order in &self.channels.orders {
            match order {
                Order::Read { address, length, answer } => _ = answer.send(process.read(address, length)),
                Order::Go { goal, traps } => {
                    self.goal = goal;
                    self.wanted = traps;
                    return;
                }
            }
        }
    }

    fn arm(&mut self, process: &dyn Debuggee) {
        let steps = match &self.goal {
            Goal::NextStop(resume) => resume.stepping == Some(process.tid()),
            Goal::Position { target, stepped_turn } if *stepped_turn == Some(self.position.turn) => {
                self.position.turn < target.turn || self.progress + 1 == target.path.len()
            }
            _ => false,
        };
        self.armed = Traps { steps, ..self.wanted.clone() };
        match self.awaited().cloned() {
            Some(Event::Reach(address)) => self.armed.breakpoints.push(address),
            Some(Event::Change(range)) => self.armed.watchpoints.push(range),
            None => {}
        }
        self.values = self.armed.watchpoints.iter().map(|range| read(process, range)).collect();
    }
}

impl Observer for Navigator {
    fn before_instruction(&mut self, process: &dyn Debuggee, begins_turn: bool) -> Option<Traps> {
        if !self.followed.contains(&process.id()) {
            return (!matches!(self.goal, Goal::Abandon)).then(Traps::default);
        }
        let events = self.events(process);
        if begins_turn {
            self.begin_turn(process.tid());
        } else if let Some(event) = events.first() {
            self.position.path.push(event.clone());
            self.progress += usize::from(self.awaited().is_some_and(|it| events.contains(it)));
        } else {
            // A stop without an event may depend on real time, so it is no position.
            return Some(self.armed.clone());
        }
        if let Some(cause) = self.decide(process, &events, None) {
            self.stop(process, cause);
        }
        self.arm(process);
        (!matches!(self.goal, Goal::Abandon)).then(|| self.armed.clone())
    }

    fn before_end(&mut self, process: &dyn Debuggee, ending: Ending) {
        if !self.followed.remove(&process.id()) {
            return;
        }
        self.begin_turn(process.tid());
        if let Some(cause) = self.decide(process, &self.events(process), Some(Cause::End(ending))) {
            self.stop(process, cause);
        }
        // The next process has other memory and other threads.
        self.armed = Traps::default();
        if let Goal::NextStop(resume) = &mut self.goal {
            *resume = Resume::default();
        }
    }
}
