//! Pruning by live values: a register's value that a later read needs is not overwritten if no write can
//! restore it.
//!
//! Where all operations are those of a register, each of them needs a value, writes one, or both. A value is
//! *live* as long as a completed operation that needs it is not placed. An operation that overwrites a live
//! value which no unplaced operation writes leads to a configuration without a completion, which is not
//! entered. Only the value that is overwritten must be checked, since no operation changes what is known of
//! the others.
//!
//! **An operation of unknown outcome is placed only if its value is wanted**: by an operation in flight, perhaps
//! after compare-and-sets of unknown outcome, or because a failed compare-and-set waits for any other value. In a
//! shortest completion that holds for all of them. Otherwise a write follows, or a compare-and-set that was legal
//! before, and they can be left out.

use super::depth_first::{Configuration, DepthFirst};
use super::used::Used;
use crate::fault::Fault;
use crate::grouped::Grouped;
use crate::object::{Object, View};
use crate::role::Role;
use rustc_hash::FxHashMap;

const NONE: u32 = u32::MAX;
/// The number of compare-and-sets of unknown outcome that are followed before a value counts as wanted.
const FOLLOWED: u32 = 16;

/// The values that operations need and write.
pub(super) struct LiveValues {
    /// By operation, the value that it writes.
    written: Vec<u32>,
    /// By operation, the value that it needs.
    needed: Vec<u32>,
    /// By value, the optional operations that need it, by call.
    swapped_by: Grouped<u32>,
    /// By value, the completed operations that need it, by return.
    needed_by: Grouped<u32>,
    /// By value, the operations that write it: the completed ones by return, then the optional ones.
    written_by: Grouped<u32>,
    /// By number of a state, the value.
    of_state: Vec<u32>,
}

impl LiveValues {
    /// Collects the values of the operations of a window; `None` if one is not an operation of a register.
    pub(super) fn of(object: &dyn Object, operations: &[View]) -> Option<Self> {
        let mut numbers = FxHashMap::default();
        numbers.insert(None, 0_u32);
        let mut uses = Vec::with_capacity(operations.len());
        for view in operations {
            let (needs, writes) = match object.role(view) {
                Role::Look | Role::NotSwapped { .. } => (None, None),
                Role::Read(value) => (Some(value), None),
                Role::Write(value) => (None, Some(value)),
                Role::Swap { from, to } => (Some(from), Some(to)),
                _ => return None,
            };
            let mut number = |value| {
                let next = numbers.len() as u32;
                *numbers.entry(value).or_insert(next)
            };
            uses.push((needs.map_or(NONE, &mut number), writes.map_or(NONE, &mut number)));
        }
        let needs = operations.iter().zip(&uses).zip(0..).map(|((view, (needs, _)), id)| {
            let list = if view.ret.is_some() { *needs } else { NONE };
            (list, id)
        });
        let writes = uses.iter().zip(0..).map(|((_, writes), id)| (*writes, id));
        let needed_by = Grouped::new(numbers.len(), needs);
        let written_by = Grouped::new(numbers.len(), writes);
        let written = uses.iter().map(|(_, writes)| *writes).collect();
        let needed: Vec<u32> = uses.iter().map(|(needs, _)| *needs).collect();
        let optional = (0..).zip(operations).filter(|(_, view)| view.ret.is_none());
        let swapped_by = Grouped::new(numbers.len(), optional.map(|(id, _)| (needed[id as usize], id)));
        Some(Self { written, needed, swapped_by, needed_by, written_by, of_state: vec![0] })
    }

    /// Records the value of the state to which an operation leads.
    fn note_state(&mut self, id: u32, state: u32) {
        if self.of_state.len() <= state as usize {
            self.of_state.resize(state as usize + 1, NONE);
        }
        self.of_state[state as usize] = self.written[id as usize];
    }
}

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Returns whether the operation `id`, placed last in `to`, is optional and writes a value that is not wanted.
    pub(super) fn writes_in_vain(&self, id: u32, to: &Configuration<N, U>) -> bool {
        let Some(values) = self.values.as_ref().filter(|_| id as usize >= self.window.completed) else {
            return false;
        };
        // The reads that are legal were placed before.
        let is_waiting = |read: &u32| {
            values.needed[*read as usize] == NONE && !to.place.ahead.has(self.window.slot(*read))
        };
        !self.window.reads(to.place.base).iter().any(is_waiting)
            && !self.is_wanted(values, values.written[id as usize], to, &mut { FOLLOWED })
    }

    fn is_wanted(&self, values: &LiveValues, value: u32, at: &Configuration<N, U>, left: &mut u32) -> bool {
        let (window, base) = (&self.window, at.place.base);
        let wants = |id: &u32| values.needed[*id as usize] == value && !at.place.ahead.has(window.slot(*id));
        if value == NONE || window.reads(base).iter().chain(window.writes(base)).any(wants) {
            return true;
        }
        let swaps = values.swapped_by.get(value as usize).iter().map(|id| *id as usize - window.completed);
        swaps.take_while(|swap| *swap < window.optional(base)).filter(|swap| !at.used.has(*swap)).any(
            |swap| {
                *left = left.saturating_sub(1);
                *left == 0 || self.is_wanted(values, values.written[window.completed + swap], at, left)
            },
        )
    }

    /// Returns whether the operation `id`, placed last in `to`, overwrites a live value of `state`
    /// irrecoverably.
    pub(super) fn loses_value(&mut self, state: u32, id: u32, to: &Configuration<N, U>) -> bool {
        let Some(values) = &mut self.values else { return false };
        if values.written[id as usize] == NONE {
            return false;
        }
        values.note_state(id, to.place.state);
        if state == to.place.state {
            return false;
        }
        let (base, completed) = (to.place.base, self.window.completed as u32);
        let now = self.window.operations[base as usize].ret;
        let is_left = |id: u32| {
            let view = &self.window.operations[id as usize];
            match id < completed {
                true => id >= base && (Some(view.call) > now || !to.place.ahead.has(self.window.slot(id))),
                false => !to.used.has((id - completed) as usize) && self.fault != Fault::UnknownMakesNothing,
            }
        };
        let left = |all: &[u32]| {
            let rest = &all[all.partition_point(|id| *id < base)..];
            rest.iter().copied().find(|id| is_left(*id))
        };
        let value = values.of_state[state as usize] as usize;
        let Some(needs) = left(values.needed_by.get(value)) else { return false };
        if left(values.written_by.get(value)).is_some() {
            return false;
        }
        self.foreseen = self.foreseen.max(self.window.operations[needs as usize].ret);
        true
    }
}
