//! The transitions between states, which the search knows by number.

use super::texts::Texts;
use crate::fault::Fault;
use crate::model::Next;
use crate::object::{Object, View};
use crate::verdict::Budget;

/// The states that follow an operation, by number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Successors {
    Nowhere,
    One(u32),
    /// The number of a list; see [`States::any`].
    Any(u32),
}

/// The states of an object, and a cache of the transitions between them.
///
/// A window of `c` concurrent operations has about `c` states but `c * 2^c` configurations, so nearly every
/// transition is needed many times: the model computes it once, and then it costs one load. The cache is
/// direct-mapped: a collision replaces an entry and never returns a wrong one.
pub(super) struct States<'a> {
    states: Box<dyn crate::object::States + 'a>,
    /// The sum of the weights of all states, and the number after the last of them.
    weight: usize,
    end: u32,
    /// The bytes of the tables of states and of `lists`. One state for each of the `operations` is free,
    /// since the history takes as much.
    table: usize,
    listed: usize,
    operations: usize,
    /// See [`Texts::spoilers`]; empty if the states are no texts.
    pub(super) spoilers: Vec<bool>,
    /// The states that follow operations with several outcomes.
    lists: Vec<Vec<u32>>,
    /// Transitions, each with the numbers of state and operation as its key.
    cache: Vec<(u64, Successors)>,
}

const UNUSED: u64 = u64::MAX;
/// The bit in an operation's number that marks cached answers of [`States::outgrown`].
const QUESTION: u32 = 1 << 31;

impl<'a> States<'a> {
    pub(super) fn new(object: &'a dyn Object, views: &[View]) -> Self {
        let operations = views.len();
        // Only transitions within the window recur. Computing one again is cheap, unless another process does it.
        let most = if object.external_steps().is_some() { 1 << 16 } else { 1 << 13 };
        let slots = (operations * 8).next_power_of_two().clamp(64, most);
        let texts = Texts::of(object, views);
        let spoilers = texts.as_ref().map_or_else(Vec::new, |texts| texts.spoilers(views));
        let states = texts.map_or_else(|| object.states(), |texts| Box::new(texts));
        let (weight, cache) = (states.weight(), vec![(UNUSED, Successors::Nowhere); slots]);
        Self {
            states,
            weight,
            end: Self::INIT + 1,
            table: 0,
            listed: 0,
            spoilers,
            operations,
            lists: Vec::new(),
            cache,
        }
    }

    /// The number of the initial state.
    pub(super) const INIT: u32 = 0;

    /// Returns the description of a state; `None` if it stands for several.
    pub(super) fn show(&self, key: Option<&str>, number: u32) -> Option<String> {
        self.states.show(key, number)
    }

    /// Returns the states of a list.
    pub(super) fn any(&self, list: u32) -> &[u32] {
        &self.lists[list as usize]
    }

    /// Returns the memory of the states, in memo entries.
    pub(super) fn entries(&self) -> usize {
        (self.weight + self.table + self.listed) / Budget::ENTRY as usize
    }

    /// Drops all states but these, unless all weigh nothing, and renumbers them. Numbers are not reused,
    /// since the cache still has transitions of the dropped states.
    pub(super) fn keep_only<'n>(&mut self, mut numbers: impl Iterator<Item = &'n mut u32>, fault: Fault) {
        if self.weight + self.table > 0 {
            self.states.keep_only(&mut numbers, fault);
            self.weigh();
            self.lists.clear();
            self.listed = 0;
        }
    }

    fn weigh(&mut self) {
        (self.weight, self.table) = (self.states.weight(), self.states.table(self.operations + 1));
    }

    /// Returns the states that follow `operation`, which has the number `id`, in `state`.
    pub(super) fn step(&mut self, state: u32, id: u32, operation: &View) -> Successors {
        let key = u64::from(state) << 32 | u64::from(id);
        let slot = self.slot(key);
        if self.cache[slot].0 == key {
            return self.cache[slot].1;
        }
        let step = match self.states.step(state, operation) {
            Next::Nowhere => Successors::Nowhere,
            Next::One(state) => {
                if state >= self.end {
                    self.end = state + 1;
                    self.weigh();
                }
                Successors::One(state)
            }
            Next::Any(states) => {
                self.weigh();
                let mut list: Vec<u32> = Vec::with_capacity(states.len());
                for state in states {
                    if !list.contains(&state) {
                        list.push(state);
                    }
                }
                match list[..] {
                    [] => Successors::Nowhere,
                    [one] => Successors::One(one),
                    _ => {
                        self.listed += 2 * size_of::<Vec<u32>>() + size_of_val(&list[..]);
                        self.lists.push(list);
                        Successors::Any((self.lists.len() - 1) as u32)
                    }
                }
            }
        };
        self.cache[slot] = (key, step);
        step
    }

    /// Tells the model that the operations with these `ids` are about to be tried in `state`.
    #[cold]
    pub(super) fn prefetch(&self, state: u32, ids: impl Iterator<Item = u32> + Clone, operations: &[View]) {
        let is_uncached = |id: &u32| {
            let key = u64::from(state) << 32 | u64::from(*id);
            self.cache[self.slot(key)].0 != key
        };
        self.states
            .prefetch(state, &|| ids.clone().filter(is_uncached).map(|id| operations[id as usize]).collect());
    }

    /// Returns whether `state` has grown past the completed `operation`.
    pub(super) fn outgrown(&mut self, state: u32, id: u32, operation: &View) -> bool {
        if !operation.has_reply {
            return false;
        }
        let key = u64::from(state) << 32 | u64::from(id | QUESTION);
        let slot = self.slot(key);
        if self.cache[slot].0 != key {
            let outgrown = self.states.outgrown(state, operation);
            self.cache[slot] = (key, if outgrown { Successors::Nowhere } else { Successors::One(state) });
        }
        self.cache[slot].1 == Successors::Nowhere
    }

    /// Returns whether these changes may lead from `state` to the reply to `operation`.
    pub(super) fn is_reachable(
        &self,
        state: u32,
        operation: &View,
        changes: &dyn Fn() -> [Vec<View>; 2],
    ) -> bool {
        self.states.is_reachable(state, operation, changes)
    }

    /// Returns the slot of a key in the cache, by Fibonacci hashing with the high bits.
    fn slot(&self, key: u64) -> usize {
        (key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize & (self.cache.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Operation;
    use crate::models::bank::{Bank, Input, Output};
    use crate::object::Modelled;

    /// Returns descriptions of two states: after two deposits, and after two others from the first of these
    /// states, with all other states dropped in between.
    fn balances(fault: Fault) -> [String; 2] {
        let deposit = |to: &str| {
            let input = Input::Deposit { to: to.into(), amount: 1 };
            Operation::completed(0, input, 0, Output::Done, 1)
        };
        let (model, history) = (Bank::default(), [deposit("a"), deposit("b"), deposit("c")]);
        let object = Modelled::new(&model, &history);
        let mut states = States::new(&object, &object.views());
        let step =
            |states: &mut States<'_>, from, id: u32| match states.step(from, id, &object.view(id as usize)) {
                Successors::One(to) => to,
                _ => panic!("a deposit must lead to one state"),
            };
        let mut at = step(&mut states, States::INIT, 0);
        let before = step(&mut states, at, 1);
        let shown = states.show(None, before);
        states.keep_only([&mut at].into_iter(), fault);
        step(&mut states, at, 2);
        let after = step(&mut states, at, 0);
        [shown, states.show(None, after)].map(Option::unwrap)
    }

    #[test]
    fn numbers_of_dropped_states_are_not_reused() {
        let right = balances(Fault::None);
        assert!(right[0].contains("a") && right[0].contains("b") && !right[0].contains("c"), "{right:?}");
        assert!(!right[1].contains("b") && !right[1].contains("c") && right[1].contains("2"), "{right:?}");
        assert_ne!(balances(Fault::NumbersUsedAgain), right);
    }
}
