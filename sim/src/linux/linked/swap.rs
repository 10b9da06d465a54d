//! Swapping two ranges of memory that are mostly equal, twice in each turn of a process.
//!
//! `swap_with_slice` is many times slower in the unoptimised build that users' tests have, and would write every page.

use std::mem::MaybeUninit;

/// Swaps the contents of two memory regions. It caches the detected CPU features, because feature
/// detection itself uses a static variable.
#[derive(Clone, Copy)]
pub(super) struct Swapper {
    #[cfg(target_arch = "x86_64")]
    has_avx2: bool,
}

impl Swapper {
    pub(super) fn new() -> Swapper {
        Swapper {
            #[cfg(target_arch = "x86_64")]
            has_avx2: is_x86_feature_detected!("avx2"),
        }
    }

    /// Swaps slices of one length, without allocating.
    pub(super) fn swap(self, one: &mut [u8], other: &mut [u8]) {
        #[cfg(target_arch = "x86_64")]
        if self.has_avx2 && one.len() >= BLOCK {
            let length = one.len() / BLOCK * BLOCK;
            // SAFETY: the CPU has AVX2, and both slices have the same, positive number of whole blocks.
            unsafe { swap_blocks(&mut one[..length], &mut other[..length]) };
            return swap_chunks(&mut one[length..], &mut other[length..]);
        }
        swap_chunks(one, other);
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

/// The bytes of eight registers.
#[cfg(target_arch = "x86_64")]
const BLOCK: usize = 256;

/// # Safety
/// The CPU must support AVX2. Both slices must have the same length, a positive multiple of
/// [`BLOCK`].
#[cfg(target_arch = "x86_64")]
unsafe fn swap_blocks(one: &mut [u8], other: &mut [u8]) {
    // SAFETY: the offset goes from the last block to the first, and only registers that a callee may change are used.
    unsafe {
        std::arch::asm!(
            "2: vpxor ymm8, ymm8, ymm8",
            ".irp n, 0, 1, 2, 3, 4, 5, 6, 7",
            r"vmovdqu ymm\n, [rdi + rcx + 32 * \n]; vpxor ymm9, ymm\n, [rsi + rcx + 32 * \n]; vpor ymm8, ymm8, ymm9",
            ".endr",
            "vptest ymm8, ymm8; jz 3f",
            ".irp n, 0, 1, 2, 3, 4, 5, 6, 7",
            r"vmovdqu ymm9, [rsi + rcx + 32 * \n]; vmovdqu [rsi + rcx + 32 * \n], ymm\n; vmovdqu [rdi + rcx + 32 * \n], ymm9",
            ".endr",
            "3: sub rcx, {BLOCK}; jae 2b",
            "vzeroupper",
            BLOCK = const BLOCK,
            in("rdi") one.as_mut_ptr(),
            in("rsi") other.as_mut_ptr(),
            inout("rcx") one.len() - BLOCK => _,
            clobber_abi("C"),
            options(nostack),
        );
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
