//! Makes a function call a hook before its first instruction.
//!
//! A jump replaces the first instructions. It leads to a *slot* in the code of this crate, which calls the hook, executes
//! those instructions and jumps back. So every caller is affected, however the linker has bound it.

use std::arch::naked_asm;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

use crate::linux::linked::parallel::{Hook, Patch};

const SLOTS: usize = 12;
const SLOT_SIZE: usize = 64;
/// The length of `jmp` and `call` with a distance of 32 bits, and their opcodes.
const JUMP_SIZE: usize = 5;
const JUMP: u8 = 0xe9;
const CALL: u8 = 0xe8;
/// The opcode of `lea r11, [rip + distance]`.
const LEA_R11: [u8; 3] = [0x4c, 0x8d, 0x1d];

/// Reserves the slots, within reach of all functions of this program.
#[unsafe(naked)]
extern "C" fn slots() {
    naked_asm!(".fill {}, 1, 0xcc", const SLOTS * SLOT_SIZE)
}

/// Calls the hook in `r11` with the number in `r10`, and keeps the integer arguments of the redirected function.
///
/// The unwind information skips the slot, which has none. So a backtrace continues with the caller of that function.
#[unsafe(naked)]
extern "C" fn call_hook() {
    naked_asm!(
        ".cfi_startproc",
        ".cfi_def_cfa_offset 16",
        ".irp register, rdi, rsi, rdx, rcx, r8, r9",
        r"push \register",
        ".cfi_adjust_cfa_offset 8",
        ".endr",
        "mov rdi, r10",
        "mov rsi, [rsp + 56]",
        "lea rdx, [rsp + 32]",
        "call r11",
        ".irp register, r9, r8, rcx, rdx, rsi, rdi",
        r"pop \register",
        ".cfi_adjust_cfa_offset -8",
        ".endr",
        "ret",
        ".cfi_endproc",
    )
}

/// Returns the patches that make the function at `start` call `hook` with `number`, in the order in which to write them.
/// Returns `None` if its first instructions cannot be moved, or there is no slot with this index. The function must have no floating-point arguments.
pub(in crate::linux::linked) fn detour(
    code: &[u8],
    start: usize,
    slot_index: usize,
    number: u8,
    hook: Hook,
) -> Option<[Patch; 2]> {
    let address = (slot_index < SLOTS).then(|| slots as *const () as usize + slot_index * SLOT_SIZE)?;
    let mut slot = Patch { address, bytes: Vec::new() };
    // `mov r10d, number; lea r11, [hook]; call call_hook`. No argument is passed in these two registers.
    slot.bytes.extend([0x41, 0xba, number, 0, 0, 0]);
    add_relative(&mut slot, &LEA_R11, hook as usize)?;
    add_relative(&mut slot, &[CALL], call_hook as *const () as usize)?;
    move_first_instructions(code, start, &mut slot)?;
    let mut entry = Patch { address: start, bytes: Vec::new() };
    add_relative(&mut entry, &[JUMP], slot.address)?;
    (slot.bytes.len() <= SLOT_SIZE).then_some([slot, entry])
}

/// Adds the instructions that a jump at `start` would overwrite, and a jump to the rest of the function.
fn move_first_instructions(code: &[u8], start: usize, slot: &mut Patch) -> Option<()> {
    let decoder = || Decoder::with_ip(64, code, start as u64, DecoderOptions::NONE);
    let mut first = decoder();
    while first.position() < JUMP_SIZE {
        let offset = first.position();
        let instruction = first.decode();
        if instruction.is_invalid() {
            return None;
        }
        let bytes = &code[offset..first.position()];
        if instruction.mnemonic() == Mnemonic::Call {
            add_call(slot, &instruction, bytes)?;
            continue;
        }
        match (branch_target(&instruction), bytes) {
            (Some(target), [0xeb | JUMP, ..]) => add_relative(slot, &[JUMP], target)?,
            (Some(target), [condition @ 0x70..=0x7f, _] | [0x0f, condition @ 0x80..=0x8f, ..]) => {
                add_relative(slot, &[0x0f, 0x80 | condition & 0xf], target)?;
            }
            (Some(_), _) => return None,
            (None, _) if instruction.is_ip_rel_memory_operand() => {
                let at = slot.bytes.len() + first.get_constant_offsets(&instruction).displacement_offset();
                slot.bytes.extend(bytes);
                let distance = distance(slot, instruction.ip_rel_memory_address() as usize)?;
                slot.bytes[at..][..distance.len()].copy_from_slice(&distance);
            }
            (None, _) => slot.bytes.extend(bytes),
        }
    }
    let rest = start + first.position();
    let mut targets = decoder().into_iter().filter_map(|instruction| branch_target(&instruction));
    if targets.any(|target| start < target && target < rest) {
        return None;
    }
    add_relative(slot, &[JUMP], rest)
}

/// Adds a call that returns to its original place, since nothing can unwind through a slot. It is the last instruction
/// that is moved, because both forms are at least as long as a jump.
fn add_call(slot: &mut Patch, call: &Instruction, bytes: &[u8]) -> Option<()> {
    // `lea r11, [next]; push r11`
    add_relative(slot, &LEA_R11, call.next_ip() as usize)?;
    slot.bytes.extend([0x41, 0x53]);
    match bytes {
        [CALL, ..] => add_relative(slot, &[JUMP], branch_target(call)?),
        // `call [rip + distance]` becomes `jmp [rip + distance]`.
        [0xff, 0x15, ..] => add_relative(slot, &[0xff, 0x25], call.ip_rel_memory_address() as usize),
        _ => None,
    }
}

fn branch_target(instruction: &Instruction) -> Option<usize> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch64() as usize)
}

/// Adds an instruction that ends with the distance to `target`.
fn add_relative(patch: &mut Patch, opcode: &[u8], target: usize) -> Option<()> {
    patch.bytes.extend(opcode);
    let at = patch.bytes.len();
    patch.bytes.extend([0; 4]);
    let distance = distance(patch, target)?;
    patch.bytes[at..].copy_from_slice(&distance);
    Some(())
}

/// Encodes the distance from the end of a patch to `target`, if it fits.
fn distance(patch: &Patch, target: usize) -> Option<[u8; 4]> {
    let distance = target.wrapping_sub(patch.address + patch.bytes.len()) as isize;
    i32::try_from(distance).ok().map(i32::to_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Moves the start of a function from 0x1000 to 0x2000.
    fn moved(code: &[u8]) -> Option<Vec<Instruction>> {
        let mut slot = Patch { address: 0x2000, bytes: Vec::new() };
        move_first_instructions(code, 0x1000, &mut slot)?;
        Some(Decoder::with_ip(64, &slot.bytes, 0x2000, DecoderOptions::NONE).into_iter().collect())
    }

    #[test]
    fn moved_instructions_keep_their_targets() {
        // `test rsi, rsi; je +1; nop; ret`
        let [_, branch, back] = moved(&[0x48, 0x85, 0xf6, 0x74, 1, 0x90, 0xc3]).unwrap()[..] else {
            panic!()
        };
        assert_eq!((branch.mnemonic(), branch.near_branch64()), (Mnemonic::Je, 0x1006));
        assert_eq!((back.mnemonic(), back.near_branch64()), (Mnemonic::Jmp, 0x1005));
        // `cmp qword ptr [rip + 0x10], 7; ret`
        let compare = moved(&[0x48, 0x83, 0x3d, 0x10, 0, 0, 0, 7, 0xc3]).unwrap()[0];
        assert_eq!((compare.ip_rel_memory_address(), compare.immediate8()), (0x1018, 7));
        // `push rax; call [rip + 0x10]; ret`
        let call = moved(&[0x50, 0xff, 0x15, 0x10, 0, 0, 0, 0xc3]).unwrap();
        assert_eq!(call[1].ip_rel_memory_address(), 0x1007, "the return address");
        assert_eq!((call[3].mnemonic(), call[3].ip_rel_memory_address()), (Mnemonic::Jmp, 0x1017));
    }

    #[test]
    fn a_function_is_left_alone_if_its_start_cannot_be_moved() {
        let too_short: &[u8] = &[0x31, 0xc0, 0xc3];
        let calls_a_register = &[0x50, 0xff, 0xd7, 0x90, 0x58, 0xc3];
        let loops_into_its_start = &[0x50, 0x90, 0x90, 0x90, 0x90, 0x75, 0xfa, 0x58, 0xc3];
        for code in [too_short, calls_a_register, loops_into_its_start] {
            assert!(moved(code).is_none(), "{code:x?}");
        }
    }
}
