//! The states of a text that grows by appends, as far as replies can tell them apart.
//!
//! Each order of some appends gives another text. But a text that is no prefix of one that a reply shows, or
//! that a compare-and-set expects, fits no read and no compare-and-set, and stays so after any append. All
//! these texts are one state, *unseen*. The others are the nodes of a trie of the texts that are shown. So
//! `n` appends of unknown outcome lead to about `n` configurations and not to `n!`, whatever else the history
//! has.
//!
//! **An operation of unknown outcome that makes the text unseen** is of use only to let a compare-and-set
//! fail, so it is tried only where one is waiting. Proof by exchange: take it out of a completion. Up to the
//! next put, only failed compare-and-sets can become illegal; put it back right before the first of these.
//! That suffices for the later ones, too, if none of them expects a text that contains what it writes.

use super::depth_first::{Configuration, DepthFirst};
use super::used::Used;
use crate::fault::Fault;
use crate::model::Next;
use crate::object::{Object, States, View};
use crate::role::Role;
use crate::sort::Sort;
use rustc_hash::FxHashMap;

const MISSING: u32 = 0;
const UNSEEN: u32 = 1;

/// The first `length` bytes of the shown texts from `start` to `end`, and of no others.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Prefix {
    start: usize,
    end: usize,
    length: usize,
}

pub(super) struct Texts<'a> {
    object: &'a dyn Object,
    /// Sorted.
    shown: Vec<&'a str>,
    /// By state. They are no more than the bytes of `shown`.
    prefixes: Vec<Prefix>,
    numbers: FxHashMap<Prefix, u32>,
}

impl<'a> Texts<'a> {
    /// Collects the texts; `None` unless the operations are those of a text, with an append.
    pub(super) fn of(object: &'a dyn Object, operations: &[View]) -> Option<Self> {
        let mut shown = Vec::new();
        let mut appends = false;
        for view in operations {
            match object.role(view) {
                Role::Look | Role::Write(_) => {}
                Role::Read(text) | Role::Swap { from: text, .. } | Role::NotSwapped { from: text } => {
                    shown.extend(text);
                }
                // Models differ in what an empty token makes of a missing value.
                Role::Append { token, old } if !token.is_empty() => {
                    shown.extend(old.flatten());
                    appends = true;
                }
                _ => return None,
            }
        }
        appends.then(|| {
            shown.order();
            shown.dedup();
            let prefixes = vec![
                Prefix { start: 0, end: shown.len(), length: 0 },
                Prefix { start: 0, end: 0, length: 0 },
            ];
            Self { object, shown, prefixes, numbers: FxHashMap::default() }
        })
    }

    /// Marks the writes of unknown outcome whose text no failed compare-and-set expects.
    pub(super) fn spoilers(&self, operations: &[View]) -> Vec<bool> {
        let expected = operations.iter().filter_map(|view| match self.object.role(view) {
            Role::NotSwapped { from } => from,
            _ => None,
        });
        let mut expected: Vec<&str> = expected.collect();
        expected.sort_unstable_by(|one, other| other.cmp(one));
        expected.dedup_by(|prefix, text| text.starts_with(*prefix));
        let is_spoiler = |view: &View| match self.object.role(view) {
            Role::Append { token: text, .. } | Role::Write(Some(text)) if view.ret.is_none() => {
                !expected.iter().any(|expected| expected.contains(text))
            }
            _ => false,
        };
        operations.iter().map(is_spoiler).collect()
    }

    fn append(&mut self, state: u32, token: &str) -> u32 {
        let Prefix { start, end, length } = self.prefixes[state as usize];
        let (texts, token) = (&self.shown[start..end], token.as_bytes());
        let before = texts.partition_point(|text| &text.as_bytes()[length..] < token);
        let count = texts[before..].partition_point(|text| text.as_bytes()[length..].starts_with(token));
        if count == 0 {
            return UNSEEN;
        }
        let prefix =
            Prefix { start: start + before, end: start + before + count, length: length + token.len() };
        *self.numbers.entry(prefix).or_insert_with(|| {
            self.prefixes.push(prefix);
            self.prefixes.len() as u32 - 1
        })
    }

    fn write(&mut self, text: Option<&str>) -> u32 {
        text.map_or(MISSING, |text| self.append(MISSING, text))
    }

    /// Returns the text of a state that is neither missing nor unseen.
    fn text(&self, state: u32) -> Option<&[u8]> {
        let Prefix { start, length, .. } = self.prefixes[state as usize];
        (state > UNSEEN).then(|| &self.shown[start].as_bytes()[..length])
    }

    fn is(&self, state: u32, text: Option<&str>) -> bool {
        state != UNSEEN && self.text(state) == text.map(str::as_bytes)
    }
}

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Returns whether the operation `id`, placed last in `to`, makes the text unseen to no purpose.
    pub(super) fn spoils_in_vain(&self, id: u32, to: &Configuration<N, U>) -> bool {
        // The reads that are legal were placed before.
        let is_waiting = |read: &u32| {
            !to.place.ahead.has(self.window.slot(*read))
                && matches!(
                    self.object.role(&self.window.operations[*read as usize]),
                    Role::NotSwapped { .. }
                )
        };
        self.states.spoilers.get(id as usize) == Some(&true)
            && to.place.state == UNSEEN
            && !self.window.reads(to.place.base).iter().any(is_waiting)
    }
}

impl States for Texts<'_> {
    fn step(&mut self, state: u32, view: &View) -> Next<u32> {
        match self.object.role(view) {
            Role::Look => Next::One(state),
            Role::Read(text) => Next::when(self.is(state, text), || state),
            Role::NotSwapped { from } => Next::when(!self.is(state, from), || state),
            Role::Write(text) => Next::One(self.write(text)),
            Role::Swap { from, to } if self.is(state, from) => Next::One(self.write(to)),
            Role::Append { token, old } if old.is_none_or(|old| self.is(state, old)) => {
                Next::One(self.append(state, token))
            }
            _ => Next::Nowhere,
        }
    }

    fn outgrown(&self, state: u32, view: &View) -> bool {
        let (Role::Read(text) | Role::Append { old: Some(text), .. }) = self.object.role(view) else {
            return false;
        };
        let begins =
            self.text(state).zip(text).is_some_and(|(prefix, text)| text.as_bytes().starts_with(prefix));
        state != MISSING && !begins
    }

    fn is_reachable(&self, _: u32, _: &View, _: &dyn Fn() -> [Vec<View>; 2]) -> bool {
        true
    }

    fn show(&self, _: Option<&str>, _: u32) -> Option<String> {
        None
    }

    fn weight(&self) -> usize {
        0
    }

    fn table(&self, _: usize) -> usize {
        0
    }

    fn keep_only(&mut self, _: &mut dyn Iterator<Item = &mut u32>, _: Fault) {}
}
