//! Texts with appends, as registers.
//!
//! A value that was read shows the order of its parts. Suppose that no token or value of a put is a prefix of
//! another one (they are a prefix code; the delimiter at the end of each token in most workloads ensures that).
//! Then a value can be divided in only one way: possibly the value of a put, then tokens. The prefixes that end
//! with a piece form a [`trie`]. If each token is appended once, its node tells to which text it was appended, so
//! the append is a compare-and-set from the parent to that node. An append that is in no node leaves a text that
//! no reply shows, until the next put or delete: it is a write of a value that is not read. Puts, deletes and
//! compare-and-sets are those of a register already. So the algorithms for registers decide the history.
//!
//! Without these preconditions the translation is a guess. A linearization then counts only if it is legal for
//! the texts, and a violation only if it remains without the replies that show a repeated token.

mod trie;

use super::names::Names;
use super::{Entry, Path, Role, Room, Ruling};
use crate::fault::Fault;
use trie::{Pieces, ROOT, Trie};

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> Ruling {
    let Some(pieces) = Pieces::of(entries) else { return Ruling::Unsure };
    let is_refused = |entry: &Entry<'_>| matches!(entry.role, Role::NotSwapped { .. });
    let is_guess = !pieces.is_prefix_code || pieces.repeats_token;
    match as_register(entries, &pieces, fault, room) {
        // A text that no reply shows may be the one that a failed compare-and-set expects.
        Ruling::Holds(order) if is_guess || pieces.has_empty || entries.iter().any(is_refused) => {
            match is_legal(entries, &order) {
                true => Ruling::Holds(order),
                false => Ruling::Unsure,
            }
        }
        Ruling::Wrong(_) if !pieces.is_prefix_code => Ruling::Unsure,
        Ruling::Wrong(_) if is_guess => {
            let forget =
                |entry: &Entry<'_>| shown(entry).flatten().is_some_and(|text| pieces.has_repeat(text));
            let without = entries.iter().map(|entry| match entry.role {
                Role::Read(_) if forget(entry) => Entry { role: Role::Look, ..*entry },
                Role::Swap { to, .. } if forget(entry) => Entry { role: Role::Write(to), ..*entry },
                Role::Append { token, .. } if forget(entry) || pieces.has_repeat(token) => {
                    Entry { role: Role::Append { token, old: None }, ..*entry }
                }
                _ => *entry,
            });
            match as_register(&Vec::from_iter(without), &pieces, fault, room) {
                Ruling::Holds(_) => Ruling::Unsure,
                ruling => ruling,
            }
        }
        ruling => ruling,
    }
}

/// Returns the value that an operation has found, if it took effect.
fn shown<'a>(entry: &Entry<'a>) -> Option<Option<&'a str>> {
    match entry.role {
        Role::Read(value) | Role::Append { old: Some(value), .. } | Role::Swap { from: value, .. } => {
            Some(value)
        }
        _ => None,
    }
}

fn as_register(entries: &[Entry<'_>], pieces: &Pieces<'_>, fault: Fault, room: &mut Room) -> Ruling {
    let trie = match Trie::of(entries, pieces) {
        Ok(trie) => trie,
        Err(ruling) => return ruling,
    };
    let names = Names::new(trie.len() + entries.len());
    let name = |node: usize| (node != ROOT).then(|| names.get(node));
    let deletes = entries.iter().any(|entry| matches!(entry.role, Role::Write(None | Some(""))));
    let translate = |(at, entry): (usize, &Entry<'_>)| {
        let unseen = name(trie.len() + at);
        let value = |text: Option<&str>| trie.find(text.unwrap_or("")).map_or(unseen, name);
        let role = match (entry.role, trie.node_of(at)) {
            (Role::Read(_), Some(node)) => Role::Read(name(node)),
            (Role::Append { .. }, Some(node)) => Role::Swap { from: name(trie.parent(node)), to: name(node) },
            (Role::Append { .. }, None) if fault != Fault::UnseenAppendsDropped => Role::Write(unseen),
            (Role::Swap { to, .. }, Some(node)) => Role::Swap { from: name(node), to: value(to) },
            (Role::Write(to), _) => Role::Write(value(to)),
            (Role::NotSwapped { from }, _) => Role::NotSwapped { from: value(from) },
            _ => Role::Look,
        };
        // It helps to know early which delete an append to the missing value has followed.
        let first = trie.node_of(at).filter(|_| deletes && matches!(role, Role::Swap { from: None, .. }));
        let first = first.filter(|_| matches!(entry.role, Role::Append { .. }));
        Entry { role, ret: first.map_or(entry.ret, |node| entry.ret.min(trie.deadline(node))), ..*entry }
    };
    let register = Vec::from_iter(entries.iter().enumerate().map(translate));
    match super::follow(Path::Swaps, &register, fault, room) {
        Ruling::Wrong(mut replies) => {
            // It takes the reply of another operation to show where an append belongs.
            let appends = replies.iter().filter(|at| matches!(entries[**at].role, Role::Append { .. }));
            replies.extend(Vec::from_iter(appends.filter_map(|at| Some(trie.shown_by(trie.node_of(*at)?)))));
            replies.retain(|at| entries[*at].completed);
            replies.sort_unstable();
            replies.dedup();
            Ruling::Wrong(replies)
        }
        ruling => ruling,
    }
}

/// Executes the operations on a text.
fn is_legal(entries: &[Entry<'_>], order: &[usize]) -> bool {
    let mut text: Option<String> = None;
    order.iter().map(|at| &entries[*at]).all(|entry| {
        let fits = shown(entry).is_none_or(|shown| shown == text.as_deref());
        match entry.role {
            Role::Write(to) | Role::Swap { to, .. } => text = to.map(str::to_owned),
            Role::Append { token, .. } => text.get_or_insert_default().push_str(token),
            Role::NotSwapped { from } => return from != text.as_deref(),
            _ => {}
        }
        fits
    })
}
