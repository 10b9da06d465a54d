//! The search for a sequential order.

use super::super::ALLOCATION;
use super::super::programs::place;
use super::{Fault, Verdict};
use crate::object::{Object, States, View, following};
use crate::sort::Sort;
use crate::verdict::{Budget, Why};
use crate::wing_gong;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;

/// Returns for each operation whether it is of unknown outcome and may be needed to explain the others.
fn needed(views: &[View], keys: &[usize], object: &dyn Object) -> Vec<bool> {
    let mut partitions: BTreeMap<usize, Vec<View>> = BTreeMap::new();
    views.iter().zip(keys).for_each(|(view, key)| partitions.entry(*key).or_default().push(*view));
    let mut needed = vec![false; views.len()];
    for of in partitions.values() {
        let answers = wing_gong::needed_until(object, of, Some(u64::MAX));
        of.iter().zip(answers).for_each(|(view, answer)| needed[view.index] = answer);
    }
    needed
}

/// The operations that are placed, and the state of each key.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration {
    /// By program, the number of its operations.
    done: Vec<u32>,
    /// The optional operations, as bits.
    used: Vec<u64>,
    /// By key.
    states: Vec<u32>,
}

impl Configuration {
    /// Returns the size of its allocations.
    fn bytes(&self) -> usize {
        let own = size_of_val(&self.done[..]) + size_of_val(&self.used[..]) + size_of_val(&self.states[..]);
        own + 3 * ALLOCATION
    }

    fn has_used(&self, which: usize) -> bool {
        self.used[which / 64] >> (which % 64) & 1 == 1
    }
}

struct Frame {
    at: Configuration,
    /// The number of operations placed before the one that led here.
    mark: usize,
    /// The next choice: the programs, then the optional operations.
    next: usize,
    /// The next state to try, of several that follow the operation.
    branch: usize,
}

/// A depth-first search over the number of operations placed of each client and the state of each key.
pub(super) struct Search<'a> {
    object: &'a dyn Object,
    views: Vec<View>,
    /// By client, the completed operations in their order.
    programs: Vec<Vec<usize>>,
    /// The operations of unknown outcome, each with its program and the number of operations that must come
    /// first.
    optional: Vec<(usize, usize, u32)>,
    /// By operation, the number of its key.
    keys: Vec<usize>,
    states: Box<dyn States + 'a>,
    fault: Fault,
    placed: Vec<usize>,
    explained: Vec<usize>,
    waiting: Vec<usize>,
}

impl<'a> Search<'a> {
    pub(super) fn new(object: &'a dyn Object, fault: Fault) -> Self {
        let views = object.views();
        let mut sessions: BTreeMap<(u64, Option<&str>), Vec<usize>> = BTreeMap::new();
        let mut numbers: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        let mut keys = Vec::with_capacity(views.len());
        for index in 0..views.len() {
            let (client, key) = (object.client(index), object.key(index));
            let count = numbers.len();
            keys.push(*numbers.entry(key).or_insert(count));
            let session = match fault {
                Fault::ProgramOrderForgotten => (index as u64, None),
                Fault::KeysByThemselves => (client, key),
                _ => (client, None),
            };
            sessions.entry(session).or_default().push(index);
        }
        let needed = needed(&views, &keys, object);
        let (mut programs, mut optional) = (Vec::new(), Vec::new());
        for mut session in sessions.into_values() {
            session.order_by_key(|index| place(&views[*index]));
            let mut program = Vec::new();
            for index in session {
                match views[index].ret {
                    Some(_) => program.push(index),
                    None if fault == Fault::UnknownTakenAsFailed || !needed[index] => {}
                    None => optional.push((index, programs.len(), program.len() as u32)),
                }
            }
            programs.push(program);
        }
        let (states, placed, explained) = (object.states(), Vec::new(), Vec::new());
        let waiting = Vec::new();
        Self { object, views, programs, optional, keys, states, fault, placed, explained, waiting }
    }

    pub(super) fn run(&mut self, budget: Budget) -> Verdict {
        let start = Configuration {
            done: vec![0; self.programs.len()],
            used: vec![0; self.optional.len().div_ceil(64)],
            states: vec![0; self.keys.iter().max().map_or(0, |most| most + 1)],
        };
        // A table or stack that has just grown is at least half full.
        let remembered_bytes = start.bytes() + 2 * size_of::<Configuration>();
        let frame_bytes = start.bytes() + 2 * size_of::<Frame>();
        let (mut memo, mut stack) = (FxHashSet::default(), Vec::<Frame>::new());
        let mut explored = 0;
        let mut entering = Some((start, 0));
        loop {
            if let Some((mut at, mark)) = entering.take() {
                explored += 1;
                self.place_reads(&mut at);
                if self.is_complete(&at) {
                    return Verdict::Holds { order: std::mem::take(&mut self.placed) };
                }
                let mut remembered = at.clone();
                if self.fault == Fault::MemoWithoutState {
                    remembered.states.clear();
                }
                if memo.insert(remembered) {
                    stack.push(Frame { at, mark, next: 0, branch: 0 });
                } else {
                    self.placed.truncate(mark);
                }
            }
            let why = if explored > budget.states { Some(Why::States) } else { None };
            let bytes = memo.len() * remembered_bytes
                + stack.len() * frame_bytes
                + self.states.weight()
                + self.states.table(self.views.len());
            let full = bytes > budget.bytes();
            if let Some(why) = why.or(full.then_some(Why::Memo)) {
                stack.last().iter().for_each(|frame| self.note_longest(&frame.at));
                return Verdict::Undecided { explored, why };
            }
            let Some(frame) = stack.last_mut() else {
                return self.violated();
            };
            if let Some((index, at)) = self.next(frame) {
                entering = Some((at, self.placed.len()));
                self.placed.push(index);
            } else if let Some(frame) = stack.pop() {
                self.note_longest(&frame.at);
                self.placed.truncate(frame.mark);
            }
        }
    }

    /// Keeps the order found so far if it is the longest.
    fn note_longest(&mut self, at: &Configuration) {
        if self.placed.len() > self.explained.len() || self.waiting.is_empty() {
            self.explained.clone_from(&self.placed);
            self.waiting = self.waiting_at(at);
        }
    }

    /// Returns the verdict on a history without an order, with the longest prefix that the search found.
    pub(super) fn violated(&mut self) -> Verdict {
        let [explained, waiting] = [&mut self.explained, &mut self.waiting].map(std::mem::take);
        Verdict::Violated { explained, waiting }
    }

    fn is_complete(&self, at: &Configuration) -> bool {
        self.programs.iter().zip(&at.done).all(|(program, done)| program.len() == *done as usize)
    }

    fn waiting_at(&self, at: &Configuration) -> Vec<usize> {
        let next =
            self.programs.iter().zip(&at.done).filter_map(|(program, done)| program.get(*done as usize));
        next.copied().collect()
    }

    /// Places the completed read-only operations that are next in their program and legal. Moving such an
    /// operation to the front of any completion changes nothing for the others.
    fn place_reads(&mut self, at: &mut Configuration) {
        let mut program = 0;
        while program < self.programs.len() {
            let index = self.programs[program].get(at.done[program] as usize).copied();
            let is_legal = index.is_some_and(|index| {
                let state = at.states[self.keys[index]];
                self.object.read_only(&self.views[index]) && self.step(index, state).contains(&state)
            });
            if let Some(index) = index.filter(|_| is_legal) {
                at.done[program] += 1;
                self.placed.push(index);
            } else {
                program += 1;
            }
        }
    }

    /// Returns the next operation to place, and the configuration after it.
    fn next(&mut self, frame: &mut Frame) -> Option<(usize, Configuration)> {
        while frame.next < self.programs.len() + self.optional.len() {
            let (at, optional) = (&frame.at, frame.next.checked_sub(self.programs.len()));
            let index = match optional.map(|which| (which, self.optional[which])) {
                Some((which, (index, program, after))) => {
                    Some(index).filter(|_| !at.has_used(which) && at.done[program] >= after)
                }
                None => self.programs[frame.next].get(at.done[frame.next] as usize).copied(),
            };
            let states = index.map_or_else(Vec::new, |index| self.step(index, at.states[self.keys[index]]));
            let found = index.zip(states.get(frame.branch)).map(|(index, state)| {
                let mut to = at.clone();
                match optional {
                    Some(which) => to.used[which / 64] |= 1 << (which % 64),
                    None => to.done[frame.next] += 1,
                }
                to.states[self.keys[index]] = *state;
                (index, to)
            });
            frame.branch += 1;
            if frame.branch >= states.len() {
                (frame.next, frame.branch) = (frame.next + 1, 0);
            }
            if found.is_some() {
                return found;
            }
        }
        None
    }

    fn step(&mut self, index: usize, state: u32) -> Vec<u32> {
        following(&mut *self.states, state, &self.views[index])
    }
}
