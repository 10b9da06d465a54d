//! Changes a program's `libvoidstar.so` so that it writes assertions to [`REPORTS`].
//!
//! The Antithesis SDKs prefer that library to their output file, and the stub that images ship discards all assertions.
//! Hiding it would not do, since instrumented programs are linked against it. Its interface grows with the SDKs, so the
//! program gets its own stub, in which only a few symbols lead to an added segment.
#![expect(unsafe_code, reason = "machine code is copied into other processes")]

use std::arch::naked_asm;
use std::ffi::CStr;

use object::elf::{self, FileHeader64, ProgramHeader64, Sym64};
use object::read::elf::{Dyn, FileHeader, GnuHashTable, HashTable, ProgramHeader};
use object::{LittleEndian as LE, U32, U64, pod};

use super::arch::{self, LARGEST_PAGE};
use crate::model::container::REPORTS;

type Header = FileHeader64<LE>;
type Segment = ProgramHeader64<LE>;

/// The offsets in the code of its two functions.
const GET_RANDOM: u64 = 0;
const SEND_MESSAGE: u64 = 64;

/// The functions that are replaced, with the offsets of their code. Older stubs draw the same numbers in every run.
const FUNCTIONS: [(&CStr, u64); 3] = [
    (c"fuzz_json_data", SEND_MESSAGE),
    (c"fuzz_json_data_unfilterable", SEND_MESSAGE),
    (c"fuzz_get_random", GET_RANDOM),
];

/// The size in memory above which a library counts as damaged, since its file would grow to that size.
const MAX_SIZE: u64 = 1 << 28;

/// Returns the changed library, or `None` if the stub is no library for this CPU.
pub(super) fn redirect(stub: &[u8]) -> Option<Vec<u8>> {
    let header = Header::parse(stub).ok().filter(|header| header.e_machine(LE) == arch::MACHINE)?;
    let mut segments = header.program_headers(LE, stub).ok()?.to_vec();
    let ends = segments.iter().map(|segment| segment.p_vaddr(LE).saturating_add(segment.p_memsz(LE)));
    // The new segment has its offset as its address, since some runtimes look for the table of segments at its offset.
    let end = ends.chain([stub.len() as u64]).max().filter(|end| *end <= MAX_SIZE)?;
    let start = end.next_multiple_of(LARGEST_PAGE);

    let mut file = stub.to_vec();
    let table = SymbolTable::find(stub, &segments)?;
    let (symbols, _) =
        pod::slice_from_bytes_mut::<Sym64<LE>>(&mut file[table.symbols..], table.count).ok()?;
    for symbol in symbols.iter_mut().filter(|symbol| symbol.st_shndx.get(LE) != elf::SHN_UNDEF) {
        let name =
            CStr::from_bytes_until_nul(stub.get(table.names + symbol.st_name.get(LE) as usize..)?).ok()?;
        if let Some((_, offset)) = FUNCTIONS.iter().find(|(replaced, _)| *replaced == name) {
            symbol.set_st_info(symbol.st_bind(), elf::STT_FUNC);
            symbol.st_value.set(LE, start + offset);
        }
    }

    file.resize(start as usize, 0);
    file.extend([code(), b"\n", REPORTS.as_bytes(), b"\0"].concat());
    // The table of segments has no room for another entry, so it moves to the end of the new segment.
    let table_start = file.len().next_multiple_of(size_of::<u64>()) as u64;
    let table_size = (size_of::<Segment>() * (segments.len() + 1)) as u64;
    for segment in segments.iter_mut().filter(|segment| segment.p_type(LE) == elf::PT_PHDR) {
        *segment = segment_at(elf::PT_PHDR, table_start, table_size, size_of::<u64>() as u64);
    }
    segments.push(segment_at(elf::PT_LOAD, start, table_start + table_size - start, LARGEST_PAGE));
    file.resize(table_start as usize, 0);
    file.extend(pod::bytes_of_slice(&segments));
    let (header, _) = pod::from_bytes_mut::<Header>(&mut file).ok()?;
    header.e_phoff.set(LE, table_start);
    header.e_phnum.set(LE, segments.len().try_into().ok()?);
    Some(file)
}

fn segment_at(kind: u32, start: u64, size: u64, alignment: u64) -> Segment {
    let (start, size) = (U64::new(LE, start), U64::new(LE, size));
    Segment {
        p_type: U32::new(LE, kind),
        p_flags: U32::new(LE, elf::PF_R | elf::PF_X),
        p_offset: start,
        p_vaddr: start,
        p_paddr: start,
        p_filesz: size,
        p_memsz: size,
        p_align: U64::new(LE, alignment),
    }
}

/// The offsets in a file of the symbols that the loader sees and of their names, and the number of symbols.
struct SymbolTable {
    symbols: usize,
    names: usize,
    count: usize,
}

impl SymbolTable {
    /// Finds it as the loader does, since a library needs no table of sections.
    fn find(file: &[u8], segments: &[Segment]) -> Option<SymbolTable> {
        let dynamic = segments.iter().find_map(|segment| segment.dynamic(LE, file).ok()?)?;
        let offset_of = |tag| {
            let address = dynamic.iter().find(|entry| entry.tag32(LE) == Some(tag))?.d_val(LE);
            let mut loaded = segments.iter().filter(|segment| segment.p_type(LE) == elf::PT_LOAD);
            loaded.find_map(|segment| {
                let within =
                    address.checked_sub(segment.p_vaddr(LE)).filter(|it| *it < segment.p_filesz(LE))?;
                Some(segment.p_offset(LE).checked_add(within)? as usize).filter(|it| *it < file.len())
            })
        };
        let count = match offset_of(elf::DT_GNU_HASH) {
            Some(table) => GnuHashTable::<Header>::parse(LE, &file[table..]).ok()?.symbol_table_length(LE)?,
            None => {
                HashTable::<Header>::parse(LE, &file[offset_of(elf::DT_HASH)?..]).ok()?.symbol_table_length()
            }
        };
        let (symbols, names) = (offset_of(elf::DT_SYMTAB)?, offset_of(elf::DT_STRTAB)?);
        Some(SymbolTable { symbols, names, count: count as usize })
    }
}

fn code() -> &'static [u8] {
    let start = functions as *const u8;
    // SAFETY: this function is data that begins with its length, and code is readable.
    unsafe { std::slice::from_raw_parts(start.add(8), start.cast::<usize>().read_unaligned()) }
}

/// The label 9 at its end is the place of a line break, which the path of the reports follows.
#[unsafe(naked)]
extern "C" fn functions() {
    naked_asm!(
        ".quad 9f - 2f",
        "2:",
        arch::sdk_library_code!(),
        "9:",
        SEND_MESSAGE = const SEND_MESSAGE,
        flags = const libc::O_WRONLY | libc::O_CLOEXEC,
        getrandom = const libc::SYS_getrandom,
        openat = const libc::SYS_openat,
        write = const libc::SYS_write,
        close = const libc::SYS_close,
    )
}
