//! Finds the instructions to patch.
//!
//! Their bytes also occur within other instructions, and in tables that assembly code keeps among its functions. Decoding
//! from any earlier byte soon falls into step with real code, while data soon has an invalid instruction. So a match counts if
//! it is an instruction in a long run of valid ones. That needs neither symbols nor unwind tables.

use super::decoder;
use super::processor::{ESCAPE, HLT, decode};
use crate::linux::traced::patches::{Site, WINDOW};

/// The valid instructions in a row that prove code.
const PROOF: usize = 64;

pub(in crate::linux::traced) fn host_instructions(code: &[u8]) -> impl Iterator<Item = Site> {
    in_code(code).map(|at| Site { offset: at as u64, patch: [HLT] })
}

fn in_code(code: &[u8]) -> impl Iterator<Item = usize> {
    let matches = [&[ESCAPE, 0xa2], &[ESCAPE, 0xc7]]
        .into_iter()
        .flat_map(|opcode| memchr::memmem::find_iter(code, opcode));
    matches.filter(|at| decode(&code[*at..]).is_some() && is_instruction(code, *at))
}

fn is_instruction(code: &[u8], opcode: usize) -> bool {
    let (mut at, mut run, mut is_all_valid) = (opcode.saturating_sub(WINDOW), 0, true);
    while at < code.len().min(opcode + WINDOW) && (at <= opcode || run < PROOF) {
        match decoder::length(&code[at..]) {
            None if at >= opcode => return false,
            None => (at, run, is_all_valid) = (at + 1, 0, false),
            Some(length) if (at..at + length).contains(&opcode) && decode(&code[at..]).is_none() => {
                return false;
            }
            Some(length) => (at, run) = (at + length, run + 1),
        }
    }
    run >= PROOF || is_all_valid
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::process::Command;

    use super::*;
    use crate::linux::traced::patches::search;
    use crate::model::random::mix;

    #[test]
    fn operands_and_data_are_not_instructions() {
        // mov eax, 0xa20f; cpuid; rdrand rax; ret
        assert_eq!(Vec::from_iter(in_code(b"\xb8\x0f\xa2\0\0\x0f\xa2\x48\x0f\xc7\xf0\xc3")), [5, 8]);
        let mut table: Vec<u8> = (0..1 << 16).flat_map(|index| mix(index).to_le_bytes()).collect();
        table.chunks_mut(256).for_each(|chunk| chunk[100..102].copy_from_slice(&[ESCAPE, 0xa2]));
        assert_eq!(in_code(&table).count(), 0);
    }

    /// Compares with binutils for the files in `STORMGLASS_ELF_FILES`, which is a list like `PATH`. It also decodes tables, so for
    /// libcrypto it counts too many.
    #[test]
    #[ignore = "needs objdump, and files to compare"]
    fn the_counts_are_those_of_objdump() {
        for path in std::env::split_paths(&std::env::var_os("STORMGLASS_ELF_FILES").unwrap()) {
            let script =
                r#"objdump -d --no-show-raw-insn "$0" | grep -cP ':\t(cpuid|rdrand|rdseed|rdpid)\b'"#;
            let listed = Command::new("sh").args(["-c", script]).arg(&path).output().unwrap().stdout;
            let found = search(&File::open(&path).unwrap()).len();
            println!("{}: {found}", path.display());
            assert_eq!(found.to_string(), String::from_utf8_lossy(&listed).trim());
        }
    }
}
