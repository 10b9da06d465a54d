//! Interning: equal values get equal numbers.

use rustc_hash::FxBuildHasher;
use std::hash::{BuildHasher, Hash};

/// An open-addressing hash table of numbers. It neither owns nor borrows the values, so that its memory can
/// be reused for others.
#[derive(Default)]
pub(crate) struct Interner {
    /// Each slot holds a number and the hash of its value. The length is a power of two, at least twice the
    /// number of values.
    slots: Vec<(u32, u32)>,
    used: usize,
}

const FREE: (u32, u32) = (u32::MAX, 0);

impl Interner {
    /// Removes everything, and reserves memory for `capacity` values; more may be added.
    pub(crate) fn clear(&mut self, capacity: usize) {
        self.used = 0;
        self.slots.clear();
        self.slots.resize((2 * capacity).next_power_of_two().max(16), FREE);
    }

    /// Returns the number of a value, which is `next` if the value is new. `is` compares it with the value of
    /// a number.
    pub(crate) fn number(&mut self, thing: impl Hash, next: u32, mut is: impl FnMut(u32) -> bool) -> u32 {
        let hash = (FxBuildHasher.hash_one(thing).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32;
        let mut at = hash as usize & (self.slots.len() - 1);
        while self.slots[at] != FREE {
            let (number, known) = self.slots[at];
            if known == hash && is(number) {
                return number;
            }
            at = (at + 1) & (self.slots.len() - 1);
        }
        self.slots[at] = (next, hash);
        self.used += 1;
        if 2 * self.used > self.slots.len() {
            self.grow();
        }
        next
    }

    fn grow(&mut self) {
        let double = vec![FREE; 2 * self.slots.len()];
        for slot in std::mem::replace(&mut self.slots, double).into_iter().filter(|slot| *slot != FREE) {
            let mut at = slot.1 as usize & (self.slots.len() - 1);
            while self.slots[at] != FREE {
                at = (at + 1) & (self.slots.len() - 1);
            }
            self.slots[at] = slot;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Interner;

    #[test]
    fn equal_things_have_equal_numbers() {
        let mut interner = Interner::default();
        for round in 0..3 {
            interner.clear(10);
            let mut things: Vec<String> = Vec::new();
            for at in 0..3000 {
                let thing = format!("{round} {}", at * 7 % 1000);
                let number =
                    interner.number(&thing, things.len() as u32, |known| things[known as usize] == thing);
                if number as usize == things.len() {
                    things.push(thing.clone());
                }
                assert_eq!(things[number as usize], thing);
            }
            assert_eq!(things.len(), 1000);
        }
    }
}
