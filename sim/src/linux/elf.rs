//! Finds the machine code in an ELF file.

use std::fs::File;
use std::ops::Range;

use object::elf::{FileHeader64, PF_X, SHF_EXECINSTR, SHT_DYNSYM, SHT_SYMTAB, STT_FUNC};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader, Sym};
use object::{LittleEndian as LE, ReadCache, SectionIndex};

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

/// Returns the position in a file of the function with this symbol.
pub(super) fn function_offset(file: &File, symbol: &[u8]) -> Option<u64> {
    let data = &ReadCache::new(file);
    let sections = FileHeader64::<LE>::parse(data).ok()?.sections(LE, data).ok()?;
    let name = [symbol, b"\0"].concat();
    [SHT_DYNSYM, SHT_SYMTAB].into_iter().find_map(|kind| {
        let table = sections.symbols(LE, data, kind).ok()?;
        let names = sections.section(table.string_section()).ok()?.data(LE, data).ok()?;
        let is_named = |at: u32| names.get(at as usize..).is_some_and(|rest| rest.starts_with(&name));
        let mut functions = table.iter().filter(|it| it.st_type() == STT_FUNC && !it.is_undefined(LE));
        let function = functions.find(|it| is_named(it.st_name(LE)))?;
        let section = sections.section(SectionIndex(function.st_shndx(LE).into())).ok()?;
        function.st_value(LE).checked_sub(section.sh_addr(LE))?.checked_add(section.sh_offset(LE))
    })
}
