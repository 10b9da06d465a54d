//! Encodes the instructions that load the memory operand of another one, and that store the loaded value again.

use iced_x86::{Instruction, Register};

use super::routines::RED_ZONE;

const SIZE_16: u8 = 0x66;
const REX_W: u8 = 0x48;

/// Returns both sequences. They keep all registers and flags, and expect the stack pointer [`RED_ZONE`] bytes below its
/// place. The first is for `address`. Returns `None` for an instruction with a rare prefix, such as a segment.
pub(super) fn load_and_restore(
    instruction: &Instruction,
    bytes: &[u8],
    address: usize,
) -> Option<(Vec<u8>, Vec<u8>)> {
    let (is_16, bytes) = bytes.strip_prefix(&[SIZE_16]).map_or((false, bytes), |rest| (true, rest));
    let (rex, bytes) = if bytes[0] & 0xf0 == 0x40 { (bytes[0], &bytes[1..]) } else { (0, bytes) };
    let &[opcode @ (..0x34 | 0x80..=0x83 | 0xf6 | 0xf7 | 0xfe | 0xff), modrm, ref rest @ ..] = bytes else {
        return None;
    };
    if instruction.has_segment_prefix() {
        return None;
    }
    // The prefixes and the lowest bit of the opcode give the size of the operand.
    let sized = |opcode_for_bytes: u8, operands: u8| match (opcode & 1, is_16, rex & 8) {
        (0, ..) => vec![opcode_for_bytes, operands],
        (_, _, 8) => vec![REX_W, opcode_for_bytes | 1, operands],
        (_, true, _) => vec![SIZE_16, opcode_for_bytes | 1, operands],
        _ => vec![opcode_for_bytes | 1, operands],
    };

    // `mov [rsp], rax; lea rax, OPERAND`, which keeps the operand's registers and gets a displacement of four bytes.
    let mut load = vec![REX_W, 0x89, 0x04, 0x24, REX_W | rex & 3, 0x8d];
    let has_base = !matches!(instruction.memory_base(), Register::None | Register::RIP);
    load.push(if has_base { 0x80 } else { 0 } | modrm & 7);
    load.extend(rest.first().filter(|_| modrm & 7 == 4));
    let shift = match instruction.memory_base() {
        Register::RSP => RED_ZONE as u64,
        Register::RIP => ((address + load.len() + 4) as u64).wrapping_neg(),
        _ => 0,
    };
    load.extend((instruction.memory_displacement64().wrapping_add(shift) as u32).to_le_bytes());
    // `mov [rsp + 8], rax; mov rax, [rax]; mov [rsp + 16], rax`
    load.extend(
        [&[REX_W, 0x89, 0x44, 0x24, 8][..], &sized(0x8a, 0), &[REX_W, 0x89, 0x44, 0x24, 16]].concat(),
    );

    // `mov [rsp + 24], rcx; mov rax, [rsp + 8]; mov rcx, [rsp + 16]`
    let fetch = [REX_W, 0x89, 0x4c, 0x24, 24, REX_W, 0x8b, 0x44, 0x24, 8, REX_W, 0x8b, 0x4c, 0x24, 16];
    // `mov [rax], rcx; mov rcx, [rsp + 24]; mov rax, [rsp]`
    let restore =
        [&fetch[..], &sized(0x88, 8), &[REX_W, 0x8b, 0x4c, 0x24, 24, REX_W, 0x8b, 0x04, 0x24]].concat();
    Some((load, restore))
}

#[cfg(test)]
mod tests {
    use iced_x86::{Decoder, DecoderOptions};

    use super::*;

    fn decode(bytes: &[u8], address: u64) -> Vec<Instruction> {
        Decoder::with_ip(64, bytes, address, DecoderOptions::NONE).into_iter().collect()
    }

    #[test]
    fn the_same_memory_is_loaded_and_stored_with_its_size() {
        use Register::{AL, AX, CL, CX, EAX, ECX, RAX, RCX};
        let cases: [(&[u8], Register, Register); 6] = [
            // `inc qword ptr [rdi]`
            (&[0x48, 0xff, 0x07], RAX, RCX),
            // `or byte ptr [r13 - 8], sil`
            (&[0x41, 0x08, 0x75, 0xf8], AL, CL),
            // `add dword ptr [rax + 4 * r9 + 0x100], 7`
            (&[0x42, 0x83, 0x84, 0x88, 0, 1, 0, 0, 7], EAX, ECX),
            // `dec word ptr [rsp + 8]`
            (&[0x66, 0xff, 0x4c, 0x24, 8], AX, CX),
            // `xor qword ptr [rip + 0x10], 1`
            (&[0x48, 0x83, 0x35, 0x10, 0, 0, 0, 1], RAX, RCX),
            // `not dword ptr [r12]`
            (&[0x41, 0xf7, 0x14, 0x24], EAX, ECX),
        ];
        for (bytes, loaded, stored) in cases {
            let original = decode(bytes, 0x1000)[0];
            let (load, restore) = load_and_restore(&original, bytes, 0x9000).unwrap();
            let (load, restore) = (decode(&load, 0x9000), decode(&restore, 0));
            let place = |it: &Instruction| (it.memory_base(), it.memory_index(), it.memory_index_scale());
            let shift = if original.memory_base() == Register::RSP { RED_ZONE as u64 } else { 0 };
            assert_eq!(place(&load[1]), place(&original), "{bytes:x?}");
            assert_eq!(
                load[1].memory_displacement64(),
                original.memory_displacement64() + shift,
                "{bytes:x?}"
            );
            assert_eq!((load[3].op0_register(), restore[3].op1_register()), (loaded, stored), "{bytes:x?}");
            assert_eq!((load.len(), restore.len()), (5, 6), "{bytes:x?}");
        }
    }
}
