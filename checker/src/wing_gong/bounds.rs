//! Pruning by bounds: skips configurations from which a future reply is impossible.
//!
//! Where states only grow, a state that has grown past a read makes the read impossible, unless a remaining
//! write sets a prefix of the text that it read.

use super::depth_first::{Configuration, DepthFirst};
use super::used::Used;
use super::window::Window;
use crate::fault::Fault;
use crate::object::Object;
use crate::role::Role;

const NONE: u32 = u32::MAX;

/// The texts that writes set, sorted, for finding all prefixes of a text.
pub(super) struct WrittenTexts(Vec<Written>);

struct Written {
    text: String,
    id: u32,
    /// The index of the longest other text that is a prefix of this one.
    prefix: u32,
}

impl WrittenTexts {
    pub(super) fn of(object: &dyn Object, window: &Window) -> Self {
        if !window.has_bounds() {
            return Self(Vec::new());
        }
        let mut texts: Vec<Written> = Vec::new();
        for (id, view) in window.operations.iter().enumerate() {
            if let Role::Write(text) = object.role(view) {
                let text = text.unwrap_or_default().to_owned();
                texts.push(Written { text, id: id as u32, prefix: NONE });
            }
        }
        texts.sort_by(|one, other| one.text.cmp(&other.text));
        for at in 1..texts.len() {
            texts[at].prefix = Self::longest_prefix(&texts, at as u32 - 1, &texts[at].text);
        }
        Self(texts)
    }

    /// Returns the longest prefix of `text` from `at` down: a prefix of `text` is also a prefix of all texts
    /// that sort between the two.
    fn longest_prefix(texts: &[Written], mut at: u32, text: &str) -> u32 {
        while let Some(written) = texts.get(at as usize).filter(|written| !text.starts_with(&*written.text)) {
            at = written.prefix;
        }
        at
    }

    /// Returns the operations that write a prefix of `text`.
    fn prefixes(&self, text: &str) -> impl Iterator<Item = u32> {
        let after = self.0.partition_point(|written| *written.text <= *text);
        let first = after.checked_sub(1).map_or(NONE, |at| Self::longest_prefix(&self.0, at as u32, text));
        let all =
            std::iter::successors(self.0.get(first as usize), |written| self.0.get(written.prefix as usize));
        all.map(|written| written.id)
    }
}

impl<const N: usize, U: Used> DepthFirst<'_, N, U> {
    /// Returns whether the reply to the first unplaced bound has become impossible.
    pub(super) fn exceeds_bound(&mut self, at: &Configuration<N, U>) -> bool {
        let place = &at.place;
        let now = self.window.operations[place.base as usize].ret;
        let mut from = place.base;
        while let Some(bound) = self.window.bound(from) {
            let operation = self.window.operations[bound as usize];
            let placed = Some(operation.call) <= now && place.ahead.has(self.window.slot(bound));
            if !placed {
                let outgrown = self.states.outgrown(place.state, bound, &operation);
                let text = match self.object.role(&operation) {
                    Role::Read(text) => text.unwrap_or_default(),
                    _ => "",
                };
                let restores = |id: u32| {
                    Some(self.window.operations[id as usize].call) <= operation.ret && self.is_left(id, at)
                };
                let is_lost = outgrown && !self.written_texts.prefixes(text).any(restores);
                if !is_lost && self.is_reachable(bound, at) {
                    return false;
                }
                self.foreseen = self.foreseen.max(operation.ret);
                return true;
            }
            from = bound + 1;
        }
        false
    }

    /// Returns whether the changes that are left may lead to the output of a bound.
    fn is_reachable(&self, bound: u32, at: &Configuration<N, U>) -> bool {
        let operation = self.window.operations[bound as usize];
        let changes = || {
            let completed = self.window.completed as u32;
            let optional = completed..completed + self.window.optional(bound) as u32;
            let earlier = (at.place.base..bound).filter(|id| !self.window.is_read(*id));
            let others = earlier.chain(self.window.writes(bound).iter().copied()).chain(optional);
            // Those that returned before the bound was called must take effect before it.
            let mut changes = [Vec::new(), Vec::new()];
            for id in others.filter(|id| self.is_left(*id, at)) {
                let view = &self.window.operations[id as usize];
                let may = view.ret.is_none_or(|ret| ret >= operation.call);
                changes[usize::from(may)].push(*view);
            }
            // Count the estimated cost of the model's search through subsets of optional writes.
            let choices = changes[1].len().min(40) as u64;
            self.lookahead.set(self.lookahead.get() + choices.pow(3) / 8);
            changes
        };
        self.states.is_reachable(at.place.state, &operation, &changes)
    }

    /// Returns whether an operation can still be placed.
    fn is_left(&self, id: u32, Configuration { place, used }: &Configuration<N, U>) -> bool {
        let Some(optional) = (id as usize).checked_sub(self.window.completed) else {
            let now = self.window.operations[place.base as usize].ret;
            let called = Some(self.window.operations[id as usize].call) <= now;
            return id >= place.base && !(called && place.ahead.has(self.window.slot(id)));
        };
        !used.has(optional) && self.fault != Fault::UnknownMakesNothing
    }
}
