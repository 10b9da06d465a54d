//! Configurations that are compatible with the replies so far, and dominance between them.

use super::Fault;
use rustc_hash::FxHashMap;
use std::hash::Hash;

/// A state, and the operations that are open but took effect.
#[derive(Clone)]
pub(super) struct Configuration<S> {
    pub(super) state: S,
    /// The operations placed before their replies, sorted by id, each with the states before and after it.
    pub(super) taken: Vec<(u64, S, S)>,
    /// The open operations that are not placed, sorted by id, each with the states since its call.
    pub(super) met: Vec<(u64, Vec<S>)>,
    /// The lost operations that took effect, sorted by id.
    pub(super) used: Vec<u64>,
}

impl<S: Clone + Eq> Configuration<S> {
    pub(super) fn first(state: S) -> Self {
        Self { state, taken: Vec::new(), met: Vec::new(), used: Vec::new() }
    }

    /// Returns the transition of an operation that was placed before its reply.
    pub(super) fn step_of(&self, id: u64) -> Option<&(u64, S, S)> {
        self.taken.iter().find(|(taken, ..)| *taken == id)
    }

    pub(super) fn has(&self, id: u64) -> bool {
        self.step_of(id).is_some() || self.used.contains(&id)
    }

    /// Moves to a state, which open operations may see.
    pub(super) fn moved(mut self, state: S) -> Self {
        for (_, met) in &mut self.met {
            if !met.contains(&state) {
                met.push(state.clone());
            }
        }
        self.state = state;
        self
    }

    pub(super) fn without(mut self, id: u64) -> Self {
        self.taken.retain(|(taken, ..)| *taken != id);
        self.met.retain(|(met, _)| *met != id);
        self
    }

    /// Adds the transition of an operation that is placed before its reply.
    pub(super) fn with_step(mut self, id: u64, from: S) -> Self {
        let at = self.taken.partition_point(|(taken, ..)| *taken < id);
        let to = self.state.clone();
        self.taken.insert(at, (id, from, to));
        self
    }

    pub(super) fn using(mut self, id: u64) -> Self {
        let at = self.used.partition_point(|used| *used < id);
        self.used.insert(at, id);
        self
    }

    /// Returns whether this configuration allows everything that `other` does. Both have the same state and
    /// transitions.
    fn dominates(&self, other: &Self, fault: Fault) -> bool {
        let (fewer, more) = match fault {
            Fault::DominationReversed => (other, self),
            _ => (self, other),
        };
        fewer.used.iter().all(|id| more.used.contains(id))
            && self.met.len() == other.met.len()
            && self.met.iter().zip(&other.met).all(|((one, mine), (two, theirs))| {
                one == two && theirs.iter().all(|state| mine.contains(state))
            })
    }
}

/// Configurations of which none dominates another.
pub(super) struct Antichain<S> {
    fault: Fault,
    /// The configurations in the order in which they were added; `None` for those that were dominated later.
    members: Vec<Option<Configuration<S>>>,
    /// The indices of configurations with equal states and transitions.
    groups: FxHashMap<Group<S>, Vec<usize>>,
    /// The number of configurations that are not dominated.
    held: usize,
}

/// A state, and the transitions of operations placed before their replies.
type Group<S> = (S, Vec<(u64, S, S)>);

impl<S: Clone + Eq + Hash> Antichain<S> {
    pub(super) fn new(fault: Fault) -> Self {
        Self { fault, members: Vec::new(), groups: FxHashMap::default(), held: 0 }
    }

    /// Adds a configuration and returns its index; `None` if another one dominates it.
    pub(super) fn admit(&mut self, new: Configuration<S>) -> Option<usize> {
        let group = self.groups.entry((new.state.clone(), new.taken.clone())).or_default();
        let (members, fault) = (&mut self.members, self.fault);
        if group.iter().any(|at| members[*at].as_ref().is_some_and(|known| known.dominates(&new, fault))) {
            return None;
        }
        let held = &mut self.held;
        group.retain(|at| {
            let dominated = members[*at].as_ref().is_some_and(|known| new.dominates(known, fault));
            if dominated {
                members[*at] = None;
                *held -= 1;
            }
            !dominated
        });
        group.push(members.len());
        members.push(Some(new));
        self.held += 1;
        Some(self.members.len() - 1)
    }

    /// Returns a configuration; `None` if it was dominated after it was added.
    pub(super) fn get(&self, place: usize) -> Option<&Configuration<S>> {
        self.members[place].as_ref()
    }

    /// Returns the number of configurations.
    pub(super) fn held(&self) -> usize {
        self.held
    }

    pub(super) fn into_vec(self) -> Vec<Configuration<S>> {
        self.members.into_iter().flatten().collect()
    }
}
