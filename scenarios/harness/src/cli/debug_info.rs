//! Tells the user why a debugger will show no source lines.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use crate::support::{print_note, printable, wrapped};

/// The sections with which a debugger finds lines, in the program or in a separate file.
const SECTIONS: [&[u8]; 3] = [b".debug_line", b".zdebug_line", b".gnu_debuglink"];

/// The most bytes of section names that are read.
const MAX_NAMES: u64 = 1 << 20;

/// Prints `remedy` if a program is known to have no debug information.
pub fn warn_of_missing_lines(program: &Path, remedy: &str) {
    let Some(names) = section_names(program) else { return };
    if !names.split(|byte| *byte == 0).any(|name| SECTIONS.contains(&name)) {
        let name = printable(&program.file_name().unwrap_or_default().to_string_lossy());
        let remedy = wrapped(remedy, 2);
        print_note(format!(
            "{name} has no debug information, so the debugger shows no source lines\n{remedy}"
        ));
    }
}

/// Returns the table of section names of a 64-bit, little-endian ELF file.
fn section_names(program: &Path) -> Option<Vec<u8>> {
    let file = File::open(program).ok()?;
    let bytes = |offset: u64, length: u64| {
        let mut bytes = Vec::new();
        (&file).seek(SeekFrom::Start(offset)).ok()?;
        (&file).take(length).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    };
    let number = |offset: u64, length: u64| {
        Some(bytes(offset, length)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    if bytes(0, 6)? != b"\x7fELF\x02\x01" {
        return None;
    }
    // These are `e_shoff`, `e_shentsize` and `e_shstrndx`, and then `sh_offset` and `sh_size`.
    let header = number(0x28, 8)?.checked_add(number(0x3a, 2)? * number(0x3e, 2)?)?;
    bytes(number(header.checked_add(0x18)?, 8)?, number(header.checked_add(0x20)?, 8)?.min(MAX_NAMES))
}
