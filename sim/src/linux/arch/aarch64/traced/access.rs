//! Finds the instructions of a function that use memory which other threads may see.

use std::collections::BTreeSet;
use std::ops::Range;

use super::instruction::{Instruction, STACK_POINTER};
use crate::linux::traced::preemption::Offsets;

const FRAME_POINTER: usize = 29;
/// `ldr x16, [x28, 16]`, with which most functions of Go begin: it reads the limit of their stack.
const GO_PROLOGUE: Instruction = Instruction(0xf940_0b90);
/// A store counts as a read-modify-write if it follows a load of the same address within this many instructions.
const UPDATE_DISTANCE: usize = 6;

/// An instruction at its place in some code.
struct Placed {
    instruction: Instruction,
    offset: usize,
    /// Whether an earlier instruction loads a constant from behind this one.
    precedes_literal: bool,
}

/// Returns the instructions of some code, without the constants that Go and assembly code keep among them.
fn instructions(code: &[u8]) -> impl Iterator<Item = Placed> {
    let mut literals = BTreeSet::new();
    code.as_chunks().0.iter().zip(0..).filter_map(move |(bytes, index): (_, i64)| {
        let (instruction, precedes_literal) = (Instruction(u32::from_le_bytes(*bytes)), !literals.is_empty());
        if precedes_literal && literals.remove(&index) {
            return None;
        }
        if let Some(words) = instruction.literal().filter(|words| words.start > 0) {
            literals.extend(words.map(|word| index + word));
        }
        Some(Placed { instruction, offset: 4 * index as usize, precedes_literal })
    })
}

/// Adds the accesses of a function at `start` to `sites`. Returns whether all of it is code.
pub(crate) fn find_accesses(code: &[u8], start: u64, sites: &mut Offsets) -> bool {
    let mut has_frame = false;
    for Placed { instruction, offset, .. } in instructions(code) {
        if !instruction.is_plausible()
            || instruction.literal().is_some_and(|words| (-(offset as i64) / 4..=0).contains(&words.start))
        {
            return false;
        }
        has_frame |= instruction.sets_frame();
        let is_private = instruction.base() == STACK_POINTER
            || has_frame && instruction.base() == FRAME_POINTER
            || instruction == GO_PROLOGUE;
        // A stop before a store-exclusive would make it fail.
        let may_stop = !instruction.is_exclusive() || instruction.is_exclusive_load();
        if instruction.is_call() {
            sites.push(start + offset as u64, false);
        } else if instruction.uses_memory() && !is_private && may_stop {
            let mut earlier =
                code[..offset].rchunks(4).take(UPDATE_DISTANCE).filter_map(|it| Instruction::decode(it, 0));
            let is_update = instruction.is_atomic()
                || instruction.is_exclusive()
                || earlier.any(|it| instruction.stores_back(it));
            sites.push(start + offset as u64, is_update);
        }
    }
    start.is_multiple_of(4)
}

/// Returns the functions of Go, which are aligned with zeros. One that has neither padding nor the usual prologue is taken for
/// a part of the one before it.
pub(crate) fn go_functions(code: &[u8], address: u64) -> Vec<Range<u64>> {
    let is_start = |it: &Placed| {
        (address + it.offset as u64).is_multiple_of(16)
            && !it.precedes_literal
            && (it.offset == 0 || it.instruction == GO_PROLOGUE || code[..it.offset].ends_with(&[0; 4]))
    };
    let starts = instructions(code).filter(is_start).map(|it| it.offset);
    let bounds = Vec::from_iter(starts.chain([code.len()]).map(|offset| address + offset as u64));
    bounds.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

#[cfg(test)]
#[expect(unsafe_code, reason = "reads what the assembler has made")]
mod tests {
    use super::*;
    use crate::linux::syscall::Registers;

    macro_rules! assemble {
        ($($line:literal),+) => {{
            #[unsafe(naked)]
            extern "C" fn code() {
                std::arch::naked_asm!(".arch_extension lse; .long 9f - 8f; 8:", $($line),+, "9:")
            }
            let start = (code as *const ()).cast::<u32>();
            // SAFETY: the function is data that begins with its length.
            unsafe { std::slice::from_raw_parts(start.add(1).cast::<u8>(), start.read() as usize) }
        }};
    }

    #[test]
    fn only_memory_that_may_be_shared_counts() {
        let mut sites = Offsets::default();
        let code = assemble!(
            "ldr w1, [x0, 8]; add w1, w1, 1; str w1, [x0, 8]; ldadd w1, w2, [x0]; ldaxr w1, [x0]; stlxr w2, w1, [x0]",
            "blr x3; mov x29, sp; ldr x1, [x29, 16]; str x1, [sp]; ldr x1, 2f; ret; 2: str x1, [x0]; str x1, [x0]"
        );
        sites.add_function(code, 0);
        sites.add_function(assemble!("ldr w1, [x0]; ret; .long 0x02020202"), 256);
        assert_eq!((sites.all, sites.updates), (vec![0, 8, 12, 16, 24], vec![8, 12, 16]));
    }

    #[test]
    fn a_function_of_go_keeps_its_constants() {
        let code =
            assemble!("ldr x1, 2f; nop; nop; .long 0; nop; ret; 2: .quad 7", "ret; .long 0, 0, 0; ret");
        assert_eq!(go_functions(code, 64), [64..96, 96..112, 112..116]);
    }

    #[test]
    fn each_addressing_mode_gives_its_address() {
        let code = assemble!(
            "ldr x2, [x0, 24]; str q2, [x0, 32]; ldur w2, [x0, -3]; ldr x2, [x0], 8; ldr x2, [x0, 8]!",
            "ldr w2, [x0, w1, sxtw 2]; stp x2, x3, [x0, -16]; ldp q2, q3, [x0, 64]; casal x2, x3, [x0]; ldr x2, [sp]; nop"
        );
        let mut registers = Registers::default();
        registers.x[..2].copy_from_slice(&[1000, u32::MAX.into()]);
        let addresses =
            Vec::from_iter(instructions(code).filter_map(|it| it.instruction.shared_address(registers)));
        assert_eq!(addresses, [1024, 1032, 997, 1000, 1008, 996, 984, 1064, 1000]);
    }

    #[test]
    fn an_exclusive_store_writes_one_register_or_a_pair() {
        let code = assemble!(
            "stxrb w9, w1, [x0]; stlxr w9, wzr, [x0]; stxp w9, w1, w2, [x0]; ldxr x1, [x0]; casp x0, x1, x2, x3, [x4]"
        );
        let registers = Registers::from_words(std::array::from_fn(|number| number as u64));
        let stores = instructions(code).filter_map(|it| it.instruction.exclusive_store(&registers));
        assert_eq!(Vec::from_iter(stores.map(|it| it.bytes)), [&[1][..], &[0; 4], &[1, 0, 0, 0, 2, 0, 0, 0]]);
    }
}
