//! Swapping two ranges of memory that are mostly equal, twice in each turn of a process.
//!
//! `swap_with_slice` is many times slower in the unoptimised build that users' tests have, and would write every page.

use std::mem::MaybeUninit;

/// Swaps the contents of two memory regions. It caches the detected CPU features, because feature
/// detection itself uses a static variable.
#[derive(Clone, Copy)]
pub(super) struct Swapper(Option<SwapBlocks>);

/// Swaps the beginnings of two slices of one length with vector instructions, and returns how many bytes that were.
pub(super) type SwapBlocks = fn(&mut [u8], &mut [u8]) -> usize;

impl Swapper {
    pub(super) fn new() -> Swapper {
        Swapper(super::arch::block_swapper())
    }

    /// Swaps slices of one length, without allocating.
    pub(super) fn swap(self, one: &mut [u8], other: &mut [u8]) {
        let done = if let Some(swap_blocks) = self.0 { swap_blocks(one, other) } else { 0 };
        swap_chunks(&mut one[done..], &mut other[done..]);
    }
}

fn swap_chunks(one: &mut [u8], other: &mut [u8]) {
    let mut room = [const { MaybeUninit::<u8>::uninit() }; 2048];
    let mut done = 0;
    while done < one.len() {
        let length = (one.len() - done).min(room.len());
        let (one, other) = (&mut one[done..][..length], &mut other[done..][..length]);
        if one != other {
            // SAFETY: three distinct ranges of at least this length.
            unsafe {
                one.as_ptr().copy_to_nonoverlapping(room.as_mut_ptr().cast(), length);
                other.as_ptr().copy_to_nonoverlapping(one.as_mut_ptr(), length);
                other.as_mut_ptr().copy_from_nonoverlapping(room.as_ptr().cast(), length);
            }
        }
        done += length;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_at_any_byte_is_swapped_and_the_neighbours_are_not() {
        for swap in [swap_chunks, |one: &mut [u8], other: &mut [u8]| Swapper::new().swap(one, other)] {
            for length in [1, 255, 256, 257, 2500] {
                let equal = Vec::from_iter((0..length).map(|at| (at % 251) as u8));
                let framed = |edge: u8, bytes: &[u8]| [&[edge], bytes, &[edge]].concat();
                for at in 0..length {
                    let mut changed = equal.clone();
                    changed[at] ^= 1;
                    let (mut one, mut other) = (framed(1, &equal), framed(2, &changed));
                    swap(&mut one[1..=length], &mut other[1..=length]);
                    assert!(one == framed(1, &changed) && other == framed(2, &equal), "{at} of {length}");
                }
            }
        }
    }
}
