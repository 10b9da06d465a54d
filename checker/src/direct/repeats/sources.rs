//! The writes that each read may have seen.
//!
//! A read sees a write of its value that was called before the read returned. In a register, no other value
//! comes between the two. One certainly does if a write was called after the first returned, and returned before
//! the read was called. The same holds for two operations of a *chain*: values that were written once and are
//! linked by compare-and-sets, since the register has no other value from the first of them to the last.

use crate::direct::{Entry, Role};
use crate::grouped::Grouped;
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;

/// Stands for the write of a register's initial value.
pub(super) const INITIAL: usize = usize::MAX;
const NONE: u32 = u32::MAX;
/// The number of writes of unknown outcome that are considered for a read.
const UNKNOWN_WRITES: usize = 6;
/// The average number of writes per operation that may be looked at.
const EFFORT: usize = 8;

/// A read with several writes, the most likely first.
pub(super) struct Choice {
    pub(super) read: usize,
    pub(super) writes: Vec<usize>,
    /// The index of the write that it has now.
    pub(super) chosen: usize,
}

pub(super) struct Sources {
    /// Each read with its most likely write. If there is none, it has the number after the last operation.
    pub(super) likely: Vec<(usize, usize)>,
    pub(super) choices: Vec<Choice>,
    /// Whether the choices have all possible writes.
    pub(super) is_complete: bool,
    /// By operation, the number of the value that it reads.
    sees: Vec<u32>,
    /// By value, its completed writes by call, each with the latest return up to there; and its other writes.
    completed: Grouped<(u32, u64)>,
    unknown: Grouped<u32>,
    is_register: bool,
    /// Sorted by their first returns; the last call of each is the latest up to there.
    spans: Vec<Span>,
    /// By operation, an instant such that it follows all other chains with an earlier return.
    follows: Vec<u64>,
}

/// The first return and the last call among operations of one chain, each with its operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Span {
    first_return: (u64, u32),
    last_call: (u64, u32),
}

fn written<'a>(role: &Role<'a>) -> Option<Option<&'a str>> {
    match *role {
        Role::Write(value) | Role::Swap { to: value, .. } => Some(value),
        Role::Enqueue(value) | Role::Push(value) | Role::Insert { value, .. } => Some(Some(value)),
        _ => None,
    }
}

pub(super) fn seen<'a>(role: &Role<'a>) -> Option<Option<&'a str>> {
    match *role {
        Role::Read(value) | Role::Swap { from: value, .. } => Some(value),
        Role::Dequeue(taken) | Role::Pop(taken) | Role::TakeLeast(taken) => taken.flatten().map(Some),
        _ => None,
    }
}

/// Returns whether a read is the last one to see its write.
pub(super) fn consumes(role: &Role<'_>) -> bool {
    !matches!(role, Role::Read(_))
}

impl Sources {
    /// Returns `None` if no value is repeated, or if too many are for guessing.
    pub(super) fn of(entries: &[Entry<'_>]) -> Option<Self> {
        let mut numbers = FxHashMap::from_iter([(None, 0)]);
        let mut number = |value| {
            let next = numbers.len() as u32;
            *numbers.entry(value).or_insert(next)
        };
        let makes = Vec::from_iter(entries.iter().map(|it| written(&it.role).map_or(NONE, &mut number)));
        let sees = Vec::from_iter(entries.iter().map(|it| seen(&it.role).map_or(NONE, &mut number)));
        let mut by_call = Vec::from_iter(0..entries.len());
        by_call.order_by_key(|at| entries[*at].call);
        let writes = |completed| by_call.iter().filter(move |at| entries[**at].completed == completed);
        let mut sources = Self {
            likely: Vec::new(),
            choices: Vec::new(),
            is_complete: true,
            completed: Grouped::new(numbers.len(), writes(true).map(|at| (makes[*at], (*at as u32, 0)))),
            unknown: Grouped::new(numbers.len(), writes(false).map(|at| (makes[*at], *at as u32))),
            is_register: entries.iter().any(|it| matches!(it.role, Role::Read(_) | Role::Swap { .. })),
            sees,
            spans: Vec::new(),
            follows: entries.iter().map(|entry| entry.call).collect(),
        };
        (0..numbers.len()).find(|value| sources.writes(*value) > 1)?;
        sources.completed.change(|writes| {
            let mut latest = 0;
            for (at, returned) in writes {
                latest = entries[*at as usize].ret.max(latest);
                *returned = latest;
            }
        });
        if sources.is_register {
            sources.find_spans(entries, &makes);
        }
        sources.assign(entries).then_some(sources)
    }

    /// Returns the number of writes of a value.
    fn writes(&self, value: usize) -> usize {
        self.completed.get(value).len() + self.unknown.get(value).len() + usize::from(value == 0)
    }

    /// Returns for each value that was written once the first value of its chain.
    fn chains(&self, makes: &[u32]) -> Vec<u32> {
        let is_once = |value: u32| value != NONE && value != 0 && self.writes(value as usize) == 1;
        let mut first =
            Vec::from_iter((0..self.completed.len() as u32).map(|it| if is_once(it) { it } else { NONE }));
        for (to, from) in makes.iter().zip(&self.sees).filter(|(to, from)| is_once(**to) && is_once(**from)) {
            first[*to as usize] = *from;
        }
        // Each round doubles the distance, so that this ends even if the history has a cycle.
        for _ in 0..=first.len().ilog2() {
            for value in 0..first.len() {
                first[value] = first.get(first[value] as usize).copied().unwrap_or(NONE);
            }
        }
        first
    }

    fn find_spans(&mut self, entries: &[Entry<'_>], makes: &[u32]) {
        let chains = self.chains(makes);
        let chain = |value: u32| chains.get(value as usize).copied().filter(|first| *first != NONE);
        let mut by_value: Vec<Option<Span>> = vec![None; self.completed.len()];
        let mut spans = Vec::new();
        for (at, entry) in entries.iter().enumerate().filter(|(_, entry)| entry.completed) {
            let own = Span { first_return: (entry.ret, at as u32), last_call: (entry.call, at as u32) };
            for value in [makes[at], self.sees[at]].into_iter().filter(|value| *value != NONE) {
                if let Some(first) = chain(value) {
                    let span = by_value[first as usize].get_or_insert(own);
                    span.first_return = span.first_return.min(own.first_return);
                    span.last_call = span.last_call.max(own.last_call);
                } else if value == makes[at] {
                    spans.push(own);
                }
            }
        }
        // A compare-and-set that begins a chain comes after all that any operation of the chain comes after.
        for (follows, value) in self.follows.iter_mut().zip(makes) {
            if let Some(span) = by_value.get(*value as usize).copied().flatten() {
                *follows = span.first_return.0.min(span.last_call.0).max(*follows);
            }
        }
        spans.extend(by_value.into_iter().flatten());
        spans.sort_unstable();
        for at in 1..spans.len() {
            if spans[at].last_call < spans[at - 1].last_call {
                spans[at] = spans[at - 1];
            }
        }
        self.spans = spans;
    }

    /// Returns the span that rules out the most writes for a read: those that returned before its last call.
    fn before(&self, read: usize) -> Option<Span> {
        self.spans[..self.spans.partition_point(|span| span.first_return.0 < self.follows[read])]
            .last()
            .copied()
    }

    /// Finds the writes of all reads; `false` if there are too many.
    fn assign(&mut self, entries: &[Entry<'_>]) -> bool {
        let mut reads = Vec::from_iter((0..entries.len()).filter(|at| self.sees[*at] != NONE));
        reads.order_by_key(|at| entries[*at].ret);
        // The last place stands for the initial value.
        let mut is_consumed = vec![false; entries.len() + 1];
        let (mut effort, mut writes) = (EFFORT * (entries.len() + EFFORT), Vec::new());
        for read in reads {
            let looked_at = self.list(entries, read, &mut writes);
            let Some(left) = effort.checked_sub(looked_at) else { return false };
            effort = left;
            let consumes = consumes(&entries[read].role);
            let is_free = |write: &usize| !consumes || !is_consumed[entries.len().min(*write)];
            let chosen = writes.iter().position(is_free).unwrap_or(0);
            let write = writes.get(chosen).copied();
            write.into_iter().for_each(|write| is_consumed[entries.len().min(write)] |= consumes);
            self.likely.push((read, write.unwrap_or(entries.len())));
            if writes.len() > 1 {
                self.choices.push(Choice { read, writes: writes.clone(), chosen });
            }
            if self.choices.len() > entries.len() / 8 + EFFORT {
                return false;
            }
        }
        true
    }

    /// Lists the writes of a read, the most likely first. Returns the number that were looked at.
    fn list(&mut self, entries: &[Entry<'_>], at: usize, writes: &mut Vec<usize>) -> usize {
        let (read, value) = (&entries[at], self.sees[at] as usize);
        let (completed, unknown) = (self.completed.get(value), self.unknown.get(value));
        writes.clear();
        let is_called = |write: u32| entries[write as usize].call <= read.ret;
        let overwritten = self.before(at).filter(|_| self.writes(value) > 1).map(|span| span.last_call.0);
        let called = &completed[..completed.partition_point(|(write, _)| is_called(*write))];
        let recent = &called[called.partition_point(|(_, returned)| Some(*returned) < overwritten)..];
        writes.extend(recent.iter().map(|(write, _)| *write as usize));
        writes.retain(|write| Some(entries[*write].ret) >= overwritten);
        match read.role {
            Role::Dequeue(_) => writes.order_by_key(|write| entries[*write].ret),
            Role::TakeLeast(_) => writes.order_by_key(|write| match entries[*write].role {
                Role::Insert { priority, .. } => priority,
                _ => 0,
            }),
            // A write that overlaps the read fits best, and of these the one that is of least use to later reads.
            _ => writes
                .order_by_key(|write| (Reverse(entries[*write].ret.min(read.call)), entries[*write].ret)),
        }
        if value == 0 && overwritten.is_none() {
            writes.insert(0, INITIAL);
        }
        let called = &unknown[..unknown.partition_point(|write| is_called(*write))];
        // All copies in a queue are needed, since they are left out together.
        let most = if self.is_register { UNKNOWN_WRITES } else { called.len() };
        self.is_complete &= called.len() <= most;
        writes.extend(called.iter().rev().take(most).map(|write| *write as usize));
        writes.retain(|write| *write != at);
        recent.len() + called.len().min(most)
    }

    /// Adds to the replies of a violation those that rule out other writes for its reads.
    pub(super) fn with_reasons(&self, entries: &[Entry<'_>], mut replies: Vec<usize>) -> Vec<usize> {
        let until = replies.iter().map(|at| entries[*at].ret).max().unwrap_or(0);
        let mut is_listed = vec![false; self.completed.len()];
        for read in replies.clone() {
            let value = self.sees[read] as usize;
            if value >= is_listed.len() || self.writes(value) <= 1 {
                continue;
            }
            let span = self.before(read);
            replies.extend(span.iter().flat_map(|it| [it.first_return.1 as usize, it.last_call.1 as usize]));
            if !std::mem::replace(&mut is_listed[value], true) {
                let writes = self.completed.get(value).iter().map(|(write, _)| *write as usize);
                replies.extend(writes.filter(|write| entries[*write].ret <= until));
            }
        }
        replies.sort_unstable();
        replies.dedup();
        replies
    }
}
