//! Finds the instructions to patch in a file.
//!
//! Their bytes also occur within other instructions, and in tables that assembly code keeps among its functions. Decoding
//! from any earlier byte soon falls into step with real code, while data soon has an invalid instruction. So a match counts if
//! it is an instruction in a long run of valid ones. That needs neither symbols nor unwind tables.
#![expect(unsafe_code, reason = "borrows a descriptor")]
#![expect(
    clippy::disallowed_types,
    reason = "the worlds of a process share the results, and none waits for the lock"
)]

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::File;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Mutex;

use object::elf::{FileHeader64, PF_X, SHF_EXECINSTR};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};
use object::{LittleEndian as LE, ReadCache};

use super::{ESCAPE, decode, decoder};

/// The bytes on each side of a match that are decoded, and the valid instructions in a row that prove code.
const WINDOW: usize = 512;
const PROOF: usize = 64;
/// The bytes that are searched at once.
const PIECE: u64 = 1 << 16;

/// Returns the offsets of the bytes to replace in an open file.
pub(super) fn of(fd: c_int) -> Vec<u64> {
    static KNOWN: Mutex<BTreeMap<[u64; 5], Vec<u64>>> = Mutex::new(BTreeMap::new());
    // SAFETY: the kernel keeps a file open while it is being mapped.
    let file = unsafe { BorrowedFd::borrow_raw(fd) }.try_clone_to_owned().map(File::from);
    let Ok((status, file)) = file.and_then(|file| Ok((file.metadata()?, file))) else { return Vec::new() };
    let version =
        [status.dev(), status.ino(), status.len(), status.ctime() as u64, status.ctime_nsec() as u64];
    KNOWN.try_lock().ok().and_then(|known| known.get(&version).cloned()).unwrap_or_else(|| {
        let sites = search(&file);
        // A file without a name stands for one on a node's disk, which may change within a tick of the real clock.
        if status.nlink() > 0
            && let Ok(mut known) = KNOWN.try_lock()
        {
            known.insert(version, sites.clone());
        }
        sites
    })
}

/// Returns the parts of a file that have code: sections, or segments if it has none.
fn code_ranges(file: &File) -> object::Result<Vec<Range<u64>>> {
    let data = &ReadCache::new(file);
    let header = FileHeader64::<LE>::parse(data)?;
    let range = |(start, length): (u64, u64)| start..start.saturating_add(length);
    Ok(match header.section_headers(LE, data).unwrap_or_default() {
        [] => {
            let segments = header.program_headers(LE, data)?.iter().filter(|it| it.p_flags(LE) & PF_X != 0);
            segments.map(|it| range(it.file_range(LE))).collect()
        }
        sections => {
            let sections = sections.iter().filter(|it| it.sh_flags(LE) & u64::from(SHF_EXECINSTR) != 0);
            sections.filter_map(|it| it.file_range(LE)).map(range).collect()
        }
    })
}

fn search(file: &File) -> Vec<u64> {
    let (mut sites, mut buffer) = (Vec::new(), vec![0; PIECE as usize + 2 * WINDOW]);
    for range in code_ranges(file).unwrap_or_default() {
        for start in range.clone().step_by(PIECE as usize) {
            let from = start.saturating_sub(WINDOW as u64).max(range.start);
            let code = &mut buffer[..(range.end - from).min(PIECE + 2 * WINDOW as u64) as usize];
            if file.read_exact_at(code, from).is_err() {
                break;
            }
            sites.extend(
                in_code(code).map(|at| from + at as u64).filter(|site| (start..start + PIECE).contains(site)),
            );
        }
    }
    sites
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
    use std::process::Command;

    use super::*;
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
