//! The depth-first search over configurations.

use super::bits::Bits;
use super::bounds::WrittenTexts;
use super::dead_end::Deepest;
use super::live_values::LiveValues;
use super::memo::{Memo, Place};
use super::states::{States, Successors};
use super::sweep::Sweep;
use super::used::Used;
use super::window::Window;
use super::{DeadEnd, Search, Status};
use crate::fault::Fault;
use crate::object::Object;
use std::cell::Cell;

/// The number of pruned configurations that count as one entered.
const PRUNED: u64 = 16;

/// The number of comparisons of sets of optional operations that count as one configuration entered.
const COMPARISONS: u64 = 64;

/// Returns the weight of a configuration of `N` words in budgets: 1 for a single word, 5 where more than 64
/// operations are in flight. Time and memory for a configuration grow about as much.
pub(super) const fn weight<const N: usize>() -> u64 {
    1 + N as u64 / 4
}

/// The operations that are placed, and the state that follows them.
#[derive(Clone)]
pub(super) struct Configuration<const N: usize, U> {
    pub(super) place: Place<N>,
    /// The optional operations that are placed.
    pub(super) used: U,
}

/// A configuration that was entered, and how much was tried from there.
struct Frame<const N: usize, U> {
    at: Configuration<N, U>,
    /// The length of the trail before the operation that led here.
    mark: u32,
    /// The next operation to try: the completed ones in flight, then the optional ones.
    next: u32,
    /// The next state to try, of several that follow the operation.
    branch: u32,
}

/// The search, with an explicit stack so that it can be interrupted.
pub(super) struct DepthFirst<'a, const N: usize, U = Bits<N>> {
    pub(super) object: &'a dyn Object,
    pub(super) window: Window,
    /// `None` if not all operations are those of a register.
    pub(super) values: Option<LiveValues>,
    /// Empty if there are no bounds.
    pub(super) written_texts: WrittenTexts,
    pub(super) states: States<'a>,
    memo: Memo<N, U>,
    /// See [`Window::entries`].
    listed: usize,
    stack: Vec<Frame<N, U>>,
    /// The ids of the placed operations, in order.
    pub(super) trail: Vec<u32>,
    started: bool,
    /// Whether another process computes the steps of the model.
    pub(super) is_external: bool,
    pub(super) explored: u64,
    /// The search that takes turns with this one; `None` if it is of no use, or while it has its turn.
    pub(super) sweep: Option<Box<Sweep<N, U>>>,
    pub(super) is_sweeping: bool,
    /// The lowest base that was not entered yet.
    frontier: u32,
    /// The number of configurations that were pruned.
    pruned: u64,
    /// See [`Search::lookahead`].
    pub(super) lookahead: Cell<u64>,
    pub(super) deepest: Deepest,
    /// The latest return of an operation that caused a pruning.
    pub(super) foreseen: Option<u64>,
    pub(super) fault: Fault,
}

enum Entered {
    Done,
    Pruned,
    Pushed,
}

impl<'a, const N: usize, U: Used> DepthFirst<'a, N, U> {
    pub(super) fn new(
        object: &'a dyn Object,
        window: Window,
        values: Option<LiveValues>,
        fault: Fault,
    ) -> Self {
        let optional = window.operations.len() > window.completed;
        let states = States::new(object, &window.operations);
        let is_finite = values.is_some() || !states.spoilers.is_empty();
        Self {
            sweep: (optional && is_finite).then(|| Box::new(Sweep::new(fault))),
            frontier: 0,
            is_sweeping: false,
            states,
            memo: Memo::new(optional, fault),
            listed: window.entries(),
            stack: Vec::new(),
            trail: Vec::with_capacity(window.operations.len()),
            started: false,
            is_external: object.external_steps().is_some(),
            explored: 0,
            pruned: 0,
            lookahead: Cell::new(0),
            deepest: Deepest::default(),
            foreseen: None,
            written_texts: WrittenTexts::of(object, &window),
            window,
            object,
            values,
            fault,
        }
    }

    fn truncate(&mut self, mark: u32) {
        self.trail.truncate(mark as usize);
        self.deepest.shared = self.deepest.shared.min(mark as usize);
    }

    /// Moves the base to the first operation that is not placed.
    fn advance(&mut self, at: &mut Configuration<N, U>) {
        while (at.place.base as usize) < self.window.completed {
            let slot = self.window.slot(at.place.base);
            if !at.place.ahead.has(slot) {
                return;
            }
            at.place.ahead.remove(slot);
            if self.window.cuts_after(at.place.base) && at.used.is_empty() && !self.is_sweeping {
                self.stack.clear();
                self.memo.clear();
                // `LiveValues` refers to states by number.
                if self.values.is_none() {
                    let numbers = self.deepest.state().into_iter().chain([&mut at.place.state]);
                    self.states.keep_only(numbers, self.fault);
                }
            }
            at.place.base += 1;
        }
    }

    /// Places all reads that can be placed; see "greedy reads" in the documentation of the module above.
    pub(super) fn place_reads(&mut self, at: &mut Configuration<N, U>) {
        loop {
            self.advance(at);
            let base = at.place.base;
            if base as usize == self.window.completed {
                return;
            }
            if self.is_external {
                self.prefetch(at);
            }
            let state = at.place.state;
            for id in self.window.reads(base) {
                let slot = self.window.slot(*id);
                if !at.place.ahead.has(slot)
                    && self.states.step(state, *id, &self.window.operations[*id as usize])
                        == Successors::One(state)
                {
                    at.place.ahead.insert(slot);
                    self.trail.push(*id);
                }
            }
            if self.fault == Fault::GreedyWherever {
                self.place_no_ops(at);
            }
            if !at.place.ahead.has(self.window.slot(base)) {
                return;
            }
        }
    }

    /// Places operations that change nothing in this state: a planted fault.
    fn place_no_ops(&mut self, at: &mut Configuration<N, U>) {
        let state = at.place.state;
        for id in self.window.writes(at.place.base) {
            let slot = self.window.slot(*id);
            let leads_back = match self.states.step(state, *id, &self.window.operations[*id as usize]) {
                Successors::Nowhere => false,
                Successors::One(next) => next == state,
                Successors::Any(list) => self.states.any(list).contains(&state),
            };
            if leads_back && !at.place.ahead.has(slot) {
                at.place.ahead.insert(slot);
                self.trail.push(*id);
            }
        }
    }

    /// Enters a configuration, unless it is pruned.
    fn enter(&mut self, mut at: Configuration<N, U>, mark: u32) -> Entered {
        self.place_reads(&mut at);
        if at.place.base as usize == self.window.completed {
            self.explored += weight::<N>();
            return Entered::Done;
        }
        if self.window.has_bounds() && self.exceeds_bound(&at) {
            self.note_dead_end(&at.place);
            self.count_pruned();
            return Entered::Pruned;
        }
        let before = self.memo.compared();
        let new = self.memo.enter(at.place, &at.used);
        // Count the comparisons too; otherwise many sets at one place could make a budget of states last for
        // hours.
        self.explored += weight::<N>() * (1 + (self.memo.compared() - before) / COMPARISONS);
        if !new {
            return Entered::Pruned;
        }
        if let Some(sweep) = self.sweep.as_mut().filter(|_| at.place.base >= self.frontier) {
            self.frontier = at.place.base + 1;
            sweep.postpone(self.explored, self.window.completed);
        }
        self.stack.push(Frame { at, mark, next: 0, branch: 0 });
        Entered::Pushed
    }

    fn count_pruned(&mut self) {
        self.pruned += 1;
        self.explored += u64::from(self.pruned.is_multiple_of(PRUNED));
    }

    /// Returns the next configuration to enter from the top of the stack, and the operation that leads there.
    fn next_child(&mut self) -> Option<(u32, Configuration<N, U>)> {
        while let Some((from, id, child)) = self.next_step() {
            let is_in_vain = self.writes_in_vain(id, &child) || self.spoils_in_vain(id, &child);
            if !is_in_vain && !self.loses_value(from, id, &child) {
                return Some((id, child));
            }
            self.count_pruned();
        }
        None
    }

    /// Returns all configurations that follow one, each with the operation that leads there.
    pub(super) fn children(&mut self, at: Configuration<N, U>) -> Vec<(u32, Configuration<N, U>)> {
        self.stack.push(Frame { at, mark: 0, next: 0, branch: 0 });
        let children = std::iter::from_fn(|| self.next_child()).collect();
        self.stack.pop();
        children
    }

    /// Returns the next legal operation from the top of the stack: the state before it, its id and the new
    /// configuration.
    fn next_step(&mut self) -> Option<(u32, u32, Configuration<N, U>)> {
        let frame = self.stack.last_mut()?;
        let place = frame.at.place;
        let writes = self.window.writes(place.base);
        let optional = match self.fault {
            Fault::PendingDropped if place.base > 0 => {
                self.window.optional(place.base - 1)..self.window.optional(place.base)
            }
            _ => 0..self.window.optional(place.base),
        };
        let end = writes.len() + optional.len();
        while (frame.next as usize) < end {
            let trial = frame.next as usize;
            let id = if let Some(id) = writes.get(trial) {
                let slot = self.window.slot(*id);
                if place.ahead.has(slot) || self.window.is_preceded(*id, &frame.at, self.fault) {
                    frame.next += 1;
                    continue;
                }
                *id
            } else {
                let which = optional.start + trial - writes.len();
                let id = (self.window.completed + which) as u32;
                if frame.at.used.has(which) || self.window.is_preceded(id, &frame.at, self.fault) {
                    frame.next += 1;
                    continue;
                }
                id
            };
            let state = match self.states.step(place.state, id, &self.window.operations[id as usize]) {
                Successors::Nowhere => {
                    frame.next += 1;
                    continue;
                }
                Successors::One(state) => {
                    frame.next += 1;
                    state
                }
                Successors::Any(list) => {
                    let Some(state) = self.states.any(list).get(frame.branch as usize) else {
                        frame.branch = 0;
                        frame.next += 1;
                        continue;
                    };
                    frame.branch += 1;
                    *state
                }
            };
            let mut child = frame.at.clone();
            child.place.state = state;
            match (id as usize).checked_sub(self.window.completed) {
                Some(which) => child.used.insert(which),
                None => child.place.ahead.insert(self.window.slot(id)),
            }
            return Some((place.state, id, child));
        }
        None
    }

    /// Backtracks, since everything was tried from the current configuration.
    fn backtrack(&mut self) {
        let Some(frame) = self.stack.pop() else { return };
        if U::IS_UNBOUNDED {
            // All optional operations were tried here. Without a bound on their number, that work must count.
            self.explored += self.window.optional(frame.at.place.base) as u64 / COMPARISONS;
        }
        self.note_dead_end(&frame.at.place);
        self.truncate(frame.mark);
        if self.is_external
            && let Some(parent) = self.stack.last()
        {
            self.prefetch(&parent.at);
        }
    }

    /// Returns the indices of operations in the history.
    pub(super) fn indices(&self, ids: &[u32]) -> Vec<usize> {
        ids.iter().map(|id| self.window.operations[*id as usize].index).collect()
    }
}

impl<const N: usize, U: Used> Search for DepthFirst<'_, N, U> {
    fn run(&mut self, states: u64, memo: usize) -> Status {
        let until = self.explored.saturating_add(states);
        if !self.started {
            self.started = true;
            let place = Place { base: 0, state: States::INIT, ahead: Bits::EMPTY };
            if let Entered::Done = self.enter(Configuration { place, used: U::none() }, 0) {
                return Status::Found;
            }
        }
        while !self.stack.is_empty() {
            if self.explored >= until {
                return Status::Paused;
            }
            if self.remembered() >= memo {
                return Status::MemoFull;
            }
            if self.sweep.as_ref().is_some_and(|sweep| sweep.is_due(self.explored)) {
                match self.sweep_on() {
                    Status::Paused => continue,
                    status => return status,
                }
            }
            let Some((id, child)) = self.next_child() else {
                self.backtrack();
                continue;
            };
            let mark = self.trail.len() as u32;
            self.trail.push(id);
            match self.enter(child, mark) {
                Entered::Done => return Status::Found,
                Entered::Pruned => self.truncate(mark),
                Entered::Pushed => {}
            }
        }
        Status::Refuted
    }

    fn forget(&mut self) -> bool {
        if self.sweep.take_if(|sweep| sweep.entries() > self.memo.len()).is_some() {
            return true;
        }
        let Some((first, top)) = self.memo.first_base().zip(self.stack.last()) else { return false };
        let before = self.remembered() - self.listed;
        self.memo.forget_before(first.midpoint(top.at.place.base + 1));
        before > 0 && self.remembered() - self.listed <= before / 4 * 3
    }

    fn explored(&self) -> u64 {
        self.explored
    }

    fn lookahead(&self) -> u64 {
        self.lookahead.get()
    }

    fn remembered(&self) -> usize {
        let swept = self.sweep.as_ref().map_or(0, |sweep| sweep.entries());
        swept + self.memo.len() * weight::<N>() as usize + self.states.entries() + self.listed
    }

    fn witness(&self) -> Vec<usize> {
        self.indices(&self.trail)
    }

    fn dead_end(&mut self, key: Option<&str>) -> DeadEnd {
        self.deepest_dead_end(key)
    }
}
