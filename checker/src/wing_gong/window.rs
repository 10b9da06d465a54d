//! The history as the search sees it: for each return, the operations in flight.
//!
//! ```text
//!   rank 0   |--a--|
//!   rank 1      |-----b-----|
//!   rank 2         |-c-------------|       at the return of b: in flight b, c
//!   rank 3                     |-d----|    at the return of c: in flight c, d
//! ```
//!
//! Let `base` be the first operation, in the order of returns, that is not placed. Every placed operation
//! beyond it was called no later than `base` returned (otherwise `base` precedes it) and returns no earlier:
//! it is in flight at that instant. So a number and a subset of the operations in flight say what is placed,
//! and two operations that are never in flight at the same return can share a slot of the bit set.

use super::symmetry::Equivalents;
use super::{IDS_OF_ENTRY, LISTED, Unfit, WIDEST, needed};
use crate::fault::Fault;
use crate::object::{Object, View};
use crate::sort::Sort;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Lists that are added one after the other, in one vector.
#[derive(Default)]
struct Lists {
    ends: Vec<u32>,
    items: Vec<u32>,
}

impl Lists {
    fn get(&self, list: usize) -> &[u32] {
        let start = if list == 0 { 0 } else { self.ends[list - 1] };
        &self.items[start as usize..self.ends[list] as usize]
    }

    fn add(&mut self, list: &[u32]) {
        self.items.extend_from_slice(list);
        self.ends.push(self.items.len() as u32);
    }
}

/// Sorts operations by return, and returns their new positions in the order of their calls. They mostly
/// arrive in that order, so one sort of small items suffices.
fn sort_by_return(operations: &mut Vec<View>) -> Vec<u32> {
    let key = |view: &View| (view.call, view.ret, view.index);
    if !operations.is_sorted_by_key(key) {
        operations.order_by_key(key);
    }
    let mut by_return: Vec<(Option<u64>, u32)> = operations.iter().map(|view| view.ret).zip(0..).collect();
    by_return.sort_unstable();
    let mut by_call = vec![0; operations.len()];
    for (place, (_, before)) in (0..).zip(&by_return) {
        by_call[*before as usize] = place;
    }
    *operations = by_return.iter().map(|(_, before)| operations[*before as usize]).collect();
    by_call
}

/// The operations of a partition. The completed ones have the ids `0..completed` in the order of their
/// returns; the optional ones follow in the order of their calls.
pub(super) struct Window {
    pub(super) operations: Vec<View>,
    pub(super) completed: usize,
    /// By completed operation, its slot.
    slots: Vec<u16>,
    /// The number of slots: the most operations in flight at one return.
    pub(super) width: usize,
    /// By completed operation, the read-only ones in flight at its return, and the others.
    reads: Lists,
    writes: Lists,
    /// By completed operation, the number of optional ones that were called by its return.
    optional: Vec<u32>,
    /// By completed operation, whether the history can be cut after it; see [`Window::cuts_after`].
    cuts: Vec<bool>,
    /// By completed operation, the first bound that does not return before it; `completed` if there is none.
    bounds: Vec<u32>,
    pub(super) equivalents: Equivalents,
}

impl Window {
    /// Lays out the operations of a partition. `room` is the number of ids that the lists may hold, and
    /// `max_optional` the number of optional operations that are accepted.
    pub(super) fn new(
        object: &dyn Object,
        views: &[View],
        fault: Fault,
        room: usize,
        max_optional: usize,
    ) -> Result<Self, Unfit> {
        let mut operations: Vec<_> = views.iter().filter(|view| view.ret.is_some()).copied().collect();
        if fault == Fault::UnknownTakenAsDone {
            let unknown = views.iter().filter(|view| view.ret.is_none());
            operations.extend(unknown.map(|view| View { ret: Some(u64::MAX), ..*view }));
        }
        let by_call = sort_by_return(&mut operations);
        let completed = operations.len();
        let mut optional: Vec<_> = match fault {
            Fault::UnknownTakenAsFailed | Fault::UnknownTakenAsDone => Vec::new(),
            _ => {
                let needed = needed(object, views).into_iter();
                let optional = views.iter().zip(needed).filter(|(_, needed)| *needed);
                optional.map(|(view, _)| *view).collect()
            }
        };
        if optional.len() > max_optional {
            return Err(Unfit::TooWide(optional.len()));
        }
        optional.order_by_key(|view| (view.call, view.index));
        operations.append(&mut optional);

        let equivalents = Equivalents::of(object, &operations, completed);
        let mut window = Self {
            operations,
            completed,
            slots: Vec::new(),
            width: 0,
            reads: Lists::default(),
            writes: Lists::default(),
            optional: Vec::with_capacity(completed),
            cuts: Vec::with_capacity(completed),
            bounds: Vec::new(),
            equivalents,
        };
        window.assign_slots(&by_call);
        if window.width > WIDEST {
            return Err(Unfit::TooWide(window.width));
        }
        // The ends of lists have 32 bits.
        let room = room.min(u32::MAX as usize);
        if !window.list_in_flight(object, &by_call, fault, room) {
            return Err(Unfit::TooMuch);
        }
        window.list_bounds(object);
        Ok(window)
    }

    /// Assigns slots by interval coloring: an operation takes the lowest slot whose last user returned before
    /// its call.
    fn assign_slots(&mut self, by_call: &[u32]) {
        self.slots = vec![0; self.completed];
        let mut free = BinaryHeap::new();
        let mut busy = BinaryHeap::new();
        for id in by_call {
            let view = &self.operations[*id as usize];
            while let Some(Reverse((ret, slot))) = busy.peek().copied() {
                if ret >= view.call {
                    break;
                }
                busy.pop();
                free.push(Reverse(slot));
            }
            let slot = free.pop().map_or_else(
                || {
                    self.width += 1;
                    self.width - 1
                },
                |Reverse(slot)| slot,
            );
            self.slots[*id as usize] = u16::try_from(slot).unwrap_or(u16::MAX);
            busy.push(Reverse((view.ret.unwrap_or(u64::MAX), slot)));
        }
    }

    /// Lists for each return the operations in flight and the optional ones, and whether to cut there.
    /// Returns `false` if the lists are longer than `room`.
    fn list_in_flight(&mut self, object: &dyn Object, by_call: &[u32], fault: Fault, room: usize) -> bool {
        let touches = |call: u64, ret: u64| match fault {
            Fault::OpenIntervals => call < ret,
            _ => call <= ret,
        };
        let read_only: Vec<bool> = self.operations[..self.completed]
            .iter()
            .map(|view| view.has_reply && object.read_only(view))
            .collect();
        let (mut reads, mut writes): (Vec<u32>, Vec<u32>) = (Vec::new(), Vec::new());
        let is_external = object.external_steps().is_some();
        let mut called = 0;
        let mut optional = self.completed;
        for base in 0..self.completed as u32 {
            let view = self.operations[base as usize];
            let ret = view.ret.unwrap_or(u64::MAX);
            let alone_before = reads.is_empty() && writes.is_empty();
            while called < by_call.len()
                && (by_call[called] == base || touches(self.operations[by_call[called] as usize].call, ret))
            {
                let id = by_call[called];
                if read_only[id as usize] {
                    reads.push(id)
                } else {
                    writes.push(id)
                }
                called += 1;
            }
            while optional < self.operations.len() && touches(self.operations[optional].call, ret) {
                optional += 1;
            }
            self.optional.push((optional - self.completed) as u32);
            let in_flight = reads.len() + writes.len();
            if self.reads.items.len() + self.writes.items.len() + in_flight > room {
                return false;
            }
            if is_external {
                // Each wrong guess costs a question, and the middle of an interval predicts the order best.
                let middle = |view: View| view.ret.map(|ret| ret.midpoint(view.call));
                writes.order_by_key(|id| middle(self.operations[*id as usize]));
            }
            self.reads.add(&reads);
            self.writes.add(&writes);
            let alone = in_flight == 1 && alone_before || fault == Fault::CutsAmongConcurrent;
            self.cuts.push(alone && object.settles(&view));
            let own = if read_only[base as usize] { &mut reads } else { &mut writes };
            own.retain(|id| *id != base);
        }
        true
    }

    fn list_bounds(&mut self, object: &dyn Object) {
        let bounds = object.bounds(&self.operations);
        if !bounds.contains(&true) {
            return;
        }
        let mut next = self.completed as u32;
        self.bounds = vec![next; self.completed];
        for id in (0..self.completed).rev() {
            if bounds[id] {
                next = id as u32;
            }
            self.bounds[id] = next;
        }
    }

    /// Returns how many entries of a memo take as much memory as the lists take beyond that of the history.
    pub(super) fn entries(&self) -> usize {
        let ids = self.reads.items.len() + self.writes.items.len();
        ids.saturating_sub(LISTED * self.operations.len()) / IDS_OF_ENTRY
    }

    /// Returns whether any operation is a bound.
    pub(super) fn has_bounds(&self) -> bool {
        !self.bounds.is_empty()
    }

    /// Returns the first bound from `from` on, in the order of returns.
    pub(super) fn bound(&self, from: u32) -> Option<u32> {
        self.bounds.get(from as usize).copied().filter(|id| (*id as usize) < self.completed)
    }

    /// Returns the slot of a completed operation.
    pub(super) fn slot(&self, id: u32) -> usize {
        usize::from(self.slots[id as usize])
    }

    /// Returns the read-only operations in flight at the return of `base`.
    pub(super) fn reads(&self, base: u32) -> &[u32] {
        self.reads.get(base as usize)
    }

    /// Returns the other completed operations in flight at the return of `base`, in the order to try them.
    pub(super) fn writes(&self, base: u32) -> &[u32] {
        self.writes.get(base as usize)
    }

    /// Returns whether the completed operation `id` is read-only.
    pub(super) fn is_read(&self, id: u32) -> bool {
        self.reads(id).contains(&id)
    }

    /// Returns how many of the optional operations were called by the return of `base`.
    pub(super) fn optional(&self, base: u32) -> usize {
        self.optional[base as usize] as usize
    }

    /// Returns whether the completed operation `id` overlaps no other and determines the state.
    ///
    /// Then all linearizations pass the same configuration right after it: the operations that returned by
    /// then are placed, no other is, and the state is known. A configuration there that used no optional
    /// operation dominates all others, so that nothing before it needs to be tried any further: the search
    /// may drop all of it.
    pub(super) fn cuts_after(&self, id: u32) -> bool {
        self.cuts[id as usize]
    }

    /// Removes all bounds.
    pub(super) fn forget_bounds(&mut self) {
        self.bounds.clear();
    }
}
