//! A breadth-first search that keeps few sets of optional operations for each place.
//!
//! The depth-first search uses an optional operation wherever one helps, even if another order needs none. Before
//! it gives up a dead end, it comes back with every smaller set of them. This search takes the configurations in
//! the order of their completed operations, so it knows all sets of a place before it continues from there. Of
//! the minimal ones it keeps a limited number, in one of two ways:
//!
//! - It *drops* the largest. All configurations are real, so a linearization counts.
//! - It *merges* two into their intersection, which dominates both. That only permits more, so a refutation counts.
//!
//! Either answer counts if the limit was never reached. If neither decides, the limit doubles. A merged set can
//! use an operation again, so this ends only where the states are finite: for registers and texts.

use super::Status;
use super::bits::Bits;
use super::depth_first::{Configuration, DepthFirst, weight};
use super::memo::Place;
use super::states::States;
use super::used::Used;
use crate::fault::Fault;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, VecDeque};

/// The number of configurations per operation that the depth-first search enters without progress before this
/// one gets a turn.
const HEAD_START: u64 = 4;
/// The end of a path.
const START: u32 = u32::MAX;

/// The configurations with the same number of completed operations.
struct Layer<const N: usize, U> {
    sets: FxHashMap<Place<N>, Vec<U>>,
    /// Those that were not continued yet, each with the last link of its path.
    waiting: VecDeque<(Configuration<N, U>, u32)>,
}

pub(super) struct Sweep<const N: usize, U> {
    /// By number of completed operations. Empty between two passes.
    layers: BTreeMap<usize, Layer<N, U>>,
    /// The placed operations, each with the link before it.
    links: Vec<(u32, u32)>,
    /// The configuration with the highest base: its number of completed operations, its place and its last link.
    deepest: Option<(usize, Place<N>, u32)>,
    limit: usize,
    merges: bool,
    /// Whether a place has exceeded the limit in this pass.
    is_inexact: bool,
    /// The effort of both searches at which this one has its next turn.
    due: u64,
    fault: Fault,
}

impl<const N: usize, U: Used> Sweep<N, U> {
    pub(super) fn new(fault: Fault) -> Self {
        let (layers, links) = Default::default();
        Self {
            layers,
            links,
            deepest: None,
            limit: 1,
            merges: false,
            is_inexact: false,
            due: u64::MAX,
            fault,
        }
    }

    /// Lets the depth-first search continue alone, since it has come further than before.
    pub(super) fn postpone(&mut self, explored: u64, operations: usize) {
        self.due = explored.saturating_add(HEAD_START * (operations as u64 + 64));
    }

    pub(super) fn is_due(&self, explored: u64) -> bool {
        explored >= self.due || matches!(self.fault, Fault::SweepsAtOnce | Fault::SweepBelieved)
    }

    /// Returns the memory, in entries of a memo.
    pub(super) fn entries(&self) -> usize {
        if self.layers.is_empty() {
            return 0;
        }
        let configurations =
            self.layers.values().map(|layer| layer.sets.len() * self.limit + layer.waiting.len());
        self.links.len() / 4 + configurations.sum::<usize>() * weight::<N>() as usize
    }

    fn add(&mut self, placed: usize, mut at: Configuration<N, U>, link: u32) -> bool {
        let empty = || Layer { sets: FxHashMap::default(), waiting: VecDeque::new() };
        let layer = self.layers.entry(placed).or_insert_with(empty);
        let sets = layer.sets.entry(at.place).or_default();
        if sets.iter().any(|set| set.is_subset(&at.used)) {
            return false;
        }
        sets.retain(|set| !at.used.is_subset(set));
        if sets.len() >= self.limit {
            self.is_inexact = self.fault != Fault::SweepBelieved;
            let rank = |set: &U| if self.merges { set.intersection(&at.used).len() } else { set.len() };
            let other = (0..sets.len()).max_by_key(|other| rank(&sets[*other])).unwrap_or(0);
            if self.merges {
                at.used = at.used.intersection(&sets[other]);
            } else if sets[other].len() <= at.used.len() {
                return false;
            }
            sets.swap_remove(other);
        }
        sets.push(at.used.clone());
        layer.waiting.push_back((at, link));
        true
    }

    /// Returns the next configuration that no other has replaced, with its layer and its link.
    fn next(&mut self) -> Option<(usize, Configuration<N, U>, u32)> {
        loop {
            let mut layer = self.layers.first_entry()?;
            let Some((at, link)) = layer.get_mut().waiting.pop_front() else {
                layer.remove();
                continue;
            };
            if layer.get().sets[&at.place].iter().any(|set| set.is_subset(&at.used) && at.used.is_subset(set))
            {
                return Some((*layer.key(), at, link));
            }
        }
    }

    fn path(&self, mut link: u32) -> Vec<u32> {
        let mut path = Vec::new();
        while let Some((id, before)) = self.links.get(link as usize) {
            path.push(*id);
            link = *before;
        }
        path.reverse();
        path
    }

    fn begin_next_pass(&mut self) {
        let limit = if self.merges { 2 * self.limit } else { self.limit };
        *self = Self { limit, merges: !self.merges, due: self.due, ..Self::new(self.fault) };
    }
}

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Continues from one configuration of the sweep. The depth-first search then gets as much effort.
    pub(super) fn sweep_on(&mut self) -> Status {
        let Some(mut sweep) = self.sweep.take() else { return Status::Paused };
        let (trail, before) = (std::mem::take(&mut self.trail), self.explored);
        self.is_sweeping = true;
        let status = self.sweep_step(&mut sweep);
        self.is_sweeping = false;
        if status != Status::Found {
            self.trail = trail;
        }
        sweep.due = sweep.due.saturating_add(2 * (self.explored - before) + 1);
        self.sweep = Some(sweep);
        status
    }

    fn sweep_step(&mut self, sweep: &mut Sweep<N, U>) -> Status {
        let (placed, link, children) = match sweep.next() {
            Some((placed, at, link)) => {
                let rank = |(placed, place, _): &(usize, Place<N>, u32)| (place.base, *placed);
                sweep.deepest = sweep.deepest.into_iter().chain([(placed, at.place, link)]).max_by_key(rank);
                (placed, link, self.children(at))
            }
            None if sweep.deepest.is_some() => return self.end_pass(sweep),
            None => {
                let place = Place { base: 0, state: States::INIT, ahead: Bits::EMPTY };
                (0, START, vec![(START, Configuration { place, used: U::none() })])
            }
        };
        for (id, mut child) in children {
            self.explored += weight::<N>() * (1 + sweep.limit as u64 / 16);
            self.trail.clear();
            self.trail.extend((id != START).then_some(id));
            self.place_reads(&mut child);
            let (mark, mut last) = (sweep.links.len(), link);
            for id in &self.trail {
                sweep.links.push((*id, last));
                last = sweep.links.len() as u32 - 1;
            }
            if child.place.base as usize == self.window.completed {
                if sweep.merges && sweep.is_inexact {
                    sweep.begin_next_pass();
                    return Status::Paused;
                }
                self.trail = sweep.path(last);
                return Status::Found;
            }
            let completed = self.trail.iter().filter(|id| (**id as usize) < self.window.completed).count();
            if !sweep.add(placed + completed, child, last) {
                sweep.links.truncate(mark);
            }
        }
        Status::Paused
    }

    /// Ends a pass that has found no linearization.
    fn end_pass(&mut self, sweep: &mut Sweep<N, U>) -> Status {
        let Some((_, place, link)) = sweep.deepest else { return Status::Paused };
        if !sweep.merges {
            (self.trail, self.deepest.shared) = (sweep.path(link), 0);
            self.note_dead_end(&place);
            self.deepest.shared = 0;
        } else if !self.deepest.is_at_or_after(place.base) {
            self.foreseen = self.foreseen.max(self.window.operations[place.base as usize].ret);
        }
        if sweep.merges || !sweep.is_inexact {
            return Status::Refuted;
        }
        sweep.begin_next_pass();
        Status::Paused
    }
}
