//! What an instruction does to memory that other threads may see.

use std::ops::Range;

use iced_x86::{Instruction as Decoded, MemorySize, Mnemonic, OpKind, Register};

use super::decoder::{instructions, is_plausible};
use super::processor::general;
use crate::linux::syscall::Registers;
use crate::linux::traced::preemption::Offsets;

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Instruction(Decoded);

impl Instruction {
    pub(crate) fn decode(code: &[u8], address: u64) -> Option<Instruction> {
        instructions(code, address).next().map(Instruction)
    }

    /// Returns the address that it uses, if other threads may use that too.
    pub(crate) fn shared_address(self, registers: Registers) -> Option<u64> {
        Access::of(&self.0, false).filter(|it| *it != Access::Call)?;
        operand(&self.0, registers).map(|range| range.start)
    }

    /// Returns the memory that it loads and then stores without a lock.
    pub(crate) fn unlocked_update(self, registers: Registers) -> Option<Range<u64>> {
        Access::of(&self.0, false).filter(|it| *it == Access::Update)?;
        operand(&self.0, registers)
    }
}

/// Adds the accesses of a function at `offset` to `sites`. Returns whether all of it is code.
pub(crate) fn find_accesses(code: &[u8], offset: u64, sites: &mut Offsets) -> bool {
    let mut has_frame = false;
    for instruction in instructions(code, offset) {
        if !is_plausible(&instruction, &code[(instruction.ip() - offset) as usize..]) {
            return false;
        }
        has_frame |= sets_frame(&instruction);
        if let Some(access) = Access::of(&instruction, has_frame) {
            sites.push(instruction.ip(), matches!(access, Access::Atomic | Access::Update));
        }
    }
    true
}

/// Returns the functions of Go, which are aligned with `int3`.
pub(crate) fn go_functions(code: &[u8], address: u64) -> Vec<Range<u64>> {
    let (mut functions, mut start) = (Vec::new(), address);
    for padding in instructions(code, address).filter(|it| it.mnemonic() == Mnemonic::Int3) {
        functions.extend(Some(start..padding.ip()).filter(|it| !it.is_empty() && start.is_multiple_of(16)));
        start = padding.next_ip();
    }
    functions.push(start..address.saturating_add(code.len() as u64));
    functions
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Atomic,
    /// A load and a store without a lock, such as `add [count], 1`.
    Update,
    /// A load or a store.
    Plain,
    /// A call stands for the accesses of a shared function, such as that of a mutex, from one place.
    Call,
}

impl Access {
    /// Leaves out the stack and thread-local variables. With `has_frame`, `rbp` points into the stack.
    fn of(instruction: &Decoded, has_frame: bool) -> Option<Access> {
        use Mnemonic::{
            Adc, Add, And, Call, Dec, Inc, Jmp, Lea, Neg, Nop, Not, Or, Sbb, Sub, Xadd, Xchg, Xor,
        };
        let is_private = instruction.memory_base() == Register::RSP
            || has_frame && instruction.memory_base() == Register::RBP
            || instruction.has_segment_prefix();
        let is_target = instruction.op0_kind() == OpKind::Memory;
        match instruction.mnemonic() {
            Call => Some(Access::Call),
            _ if is_private || !(is_target || instruction.op1_kind() == OpKind::Memory) => None,
            Lea | Nop | Jmp => None,
            mnemonic if mnemonic == Xchg || instruction.has_lock_prefix() => Some(Access::Atomic),
            Add | Adc | Sub | Sbb | Inc | Dec | And | Or | Xor | Neg | Not | Xadd if is_target => {
                Some(Access::Update)
            }
            _ => Some(Access::Plain),
        }
    }
}

fn sets_frame(instruction: &Decoded) -> bool {
    instruction.mnemonic() == Mnemonic::Mov
        && instruction.op0_register() == Register::RBP
        && instruction.op1_register() == Register::RSP
}

/// Returns the addresses of an operand in memory. Their number is exact for an [`Access::Update`].
fn operand(instruction: &Decoded, mut registers: Registers) -> Option<Range<u64>> {
    let mut value = |register: Register| match register {
        // The displacement includes `rip`.
        Register::None | Register::RIP => Some(0),
        _ => {
            let number = (register as u8).checked_sub(Register::RAX as u8).filter(|number| *number < 16)?;
            Some(*general(&mut registers, number))
        }
    };
    let index = value(instruction.memory_index())?.wrapping_mul(instruction.memory_index_scale().into());
    let start = value(instruction.memory_base())?
        .wrapping_add(index)
        .wrapping_add(instruction.memory_displacement64());
    let length = match instruction.memory_size() {
        MemorySize::UInt8 | MemorySize::Int8 => 1,
        MemorySize::UInt16 | MemorySize::Int16 => 2,
        MemorySize::UInt32 | MemorySize::Int32 => 4,
        _ => 8,
    };
    Some(start..start.checked_add(length)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_that_may_be_shared_counts() {
        let of = |code: &[u8]| Access::of(&instructions(code, 0).next().unwrap(), true);
        assert_eq!(of(b"\xff\x07"), Some(Access::Update), "inc [rdi]");
        assert_eq!(of(b"\xf0\xff\x07"), Some(Access::Atomic), "lock inc [rdi]");
        assert_eq!(of(b"\x87\x07"), Some(Access::Atomic), "xchg [rdi], eax");
        assert_eq!(of(b"\x03\x07"), Some(Access::Plain), "add eax, [rdi]");
        assert_eq!(of(b"\xff\x45\xfc"), None, "inc [rbp - 4]");
        assert_eq!(of(b"\x64\xff\x07"), None, "inc fs:[rdi]");
        assert_eq!(of(b"\x8d\x07"), None, "lea eax, [rdi]");
    }

    #[test]
    fn a_function_with_data_has_no_sites() {
        let mut offsets = Offsets::default();
        // mov eax, [rdi]; inc [rdi]; ret
        offsets.add_function(b"\x8b\x07\xff\x07\xc3", 16);
        offsets.add_function(b"\x8b\x07\xff\x07\xc3\0\0\0\0", 32);
        offsets.add_function(b"\x8b\x07\xff", 48);
        assert_eq!((offsets.all, offsets.updates), (vec![16, 18], vec![18]));
    }
}
