//! Finds the machine code in an ELF file.

use std::fs::File;
use std::ops::Range;

use object::elf::{FileHeader64, PF_X, SHF_EXECINSTR};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};
use object::{LittleEndian as LE, ReadCache};

/// Returns the parts of a file that have code: sections, or segments if it has none.
pub(super) fn code_ranges(file: &File) -> object::Result<Vec<Range<u64>>> {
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
