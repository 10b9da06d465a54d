//! The texts that replies show, divided into the pieces that operations wrote.

use super::shown;
use crate::direct::{Entry, Role, Ruling};
use crate::sort::Sort;
use rustc_hash::FxHashMap;
use std::borrow::Cow;

/// The node of the missing value.
pub(super) const ROOT: usize = 0;
/// The greatest number of copies of a token for which guessing is worthwhile.
const COPIES: usize = 32;

/// The tokens and the values that are written whole. A piece is named by the index of its first copy.
pub(super) struct Pieces<'a> {
    /// Sorted, each with its operation.
    all: Vec<(&'a str, usize)>,
    /// By piece, whether it is a token that several operations write.
    is_repeated: Vec<bool>,
    pub(super) repeats_token: bool,
    pub(super) is_prefix_code: bool,
    /// Whether an operation writes the empty text, which then counts as the missing value.
    pub(super) has_empty: bool,
}

impl<'a> Pieces<'a> {
    /// Returns `None` if a token has too many copies, or is empty: models differ in what that makes of a missing
    /// value.
    pub(super) fn of(entries: &[Entry<'a>]) -> Option<Self> {
        let mut all = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            match entry.role {
                Role::Append { token: "", .. } => return None,
                Role::Append { token: piece, .. }
                | Role::Write(Some(piece))
                | Role::Swap { to: Some(piece), .. } => all.push((piece, at)),
                _ => {}
            }
        }
        let has_empty = all.extract_if(.., |(piece, _)| piece.is_empty()).count() > 0;
        all.sort_unstable();
        let is_token = |(_, at): &(&str, usize)| matches!(entries[*at].role, Role::Append { .. });
        let (mut is_repeated, mut is_prefix_code) = (Vec::with_capacity(all.len()), true);
        for copies in all.chunk_by(|one, other| one.0 == other.0) {
            let end = is_repeated.len() + copies.len();
            is_repeated.resize(end, copies.len() > 1 && copies.iter().any(is_token));
            if copies.len() > COPIES && is_repeated[end - 1] {
                return None;
            }
            // A prefix of a later one is also a prefix of the next.
            is_prefix_code &= all.get(end).is_none_or(|(next, _)| !next.starts_with(copies[0].0));
        }
        Some(Self { repeats_token: is_repeated.contains(&true), all, is_repeated, is_prefix_code, has_empty })
    }

    /// Returns the longest piece that is a prefix of a text, and its length.
    fn first(&self, text: &str) -> Option<(usize, usize)> {
        let mut text = text.as_bytes();
        loop {
            let last = self.all.partition_point(|(piece, _)| piece.as_bytes() <= text).checked_sub(1)?;
            let piece = self.all[last].0;
            if text.starts_with(piece.as_bytes()) {
                let is_first = last == 0 || self.all[last - 1].0 != piece;
                let first =
                    if is_first { last } else { self.all.partition_point(|(other, _)| *other < piece) };
                return Some((first, piece.len()));
            }
            // A prefix of the text is also a prefix of all pieces that sort between the two.
            text = &text[..text.iter().zip(piece.bytes()).take_while(|(one, other)| **one == *other).count()];
        }
    }

    /// Returns the operations that write a piece.
    fn copies(&self, piece: usize) -> impl Iterator<Item = usize> {
        let is_copy =
            move |(text, at): &&(&str, usize)| *at == self.all[piece].1 || *text == self.all[piece].0;
        self.all[piece..].iter().take_while(is_copy).map(|(_, at)| *at)
    }

    /// Returns whether a text has a token that several operations write.
    pub(super) fn has_repeat(&self, mut text: &str) -> bool {
        while let Some((piece, length)) = self.first(text) {
            if self.is_repeated[piece] {
                return true;
            }
            text = &text[length..];
        }
        false
    }
}

/// A text, as its last piece and the text before it.
#[derive(Clone, Copy)]
struct Node {
    parent: usize,
    piece: usize,
    /// The longest text that starts with this one: its length, and the operation that shows it.
    longest: (usize, usize),
    /// The first return of the operations that show this text or a longer one.
    deadline: u64,
}

pub(super) struct Trie<'p, 'a> {
    pieces: &'p Pieces<'a>,
    /// Parents come before their children.
    nodes: Vec<Node>,
    children: FxHashMap<(u32, u32), u32>,
    /// By operation, the text that it has found; for an append, the text that it leaves.
    node_of: Vec<Option<u32>>,
}

impl<'p, 'a> Trie<'p, 'a> {
    /// The error is a violation that shows without the times, unless a precondition fails.
    pub(super) fn of(entries: &[Entry<'_>], pieces: &'p Pieces<'a>) -> Result<Self, Ruling> {
        let root = Node { parent: ROOT, piece: 0, longest: (0, 0), deadline: u64::MAX };
        let node_of = vec![None; entries.len()];
        let mut trie = Self { pieces, nodes: vec![root], children: FxHashMap::default(), node_of };
        trie.add_all(entries, Vec::from_iter((0..entries.len()).filter(|at| entries[*at].completed)))?;
        // A compare-and-set of unknown outcome took effect if a reply shows a value that only it writes.
        let is_open = |at: &usize| !entries[*at].completed && matches!(entries[*at].role, Role::Swap { .. });
        let mut open = Vec::from_iter((0..entries.len()).filter(is_open));
        loop {
            let to = |at: usize| if let Role::Swap { to, .. } = entries[at].role { to } else { None };
            let seen = open.extract_if(.., |at| to(*at).is_none_or(|to| trie.find(to).is_some()));
            let seen = Vec::from_iter(seen);
            if seen.is_empty() {
                break;
            }
            let is_only = |at: &usize| {
                to(*at).and_then(|to| pieces.first(to)).is_some_and(|(to, _)| pieces.copies(to).count() == 1)
            };
            if !seen.iter().all(is_only) {
                return Err(Ruling::Unsure);
            }
            trie.add_all(entries, seen)?;
        }
        for at in (1..trie.nodes.len()).rev() {
            let Node { parent, longest, deadline, .. } = trie.nodes[at];
            let parent = &mut trie.nodes[parent];
            (parent.longest, parent.deadline) = (parent.longest.max(longest), parent.deadline.min(deadline));
        }
        trie.place_appends(entries)?;
        Ok(trie)
    }

    /// Adds the texts that these operations show. Each is divided only where it extends the one before.
    fn add_all(&mut self, entries: &[Entry<'_>], operations: Vec<usize>) -> Result<(), Ruling> {
        let mut texts = Vec::new();
        for at in operations {
            let text = match (entries[at].role, shown(&entries[at])) {
                (_, Some(Some(""))) if !self.pieces.has_empty => return Err(Ruling::Wrong(vec![at])),
                (Role::Append { token, .. }, Some(old)) => Cow::Owned([old.unwrap_or(""), token].concat()),
                (_, Some(None | Some(""))) => {
                    self.node_of[at] = Some(ROOT as u32);
                    continue;
                }
                (_, Some(Some(text))) => Cow::Borrowed(text),
                (_, None) => continue,
            };
            let (first, _) = self.pieces.first(&text).ok_or(Ruling::Wrong(vec![at]))?;
            texts.push(((first, text.len()), at, text));
        }
        texts.order_by_key(|(key, ..)| *key);
        let mut before = ("", ROOT);
        for (_, at, text) in &texts {
            let (mut rest, mut node) =
                text.strip_prefix(before.0).map_or((&**text, ROOT), |rest| (rest, before.1));
            while !rest.is_empty() {
                let (piece, length) = self.pieces.first(rest).ok_or(Ruling::Wrong(vec![*at]))?;
                (rest, node) = (&rest[length..], self.child(node, piece));
            }
            let shown = &mut self.nodes[node];
            (shown.longest, shown.deadline) = ((text.len(), *at), shown.deadline.min(entries[*at].ret));
            self.node_of[*at] = Some(node as u32);
            before = (text, node);
        }
        Ok(())
    }

    fn child(&mut self, parent: usize, piece: usize) -> usize {
        let add = || {
            self.nodes.push(Node { parent, piece, longest: (0, 0), deadline: u64::MAX });
            self.nodes.len() as u32 - 1
        };
        *self.children.entry((parent as u32, piece as u32)).or_insert_with(add) as usize
    }

    /// Finds the append that leaves each text. Of several, it is the one that returns first among those whose
    /// times fit.
    fn place_appends(&mut self, entries: &[Entry<'_>]) -> Result<(), Ruling> {
        // By node, the latest call of the operations that make its text.
        let mut called = vec![0; self.nodes.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1) {
            let is_append = |copy: &usize| matches!(entries[*copy].role, Role::Append { .. });
            let copies =
                || self.pieces.copies(node.piece).filter(|copy| node.parent == ROOT || is_append(copy));
            let free = copies()
                .filter(|copy| !is_append(copy) || self.node_of[*copy].is_none_or(|own| own == at as u32));
            let rank = |copy: &usize| {
                let Entry { call, ret, .. } = entries[*copy];
                let fits = call <= node.deadline && ret >= called[node.parent];
                // Nothing comes before the first piece, so there the latest copy is the most likely.
                let lateness = if node.parent == ROOT { node.deadline.saturating_sub(ret) } else { 0 };
                (self.node_of[*copy] != Some(at as u32), !fits, lateness, ret)
            };
            let Some(copy) = free.min_by_key(rank) else {
                let other = copies().filter_map(|copy| self.node_of(copy)).take(1);
                let mut replies = Vec::from_iter(other.chain([at]).map(|node| self.shown_by(node)));
                replies.dedup();
                return Err(Ruling::Wrong(replies));
            };
            called[at] = called[node.parent].max(entries[copy].call);
            if is_append(&copy) {
                self.node_of[copy] = Some(at as u32);
            }
        }
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the node of a text, if a reply shows it or a longer one.
    pub(super) fn find(&self, mut text: &str) -> Option<usize> {
        let mut node = ROOT as u32;
        while !text.is_empty() {
            let (piece, length) = self.pieces.first(text)?;
            (text, node) = (&text[length..], *self.children.get(&(node, piece as u32))?);
        }
        Some(node as usize)
    }

    pub(super) fn node_of(&self, operation: usize) -> Option<usize> {
        self.node_of[operation].map(|node| node as usize)
    }

    pub(super) fn parent(&self, node: usize) -> usize {
        self.nodes[node].parent
    }

    pub(super) fn deadline(&self, node: usize) -> u64 {
        self.nodes[node].deadline
    }

    /// Returns the operation that shows the longest text from a node on.
    pub(super) fn shown_by(&self, node: usize) -> usize {
        self.nodes[node].longest.1
    }
}
