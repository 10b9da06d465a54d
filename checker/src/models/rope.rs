//! Persistent texts and lists that grow at the end.
//!
//! A history of appends has a state for every order of them. Copying and hashing a state takes linear time;
//! here an append takes constant time. Two equal states of a search nearly always derive from a common one,
//! so that comparing them ends at the first link that they share.

use super::Text;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A persistent list of texts. Two lists are equal if their elements are.
#[derive(Clone, Default)]
pub struct Chain(Option<Arc<Link>>);

struct Link {
    before: Chain,
    last: Text,
    elements: usize,
    bytes: usize,
    /// A hash of the elements.
    element_hash: u64,
    /// A hash of all bytes, which does not depend on where elements end.
    byte_hash: u64,
}

/// The base of polynomial hashes modulo 2^64, a prime. Collisions only cost time.
pub(super) const BASE: u64 = 0x9e37_79b9_7f4a_7c55;

/// Returns the hash of a text, for the hashes of lists.
pub(super) fn hash_text(text: &Text) -> u64 {
    text.bytes().fold(1, |sum, byte| sum.wrapping_mul(BASE) ^ u64::from(byte))
}

/// Returns the hash of a text that was extended, from the hash of its prefix.
fn extend_hash(hash: u64, text: &str) -> u64 {
    text.bytes().fold(hash, |hash, byte| hash.wrapping_mul(BASE).wrapping_add(u64::from(byte) + 1))
}

impl Chain {
    /// The bytes that one `push` allocates: a link and the two counters of its `Arc`.
    pub(super) const WEIGHT: usize = size_of::<Link>() + 2 * size_of::<usize>();

    /// Returns the list with another element at the end.
    pub fn push(&self, last: Text) -> Self {
        let last_hash = hash_text(&last);
        let element_hash = self.0.as_ref().map_or(0, |link| link.element_hash);
        Self(Some(Arc::new(Link {
            elements: self.len() + 1,
            bytes: self.bytes() + last.len(),
            element_hash: element_hash.wrapping_mul(BASE).wrapping_add(last_hash),
            byte_hash: extend_hash(self.byte_hash(), &last),
            before: self.clone(),
            last,
        })))
    }

    /// Returns the last element, and the list without it.
    pub fn pop(&self) -> Option<(&Text, &Chain)> {
        self.0.as_ref().map(|link| (&link.last, &link.before))
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |link| link.elements)
    }

    /// Returns whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the elements in order.
    pub fn to_vec(&self) -> Vec<Text> {
        let mut elements: Vec<Text> = self.backwards().cloned().collect();
        elements.reverse();
        elements
    }

    /// Returns the elements in reverse order.
    pub(super) fn backwards(&self) -> impl Iterator<Item = &Text> {
        std::iter::successors(self.0.as_ref(), |link| link.before.0.as_ref()).map(|link| &link.last)
    }

    fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |link| link.bytes)
    }

    fn byte_hash(&self) -> u64 {
        self.0.as_ref().map_or(0, |link| link.byte_hash)
    }

    /// Returns whether this list is a prefix of `elements`.
    pub fn begins(&self, elements: &[Text]) -> bool {
        elements.get(..self.len()).is_some_and(|beginning| *self == *beginning)
    }

    /// Returns whether the concatenated texts are equal.
    fn same_bytes(&self, other: &Self) -> bool {
        let ((mut one, mut two), mut a, mut b) = ((self, other), &b""[..], &b""[..]);
        if (one.bytes(), one.byte_hash()) != (two.bytes(), two.byte_hash()) {
            return false;
        }
        // `a` and `b` are the rest of the current pieces.
        while !(a.is_empty() && b.is_empty() && one.shares(two)) {
            if let (true, Some(link)) = (a.is_empty(), &one.0) {
                (a, one) = (link.last.as_bytes(), &link.before);
            }
            if let (true, Some(link)) = (b.is_empty(), &two.0) {
                (b, two) = (link.last.as_bytes(), &link.before);
            }
            let common = a.len().min(b.len());
            let ((rest_a, tail_a), (rest_b, tail_b)) =
                (a.split_at(a.len() - common), b.split_at(b.len() - common));
            if tail_a != tail_b {
                return false;
            }
            (a, b) = (rest_a, rest_b);
        }
        true
    }

    /// Returns whether both are the same links (pointer equality).
    pub(super) fn shares(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (None, None) => true,
            _ => false,
        }
    }
}

impl PartialEq for Chain {
    fn eq(&self, other: &Self) -> bool {
        let (mut one, mut two) = (self, other);
        while !one.shares(two) {
            let (Some(a), Some(b)) = (&one.0, &two.0) else { return false };
            if (a.elements, a.element_hash) != (b.elements, b.element_hash) || a.last != b.last {
                return false;
            }
            (one, two) = (&a.before, &b.before);
        }
        true
    }
}

impl Eq for Chain {}

impl Hash for Chain {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.as_ref().map_or(0, |link| link.element_hash));
    }
}

impl PartialEq<[Text]> for Chain {
    fn eq(&self, elements: &[Text]) -> bool {
        self.len() == elements.len() && self.backwards().eq(elements.iter().rev())
    }
}

impl std::fmt::Debug for Chain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.to_vec()).finish()
    }
}

/// Drops link by link: the derived implementation would recurse for every element.
impl Drop for Link {
    fn drop(&mut self) {
        let mut before = self.before.0.take();
        while let Some(mut link) = before.and_then(Arc::into_inner) {
            before = link.before.0.take();
        }
    }
}

/// A persistent text that grows at the end. Two texts are equal if their bytes are.
#[derive(Clone)]
pub enum Rope {
    /// A text in one piece.
    Whole(Text),
    /// A text in several pieces.
    Grown(Chain),
}

impl Rope {
    /// Returns the text with more at the end.
    pub fn append(&self, more: &Text) -> Self {
        match self {
            Rope::Whole(text) if text.is_empty() => Rope::Whole(more.clone()),
            _ if more.is_empty() => self.clone(),
            Rope::Whole(text) => Rope::Grown(Chain::default().push(text.clone()).push(more.clone())),
            Rope::Grown(pieces) => Rope::Grown(pieces.push(more.clone())),
        }
    }

    /// Returns the length in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Rope::Whole(text) => text.len(),
            Rope::Grown(pieces) => pieces.bytes(),
        }
    }

    /// Returns whether this text is a prefix of `text`.
    pub fn begins(&self, text: &str) -> bool {
        text.as_bytes().get(..self.bytes()).is_some_and(|beginning| self.is(beginning))
    }

    fn is(&self, mut text: &[u8]) -> bool {
        let mut ends = |piece: &Text| match text.strip_suffix(piece.as_bytes()) {
            Some(rest) => {
                text = rest;
                true
            }
            None => false,
        };
        let all = match self {
            Rope::Whole(piece) => ends(piece),
            Rope::Grown(pieces) => pieces.backwards().all(ends),
        };
        all && text.is_empty()
    }
}

impl From<&Text> for Rope {
    fn from(text: &Text) -> Self {
        Rope::Whole(text.clone())
    }
}

impl PartialEq<str> for Rope {
    fn eq(&self, text: &str) -> bool {
        self.bytes() == text.len() && self.is(text.as_bytes())
    }
}

impl PartialEq for Rope {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Rope::Whole(one), Rope::Whole(other)) => one == other,
            (Rope::Whole(text), grown) | (grown, Rope::Whole(text)) => *grown == **text,
            (Rope::Grown(one), Rope::Grown(other)) => one.same_bytes(other),
        }
    }
}

impl Eq for Rope {}

impl Hash for Rope {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(match self {
            Rope::Whole(text) => extend_hash(0, text),
            Rope::Grown(pieces) => pieces.byte_hash(),
        });
    }
}

impl std::fmt::Display for Rope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Rope::Whole(text) => f.write_str(text),
            Rope::Grown(pieces) => pieces.to_vec().iter().try_for_each(|piece| f.write_str(piece)),
        }
    }
}

impl std::fmt::Debug for Rope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::{Chain, Rope, Text};

    fn rope(pieces: &[&str]) -> Rope {
        pieces.iter().fold(Rope::from(&Text::from("")), |rope, piece| rope.append(&Text::from(*piece)))
    }

    fn chain(elements: &[&str]) -> Chain {
        elements.iter().fold(Chain::default(), |chain, element| chain.push(Text::from(*element)))
    }

    /// Compares all divisions of short texts: ropes are equal if the letters are, chains if the pieces are,
    /// and equal values have equal hashes.
    #[test]
    fn ropes_compare_bytes_and_chains_compare_elements() {
        use std::hash::BuildHasher;
        let hash = rustc_hash::FxBuildHasher;
        let texts = ["", "a", "b", "aa", "ab", "ba", "bb", "aba", "abb"];
        let mut cuts: Vec<Vec<&str>> = vec![Vec::new()];
        for text in texts {
            for at in 0..=text.len() {
                cuts.push(vec![&text[..at], &text[at..]]);
                cuts.push(vec![&text[..at], "", &text[at..]]);
            }
            cuts.push(vec![text]);
        }
        for one in &cuts {
            assert!(rope(one) == *one.concat() && rope(one).to_string() == one.concat());
            for two in &cuts {
                let (same_text, same_list) = (one.concat() == two.concat(), one == two);
                assert_eq!(rope(one) == rope(two), same_text, "{one:?} {two:?}");
                assert_eq!(rope(one) == *two.concat(), same_text, "{one:?} {two:?}");
                assert_eq!(rope(one).begins(&two.concat()), two.concat().starts_with(&one.concat()));
                assert_eq!(chain(one).begins(&chain(two).to_vec()), two.starts_with(one));
                assert_eq!(chain(one) == chain(two), same_list, "{one:?} {two:?}");
                assert_eq!(chain(one) == chain(two).to_vec()[..], same_list, "{one:?} {two:?}");
                assert!(!same_text || hash.hash_one(rope(one)) == hash.hash_one(rope(two)));
                assert!(!same_list || hash.hash_one(chain(one)) == hash.hash_one(chain(two)));
            }
        }
    }

    #[test]
    fn a_long_rope_is_dropped_without_recursion() {
        let piece = Text::from("x");
        let long = (0..1_000_000).fold(Rope::from(&piece), |rope, _| rope.append(&piece));
        assert_eq!(long.bytes(), 1_000_001);
    }
}
