//! Dead ends: how far a failed search got.

use super::depth_first::DepthFirst;
use super::memo::Place;
use super::states::Successors;
use super::used::Used;

/// The deepest dead end of a search.
pub(crate) struct DeadEnd {
    /// The operations that were placed, in order, as indices into the history.
    pub(crate) placed: Vec<usize>,
    /// The completed operation that has to return next and cannot.
    pub(crate) culprit: usize,
    /// The completed operations of which one had to come next, with the culprit.
    pub(crate) candidates: Vec<usize>,
    /// The description of the state.
    pub(crate) state: String,
    /// A time by which the history is wrong, whatever comes later.
    pub(crate) end: u64,
    /// Whether a pruning or a budget ended the search earlier, so that there may be a deeper dead end.
    pub(crate) foreseen: bool,
}

/// The dead end with the highest base; of several, the one with the most operations placed.
#[derive(Default)]
pub(super) struct Deepest {
    base: u32,
    state: u32,
    trail: Vec<u32>,
    /// The length of the common prefix of `trail` and the search's, so that copying takes linear time in
    /// total.
    pub(super) shared: usize,
    /// Whether there was a dead end.
    known: bool,
}

impl Deepest {
    pub(super) fn is_at_or_after(&self, base: u32) -> bool {
        self.known && self.base >= base
    }

    /// Returns the number of the state, if there was a dead end.
    pub(super) fn state(&mut self) -> Option<&mut u32> {
        self.known.then_some(&mut self.state)
    }
}

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Records a dead end if it is the deepest so far.
    pub(super) fn note_dead_end(&mut self, place: &Place<N>) {
        let deepest = &mut self.deepest;
        let further = (place.base, self.trail.len()) > (deepest.base, deepest.trail.len());
        if further || !deepest.known {
            // An external model rules out no optional operation, so each dead end would end with all of them,
            // and its state would mislead. The configuration before them is recorded later.
            if self.is_external && self.trail.last().is_some_and(|id| *id as usize >= self.window.completed) {
                return;
            }
            deepest.trail.truncate(deepest.shared);
            deepest.trail.extend_from_slice(&self.trail[deepest.shared..]);
            (deepest.base, deepest.state, deepest.known) = (place.base, place.state, true);
            deepest.shared = deepest.trail.len();
        }
    }

    /// Extends the deepest trail, which a pruning cut off, by any legal operation until there is none.
    fn extend_trail(&mut self) {
        let mut trail = std::mem::take(&mut self.deepest.trail);
        let mut placed: Vec<bool> = vec![false; self.window.operations.len()];
        trail.iter().for_each(|id| placed[*id as usize] = true);
        let mut left = placed[..self.window.completed].iter().filter(|placed| !**placed).count();
        while left > 1 {
            let (base, state) = (self.deepest.base, self.deepest.state);
            if placed[base as usize] {
                self.deepest.base += 1;
                continue;
            }
            let in_flight = [self.window.reads(base), self.window.writes(base)].concat();
            let legal = in_flight.into_iter().filter(|id| !placed[*id as usize]).find_map(|id| {
                match self.states.step(state, id, &self.window.operations[id as usize]) {
                    Successors::Nowhere => None,
                    Successors::One(state) => Some((id, state)),
                    Successors::Any(list) => Some((id, self.states.any(list)[0])),
                }
            });
            let Some((id, state)) = legal else { break };
            (placed[id as usize], self.deepest.state) = (true, state);
            trail.push(id);
            left -= 1;
        }
        // At least one completed operation is not placed, and the base is the first of them.
        while placed.get(self.deepest.base as usize) == Some(&true) {
            self.deepest.base += 1;
        }
        self.deepest.trail = trail;
    }

    /// Describes the state after the deepest trail.
    fn replayed(&self, key: Option<&str>) -> String {
        let mut run = self.object.run();
        self.deepest.trail.iter().for_each(|id| _ = run.step(&self.window.operations[*id as usize]));
        run.show(key)
    }

    /// After a refutation: returns the deepest dead end.
    pub(super) fn deepest_dead_end(&mut self, key: Option<&str>) -> DeadEnd {
        if self.foreseen.is_some() {
            self.extend_trail();
        }
        let base = self.deepest.base;
        let placed = self.indices(&self.deepest.trail);
        let in_flight = [self.window.reads(base), self.window.writes(base)].concat();
        let mut candidates = self.indices(&in_flight);
        candidates.retain(|index| !placed.contains(index));
        let culprit = self.window.operations[base as usize];
        DeadEnd {
            culprit: culprit.index,
            end: culprit.ret.max(self.foreseen).unwrap_or(u64::MAX),
            foreseen: self.foreseen.is_some(),
            state: self.states.show(key, self.deepest.state).unwrap_or_else(|| self.replayed(key)),
            candidates,
            placed,
        }
    }
}
