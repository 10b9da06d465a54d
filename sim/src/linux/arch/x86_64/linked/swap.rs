//! Swaps memory with AVX2.

use crate::linux::linked::swap::SwapBlocks;

pub(crate) fn block_swapper() -> Option<SwapBlocks> {
    is_x86_feature_detected!("avx2").then_some(|one, other| {
        let length = one.len() / BLOCK * BLOCK;
        if length > 0 {
            // SAFETY: the CPU has AVX2, and both slices have the same, positive number of whole blocks.
            unsafe { swap_blocks(&mut one[..length], &mut other[..length]) };
        }
        length
    })
}

/// The bytes of eight registers.
const BLOCK: usize = 256;

/// # Safety
/// The CPU must support AVX2. Both slices must have the same length, a positive multiple of
/// [`BLOCK`].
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
