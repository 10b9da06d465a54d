//! Texts with appends, puts and reads, where each token that is appended and each value that is put is new.
//!
//! A value that was read shows the order of its parts. The precondition is that no token or value of a put is
//! a prefix of another one (they are a prefix code; the delimiter at the end of each token in most workloads
//! ensures that). Then a value can be divided in only one way: possibly the value of a put, then tokens. A
//! *block* is the operations from a put, or from the beginning, to the last one whose reply shows that put.
//! In every linearization the values of a block are prefixes of its longest one. The longest value determines
//! the order of the operations, and each read comes after the last operation that it shows and before the
//! next. All operations that take effect within the block are in its longest value. So the block is
//! contiguous: a chain whose levels are the prefixes. An append that returns the previous value also shows
//! the new one.
//!
//! A put or an append that no reply shows is a chain of its own, which may stand anywhere between blocks,
//! since the next block starts with a put. The block that starts with the missing value comes first. The
//! chains are ordered as in [`chains`]. An append of unknown outcome that no reply shows is left out.

use super::chains::{self, FIRST, Place};
use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use rustc_hash::FxHashMap;
use std::borrow::Cow;

/// A value that a reply shows: the one that it read, or the one right after the operation.
struct Sight<'a> {
    at: usize,
    value: Cow<'a, str>,
}

/// The values that start with the same put, or with the missing value.
struct Block {
    /// The index of the longest value.
    longest: usize,
    /// The indices of all values.
    sights: Vec<usize>,
}

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let Some(pieces) = pieces(entries) else { return Ruling::Unsure };
    let mut sights = Vec::new();
    let mut placed = Vec::new();
    for (at, entry) in entries.iter().enumerate().filter(|(_, entry)| entry.completed) {
        match entry.role {
            Role::Read(None) => placed.push((Place { chain: FIRST, level: 1 }, at)),
            Role::Read(Some(value)) => sights.push(Sight { at, value: Cow::Borrowed(value) }),
            Role::Append { token, old: Some(None) } => sights.push(Sight { at, value: Cow::Borrowed(token) }),
            // Tokens are not empty, so no value is.
            Role::Append { old: Some(Some("")), .. } => return Ruling::Wrong(vec![at]),
            Role::Append { token, old: Some(Some(old)) } => {
                sights.push(Sight { at, value: Cow::Owned([old, token].concat()) });
            }
            _ => {}
        }
    }
    let blocks = match blocks(entries, &pieces, &sights) {
        Ok(blocks) => blocks,
        Err(ruling) => return ruling,
    };
    let mut chain_of: Vec<Option<usize>> = vec![None; entries.len()];
    let mut longest_of: Vec<usize> = Vec::new();
    for (chain, block) in blocks {
        if let Err(ruling) = place(entries, &pieces, &sights, (chain, &block), &mut chain_of, &mut placed) {
            return match ruling {
                // An operation is in two blocks.
                Ruling::Unsure => {
                    let also = longest_of.iter().copied().find(|at| shares(&pieces, &sights, *at, &block));
                    let replies = [also.unwrap_or(block.longest), block.longest].map(|at| sights[at].at);
                    Ruling::Wrong(replies.to_vec())
                }
                ruling => ruling,
            };
        }
        longest_of.push(block.longest);
    }
    for (at, entry) in entries.iter().enumerate().filter(|(_, entry)| entry.completed) {
        let changes = matches!(entry.role, Role::Write(_) | Role::Append { .. });
        if changes && chain_of[at].is_none() && fault != Fault::UnseenAppendsDropped {
            placed.push((Place { chain: entries.len() + 1 + at, level: 0 }, at));
        }
    }
    let ruling = chains::order(entries, placed, fault);
    match ruling {
        // The planted fault puts the missing operations last, so that the order is complete.
        Ruling::Holds(mut order) if fault == Fault::UnseenAppendsDropped => {
            order.extend((0..entries.len()).filter(|at| entries[*at].completed && chain_of[*at].is_none()));
            Ruling::Holds(order)
        }
        ruling => ruling,
    }
}

/// Returns the tokens and the values of puts, sorted, each with its operation; `None` if one is empty or a
/// prefix of another.
fn pieces<'a>(entries: &[Entry<'a>]) -> Option<Vec<(&'a str, usize)>> {
    let mut pieces = Vec::new();
    for (at, entry) in entries.iter().enumerate() {
        match entry.role {
            Role::Append { token: piece, .. } | Role::Write(Some(piece)) if !piece.is_empty() => {
                pieces.push((piece, at));
            }
            Role::Look | Role::Read(_) => {}
            _ => return None,
        }
    }
    pieces.sort_unstable();
    // A prefix of a later one is also a prefix of the next.
    pieces.windows(2).all(|pair| !pair[1].0.starts_with(pair[0].0)).then_some(pieces)
}

/// Returns the piece that is a prefix of a text. It sorts right before the text, since no other piece can
/// sort between.
fn first_piece<'a>(pieces: &[(&'a str, usize)], text: &str) -> Option<(&'a str, usize)> {
    let after = pieces.partition_point(|(piece, _)| *piece <= text);
    pieces[..after].last().copied().filter(|(piece, _)| text.starts_with(piece))
}

/// Returns the blocks by the number of their chain, which is one more than the number of the put.
fn blocks(
    entries: &[Entry<'_>],
    pieces: &[(&str, usize)],
    sights: &[Sight<'_>],
) -> Result<std::collections::BTreeMap<usize, Block>, Ruling> {
    let mut blocks = std::collections::BTreeMap::new();
    for (index, sight) in sights.iter().enumerate() {
        let Some((_, first)) = first_piece(pieces, &sight.value) else {
            return Err(Ruling::Wrong(vec![sight.at]));
        };
        let chain = if matches!(entries[first].role, Role::Write(_)) { first + 1 } else { FIRST };
        let block = blocks.entry(chain).or_insert_with(|| Block { longest: index, sights: Vec::new() });
        block.sights.push(index);
        if sights[block.longest].value.len() < sight.value.len() {
            block.longest = index;
        }
    }
    Ok(blocks)
}

/// Assigns levels to the operations of a block; returns [`Ruling::Unsure`] if one of them is already in
/// another block.
fn place(
    entries: &[Entry<'_>],
    pieces: &[(&str, usize)],
    sights: &[Sight<'_>],
    (chain, block): (usize, &Block),
    chain_of: &mut [Option<usize>],
    placed: &mut Vec<(Place, usize)>,
) -> Result<(), Ruling> {
    let longest = &sights[block.longest];
    // By end of each piece in the longest value, its level and its operation.
    let mut ends: FxHashMap<usize, (usize, usize)> = FxHashMap::default();
    let mut end = 0;
    for level in (0..).step_by(2) {
        if end == longest.value.len() {
            break;
        }
        let piece = first_piece(pieces, &longest.value[end..]);
        let begins = |at: usize| matches!(entries[at].role, Role::Write(_));
        let Some((piece, at)) = piece.filter(|(_, at)| level == 0 || !begins(*at)) else {
            return Err(Ruling::Wrong(vec![longest.at]));
        };
        match chain_of[at].replace(chain) {
            None => {}
            Some(same) if same == chain => return Err(Ruling::Wrong(vec![longest.at])),
            Some(_) => return Err(Ruling::Unsure),
        }
        // In the first chain, level 1 holds the reads of nothing.
        let level = if chain == FIRST { level + 2 } else { level };
        placed.push((Place { chain, level }, at));
        end += piece.len();
        ends.insert(end, (level, at));
    }
    for index in &block.sights {
        let sight = &sights[*index];
        let begins = longest.value.starts_with(&*sight.value);
        let shown = ends.get(&sight.value.len()).filter(|_| begins).copied();
        let fits = shown.filter(|(_, last)| match entries[sight.at].role {
            Role::Append { .. } => *last == sight.at,
            _ => true,
        });
        let Some((level, _)) = fits else {
            let mut replies = vec![sight.at, longest.at];
            replies.dedup();
            return Err(Ruling::Wrong(replies));
        };
        if matches!(entries[sight.at].role, Role::Read(_)) {
            placed.push((Place { chain, level: level + 1 }, sight.at));
        }
    }
    Ok(())
}

/// Returns whether the longest value of a block and this value have a piece in common.
fn shares(pieces: &[(&str, usize)], sights: &[Sight<'_>], of: usize, block: &Block) -> bool {
    let all = |value: &str| {
        let (mut found, mut end) = (Vec::new(), 0);
        while let Some((piece, at)) = first_piece(pieces, &value[end..]).filter(|_| end < value.len()) {
            found.push(at);
            end += piece.len();
        }
        found
    };
    let theirs = all(&sights[block.longest].value);
    all(&sights[of].value).iter().any(|at| theirs.contains(at))
}
