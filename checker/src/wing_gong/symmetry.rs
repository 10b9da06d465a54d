//! Symmetry reduction: of operations with the same effect, only one is tried.
//!
//! Two operations with equal roles have the same effect in every state; they are *equivalent*. **Of two
//! equivalent operations that could be placed, the one that returns first is placed first.** Proof by
//! exchange: take a completion that places `b` now and an equivalent `a`, which returns no later, afterwards.
//! Swap them. Every state stays the same; `a` may be placed now; and what stands before the new place of `b`
//! was called no later than `a` returned, so no later than `b` returns. An operation of unknown outcome
//! counts as returning last. Of two of these, the one that was called first can be used whenever the other
//! can; a completion may use fewer of them than there are, but which ones does not matter.
//!
//! For example, fifty clients that write five values have at most `11^5` subsets of operations in flight to
//! try, and not `2^50`.

use super::depth_first::Configuration;
use super::used::Used;
use super::window::Window;
use crate::fault::Fault;
use crate::object::{Object, View};
use crate::role::Role;
use rustc_hash::FxHashMap;

const NONE: u32 = u32::MAX;
/// The number of earlier equivalent operations to examine. Missing one only costs time.
const LOOKS: usize = 128;

/// The equivalent operations of a history. Empty if no two are equivalent.
#[derive(Default)]
pub(super) struct Equivalents {
    /// By operation, the number of its class; equivalent operations have the same.
    classes: Vec<u32>,
    /// For a completed operation, the previous equivalent one by return; for an optional one, the previous
    /// equivalent optional one by call.
    previous: Vec<u32>,
}

impl Equivalents {
    /// Classifies the operations of a window: the completed ones by return, then the optional ones by call.
    pub(super) fn of(object: &dyn Object, operations: &[View], completed: usize) -> Self {
        let mut equivalents = Self::default();
        let mut numbers: FxHashMap<Role<'_>, u32> = FxHashMap::default();
        // For each class, the last completed and the last optional operation.
        let mut last: Vec<[u32; 2]> = Vec::new();
        let mut any = false;
        for (id, view) in operations.iter().enumerate() {
            let role = object.role(view);
            let (mut class, mut previous) = (NONE, NONE);
            // Read-only operations are placed at once.
            if role != Role::Other && !object.read_only(view) {
                class = *numbers.entry(role).or_insert(last.len() as u32);
                if class as usize == last.len() {
                    last.push([NONE; 2]);
                }
                let latest = &mut last[class as usize];
                let optional = id >= completed;
                previous = std::mem::replace(&mut latest[usize::from(optional)], id as u32);
                any |= previous != NONE || optional && latest[0] != NONE;
            }
            equivalents.classes.push(class);
            equivalents.previous.push(previous);
        }
        if any { equivalents } else { Self::default() }
    }
}

impl Window {
    /// Returns whether an equivalent of `id` can be placed and comes first.
    pub(super) fn is_preceded<const N: usize, U: Used>(
        &self,
        id: u32,
        at: &Configuration<N, U>,
        fault: Fault,
    ) -> bool {
        let equivalents = &self.equivalents;
        let Some(class) = equivalents.classes.get(id as usize) else { return false };
        let unplaced = |id: u32| !at.place.ahead.has(self.slot(id));
        let completed = self.completed as u32;
        if id < completed {
            let now = self.operations[at.place.base as usize].ret;
            let previous =
                std::iter::successors(Some(id), |id| equivalents.previous.get(*id as usize).copied());
            let mut previous =
                previous.skip(1).take(LOOKS).take_while(|other| *other != NONE && *other >= at.place.base);
            let callable = |other: u32| {
                fault == Fault::EquivalentsBeforeTheirCall
                    || Some(self.operations[other as usize].call) <= now
            };
            return previous.any(|other| callable(other) && unplaced(other));
        }
        let previous = equivalents.previous[id as usize];
        let is_equivalent = |other: &u32| equivalents.classes[*other as usize] == *class;
        previous != NONE && !at.used.has((previous - completed) as usize)
            || *class != NONE
                && self.writes(at.place.base).iter().any(|other| is_equivalent(other) && unplaced(*other))
    }
}
