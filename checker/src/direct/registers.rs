//! Registers: writes, reads and compare-and-sets, where each value that was read was written once.
//!
//! The register has such a value only between its one write and the next write, so the write and all
//! operations that read the value are contiguous in every linearization. A *swap*, which is a successful
//! compare-and-set from `a` to `b`, comes right after all others that read `a` and right before those that
//! read `b`: it links the two groups to one chain, as read-modify-writes do in MTC (arXiv 2504.02344). Two
//! swaps from the same value, or a cycle of swaps, are impossible. The chains are ordered as in [`chains`],
//! and the chain of the initial value comes first.
//!
//! A write or swap of unknown outcome took effect if its value was read. Otherwise it is left out, since no
//! read comes between it and the next write.
//!
//! **A failed compare-and-set** shows that the value is not `from`. It is inserted into the order of the
//! others, at the first possible gap. If the others are wrong, it makes no difference. But if there is no gap
//! for it, another order may have one, or a write of unknown outcome may be the reason, and the search must
//! decide.

use super::chains::{self, FIRST, Place};
use super::refusals::{self, Shows};
use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::interner::Interner;

type Value<'a> = Option<&'a str>;

const NONE: u32 = u32::MAX;

/// A value of the register.
#[derive(Clone, Copy)]
struct Known {
    /// `2 * operation`, for the first operation with this value, plus 1 if that operation read it.
    name: u32,
    /// The last operation that writes it, and the number of such operations.
    writer: u32,
    writers: u32,
    /// An operation that read it and certainly took effect.
    seen_by: u32,
    /// The first and the last read; `next_read` links those between.
    reads: (u32, u32),
    /// The first two swaps from this value that took effect.
    swaps: [u32; 2],
}

/// Buffers that are reused from check to check.
#[derive(Default)]
pub(crate) struct Room {
    interner: Interner,
    values: Vec<Known>,
    /// By operation, the value that it writes.
    makes: Vec<u32>,
    /// By operation, the value that it reads.
    sees: Vec<u32>,
    /// By read, the next one of the same value.
    next_read: Vec<u32>,
    /// By operation, whether it certainly took effect: it completed, or its value was read.
    happened: Vec<bool>,
    is_placed: Vec<bool>,
    waiting: Vec<u32>,
    pub(super) chains: chains::Room,
}

impl Room {
    /// Returns by operation the number of the value that it writes, and of the one that it reads; see
    /// [`is_value`](Room::is_value).
    pub(super) fn values_by_operation(&self) -> (&[u32], &[u32]) {
        (&self.makes, &self.sees)
    }

    /// Returns whether a number stands for a value rather than for none.
    pub(super) fn is_value(&self, number: u32) -> bool {
        number != NONE
    }

    /// Returns the number of values.
    pub(super) fn values(&self) -> usize {
        self.values.len()
    }
}

struct Register<'e, 'a> {
    entries: &'e [Entry<'a>],
    room: &'e mut Room,
}

/// The number of the initial value, `None`.
pub(super) const INITIAL: usize = 0;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> Ruling {
    let mut register = Register { entries, room };
    register.name_values();
    register.look();
    if let Err(ruling) = register.place(fault) {
        return ruling;
    }
    with_failed(entries, chains::order_in(entries, &mut room.chains, fault), fault)
}

/// Inserts the failed compare-and-sets into a linearization of the other operations.
pub(super) fn with_failed(entries: &[Entry<'_>], others: Ruling, fault: Fault) -> Ruling {
    match others {
        Ruling::Holds(order) => refusals::insert(entries, order, None, shows, fault),
        ruling => ruling,
    }
}

/// Returns what a role shows of the value.
fn shows<'a>(role: &Role<'a>) -> Shows<Value<'a>> {
    match role {
        Role::Write(to) | Role::Swap { to, .. } => Shows::Becomes(*to),
        Role::NotSwapped { from } => Shows::IsNot(*from),
        _ => Shows::Nothing,
    }
}

/// Returns the value that an operation writes, and the one that it reads.
fn values_of<'a>(entry: &Entry<'a>) -> (Option<Value<'a>>, Option<Value<'a>>) {
    match entry.role {
        Role::Write(to) => (Some(to), None),
        Role::Read(value) => (None, Some(value)),
        Role::Swap { from, to } => (Some(to), Some(from)),
        _ => (None, None),
    }
}

/// Returns the value with this name; see `Known::name`.
fn named<'a>(entries: &[Entry<'a>], name: u32) -> Option<Value<'a>> {
    let (to, from) = values_of(&entries[name as usize / 2]);
    if name.is_multiple_of(2) { to } else { from }
}

impl Register<'_, '_> {
    /// Numbers the values and finds their writers.
    fn name_values(&mut self) {
        let (entries, room) = (self.entries, &mut *self.room);
        let unknown = Known {
            name: NONE,
            writer: NONE,
            writers: 0,
            seen_by: NONE,
            reads: (NONE, NONE),
            swaps: [NONE; 2],
        };
        room.interner.clear(entries.len() + 1);
        room.values.clear();
        room.values.push(unknown);
        room.makes.clear();
        room.sees.clear();
        for (at, entry) in entries.iter().enumerate() {
            let (to, from) = values_of(entry);
            let mut number = |value: Option<Option<&str>>, name: u32| match value {
                None => NONE,
                Some(None) => INITIAL as u32,
                Some(text) => {
                    let next = room.values.len() as u32;
                    let is = |known: u32| named(entries, room.values[known as usize].name) == Some(text);
                    let number = room.interner.number(text, next, is);
                    if number == next {
                        room.values.push(Known { name, ..unknown });
                    }
                    number
                }
            };
            let (to, from) = (number(to, 2 * at as u32), number(from, 2 * at as u32 + 1));
            room.makes.push(to);
            room.sees.push(from);
            if let Some(known) = room.values.get_mut(to as usize) {
                (known.writer, known.writers) = (at as u32, known.writers + 1);
            }
        }
    }

    /// Finds the operations that certainly took effect: those that completed, and those whose value was read
    /// by one that took effect.
    fn look(&mut self) {
        let (entries, room) = (self.entries, &mut *self.room);
        room.happened.clear();
        room.happened.extend(entries.iter().map(|entry| entry.completed));
        room.next_read.clear();
        room.next_read.resize(entries.len(), NONE);
        for at in 0..entries.len() as u32 {
            if entries[at as usize].completed {
                room.waiting.push(at);
            }
            while let Some(at) = room.waiting.pop() {
                let Some(known) = room.values.get_mut(room.sees[at as usize] as usize) else { continue };
                if let Role::Swap { .. } = entries[at as usize].role {
                    let free = known.swaps.iter_mut().find(|swap| **swap == NONE);
                    free.into_iter().for_each(|swap| *swap = at);
                } else if known.reads.0 == NONE {
                    known.reads = (at, at);
                } else {
                    room.next_read[known.reads.1 as usize] = at;
                    known.reads.1 = at;
                }
                if known.seen_by == NONE {
                    known.seen_by = at;
                    // If there are several writers, it is unknown which one took effect, and nothing is
                    // decided later.
                    if let Some(happened) = room.happened.get_mut(known.writer as usize)
                        && !std::mem::replace(happened, true)
                    {
                        room.waiting.push(known.writer);
                    }
                }
            }
        }
    }

    /// Returns a completed operation which shows that `at` took effect.
    fn evidence(&self, mut at: usize) -> Option<usize> {
        for _ in 0..=self.entries.len() {
            if self.entries[at].completed {
                return Some(at);
            }
            at = self.room.values.get(self.room.makes[at] as usize)?.seen_by as usize;
            if at >= self.entries.len() {
                return None;
            }
        }
        None
    }

    /// Returns the violation that these operations show.
    fn wrong(&self, of: impl IntoIterator<Item = usize>) -> Ruling {
        let mut replies: Vec<usize> = of.into_iter().filter_map(|at| self.evidence(at)).collect();
        replies.sort_unstable();
        replies.dedup();
        Ruling::Wrong(replies)
    }

    /// Assigns chains and levels to the operations that took effect, except failed ones.
    fn place(&mut self, fault: Fault) -> Result<(), Ruling> {
        let seen = || self.room.values.iter().enumerate().filter(|(_, known)| known.seen_by != NONE);
        let writers = |(number, known): (usize, &Known)| known.writers + u32::from(number == INITIAL);
        if seen().any(|value| writers(value) > 1) {
            return Err(Ruling::Unsure);
        }
        if let Some((_, known)) = seen().find(|value| writers(*value) == 0) {
            return Err(self.wrong([known.seen_by as usize]));
        }
        if fault != Fault::SwapsUnlinked
            && let Some((_, known)) = seen().find(|(_, known)| known.swaps[1] != NONE)
        {
            return Err(self.wrong(known.swaps.map(|swap| swap as usize)));
        }
        self.room.chains.placed.clear();
        self.room.is_placed.clear();
        self.room.is_placed.resize(self.entries.len(), false);
        if self.room.values[INITIAL].seen_by != NONE {
            self.follow(FIRST, None);
        }
        let mut chain = FIRST;
        for (at, entry) in self.entries.iter().enumerate() {
            let begins = match entry.role {
                Role::Write(_) => true,
                Role::Swap { .. } => fault == Fault::SwapsUnlinked,
                _ => false,
            };
            if begins && self.room.happened[at] && !self.room.is_placed[at] {
                chain += 1;
                self.follow(chain, Some(at));
            }
        }
        let is_swap = |at: &usize| matches!(self.entries[*at].role, Role::Swap { .. });
        let unreached = (0..self.entries.len())
            .find(|at| is_swap(at) && self.room.happened[*at] && !self.room.is_placed[*at]);
        match unreached {
            Some(at) => Err(self.wrong(self.cycle(at))),
            None => Ok(()),
        }
    }

    /// Adds a chain, from its first operation on; if that is `None`, from the initial value on.
    fn follow(&mut self, chain: usize, begin: Option<usize>) {
        let room = &mut *self.room;
        let mut next = begin;
        for level in (0..).step_by(2) {
            let value = match next {
                Some(at) if room.is_placed[at] => return,
                Some(at) => {
                    room.chains.placed.push((Place { chain, level }, at));
                    room.is_placed[at] = true;
                    room.makes[at] as usize
                }
                None => INITIAL,
            };
            let Some(known) = room.values.get(value).filter(|known| known.seen_by != NONE) else { return };
            let mut read = known.reads.0;
            while read != NONE {
                room.chains.placed.push((Place { chain, level: level + 1 }, read as usize));
                read = room.next_read[read as usize];
            }
            match known.swaps[0] {
                NONE => return,
                swap => next = Some(swap as usize),
            }
        }
    }

    /// Returns a cycle of swaps, which is found by going back from a swap that no chain reaches.
    fn cycle(&self, mut at: usize) -> Vec<usize> {
        let mut way = Vec::new();
        let mut seen = vec![false; self.entries.len()];
        while !std::mem::replace(&mut seen[at], true) {
            way.push(at);
            let Some(known) = self.room.values.get(self.room.sees[at] as usize) else { return way };
            if known.writer == NONE {
                return way;
            }
            at = known.writer as usize;
        }
        way.drain(..way.iter().position(|before| *before == at).unwrap_or(0));
        way
    }
}
