//! The decoding of instructions.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic};

/// The most bytes of an instruction.
pub(crate) const LONGEST_INSTRUCTION: usize = 15;

/// Decodes code that begins at `address`.
pub(super) fn instructions(code: &[u8], address: u64) -> impl Iterator<Item = Instruction> {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE).into_iter()
}

/// Returns whether an instruction, with which `code` begins, is valid and one that programs have. That tells data from code.
pub(super) fn is_plausible(instruction: &Instruction, code: &[u8]) -> bool {
    use Mnemonic::{
        Cli, Enter, In, Insb, Insd, Int1, Iretd, Loope, Loopne, Out, Outsb, Outsd, Retf, Sti, Xlatb,
    };
    let mnemonic = instruction.mnemonic();
    !(instruction.is_invalid()
        || matches!(mnemonic, In | Insb | Insd | Out | Outsb | Outsd | Cli | Sti)
        || matches!(mnemonic, Enter | Int1 | Iretd | Loope | Loopne | Retf | Xlatb)
        // Zeros, moves with a segment register or an absolute address, and a `ret` that pops arguments.
        || matches!(code, [0, 0, ..] | [0x8c | 0x8e | 0xa0..=0xa3 | 0xc2, ..]))
}

/// Returns the length of the instruction with which `code` begins, if it [is plausible](is_plausible).
pub(super) fn length(code: &[u8]) -> Option<usize> {
    instructions(code, 0).next().filter(|it| is_plausible(it, code)).map(|it| it.len())
}
