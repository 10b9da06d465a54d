//! Tells the user why a debugger will show no source lines.

use std::fs::File;
use std::path::Path;

use object::elf::FileHeader64;
use object::read::elf::FileHeader;
use object::{LittleEndian as LE, ReadCache};

use crate::support::{print_note, printable, wrapped};

/// The sections with which a debugger finds lines, in the program or in a separate file.
const SECTIONS: [&[u8]; 3] = [b".debug_line", b".zdebug_line", b".gnu_debuglink"];

/// Prints `remedy` if a program is known to have no debug information.
pub fn warn_of_missing_lines(program: &Path, remedy: &str) {
    if has_lines(program) == Some(false) {
        let name = printable(&program.file_name().unwrap_or_default().to_string_lossy());
        let remedy = wrapped(remedy, 2);
        print_note(format!(
            "{name} has no debug information, so the debugger shows no source lines\n{remedy}"
        ));
    }
}

/// Returns whether a program has one of the [`SECTIONS`], or `None` if it is no 64-bit, little-endian ELF file.
pub(super) fn has_lines(program: &Path) -> Option<bool> {
    let data = &ReadCache::new(File::open(program).ok()?);
    let sections = FileHeader64::<LE>::parse(data).ok()?.sections(LE, data).ok()?;
    Some(SECTIONS.iter().any(|name| sections.section_by_name(LE, name).is_some()))
}
