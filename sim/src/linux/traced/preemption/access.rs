//! What an instruction does to memory that other threads may see.

use iced_x86::{Instruction, MemorySize, Mnemonic, OpKind, Register};

use crate::linux::traced::processor::general;
use crate::linux::traced::tracee::Registers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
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
    pub(super) fn of(instruction: &Instruction, has_frame: bool) -> Option<Access> {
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

pub(super) fn sets_frame(instruction: &Instruction) -> bool {
    instruction.mnemonic() == Mnemonic::Mov
        && instruction.op0_register() == Register::RBP
        && instruction.op1_register() == Register::RSP
}

/// Returns the addresses of an operand in memory. Their number is exact for an [`Access::Update`].
pub(super) fn operand(instruction: &Instruction, mut registers: Registers) -> Option<std::ops::Range<u64>> {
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
    use crate::linux::traced::processor::decoder::instructions;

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
}
