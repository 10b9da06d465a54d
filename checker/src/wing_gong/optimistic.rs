//! A first search without the operations of unknown outcome that probably had no effect.
//!
//! An operation of unknown outcome may never have taken effect, so a linearization without it is a
//! linearization of the history: leaving some of them out needs no promise of the model. That helps where a
//! compare-and-set failed. Any operation whose effect no reply shows may be the reason, and the search with
//! all of them tries every subset before it gives up a wrong order of the others. If the first search finds
//! nothing, the search with all operations decides.

use super::{DeadEnd, Search, Status};
use crate::fault::Fault;
use crate::object::{Object, View};

/// The number of configurations that the first search may enter.
const FIRST_STATES: u64 = 100_000;

/// Two searches; the second runs only if the first finds nothing.
pub(super) struct Optimistic<'a> {
    /// The search without the unlikely operations, until it is over.
    first: Option<Box<dyn Search + 'a>>,
    /// The configurations that the first search entered, once it is over.
    spent: u64,
    all: Box<dyn Search + 'a>,
    fault: Fault,
}

impl<'a> Optimistic<'a> {
    pub(super) fn new(first: Box<dyn Search + 'a>, all: Box<dyn Search + 'a>, fault: Fault) -> Self {
        Self { first: Some(first), spent: 0, all, fault }
    }
}

/// Returns the views without those that the model considers unlikely; `None` if there are none.
pub(super) fn likely(object: &dyn Object, views: &[View]) -> Option<Vec<View>> {
    let unknown: Vec<View> = views.iter().filter(|view| view.ret.is_none()).copied().collect();
    if unknown.is_empty() {
        return None;
    }
    let mut likely = object.likely(&unknown, views)?.into_iter();
    let kept = |view: &&View| view.ret.is_some() || likely.next() != Some(false);
    let kept: Vec<View> = views.iter().filter(kept).copied().collect();
    (kept.len() < views.len()).then_some(kept)
}

impl Search for Optimistic<'_> {
    fn run(&mut self, states: u64, memo: usize) -> Status {
        let Some(first) = &mut self.first else { return self.all.run(states, memo) };
        let before = first.explored();
        let status = first.run(states.min(FIRST_STATES.saturating_sub(before)), memo);
        let after = first.explored();
        match status {
            Status::Found => return Status::Found,
            Status::Refuted if self.fault == Fault::OptimismBelieved => return Status::Refuted,
            Status::Paused | Status::MemoFull if after < FIRST_STATES => return status,
            Status::Refuted | Status::Paused | Status::MemoFull => {}
        }
        (self.first, self.spent) = (None, after);
        self.all.run(states.saturating_sub(after - before), memo)
    }

    fn forget(&mut self) -> bool {
        // The first search is not worth more memory.
        let Some(first) = self.first.take() else { return self.all.forget() };
        self.spent = first.explored();
        true
    }

    fn explored(&self) -> u64 {
        self.first.as_ref().map_or(self.spent, |first| first.explored()) + self.all.explored()
    }

    fn lookahead(&self) -> u64 {
        self.first.as_ref().unwrap_or(&self.all).lookahead()
    }

    fn remembered(&self) -> usize {
        self.first.as_ref().unwrap_or(&self.all).remembered()
    }

    fn witness(&self) -> Vec<usize> {
        self.first.as_ref().unwrap_or(&self.all).witness()
    }

    fn dead_end(&mut self, key: Option<&str>) -> DeadEnd {
        self.first.as_mut().unwrap_or(&mut self.all).dead_end(key)
    }
}
