//! States of a model, by number or as a set.

use super::{Modelled, Run, States, View};
use crate::fault::Fault;
use crate::model::{Model, Next};
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::hash::BuildHasher;

/// The end of a chain of states with one hash.
const NONE: u32 = u32::MAX;

/// The states that a search has met. Equal states have the same number.
pub(super) struct Interned<'a, M: Model> {
    of: &'a Modelled<'a, M>,
    /// By hash, the number of the last state with that hash.
    numbers: FxHashMap<u64, u32>,
    /// The states, each with the number of the previous one with the same hash.
    states: Vec<(M::State, u32)>,
    /// The number of the first of `states`.
    first: u32,
    weight: usize,
}

impl<'a, M: Model> Interned<'a, M> {
    pub(super) fn new(of: &'a Modelled<'a, M>) -> Self {
        let mut states = Self { of, numbers: FxHashMap::default(), states: Vec::new(), first: 0, weight: 0 };
        states.number(of.model.init());
        states
    }

    fn state(&self, number: u32) -> &M::State {
        &self.states[(number - self.first) as usize].0
    }

    /// Returns the number of a state, a new one if it was not met before.
    fn number(&mut self, state: M::State) -> u32 {
        let hash = FxBuildHasher.hash_one(&state);
        let head = self.numbers.entry(hash).or_insert(NONE);
        let mut at = *head;
        while at != NONE {
            let (known, before) = &self.states[(at - self.first) as usize];
            if *known == state {
                return at;
            }
            at = *before;
        }
        let number = self.first + self.states.len() as u32;
        self.weight += self.of.model.weight(&state);
        self.states.push((state, *head));
        *head = number;
        number
    }
}

impl<M: Model> States for Interned<'_, M> {
    fn step(&mut self, state: u32, view: &View) -> Next<u32> {
        let (input, output) = self.of.seen(view);
        match self.of.model.step(self.state(state), input, output) {
            Next::Nowhere => Next::Nowhere,
            Next::One(state) => Next::One(self.number(state)),
            Next::Any(states) => Next::Any(states.into_iter().map(|state| self.number(state)).collect()),
        }
    }

    fn prefetch(&self, state: u32, views: &dyn Fn() -> Vec<View>) {
        self.of.model.prefetch_steps(self.state(state), &|| self.of.all_seen(&views()));
    }

    fn outgrown(&self, state: u32, view: &View) -> bool {
        let (input, output) = self.of.seen(view);
        output.is_some_and(|output| self.of.model.outgrown(self.state(state), input, output))
    }

    fn is_reachable(&self, state: u32, view: &View, changes: &dyn Fn() -> [Vec<View>; 2]) -> bool {
        let (input, Some(output)) = self.of.seen(view) else { return true };
        let changes = || changes().map(|views| self.of.all_seen(&views));
        self.of.model.is_reachable(self.state(state), (input, output), &changes)
    }

    fn show(&self, key: Option<&str>, state: u32) -> Option<String> {
        Some(self.of.model.show(key, self.state(state)))
    }

    fn weight(&self) -> usize {
        self.weight
    }

    fn table(&self, free: usize) -> usize {
        // A hash table is between half full and full, and needs more for a moment when it grows.
        let each = size_of::<(M::State, u32)>() + 2 * size_of::<(u64, u32)>();
        self.states.len().saturating_sub(free) * each
    }

    fn keep_only(&mut self, numbers: &mut dyn Iterator<Item = &mut u32>, fault: Fault) {
        let kept: Vec<_> = numbers.map(|number| (self.state(*number).clone(), number)).collect();
        if fault != Fault::NumbersUsedAgain {
            self.first += self.states.len() as u32;
        }
        (self.numbers, self.weight) = (FxHashMap::default(), 0);
        self.states.clear();
        for (state, number) in kept {
            *number = self.number(state);
        }
    }
}

/// The states that are possible after some operations.
pub(super) struct Possible<'a, M: Model> {
    of: &'a Modelled<'a, M>,
    states: Vec<M::State>,
}

impl<'a, M: Model> Possible<'a, M> {
    pub(super) fn new(of: &'a Modelled<'a, M>) -> Self {
        Self { of, states: vec![of.model.init()] }
    }
}

impl<M: Model> Run for Possible<'_, M> {
    fn step(&mut self, view: &View) -> bool {
        let (input, output) = self.of.seen(view);
        let mut all: Vec<M::State> = Vec::new();
        for state in &self.states {
            match self.of.model.step(state, input, output) {
                Next::Nowhere => {}
                Next::One(state) if all.contains(&state) => {}
                Next::One(state) => all.push(state),
                Next::Any(states) => {
                    for state in states {
                        if !all.contains(&state) {
                            all.push(state);
                        }
                    }
                }
            }
        }
        let is_legal = !all.is_empty();
        if is_legal {
            self.states = all;
        }
        is_legal
    }

    fn show(&self, key: Option<&str>) -> String {
        self.of.model.show(key, &self.states[0])
    }
}
