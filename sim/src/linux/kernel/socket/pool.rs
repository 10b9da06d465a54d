//! Reuses the buffers that hold data and addresses during a call, so that most calls allocate nothing.

use std::cell::RefCell;

use crate::model::network::POOLED_BYTES;

/// The most buffers that are kept. A call needs two.
const MAX_BUFFERS: usize = 4;

/// Empty buffers that have capacity.
#[derive(Default)]
pub(super) struct Pool(RefCell<Vec<Vec<u8>>>);

impl Pool {
    /// Returns an empty buffer.
    #[inline]
    pub(super) fn take(&self) -> Vec<u8> {
        self.0.borrow_mut().pop().unwrap_or_default()
    }

    /// Keeps a buffer for reuse, unless it is large or the pool is full.
    #[inline(always)]
    pub(super) fn keep(&self, mut buffer: Vec<u8>) {
        let mut buffers = self.0.borrow_mut();
        if (1..=POOLED_BYTES).contains(&buffer.capacity()) && buffers.len() < MAX_BUFFERS {
            buffer.clear();
            buffers.push(buffer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_small_buffers_are_kept_and_they_are_empty() {
        let pool = Pool::default();
        pool.keep(vec![1; POOLED_BYTES + 1]);
        (0..=MAX_BUFFERS).for_each(|_| pool.keep(vec![1; 8]));
        let taken = Vec::from_iter((0..=MAX_BUFFERS).map(|_| pool.take()));
        assert!(taken.iter().all(Vec::is_empty));
        assert_eq!(Vec::from_iter(taken.iter().map(Vec::capacity)), [8, 8, 8, 8, 0]);
    }
}
