//! Finds the smallest set of replies that contradict each other.
//!
//! Dropping operations from a wrong history could make it wrong for another reason. A stale read of 1 after a
//! write of 2 stays wrong when the write of 1 is dropped, since then nothing wrote 1: the result would be "a
//! read of 1 alone", which explains nothing. So an operation is not dropped but its reply is *forgotten*: its
//! outcome becomes unknown, and it may take effect at any time after its call, or never. Forgetting only
//! permits more. What stays wrong with all other replies forgotten is wrong because of these replies alone.
//!
//! Of several such sets, the one is chosen that ends first: its last reply is the first one in time that no
//! order explains. The exception is a set that is far larger than one that ends later.

use crate::direct::{self, Ruling};
use crate::fault::Fault;
use crate::object::{Object, View};
use crate::sort::Sort;
use crate::wing_gong::{DeadEnd, Status, needed, refutation};
use std::collections::BTreeSet;

/// The operations of a counterexample.
pub(crate) struct Core {
    /// Indices into the history, in the order of calls.
    pub(crate) operations: Vec<usize>,
    /// Whether forgetting any one of them makes the rest linearizable.
    pub(crate) minimal: bool,
    /// The operation whose reply cannot be explained.
    pub(crate) culprit: usize,
}

/// The number of replies that a reader takes in at once.
const FEW: usize = 4;
const MEMO: usize = 1_000_000;
/// The total budget of states for minimizing if the verdict itself needed no search.
const MIN_STATES: u64 = 4_000_000;
/// The cost of one check without a search, in states per operation.
const COST_PER_OPERATION: u64 = 8;
/// The number of checks of a whole partition that minimizing may cost in addition, however long it is.
const CHECKS: u64 = 16;
/// The initial budget of states for one search. Undecided checks are retried with more once fewer replies are
/// left.
const FIRST_ALLOWANCE: u64 = 1_000;
/// The base budget, in states, for searches that end undecided. It is well below [`MIN_STATES`]
/// because later searches rarely do better: shrinking drops replies, and each write without a reply
/// can double the cost of a search.
const MIN_WASTE: u64 = 400_000;
/// The number of states that a search explores between two checks of its budget.
const SLICE: u64 = 16;
/// The number of external steps for minimizing, in addition to a tenth of those that the verdict took.
const MIN_EXTERNAL_STEPS: u64 = 4_000;
/// The factor by which the budgets of states are smaller for an external model, whose cached steps are
/// slower than those of a built-in one.
const EXTERNAL_DISCOUNT: u64 = 8;

/// Delta debugging (Zeller & Hildebrandt 2002) over the replies: large chunks first, single ones last, until
/// none can be forgotten.
pub(crate) fn shrink(object: &dyn Object, views: &[View], dead_end: &DeadEnd, explored: u64) -> Core {
    // The search never got past this instant: the replies to later calls make no difference.
    let end = dead_end.end;
    let keep = |view: &View| view.ret.is_some() && view.call <= end;
    // If the verdict was hard to reach, searches with fewer replies rarely end.
    let effort = explored.saturating_mul(16).min(explored.max(MIN_WASTE));
    let mut minimizer = Minimizer {
        culprit: dead_end.culprit,
        left: effort.saturating_add(MIN_STATES),
        waste_left: effort.saturating_add(MIN_WASTE),
        most: explored.saturating_mul(2).saturating_add(50_000),
        ..Minimizer::new(object, views, keep)
    };
    if let Some(steps) = object.external_steps() {
        minimizer.step_limit = Some(steps + steps / 10 + MIN_EXTERNAL_STEPS);
        minimizer.left /= EXTERNAL_DISCOUNT;
        minimizer.waste_left /= EXTERNAL_DISCOUNT;
        minimizer.forget_other_reads();
    }
    // The search explained everything before that instant, so no earlier reply makes the history wrong.
    minimizer.minimize()
}

/// Like [`shrink`], starting from replies that are known to be wrong with all others forgotten. They are
/// indices into the views.
pub(crate) fn shrink_replies(object: &dyn Object, views: &[View], replies: &[usize]) -> Core {
    let last = replies.iter().filter_map(|at| views[*at].ret).max().unwrap_or(u64::MAX);
    let until_last = |view: &View| view.ret.is_some_and(|ret| ret <= last);
    let mut minimizer = Minimizer::new(object, views, until_last);
    minimizer.culprit = minimizer.last_kept();
    if minimizer.end_at_first_violation() {
        let first = minimizer.minimize();
        // That an element was skipped may take all earlier dequeues to show, and a later reply shows it at once.
        if first.operations.len() <= 2 * replies.len().max(FEW) {
            return first;
        }
        minimizer = Minimizer::new(object, views, until_last);
    }
    let given: BTreeSet<usize> = replies.iter().map(|at| views[*at].index).collect();
    minimizer.keep(|view| given.contains(&view.index));
    minimizer.culprit = minimizer.last_kept();
    let before = std::mem::replace(&mut minimizer.each, minimizer.most);
    // If these replies alone can be explained after all, minimize all replies.
    if !matches!(minimizer.check(), Finding::Wrong { .. }) {
        minimizer.keep(|view| view.ret.is_some());
        minimizer.culprit = minimizer.last_kept();
    }
    minimizer.each = before;
    minimizer.minimize()
}

/// An operation, and whether its reply still counts.
struct Remembered {
    view: View,
    kept: bool,
}

impl Remembered {
    fn view(&self) -> View {
        if self.kept { self.view } else { self.view.forgotten() }
    }
}

/// The result of a check of the replies that are kept.
#[derive(PartialEq, Eq)]
enum Finding {
    Linearizable,
    Wrong { culprit: usize, by: Evidence },
    Undecided,
}

/// A part that is already wrong.
#[derive(PartialEq, Eq)]
enum Evidence {
    /// These replies, as indices into the operations.
    Replies(Vec<usize>),
    /// All replies to calls up to this instant.
    Instant(u64),
}

/// The result of one pass over the kept replies.
struct Pass {
    /// Whether some were forgotten.
    forgot: bool,
    /// Whether a check stayed undecided.
    undecided: bool,
}

/// Checks one partition repeatedly with fewer and fewer replies. The work is bounded, in states and
/// operations, so that explaining a verdict costs no more than a small multiple of reaching it.
struct Minimizer<'a> {
    object: &'a dyn Object,
    /// In the order of calls. Invariant: the kept replies are contradictory.
    operations: Vec<Remembered>,
    culprit: usize,
    /// The states left for all checks.
    left: u64,
    /// The remaining budget, in states, for searches that end undecided.
    waste_left: u64,
    /// The current and the maximum budget of states for one search.
    each: u64,
    most: u64,
    /// The number of external steps at which minimizing ends, if the model has such steps.
    step_limit: Option<u64>,
    room: direct::Room,
}

impl<'a> Minimizer<'a> {
    fn new(object: &'a dyn Object, views: &[View], keep: impl Fn(&View) -> bool) -> Self {
        let mut operations: Vec<Remembered> =
            views.iter().map(|view| Remembered { view: *view, kept: keep(view) }).collect();
        operations.order_by_key(|operation| (operation.view.call, operation.view.index));
        Self {
            object,
            operations,
            culprit: 0,
            left: MIN_STATES + CHECKS * COST_PER_OPERATION * views.len() as u64,
            waste_left: MIN_WASTE,
            each: FIRST_ALLOWANCE,
            most: 1_000_000,
            step_limit: None,
            room: direct::Room::default(),
        }
    }

    fn minimize(mut self) -> Core {
        if let (_, Ruling::Wrong(replies)) =
            direct::rule(self.object, &self.views(), Fault::None, &mut self.room)
        {
            self.forget_all_but(&Evidence::Replies(replies));
            self.culprit = self.last_kept();
        }
        self.drop_irrelevant();
        let mut size = self.kept().len().div_ceil(2).max(1);
        let minimal = loop {
            let pass = self.pass(size);
            if size == 1 && !pass.forgot {
                if !pass.undecided || self.each >= self.most {
                    break !pass.undecided;
                }
                self.each = self.each.saturating_mul(16).min(self.most);
            }
            if self.left == 0 || self.steps_left() == Some(0) {
                break false;
            }
            size = (size / 2).max(1);
        };
        let operations = self.kept().into_iter().map(|at| self.operations[at].view.index).collect();
        Core { operations, minimal, culprit: self.culprit }
    }

    fn steps_left(&self) -> Option<u64> {
        Some(self.step_limit?.saturating_sub(self.object.external_steps()?))
    }

    /// Tries to forget all reads but the culprit at once. Unlike a forgotten write, a forgotten read does
    /// not become an optional operation, so this check mostly repeats steps that are cached.
    fn forget_other_reads(&mut self) {
        let mut reads = self.kept();
        reads.retain(|at| {
            let view = &self.operations[*at].view;
            view.index != self.culprit && self.object.never_writes(view)
        });
        let before = std::mem::replace(&mut self.each, self.most);
        self.try_to_forget(&reads);
        self.each = before;
    }

    /// Forgets the replies after the first one that makes the history wrong. That one is then part of every
    /// smaller set, so the explanation blames it, and not a later reply that contradicts it. `false` if
    /// nothing was forgotten.
    fn end_at_first_violation(&mut self) -> bool {
        let all: Vec<bool> = self.operations.iter().map(|operation| operation.kept).collect();
        let mut returns: Vec<u64> =
            self.kept().iter().filter_map(|at| self.operations[*at].view.ret).collect();
        returns.sort_unstable();
        returns.dedup();
        let checks = u64::from(returns.len().max(1).ilog2()) + 2;
        let (before, reserve) = (self.each, self.left / 2);
        self.each = (reserve / checks).min(self.most);
        // With all replies up to `returns[high]` the history is wrong; with those before `returns[low]` it is
        // not, as far as is known. Most histories have one violation, so the second-to-last reply is tried
        // first.
        let (mut low, mut high) = (0, returns.len().saturating_sub(1));
        let mut next = high.saturating_sub(1);
        let last = high;
        while low < high && self.left > reserve {
            self.keep_until(&all, returns[next]);
            match self.check() {
                Finding::Wrong { culprit, .. } => (high, self.culprit) = (next, culprit),
                _ => low = next + 1,
            }
            next = low.midpoint(high);
        }
        if let Some(end) = returns.get(high) {
            self.keep_until(&all, *end);
        }
        self.each = before;
        high < last
    }

    /// Of the replies in `all`, keeps those up to `end`.
    fn keep_until(&mut self, all: &[bool], end: u64) {
        for (operation, kept) in self.operations.iter_mut().zip(all) {
            operation.kept = *kept && operation.view.ret.is_some_and(|ret| ret <= end);
        }
    }

    /// Keeps the replies of these operations, and no others.
    fn keep(&mut self, keep: impl Fn(&View) -> bool) {
        self.operations.iter_mut().for_each(|operation| operation.kept = keep(&operation.view));
    }

    fn views(&self) -> Vec<View> {
        self.operations.iter().map(Remembered::view).collect()
    }

    fn kept(&self) -> Vec<usize> {
        (0..self.operations.len()).filter(|at| self.operations[*at].kept).collect()
    }

    /// Tries to forget each chunk of `size` replies once.
    fn pass(&mut self, size: usize) -> Pass {
        let mut pass = Pass { forgot: false, undecided: false };
        let mut from = 0;
        loop {
            let kept = self.kept();
            if from >= kept.len() {
                return pass;
            }
            if self.steps_left().is_some_and(|steps| steps == 0 || self.left == 0) {
                return Pass { undecided: true, ..pass };
            }
            match self.try_to_forget(&kept[from..(from + size).min(kept.len())]) {
                Finding::Wrong { .. } => pass.forgot = true,
                finding => {
                    pass.undecided |= finding == Finding::Undecided;
                    from += size;
                }
            }
        }
    }

    /// Forgets these replies if the others are still contradictory.
    fn try_to_forget(&mut self, chunk: &[usize]) -> Finding {
        chunk.iter().for_each(|at| self.operations[*at].kept = false);
        let finding = self.check();
        if let Finding::Wrong { culprit, by } = &finding {
            self.culprit = *culprit;
            self.forget_all_but(by);
            self.drop_irrelevant();
        } else {
            chunk.iter().for_each(|at| self.operations[*at].kept = true);
        }
        finding
    }

    /// Returns the last reply that is kept. If all others are needed, it is the first that cannot be
    /// explained.
    fn last_kept(&self) -> usize {
        let kept = self.operations.iter().filter(|operation| operation.kept).map(|operation| operation.view);
        kept.max_by_key(|view| (view.ret, view.call, view.index)).map_or(self.culprit, |view| view.index)
    }

    fn check(&mut self) -> Finding {
        let views = self.views();
        self.left = self.left.saturating_sub(COST_PER_OPERATION * views.len() as u64);
        match direct::rule(self.object, &views, Fault::None, &mut self.room).1 {
            Ruling::Holds(order) => {
                self.room.take_back(order);
                Finding::Linearizable
            }
            Ruling::Wrong(replies) => {
                let last =
                    replies.iter().map(|at| &views[*at]).max_by_key(|view| (view.ret, view.call, view.index));
                let culprit = last.map_or(self.culprit, |view| view.index);
                Finding::Wrong { culprit, by: Evidence::Replies(replies) }
            }
            Ruling::Unsure if self.waste_left == 0 => Finding::Undecided,
            Ruling::Unsure => self.search(&views),
        }
    }

    fn search(&mut self, views: &[View]) -> Finding {
        let Ok(mut search) = refutation(self.object, views) else {
            return Finding::Undecided;
        };
        // The cost includes memory growth and the model's lookahead, because both take time that the number
        // of explored states does not show.
        let size_at_start = search.remembered();
        // One hopeless search must leave external steps for the others.
        let reserve = self.steps_left().unwrap_or(0) / 2;
        let slice = if self.step_limit.is_some() { 1 } else { SLICE };
        let mut cost = 0;
        let mut status = Status::Paused;
        while status == Status::Paused
            && search.explored() < self.each.min(self.left)
            && cost < self.waste_left
            && self.steps_left().is_none_or(|left| left > reserve)
        {
            status = search.run(slice, MEMO);
            let growth = search.remembered().saturating_sub(size_at_start) as u64;
            cost = search.explored().max(growth) + search.lookahead();
        }
        self.left = self.left.saturating_sub(cost);
        match status {
            Status::Found => Finding::Linearizable,
            Status::Refuted => {
                let dead_end = search.dead_end(None);
                // A pruning may end the search at a reply that some order explains, because of a later one.
                let evidence = views
                    .iter()
                    .filter(|view| dead_end.foreseen && view.ret.is_some() && view.call <= dead_end.end);
                let last = evidence.max_by_key(|view| (view.ret, view.call, view.index));
                Finding::Wrong {
                    culprit: last.map_or(dead_end.culprit, |view| view.index),
                    by: Evidence::Instant(dead_end.end),
                }
            }
            Status::Paused | Status::MemoFull => {
                self.waste_left = self.waste_left.saturating_sub(cost);
                Finding::Undecided
            }
        }
    }

    fn forget_all_but(&mut self, by: &Evidence) {
        match by {
            Evidence::Replies(replies) => {
                let mut is_evidence = vec![false; self.operations.len()];
                replies.iter().for_each(|at| is_evidence[*at] = true);
                self.operations.iter_mut().zip(is_evidence).for_each(|(operation, is)| operation.kept &= is);
            }
            Evidence::Instant(end) => {
                self.operations
                    .iter_mut()
                    .for_each(|operation| operation.kept &= operation.view.call <= *end);
            }
        }
    }

    /// Drops operations of unknown outcome that can make no difference.
    fn drop_irrelevant(&mut self) {
        let views = self.views();
        let mut needed = needed(self.object, &views).into_iter();
        self.operations.retain(|operation| needed.next() == Some(true) || operation.kept);
    }
}
