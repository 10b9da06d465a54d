//! The configurations that the search has entered (memoization as in Lowe 2017, §4, with domination).

use super::bits::Bits;
use super::used::Used;
use crate::fault::Fault;
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher};

/// A configuration without the optional operations that it used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Place<const N: usize> {
    /// The number of completed operations, in the order of their returns, of which all are placed.
    pub(super) base: u32,
    /// The number of the state.
    pub(super) state: u32,
    /// The slots of the placed operations that return later.
    pub(super) ahead: Bits<N>,
}

impl<const N: usize> Hash for Place<N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(u64::from(self.base) << 32 | u64::from(self.state));
        self.ahead.hash(hasher);
    }
}

/// The end of a chain.
const END: u32 = u32::MAX;

/// The entered configurations: for each place, a chain of the sets of optional operations that were used.
pub(super) struct Memo<const N: usize, U> {
    heads: FxHashMap<Place<N>, u32>,
    /// Sets with the next element of their chain. Empty if no operation is optional.
    chains: Vec<(U, u32)>,
    /// Whether an operation of this search is optional.
    optional: bool,
    fault: Fault,
    /// The number of comparisons of sets so far.
    compared: u64,
}

impl<const N: usize, U: Used> Memo<N, U> {
    pub(super) fn new(optional: bool, fault: Fault) -> Self {
        Self { heads: FxHashMap::default(), chains: Vec::new(), optional, fault, compared: 0 }
    }

    /// Returns the number of entries, which a [`Budget`](crate::Budget) limits. A set takes half as much
    /// memory as a place.
    pub(super) fn len(&self) -> usize {
        self.heads.len() + self.chains.len() / 2
    }

    /// Returns the number of comparisons of sets so far.
    pub(super) fn compared(&self) -> u64 {
        self.compared
    }

    pub(super) fn clear(&mut self) {
        self.heads.clear();
        self.chains.clear();
    }

    /// Drops all places before `base`. If the search comes back to one of them, it explores it again.
    pub(super) fn forget_before(&mut self, base: u32) {
        self.heads.retain(|place, _| place.base >= base);
        let chains = std::mem::take(&mut self.chains);
        for head in self.heads.values_mut().filter(|head| **head != END) {
            let mut at = std::mem::replace(head, END);
            while at != END {
                let (set, next) = chains[at as usize].clone();
                self.chains.push((set, *head));
                *head = (self.chains.len() - 1) as u32;
                at = next;
            }
        }
    }

    /// Returns the lowest base of all places.
    pub(super) fn first_base(&self) -> Option<u32> {
        self.heads.keys().map(|place| place.base).min()
    }

    /// Adds a configuration; returns `false` if one that dominates it was entered before.
    ///
    /// A configuration dominates another of the same place if it used a subset of the optional operations:
    /// what completes the second also completes the first. Configurations may be pruned as soon as a
    /// dominating one was *entered*, before it has *failed*. Proof: suppose that the search ends without
    /// success although some entered configuration can be completed. Take the one with the shortest
    /// completion, and the configuration after the first step of that completion. It was entered, or an
    /// entered one dominates it; and both have a shorter completion than the shortest.
    pub(super) fn enter(&mut self, mut place: Place<N>, used: &U) -> bool {
        if self.fault == Fault::MemoWithoutState {
            place.state = 0;
        }
        if !self.optional {
            return self.heads.insert(place, END).is_none();
        }
        let head = self.heads.entry(place).or_insert(END);
        let mut at = *head;
        while at != END {
            self.compared += 1;
            let (ref seen, next) = self.chains[at as usize];
            let dominated = match self.fault {
                Fault::DominationReversed => used.is_subset(seen),
                _ => seen.is_subset(used),
            };
            if dominated {
                return false;
            }
            at = next;
        }
        self.chains.push((used.clone(), *head));
        *head = (self.chains.len() - 1) as u32;
        true
    }
}
