//! Persistent queues of texts.

use super::Text;
use super::rope::{BASE, Chain, hash_text};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

/// A persistent queue of texts: the banker's queue (Okasaki 1998, §6.3.2). An operation allocates a few
/// links, however long the queue is and however many queues derive from it. New elements are reversed lazily
/// in pieces, once for all queues that share a piece. Two queues are equal if their elements are.
#[derive(Clone, Default)]
pub struct Fifo {
    /// The first elements, in reverse order; empty only if the queue is.
    front: Chain,
    /// The elements after `front`, the oldest piece first; logarithmically many.
    pieces: Arc<[Arc<Piece>]>,
    /// The last elements, no more than there are before them.
    back: Chain,
    /// The number of elements in `front` and `pieces`.
    ahead: usize,
    /// A hash of the elements, which does not depend on how they are divided.
    sum: u64,
}

/// A list of elements that is reversed when it is needed.
struct Piece {
    /// The elements, the newest last.
    elements: Chain,
    /// The elements, the oldest last.
    reversed: OnceLock<Chain>,
}

impl Piece {
    fn reversed(&self) -> Chain {
        let push = |reversed: Chain, text: &Text| reversed.push(text.clone());
        let reverse = || self.elements.backwards().fold(Chain::default(), push);
        self.reversed.get_or_init(reverse).clone()
    }
}

impl Fifo {
    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.ahead + self.back.len()
    }

    /// Returns whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the element at the front.
    pub fn first(&self) -> Option<&Text> {
        self.front.pop().map(|(first, _)| first)
    }

    /// Returns the queue with another element at the back.
    pub fn push(&self, last: Text) -> Self {
        let sum = self.sum.wrapping_mul(BASE).wrapping_add(hash_text(&last));
        Self { back: self.back.push(last), sum, ..self.clone() }.balanced()
    }

    /// Returns the element at the front, and the queue without it.
    pub fn pop(&self) -> Option<(Text, Self)> {
        let (first, front) = self.front.pop()?;
        let places = u32::try_from(self.len() - 1).unwrap_or(u32::MAX);
        let sum = self.sum.wrapping_sub(hash_text(first).wrapping_mul(BASE.wrapping_pow(places)));
        let rest = Self { front: front.clone(), ahead: self.ahead - 1, sum, ..self.clone() };
        Some((first.clone(), rest.balanced()))
    }

    /// Restores the invariants of the fields.
    fn balanced(mut self) -> Self {
        if self.back.len() > self.ahead {
            let elements = std::mem::take(&mut self.back);
            if self.ahead == 0 {
                // A single element needs no reversal.
                (self.front, self.ahead) = (elements, 1);
                return self;
            }
            self.ahead += elements.len();
            let piece = Arc::new(Piece { elements, reversed: OnceLock::new() });
            self.pieces = self.pieces.iter().cloned().chain([piece]).collect();
        }
        if let (true, [next, others @ ..]) = (self.front.is_empty(), &*self.pieces) {
            (self.front, self.pieces) = (next.reversed(), others.into());
        }
        self
    }

    /// Returns the elements, the front first.
    pub fn to_vec(&self) -> Vec<Text> {
        let pieces = self.pieces.iter().flat_map(|piece| piece.elements.to_vec());
        self.front.backwards().cloned().chain(pieces).chain(self.back.to_vec()).collect()
    }

    /// Returns the lengths of the lists.
    fn shape(&self) -> impl Iterator<Item = usize> {
        [self.front.len()].into_iter().chain(self.pieces.iter().map(|piece| piece.elements.len()))
    }
}

impl PartialEq for Fifo {
    fn eq(&self, other: &Self) -> bool {
        (self.len(), self.sum) == (other.len(), other.sum)
            && if self.shape().eq(other.shape()) {
                let mut pieces = self.pieces.iter().zip(&*other.pieces);
                self.back == other.back
                    && pieces.all(|(one, other)| one.elements == other.elements)
                    && self.front == other.front
            } else {
                self.to_vec() == other.to_vec()
            }
    }
}
impl Eq for Fifo {}

impl Hash for Fifo {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.sum);
    }
}

impl std::fmt::Debug for Fifo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.to_vec()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;
    use std::hash::{BuildHasher, BuildHasherDefault};

    /// Compares all sequences of seven operations with the standard library's queue.
    #[test]
    fn all_short_sequences_agree_with_a_deque() {
        let mut all = vec![(Fifo::default(), VecDeque::<Text>::new())];
        for step in 0..7 {
            for (fifo, queue) in std::mem::take(&mut all) {
                for text in ["a", "b"] {
                    let mut more = queue.clone();
                    more.push_back(text.into());
                    all.push((fifo.push(text.into()), more));
                }
                let mut less = queue.clone();
                match (fifo.pop(), less.pop_front()) {
                    (Some((taken, rest)), Some(expected)) => {
                        assert_eq!(taken, expected);
                        all.push((rest, less));
                    }
                    (None, None) => {}
                    (taken, expected) => panic!("{taken:?}, not {expected:?}, in step {step}"),
                }
            }
        }
        let hash = |fifo: &Fifo| BuildHasherDefault::<rustc_hash::FxHasher>::default().hash_one(fifo);
        for (fifo, queue) in all.iter().step_by(7) {
            assert_eq!(fifo.to_vec(), *queue.iter().cloned().collect::<Vec<_>>());
            for (other, like) in all.iter().step_by(3) {
                assert_eq!(fifo == other, queue == like, "{fifo:?} {other:?}");
                assert!(fifo != other || hash(fifo) == hash(other), "{fifo:?} {other:?}");
            }
        }
    }

    fn of(texts: impl Iterator<Item = usize>) -> Fifo {
        texts.fold(Fifo::default(), |fifo, nth| fifo.push(nth.to_string().into()))
    }

    /// Two queues that differ at the back reverse their common elements once and share the result.
    #[test]
    fn common_elements_are_reversed_once() {
        let full = of(0..100);
        let (mut one, mut two) = (full.push("a".into()), full.push("b".into()));
        for nth in 0..50 {
            assert!(one.front.shares(&two.front) && one != two, "{nth}");
            let ((first, rest), (same, others)) = (one.pop().unwrap(), two.pop().unwrap());
            assert!(*first == nth.to_string() && same == first, "{first} and {same}, not {nth}");
            (one, two) = (rest, others);
        }
    }

    /// The number of lists stays small, and the invariants hold.
    #[test]
    fn a_long_queue_keeps_its_order() {
        let mut fifo = of(0..1000);
        for nth in 0..5000 {
            assert!(fifo.pieces.len() < 12 && fifo.back.len() <= fifo.ahead, "{nth}");
            assert_eq!(fifo.first().map(|text| text.to_string()), Some(nth.to_string()));
            fifo = fifo.pop().unwrap().1.push((nth + 1000).to_string().into());
            if nth % 500 == 0 {
                assert!(fifo == of(nth + 1..nth + 1001) && fifo != of(nth..nth + 1000), "{nth}");
            }
        }
        assert_eq!(fifo.len(), 1000);
    }
}
