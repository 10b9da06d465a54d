//! Registers: some write of the value that was read must possibly be the last write before the read.
//!
//! Let a read return `v`, and let `w` be the last write before it in a linearization. Then `w` writes `v` and
//! was called before the read returned. No other write was called after `w` returned and returned before the
//! read was called, since it would stand between the two. So take the writes of `v` that were called before
//! the read returned, and of these the one that returned last: it must not have returned before the call of a
//! write that returned before the read was called. The initial value counts as a write that returned before
//! all others.

use super::{earliest, latest};
use crate::direct::Entry;
use crate::direct::registers::{INITIAL, Room};
use crate::fault::Fault;
use crate::grouped::Grouped;
use crate::sort::Sort;

/// Returns a read that violates the condition, and the other operations whose replies show it.
pub(super) fn wrong(entries: &[Entry<'_>], room: &Room, fault: Fault) -> Option<Vec<usize>> {
    let (makes, sees) = room.values_by_operation();
    let reads = || (0..entries.len()).filter(|at| entries[*at].completed && room.is_value(sees[*at]));
    reads().next()?;
    let overwriting = Overwriting::new(entries, makes, room);
    let mut by_call: Vec<u32> = (0..entries.len() as u32).collect();
    if !by_call.is_sorted_by_key(|at| entries[*at as usize].call) {
        by_call.order_by_key(|at| entries[*at as usize].call);
    }
    let writers = by_call.iter().map(|at| (makes[*at as usize], (entries[*at as usize].call, 0, *at)));
    let mut writers = Grouped::new(room.values(), writers);
    writers.change(|list| {
        let mut last = 0;
        for (_, returned, at) in list {
            last = entries[*at as usize].ret.max(last);
            *returned = last;
        }
    });
    reads().find_map(|at| {
        let (value, read) = (sees[at], &entries[at]);
        let writers = writers.get(value as usize);
        let in_time = writers.partition_point(|(call, ..)| *call <= latest(read, fault));
        let returned = in_time.checked_sub(1).map(|last| writers[last].1);
        if returned.is_none() && value != INITIAL as u32 {
            return Some(vec![at]);
        }
        let (call, by) = overwriting.before(earliest(read, fault))?;
        if returned.is_some_and(|returned| returned >= call) {
            return None;
        }
        // If one of these replies is forgotten, that write may come later.
        let sources = writers[..in_time].iter().map(|(_, _, at)| *at as usize);
        Some([at, by].into_iter().chain(sources).collect())
    })
}

/// The completed writes sorted by return, each with the latest call up to there and the write of that call.
struct Overwriting(Vec<(u64, u64, u32)>);

impl Overwriting {
    fn new(entries: &[Entry<'_>], makes: &[u32], room: &Room) -> Self {
        let writes = (0..entries.len()).filter(|at| entries[*at].completed && room.is_value(makes[*at]));
        let mut writes: Vec<_> = writes.map(|at| (entries[at].ret, entries[at].call, at as u32)).collect();
        writes.sort_unstable();
        let mut latest = (0, 0);
        for (_, call, at) in &mut writes {
            latest = latest.max((*call, *at));
            (*call, *at) = latest;
        }
        Self(writes)
    }

    /// Returns the latest call of the writes that returned before an instant, and that write.
    fn before(&self, instant: u64) -> Option<(u64, usize)> {
        let count = self.0.partition_point(|(returned, ..)| *returned < instant);
        count.checked_sub(1).map(|last| (self.0[last].1, self.0[last].2 as usize))
    }
}
