//! Sets of optional operations, which record those that a configuration has placed.

use super::bits::Bits;
use std::rc::Rc;

/// A set of optional operations, which are numbered from 0 in the order of their calls.
pub(super) trait Used: Clone {
    /// Whether the set can hold any number.
    const IS_UNBOUNDED: bool;

    fn none() -> Self;
    fn has(&self, number: usize) -> bool;
    fn insert(&mut self, number: usize);
    fn is_empty(&self) -> bool;
    fn is_subset(&self, of: &Self) -> bool;
    fn len(&self) -> u32;
    fn intersection(&self, other: &Self) -> Self;
}

impl<const N: usize> Used for Bits<N> {
    const IS_UNBOUNDED: bool = false;

    fn none() -> Self {
        Self::EMPTY
    }

    fn has(&self, number: usize) -> bool {
        Bits::has(self, number)
    }

    fn insert(&mut self, number: usize) {
        Bits::insert(self, number);
    }

    fn is_empty(&self) -> bool {
        Bits::is_empty(self)
    }

    fn is_subset(&self, of: &Self) -> bool {
        Bits::is_subset(self, of)
    }

    fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    fn intersection(&self, other: &Self) -> Self {
        Self(std::array::from_fn(|at| self.0[at] & other.0[at]))
    }
}

type Chunk = Bits<16>;

/// A copy-on-write set of any size. A set differs from that of the previous configuration in one
/// number at most, so the two share all chunks but one. The last chunk is never empty.
#[derive(Clone)]
pub(super) struct Unbounded(Rc<Vec<Rc<Chunk>>>);

impl Used for Unbounded {
    const IS_UNBOUNDED: bool = true;

    fn none() -> Self {
        Self(Rc::default())
    }

    fn has(&self, number: usize) -> bool {
        self.0.get(number / Chunk::WIDTH).is_some_and(|chunk| chunk.has(number % Chunk::WIDTH))
    }

    fn insert(&mut self, number: usize) {
        let chunks = Rc::make_mut(&mut self.0);
        let index = number / Chunk::WIDTH;
        if chunks.len() <= index {
            chunks.resize(index + 1, Rc::new(Chunk::EMPTY));
        }
        Rc::make_mut(&mut chunks[index]).insert(number % Chunk::WIDTH);
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn is_subset(&self, of: &Self) -> bool {
        self.0.len() <= of.0.len()
            && self
                .0
                .iter()
                .zip(of.0.iter())
                .all(|(own, other)| Rc::ptr_eq(own, other) || own.is_subset(other))
    }

    fn len(&self) -> u32 {
        self.0.iter().map(|chunk| chunk.len()).sum()
    }

    fn intersection(&self, other: &Self) -> Self {
        let chunks = self.0.iter().zip(other.0.iter()).map(|(own, other)| Rc::new(own.intersection(other)));
        let mut chunks = Vec::from_iter(chunks);
        while chunks.pop_if(|chunk| chunk.is_empty()).is_some() {}
        Self(Rc::new(chunks))
    }
}

#[cfg(test)]
mod tests {
    use super::{Unbounded, Used};

    #[test]
    fn an_unbounded_set_agrees_with_a_bit_mask() {
        const NUMBERS: [usize; 5] = [1024, 0, 5000, 1023, 2048];
        let mut sets = vec![Unbounded::none()];
        for number in NUMBERS {
            for mut set in sets.clone() {
                set.insert(number);
                sets.push(set);
            }
        }
        for (mask, set) in sets.iter().enumerate() {
            assert_eq!(set.is_empty(), mask == 0);
            assert_eq!(
                NUMBERS.map(|number| set.has(number)),
                [0, 1, 2, 3, 4].map(|bit| mask >> bit & 1 == 1)
            );
            for (other_mask, other) in sets.iter().enumerate() {
                assert_eq!(set.is_subset(other), mask & !other_mask == 0);
            }
        }
    }
}
