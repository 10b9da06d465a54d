//! Registers, queues and stacks in which some values were written more than once.
//!
//! These objects do not look at their values. So give each write a name of its own, and each read the name of
//! one write of its value: a history is linearizable exactly if it is for some such assignment, and each
//! assignment has a polynomial algorithm. The times leave most reads a single write ([`sources`]). For the
//! others:
//!
//! 1. The most likely assignment is tried. If it has a linearization, so has the history.
//! 2. The reads that have a choice are left out, in a queue or a stack with all copies of their element. That
//!    only permits more, so if the rest is wrong, so is the history.
//! 3. If there are few assignments, all are tried. Otherwise the reads of each contradiction get other writes,
//!    for a limited number of attempts.

mod sources;

use super::names::Names;
use super::{Entry, Role, Ruling};
use sources::{Choice, INITIAL, Sources};

/// The greatest number of assignments of which all are tried, and of changes to one read.
const FEW: usize = 16;
/// The greatest number of attempts.
const ATTEMPTS: usize = 256;

/// An algorithm for histories without repeated values.
type Algorithm<'f> = &'f mut dyn FnMut(&[Entry<'_>]) -> Ruling;

/// A history with an assignment. Failed compare-and-sets are left out.
struct Renamed<'n> {
    names: &'n Names,
    entries: Vec<Entry<'n>>,
    /// The reads that have several writes.
    choices: Vec<Choice>,
}

/// Decides a history with repeated values. A linearization lacks the failed compare-and-sets.
pub(super) fn rule(entries: &[Entry<'_>], algorithm: Algorithm<'_>) -> Ruling {
    let Some(mut sources) = Sources::of(entries) else { return Ruling::Unsure };
    let names = Names::new(entries.len() + 1);
    let mut renamed = Renamed::new(entries, &names, &mut sources);
    let first = match algorithm(&renamed.entries) {
        Ruling::Wrong(replies) if !renamed.choices.is_empty() => replies,
        Ruling::Wrong(replies) => return Ruling::Wrong(sources.with_reasons(entries, replies)),
        ruling => return ruling,
    };
    let count =
        renamed.choices.iter().fold(1_usize, |count, choice| count.saturating_mul(choice.writes.len()));
    let ruling = match algorithm(&renamed.without_choices()) {
        wrong @ Ruling::Wrong(_) => wrong,
        _ if count <= FEW && sources.is_complete => renamed.try_all(count, algorithm),
        _ => renamed.repair(first, algorithm),
    };
    match ruling {
        Ruling::Wrong(replies) => Ruling::Wrong(sources.with_reasons(entries, replies)),
        ruling => ruling,
    }
}

impl<'n> Renamed<'n> {
    fn new(entries: &[Entry<'n>], names: &'n Names, sources: &mut Sources) -> Self {
        let rename = |(at, entry): (usize, &Entry<'n>)| {
            let name = names.get(at);
            let role = match entry.role {
                Role::Write(_) => Role::Write(Some(name)),
                Role::Swap { from, .. } => Role::Swap { from, to: Some(name) },
                Role::NotSwapped { .. } => Role::Look,
                Role::Enqueue(_) => Role::Enqueue(name),
                Role::Push(_) => Role::Push(name),
                Role::Insert { priority, .. } => Role::Insert { value: name, priority },
                role => role,
            };
            Entry { role, ..*entry }
        };
        let entries = entries.iter().enumerate().map(rename).collect();
        let mut renamed = Self { names, entries, choices: std::mem::take(&mut sources.choices) };
        sources.likely.iter().for_each(|(read, write)| renamed.assign(*read, *write));
        renamed
    }

    fn assign(&mut self, read: usize, write: usize) {
        let name = (write != INITIAL).then(|| self.names.get(write));
        match &mut self.entries[read].role {
            Role::Read(value)
            | Role::Swap { from: value, .. }
            | Role::Dequeue(Some(value))
            | Role::Pop(Some(value))
            | Role::TakeLeast(Some(value)) => *value = name,
            _ => {}
        }
    }

    fn choose(&mut self, choice: usize, place: usize) {
        let choice = &mut self.choices[choice];
        choice.chosen = place;
        let (read, write) = (choice.read, choice.writes[place]);
        self.assign(read, write);
    }

    /// Returns the history that all assignments have in common.
    fn without_choices(&self) -> Vec<Entry<'n>> {
        let mut entries = self.entries.clone();
        let mut is_dropped = rustc_hash::FxHashSet::default();
        for choice in &self.choices {
            entries[choice.read].role = match entries[choice.read].role {
                Role::Swap { to, .. } => Role::Write(to),
                Role::Read(_) => Role::Look,
                _ => {
                    choice.writes.iter().for_each(|write| entries[*write].role = Role::Look);
                    is_dropped.extend(choice.writes.iter().map(|write| self.names.get(*write)));
                    Role::Look
                }
            };
        }
        // A removal without a choice may have taken one of the copies that are left out.
        for entry in &mut entries {
            if sources::seen(&entry.role).flatten().is_some_and(|name| is_dropped.contains(name)) {
                entry.role = Role::Look;
            }
        }
        entries
    }

    fn try_all(&mut self, count: usize, algorithm: Algorithm<'_>) -> Ruling {
        let mut all = Vec::new();
        for mut number in 0..count {
            for choice in 0..self.choices.len() {
                let writes = self.choices[choice].writes.len();
                self.choose(choice, number % writes);
                number /= writes;
            }
            match algorithm(&self.entries) {
                Ruling::Wrong(replies) => all.extend(replies),
                Ruling::Unsure => return self.repair(all, algorithm),
                holds => return holds,
            }
        }
        Ruling::Wrong(all)
    }

    /// Changes the assignment where these replies contradict each other, until there is a linearization.
    fn repair(&mut self, mut replies: Vec<usize>, algorithm: Algorithm<'_>) -> Ruling {
        let mut changes = vec![0_usize; self.choices.len()];
        for _ in 0..ATTEMPTS {
            replies.sort_unstable();
            let has = |at: &usize| replies.binary_search(at).is_ok();
            let is_named = |choice: &Choice| has(&choice.read) || has(&choice.writes[choice.chosen]);
            // The replies may name other operations that a read has tied to its write.
            let from = replies.iter().map(|at| self.entries[*at].call).min().unwrap_or(0);
            let until = replies.iter().map(|at| self.entries[*at].ret).max().unwrap_or(0);
            let is_near = |choice: &Choice| {
                let (read, write) =
                    (&self.entries[choice.read], self.entries.get(choice.writes[choice.chosen]));
                read.ret >= from && write.is_none_or(|write| write.call <= until)
            };
            let rank = |at: &usize| changes[*at] + if is_named(&self.choices[*at]) { 0 } else { FEW / 2 };
            let involved = (0..self.choices.len())
                .filter(|at| is_near(&self.choices[*at]) || is_named(&self.choices[*at]));
            let Some(next) = involved.min_by_key(rank).filter(|next| changes[*next] < FEW) else { break };
            changes[next] += 1;
            self.change(next);
            match algorithm(&self.entries) {
                Ruling::Wrong(others) => replies = others,
                ruling => return ruling,
            }
        }
        Ruling::Unsure
    }

    /// Gives a read its next write. If only one read can have that, the two exchange their writes.
    fn change(&mut self, at: usize) {
        let Choice { read, writes, chosen } = &self.choices[at];
        let place = (chosen + 1) % writes.len();
        let (old, new) = (writes[*chosen], writes[place]);
        let consumes = |read: usize| sources::consumes(&self.entries[read].role);
        let is_rival = |other: &Choice| other.writes[other.chosen] == new && consumes(other.read);
        if let Some(rival) = self.choices.iter().position(is_rival).filter(|_| consumes(*read)) {
            let Choice { writes, chosen, .. } = &self.choices[rival];
            let place = writes.iter().position(|write| *write == old).unwrap_or((chosen + 1) % writes.len());
            self.choose(rival, place);
        }
        self.choose(at, place);
    }
}
