//! Counters with different increments: a search whose effort is linear in the history, and that may give up.
//!
//! Increments commute, so that a configuration is the completed operations that are placed and the sum. An
//! increment of unknown outcome is needed only right before a read, to make up a difference: that is a
//! *jump*. The general search tries the subsets of these increments at every dead end; here a jump is tried
//! only when the orders of the last few operations have failed (`search`).
//!
//! **A pass** is an order that the search found. To keep its memory constant, the search takes all but the
//! end of its best order permanently from time to time.
//!
//! **A violation.** Where the search came no further, it runs again from some operations earlier, and permits
//! more: reads in flight there are left out, increments in flight there are not placed yet, and jumps may
//! reach any sum that the increments of unknown outcome span. If that leaves no order, there is none.
//! Otherwise the general search decides.

mod search;
mod timeline;

use super::{Entry, Ruling};
use search::{Ended, Search, Start};
use timeline::Timeline;

/// The number of configurations of one search: at least, per operation, and at most.
const LEAST: usize = 1 << 10;
const EACH: usize = 64;
const MOST: usize = 1 << 18;

/// The numbers of operations before a dead end from which a violation is looked for.
const WINDOWS: [usize; 3] = [16, 128, 1024];

/// The number of steps without progress before a jump. If no order is found, a jump may have been taken too
/// soon, and the next number is tried.
const DELAYS: [usize; 3] = [1 << 10, 1 << 14, 1 << 17];

pub(super) fn rule(entries: &[Entry<'_>]) -> Ruling {
    let Some(timeline) = Timeline::new(entries) else { return Ruling::Unsure };
    let room = (LEAST + EACH * entries.len()).min(MOST);
    for delay in DELAYS.into_iter().take_while(|delay| *delay < room) {
        let stuck = match find_order(&timeline, room, delay) {
            Ok(order) => return Ruling::Holds(order),
            Err(stuck) => stuck,
        };
        let is_wrong = |window: usize| {
            let start = Start::any(&timeline, stuck.saturating_sub(window));
            Search::new(&timeline, start, 0).run(room, (stuck + window).min(timeline.len()))
                == Ended::Exhausted
        };
        if WINDOWS.into_iter().any(is_wrong) {
            return Ruling::Wrong((0..entries.len()).filter(|at| entries[*at].completed).collect());
        }
    }
    Ruling::Unsure
}

/// Returns a linearization. The error is the number of operations that the search could place.
fn find_order(timeline: &Timeline, room: usize, delay: usize) -> Result<Vec<usize>, usize> {
    let (mut start, mut order) = (Start::first(timeline), Vec::new());
    loop {
        let mut search = Search::new(timeline, start, delay);
        match search.run(room, timeline.len()) {
            Ended::Reached => {
                search.take_order(&mut order);
                return Ok(order);
            }
            Ended::Exhausted => return Err(search.furthest()),
            Ended::Full => start = search.take_beginning(&mut order).ok_or(search.furthest())?,
        }
    }
}
