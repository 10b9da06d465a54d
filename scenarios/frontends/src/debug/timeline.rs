//! Moves forwards and backwards through a run. To go back, one repetition finds the position, and the next stops there.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use stormglass_harness::internal::{ObservedRun, RunResult};
use stormglass_sim::process::debugger::{ProcessId, Traps};

use super::navigator::{Cause, Channels, Goal, Hit, Navigator, Order, Position, Resume, Stop};
use super::survey::Choice;

/// How often a running repetition checks for Ctrl-C.
const POLL: Duration = Duration::from_millis(20);

struct Repetition {
    orders: Sender<Order>,
    stops: Receiver<Stop>,
    is_interrupted: Arc<AtomicBool>,
    thread: Option<JoinHandle<RunResult>>,
}

impl Repetition {
    fn start(
        run: ObservedRun,
        followed: BTreeSet<ProcessId>,
        goal: Goal,
        traps: Traps,
    ) -> io::Result<Repetition> {
        let (orders, order_queue) = channel();
        let (stop_queue, stops) = channel();
        let is_interrupted = Arc::new(AtomicBool::new(false));
        let channels =
            Channels { orders: order_queue, stops: stop_queue, is_interrupted: is_interrupted.clone() };
        let navigator = Navigator::new(channels, followed, goal, traps);
        let thread = std::thread::Builder::new().spawn(move || run.repeat(navigator))?;
        Ok(Repetition { orders, stops, is_interrupted, thread: Some(thread) })
    }

    fn first_stop(&self) -> io::Result<Stop> {
        self.stops
            .recv()
            .map_err(|_| io::Error::other("the run did not repeat; `determinism` shows where it differs"))
    }

    fn end(&mut self, goal: Goal) -> Option<RunResult> {
        // It may have ended already.
        _ = self.orders.send(Order::Go { goal, traps: Traps::default() });
        self.thread.take()?.join().ok()
    }
}

pub(super) struct Timeline {
    run: ObservedRun,
    followed: BTreeSet<ProcessId>,
    repetition: Repetition,
    /// The thread of each turn up to the present one.
    turns: Vec<i32>,
    pub(super) stop: Stop,
}

impl Timeline {
    pub(super) fn start(run: ObservedRun, choice: &Choice, time: Duration) -> io::Result<Timeline> {
        let goal = Goal::Moment { process: choice.first, time };
        let repetition = Repetition::start(run.clone(), choice.followed.clone(), goal, Traps::default())?;
        let stop = repetition.first_stop()?;
        Ok(Timeline {
            run,
            followed: choice.followed.clone(),
            repetition,
            turns: stop.passed.turns.clone(),
            stop,
        })
    }

    /// Returns as many of `length` bytes as can be read.
    pub(super) fn read(&self, address: u64, length: usize) -> Vec<u8> {
        let (answer, bytes) = channel();
        _ = self.repetition.orders.send(Order::Read { address, length, answer });
        bytes.recv().unwrap_or_default()
    }

    /// Returns whether the node starts the program again after the present process.
    pub(super) fn has_restart(&self) -> bool {
        self.followed.last() > Some(&self.stop.process)
    }

    /// Runs to the next stop. Returns false if the run has ended instead.
    pub(super) fn resume(&mut self, resume: Resume, traps: Traps, is_interrupted: &dyn Fn() -> bool) -> bool {
        self.repetition.is_interrupted.store(is_interrupted(), Relaxed);
        _ = self.repetition.orders.send(Order::Go { goal: Goal::NextStop(resume), traps });
        self.stop = loop {
            match self.repetition.stops.recv_timeout(POLL) {
                Ok(stop) => break stop,
                Err(RecvTimeoutError::Timeout) => {
                    self.repetition.is_interrupted.store(is_interrupted(), Relaxed)
                }
                Err(RecvTimeoutError::Disconnected) => return false,
            }
        };
        self.turns.append(&mut self.stop.passed.turns);
        true
    }

    /// Goes back to the last breakpoint that was reached, to just before the last change of watched memory, or to the end
    /// of the previous process.
    pub(super) fn reverse_continue(&mut self, traps: Traps) -> io::Result<()> {
        self.repeat_until(self.stop.position.clone(), None, traps)?;
        match self.stop.passed.last_hit.take() {
            Some(Hit { position, cause: cause @ Cause::Watchpoint(_) }) => {
                let before = self.before(position, None)?;
                self.go_back(before, cause)
            }
            Some(Hit { position, cause }) => self.go_back(Some(position), cause),
            None => self.go_back(None, Cause::Beginning),
        }
    }

    /// Goes back by one instruction of a thread.
    pub(super) fn reverse_step(&mut self, tid: i32, traps: &Traps) -> io::Result<()> {
        let values = |timeline: &Timeline| {
            Vec::from_iter(
                traps.watchpoints.iter().map(|it| timeline.read(it.start, (it.end - it.start) as usize)),
            )
        };
        let later = values(self);
        let before = self.before(self.stop.position.clone(), Some(tid))?;
        self.go_back(before, Cause::Arrival)?;
        let changed = values(self).iter().zip(&later).position(|(earlier, later)| earlier != later);
        if let Some(index) = changed.filter(|_| self.stop.cause == Cause::Arrival) {
            self.stop.cause = Cause::Watchpoint(traps.watchpoints[index].start);
        }
        Ok(())
    }

    /// Finds the last instruction before a position that a thread, or any thread, has run.
    fn before(&mut self, position: Position, tid: Option<i32>) -> io::Result<Option<Position>> {
        let earlier_turns = &self.turns[..position.turn - usize::from(position.path.is_empty())];
        let Some(index) = earlier_turns.iter().rposition(|it| tid.is_none_or(|tid| tid == *it)) else {
            return Ok(None);
        };
        let turn = index + 1;
        let unstepped = if turn == position.turn { position.path.len() - 1 } else { 0 };
        self.repeat_until(position, Some(turn), Traps::default())?;
        let mut path = match self.stop.passed.end_of_steps.take() {
            Some(end) => end.path,
            None => self.stop.position.path.split_last().map(|(_, rest)| rest.to_vec()).unwrap_or_default(),
        };
        // One breakpoint replaces the steps: only the visits to the last instruction need to be counted.
        let steps = path.split_off(unstepped.min(path.len()));
        path.extend(steps.iter().filter(|step| Some(*step) == steps.last()).cloned());
        Ok(Some(Position { turn, path }))
    }

    /// Stops at a position, or else at the first instruction.
    fn go_back(&mut self, position: Option<Position>, cause: Cause) -> io::Result<()> {
        let cause = if position.is_some() { cause } else { Cause::Beginning };
        self.repeat_until(position.unwrap_or_default(), None, Traps::default())?;
        self.stop.cause = cause;
        Ok(())
    }

    fn repeat_until(
        &mut self,
        target: Position,
        stepped_turn: Option<usize>,
        traps: Traps,
    ) -> io::Result<()> {
        self.repetition.end(Goal::Abandon);
        let goal = Goal::Position { target, stepped_turn };
        self.repetition = Repetition::start(self.run.clone(), self.followed.clone(), goal, traps)?;
        self.stop = self.repetition.first_stop()?;
        self.turns = std::mem::take(&mut self.stop.passed.turns);
        Ok(())
    }

    /// Runs to the end without any stops.
    pub(super) fn finish(mut self) -> io::Result<RunResult> {
        self.repetition.end(Goal::EndOfRun).ok_or_else(|| io::Error::other("the run has panicked"))
    }
}
