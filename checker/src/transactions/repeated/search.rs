//! The depth-first search over the orders of steps.
//!
//! It has the prunings of the search for linearizations: no state is entered twice, steps of unknown outcome
//! are optional, and a state that used fewer of them dominates. A harmless step is placed at once.

use super::steps::Steps;
use super::store::Store;
use crate::verdict::Budget;
use rustc_hash::FxHashMap;

/// The number of steps that are looked at for one state of the budget.
const LOOKS: u64 = 16;

/// The number of transactions that are named where the search came furthest.
const NAMED: usize = 12;

/// The result of a search.
pub(super) enum Found {
    /// The transactions in the order of their commits.
    Order(Vec<usize>),
    /// There is no order. These transactions were due where the search came furthest.
    Impossible(Vec<usize>),
    /// The budget ran out.
    Exhausted,
}

/// A state that was entered.
struct Frame {
    /// The number of steps that lead to it.
    length: usize,
    /// The next step to try.
    next: usize,
}

pub(super) struct Search<'s> {
    steps: &'s Steps<'s>,
    store: Store<'s>,
    /// The number of required steps that may return between the call of an optional one and its place.
    horizon: usize,
    /// By fingerprint, the start of the last entry of `sets`.
    memo: FxHashMap<u128, usize>,
    /// Sets of optional steps that were used, as bits, each after the start of the previous one with its
    /// fingerprint.
    sets: Vec<u64>,
    /// The greatest base of a state, and the transactions that were due there.
    furthest: Option<(usize, Vec<usize>)>,
    looks: u64,
}

const END: usize = usize::MAX;

impl<'s> Search<'s> {
    pub(super) fn new(steps: &'s Steps<'s>, horizon: usize) -> Self {
        let (store, memo) = (Store::new(steps), FxHashMap::default());
        Self { steps, store, horizon, memo, sets: Vec::new(), furthest: None, looks: 0 }
    }

    pub(super) fn explored(&self) -> u64 {
        self.looks / LOOKS
    }

    pub(super) fn run(&mut self, budget: Budget) -> Found {
        self.place_harmless(budget);
        let mut stack = vec![Frame { length: self.store.len(), next: 0 }];
        while !self.store.is_complete() {
            let Some(frame) = stack.last_mut() else {
                return Found::Impossible(self.furthest.take().unwrap_or_default().1);
            };
            if self.explored() >= budget.states {
                return Found::Exhausted;
            }
            self.store.truncate(frame.length);
            let Some(id) = self.next(frame.next) else {
                self.note_dead_end();
                stack.pop();
                continue;
            };
            frame.next = id + 1;
            self.looks += LOOKS;
            if self.store.place(id) {
                self.place_harmless(budget);
                if self.is_new(budget) {
                    stack.push(Frame { length: self.store.len(), next: 0 });
                }
            }
        }
        Found::Order(self.store.commits())
    }

    /// Returns the steps that may be due, from `from` on.
    fn candidates(&self, from: usize) -> impl Iterator<Item = usize> + use<> {
        let (all, base, required) = (&self.steps.all, self.store.base, self.steps.required);
        let called_by =
            |id: usize| required + all[required..].partition_point(|step| step.call <= all[id].ret);
        let first = base.checked_sub(self.horizon).map_or(required, called_by);
        (from.max(base)..self.store.limit()).chain(from.max(first)..called_by(base))
    }

    /// Returns the first step from `from` on that can be next.
    fn next(&mut self, from: usize) -> Option<usize> {
        self.candidates(from).find(|id| {
            self.looks += 1;
            self.store.allows(*id)
        })
    }

    /// Places the harmless steps. An optional one counts as that only where reads may be old, so that it can
    /// do nothing but help.
    fn place_harmless(&mut self, budget: Budget) {
        let mut length = usize::MAX;
        while length != self.store.len() && !self.store.is_complete() && self.explored() < budget.states {
            length = self.store.len();
            let end = if self.steps.reads_old { usize::MAX } else { self.steps.required };
            for id in self.candidates(0).take_while(|id| *id < end) {
                self.looks += 1;
                if !self.store.is_complete() && self.store.allows(id) && self.store.is_harmless(id) {
                    self.store.place(id);
                }
            }
        }
    }

    /// Remembers the state; `false` if one that dominates it was entered before. If the memory is used up,
    /// all states are forgotten, which costs only time.
    fn is_new(&mut self, budget: Budget) -> bool {
        // A table that grows needs three times its memory for a moment.
        let slots = self.memo.len() * size_of::<(u128, usize)>() * 7 / 2;
        if slots + 3 * size_of_val(&self.sets[..]) > budget.bytes() {
            self.memo.clear();
            self.sets.clear();
        }
        let optional = &self.store.is_placed[self.steps.required..];
        if optional.is_empty() {
            return self.memo.insert(self.store.fingerprint, END).is_none();
        }
        let word = |bits: &[bool]| bits.iter().fold(0, |word, bit| word << 1 | u64::from(*bit));
        let used: Vec<u64> = optional.chunks(64).map(word).collect();
        self.looks += 2 * used.len() as u64;
        let head = self.memo.entry(self.store.fingerprint).or_insert(END);
        let mut at = *head;
        while at != END {
            self.looks += 1;
            if self.sets[at + 1..].iter().zip(&used).all(|(seen, used)| seen & !used == 0) {
                return false;
            }
            at = self.sets[at] as usize;
        }
        let before = std::mem::replace(head, self.sets.len());
        self.sets.push(before as u64);
        self.sets.extend(used);
        true
    }

    fn note_dead_end(&mut self) {
        let base = self.store.base;
        if self.furthest.as_ref().is_none_or(|(furthest, _)| *furthest < base) {
            let left = (base..self.store.limit()).filter(|id| !self.store.is_placed[*id]);
            let mut waiting: Vec<usize> = left.map(|id| self.steps.all[id].txn).take(NAMED).collect();
            waiting.sort_unstable();
            waiting.dedup();
            self.furthest = Some((base, waiting));
        }
    }
}
