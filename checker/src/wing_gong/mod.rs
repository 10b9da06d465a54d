//! The general search: Wing & Gong 1993, with the memoization of Lowe 2017.
//!
//! A history is linearizable if its operations can be put into one legal sequence that respects real-time
//! order (Herlihy & Wing 1990, §2.3). Wing and Gong build that sequence from the front: they place any
//! operation that no unplaced operation precedes and that is legal in the current state, and backtrack when
//! none is left. Lowe stores the configurations, which are the set of placed operations and the state, and
//! enters none twice. This search has more prunings:
//!
//! - A configuration is stored relative to a window of the history, not as a set of the size of the history
//!   (`window`).
//! - Operations of unknown outcome are *optional*: the search ends when all completed operations are placed.
//!   Of two configurations that differ only in the optional operations used, one that used a subset dominates
//!   (`memo`).
//! - **Greedy reads.** A completed read-only operation that may be placed and is legal is placed at once, and
//!   nothing else is tried. Proof by exchange: take any completion of this configuration. It contains the
//!   read; move the read to the front. No unplaced operation precedes it, the state allows it, and since it
//!   changes no state, every other operation is applied in the same state as before. All three conditions are
//!   necessary: an *optional* operation need not be in the completion, an operation that changes nothing only
//!   in *this* state may be needed later for its effect, and an operation with several outcomes may have
//!   another one later.
//! - **Symmetry.** Of operations with the same effect only one is tried (`symmetry`).
//! - **Live values.** A register's value is not overwritten as long as a read needs it and no write can
//!   restore it (`live_values`).
//! - **Texts.** All texts that no reply can show are one state (`texts`).
//! - **Bounds.** A configuration from which a future reply is impossible is not entered (`bounds`).
//! - **Optimism.** Operations of unknown outcome that probably had no effect are left out at first
//!   (`optimistic`).
//! - **Sweep.** If the search is stuck among operations of unknown outcome, it takes turns with a breadth-first
//!   search that does not try their subsets (`sweep`).
//! - Where all paths through the history pass the same configuration, the search drops everything before it
//!   (`Window::cuts_after`).
//!
//! The history determines the order in which operations are tried, and budgets count configurations, so that
//! a verdict depends neither on the clock nor on the load.

mod bits;
mod bounds;
mod dead_end;
mod depth_first;
mod live_values;
mod memo;
mod optimistic;
mod prefetch;
mod states;
mod sweep;
mod symmetry;
mod texts;
mod used;
mod window;

pub(crate) use dead_end::DeadEnd;

use crate::fault::Fault;
use crate::object::{Object, View};
use crate::verdict::Budget;
use bits::Bits;
use depth_first::DepthFirst;
use live_values::LiveValues;
use optimistic::Optimistic;
use used::Unbounded;
use window::Window;

/// The result of running a search for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// A linearization was found.
    Found,
    /// There is no linearization.
    Refuted,
    /// The allowance of states is used up; running the search again continues it.
    Paused,
    /// The memo is full; running the search again with more memory, or after [`Search::forget`], continues
    /// it.
    MemoFull,
}

/// A search that can be interrupted.
pub(crate) trait Search {
    /// Continues until there is a result, `states` more configurations were entered, or the memo has `memo`
    /// entries.
    fn run(&mut self, states: u64, memo: usize) -> Status;
    /// Drops the oldest configurations from the memo; returns `false` if that frees too little memory to
    /// continue.
    fn forget(&mut self) -> bool;
    /// Returns the number of configurations entered so far, by their weight.
    fn explored(&self) -> u64;
    /// Estimates the work done in [`is_reachable`](crate::Model::is_reachable), as an equivalent
    /// number of configurations. [`explored`](Search::explored) excludes this work.
    fn lookahead(&self) -> u64;
    /// Returns the memory of the memo, the states and the lists of operations in flight, in entries.
    fn remembered(&self) -> usize;
    /// After [`Status::Found`]: returns the linearization, as indices into the history.
    fn witness(&self) -> Vec<usize>;
    /// After [`Status::Refuted`]: returns the deepest dead end.
    fn dead_end(&mut self, key: Option<&str>) -> DeadEnd;
}

/// The reason why a partition cannot be searched.
pub(crate) enum Unfit {
    /// More operations are in flight at once than the widest search can represent.
    TooWide(usize),
    /// The lists of operations in flight need more memory than there is.
    TooMuch,
}

/// The number of operations in flight that the widest search can represent.
const WIDEST: usize = Bits::<16>::WIDTH;
/// The average number of in-flight entries per operation that is allowed regardless of the memo's budget. The
/// lists then take about as much memory as the operations.
const LISTED: usize = 16;
/// The number of listed operations that take the memory of an entry of the memo.
const IDS_OF_ENTRY: usize = Budget::ENTRY as usize / size_of::<u32>();

/// Creates the search of one partition. Its lists of operations in flight take no more memory than the
/// history itself and a memo of `memo` entries.
pub(crate) fn search<'a>(
    object: &'a dyn Object,
    views: &[View],
    fault: Fault,
    memo: usize,
) -> Result<Box<dyn Search + 'a>, Unfit> {
    let all = search_of_all(object, views, fault, memo, usize::MAX)?;
    match optimistic::likely(object, views).filter(|_| matches!(fault, Fault::None | Fault::OptimismBelieved))
    {
        Some(likely) => Ok(Box::new(Optimistic::new(
            search_of_all(object, &likely, fault, memo, usize::MAX)?,
            all,
            fault,
        ))),
        None => Ok(all),
    }
}

/// Creates a search that is only useful if it refutes the history. A refutation tries the subsets of the
/// optional operations, so it is not attempted if there are very many.
pub(crate) fn refutation<'a>(object: &'a dyn Object, views: &[View]) -> Result<Box<dyn Search + 'a>, Unfit> {
    search_of_all(object, views, Fault::None, usize::MAX, WIDEST)
}

/// Creates a search that does not leave out unlikely operations first.
fn search_of_all<'a>(
    object: &'a dyn Object,
    views: &[View],
    fault: Fault,
    memo: usize,
    max_optional: usize,
) -> Result<Box<dyn Search + 'a>, Unfit> {
    let room = (LISTED * views.len()).saturating_add(memo.saturating_mul(IDS_OF_ENTRY));
    let window = Window::new(object, views, fault, room, max_optional)?;
    let values = LiveValues::of(object, &window.operations);
    Ok(depth_first(object, window, values, fault))
}

/// Creates a search without bounds and live values. It is slower and always finds the deepest dead end.
pub(crate) fn plain_search<'a>(
    object: &'a dyn Object,
    views: &[View],
) -> Result<Box<dyn Search + 'a>, Unfit> {
    let mut window = Window::new(object, views, Fault::None, usize::MAX, usize::MAX)?;
    window.forget_bounds();
    Ok(depth_first(object, window, None, Fault::None))
}

fn depth_first<'a>(
    object: &'a dyn Object,
    window: Window,
    values: Option<LiveValues>,
    fault: Fault,
) -> Box<dyn Search + 'a> {
    match window.width.max(window.operations.len() - window.completed) {
        width if width <= Bits::<1>::WIDTH => Box::new(DepthFirst::<1>::new(object, window, values, fault)),
        width if width <= WIDEST => Box::new(DepthFirst::<16>::new(object, window, values, fault)),
        _ => Box::new(DepthFirst::<16, Unbounded>::new(object, window, values, fault)),
    }
}

/// Returns for each view whether it is of unknown outcome and may be needed to explain the others.
pub(crate) fn needed(object: &dyn Object, views: &[View]) -> Vec<bool> {
    needed_until(object, views, views.iter().filter_map(|view| view.ret).max())
}

/// Does the same for the operations that were called by `end`; the others are not needed.
pub(crate) fn needed_until(object: &dyn Object, views: &[View], end: Option<u64>) -> Vec<bool> {
    let changes = |view: &View| view.ret.is_none() && Some(view.call) <= end && !object.never_writes(view);
    let mut needed: Vec<bool> = views.iter().map(changes).collect();
    let unknown: Vec<View> =
        views.iter().zip(&needed).filter(|(_, needed)| **needed).map(|(view, _)| *view).collect();
    if !unknown.is_empty() {
        let answers = object.needed(&unknown, views);
        needed
            .iter_mut()
            .filter(|needed| **needed)
            .zip(answers)
            .for_each(|(needed, answer)| *needed = answer);
    }
    needed
}
