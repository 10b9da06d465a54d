//! Keeps values in the memory of the test, so that they need no encoding. Datagrams and files hold their numbers.

use std::cell::RefCell;

/// A number and its complement. Like a checksum, that shows a flipped bit, and the zeros that a power loss leaves.
pub(super) type Ticket = [u8; 16];

pub(super) fn ticket(number: usize) -> Ticket {
    (u128::from(number as u64) << 64 | u128::from(!(number as u64))).to_be_bytes()
}

/// Returns the number in a ticket, unless it is damaged.
pub(super) fn number_in(bytes: &[u8]) -> Option<usize> {
    let number = u64::from_be_bytes(*bytes.first_chunk()?) as usize;
    (ticket(number) == bytes).then_some(number)
}

/// The values of one type. They are numbered in the order of their arrival.
pub(super) struct Shelf<T>(RefCell<Vec<T>>);

impl<T> Default for Shelf<T> {
    fn default() -> Self {
        Shelf(RefCell::default())
    }
}

impl<T> Shelf<T> {
    pub(super) fn put(&self, value: T) -> usize {
        let mut values = self.0.borrow_mut();
        values.push(value);
        values.len() - 1
    }

    pub(super) fn with<R>(&self, number: usize, act: impl FnOnce(&mut T) -> R) -> R {
        act(&mut self.0.borrow_mut()[number])
    }
}
