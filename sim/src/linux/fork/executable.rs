//! Reads the names, addresses and initial values of static variables from the executable file of this program.
//!
//! The file is read before the first fork, so that a seed does not pay for it.

use std::ffi::{CStr, c_int, c_void};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;

use libc::dl_phdr_info;
use memchr::{memchr, memrchr};
use object::elf::{self, FileHeader64, Rela64, SectionHeader64, Sym64};
use object::{LittleEndian as LE, Pod, U64, pod};

use super::demangle;

/// A static variable that may be written.
#[derive(Debug)]
pub(crate) struct Variable {
    /// The path, or the symbol of a variable that is not Rust's.
    pub(crate) name: String,
    /// The first part of the path; empty for a variable that is not Rust's.
    pub(crate) crate_name: String,
    pub(crate) is_rust: bool,
    pub(crate) memory: Range<usize>,
    /// The value before any code has run; that of a static variable is empty if it is all zeros.
    pub(crate) first: Vec<u8>,
}

impl Variable {
    fn new(symbol: String, start: usize, size: usize) -> Variable {
        let path = demangle::path(&symbol);
        let crate_name = path.as_deref().and_then(|it| it.trim_start_matches(['<', '&']).split("::").next());
        Variable {
            crate_name: crate_name.unwrap_or_default().to_owned(),
            is_rust: path.is_some(),
            name: path.unwrap_or(symbol),
            memory: start..start + size,
            first: Vec::new(),
        }
    }
}

#[derive(Default)]
struct Symbols {
    statics: Vec<Variable>,
    thread_locals: Vec<Variable>,
}

fn symbols() -> &'static Symbols {
    static SYMBOLS: OnceLock<Symbols> = OnceLock::new();
    SYMBOLS.get_or_init(|| crate::guard::unguarded(|| read().unwrap_or_default()))
}

/// Returns the variables of this program by address; none if its file has no symbols or cannot be read.
pub(crate) fn variables() -> &'static [Variable] {
    &symbols().statics
}

/// Does the same for the thread-local variables, whose addresses are relative to the [`thread_local_block`].
pub(super) fn thread_locals() -> &'static [Variable] {
    &symbols().thread_locals
}

/// Returns the address ranges of the writable static variables whose Rust paths `is_wanted`
/// accepts.
pub fn static_variables(is_wanted: &dyn Fn(&str) -> bool) -> Vec<Range<usize>> {
    variables().iter().filter(|it| is_wanted(&it.name)).map(|it| it.memory.clone()).collect()
}

/// Returns the paths and address ranges of the writable static variables of these crates.
pub(crate) fn named_statics(crates: &[&str]) -> Vec<(&'static str, Range<usize>)> {
    let wanted = variables().iter().filter(|it| crates.contains(&&*it.crate_name));
    wanted.map(|it| (&*it.name, it.memory.clone())).collect()
}

/// Returns the index of the variable that contains an address.
pub(crate) fn find(variables: &[Variable], address: usize) -> Option<usize> {
    let index = variables.partition_point(|it| it.memory.start <= address).checked_sub(1)?;
    variables[index].memory.contains(&address).then_some(index)
}

/// The relocation that adds the address of the program.
const RELATIVE: u32 =
    if cfg!(target_arch = "x86_64") { elf::R_X86_64_RELATIVE } else { elf::R_AARCH64_RELATIVE };

/// Calls `each` with the records in a part of a file. It reads little at a time, since large blocks change how libc allocates.
fn records<T: Pod>(file: &File, start: u64, length: u64, mut each: impl FnMut(T)) -> io::Result<()> {
    let mut buffer = vec![0; size_of::<T>() * 1024];
    for done in (0..length).step_by(buffer.len()) {
        buffer.truncate((length - done) as usize);
        file.read_exact_at(&mut buffer, start + done)?;
        let records = pod::slice_from_all_bytes(&buffer).or(Err(io::ErrorKind::InvalidData))?;
        records.iter().copied().for_each(&mut each);
    }
    Ok(())
}

fn text(file: &File, offset: u64) -> io::Result<String> {
    let mut bytes = [0; 2048];
    file.read_at(&mut bytes[..2047], offset)?;
    Ok(CStr::from_bytes_until_nul(&bytes).unwrap_or_default().to_string_lossy().into_owned())
}

/// Returns what the loader knows about this program.
fn loaded() -> dl_phdr_info {
    unsafe extern "C" fn first(info: *mut dl_phdr_info, _: usize, copy: *mut c_void) -> c_int {
        // SAFETY: libc passes a valid description, first that of the program, and the pointer from below.
        unsafe { copy.cast::<dl_phdr_info>().write(*info) };
        1
    }
    // SAFETY: zero is valid for all parts, and the function gets the pointer that is passed here.
    unsafe {
        let mut info: dl_phdr_info = std::mem::zeroed();
        libc::dl_iterate_phdr(Some(first), (&raw mut info).cast());
        info
    }
}

/// Returns the number that the loader has added to the addresses in this program's file.
pub(crate) fn load_address() -> usize {
    loaded().dlpi_addr as usize
}

/// Returns the address of the running thread's thread-local variables.
pub(super) fn thread_local_block() -> usize {
    loaded().dlpi_tls_data as usize
}

/// Returns the bytes with which a thread-local variable begins in every thread.
fn first_thread_local_value(offset: usize, size: usize) -> Vec<u8> {
    let info = loaded();
    // SAFETY: the loader has mapped the headers, and the segments that they describe.
    let template = unsafe {
        let headers = std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into());
        headers.iter().find(|it| it.p_type == libc::PT_TLS).map_or(&[][..], |it| {
            std::slice::from_raw_parts((info.dlpi_addr + it.p_vaddr) as *const u8, it.p_filesz as usize)
        })
    };
    // The variables that are all zeros lie beyond the template.
    template.get(offset..offset + size).map_or_else(|| vec![0; size], <[u8]>::to_vec)
}

/// Returns whether this program implements `log::Log` outside of this crate, or has no symbols that could tell. The methods of a
/// logger are called through pointers, so the optimiser keeps their symbols.
pub(crate) fn may_have_logger() -> bool {
    static ANSWER: OnceLock<bool> = OnceLock::new();
    *ANSWER.get_or_init(|| crate::guard::unguarded(|| find_logger().unwrap_or(true)))
}

fn find_logger() -> io::Result<bool> {
    /// The method in the two manglings of Rust.
    const METHOD: [&[u8]; 2] = [b"$log..Log$GT$3log", b"3log3Log3log"];
    const KNOWN: [&str; 3] = ["NopLogger", "GlobalLogger", "stormglass_sim"];
    let (mut has_own, mut has_other) = (false, false);
    SymbolTable::open()?.names_with(&METHOD, |name| {
        let is_known = KNOWN.iter().any(|known| name.contains(known));
        has_own |= is_known;
        has_other |= !is_known;
    })?;
    Ok(has_other || !has_own)
}

/// The section of this program's file that has the names of its symbols.
struct SymbolTable {
    file: File,
    names: SectionHeader64<LE>,
}

impl SymbolTable {
    fn open() -> io::Result<SymbolTable> {
        let file = File::open("/proc/self/exe")?;
        let (_, sections) = sections(&file)?;
        let symbols = *sections
            .iter()
            .find(|it| it.sh_type.get(LE) == elf::SHT_SYMTAB)
            .ok_or(io::ErrorKind::NotFound)?;
        let names = *sections.get(symbols.sh_link.get(LE) as usize).ok_or(io::ErrorKind::InvalidData)?;
        Ok(SymbolTable { file, names })
    }

    /// Calls `each` with every name that contains one of the `parts`.
    fn names_with(&self, parts: &[&[u8]], mut each: impl FnMut(&str)) -> io::Result<()> {
        let (mut buffer, mut done) = (vec![0; 1 << 16], 0);
        while done < self.names.sh_size.get(LE) {
            buffer.truncate((self.names.sh_size.get(LE) - done) as usize);
            self.file.read_exact_at(&mut buffer, self.names.sh_offset.get(LE) + done)?;
            let whole = &buffer[..memrchr(0, &buffer).map_or(buffer.len(), |end| end + 1)];
            for part in parts {
                let mut end = 0;
                while let Some(found) = search(&whole[end..], part).map(|index| end + index) {
                    let start = memrchr(0, &whole[..found]).map_or(0, |zero| zero + 1);
                    end = memchr(0, &whole[found..]).map_or(whole.len(), |length| found + length);
                    each(&String::from_utf8_lossy(&whole[start..end]));
                }
            }
            done += whole.len() as u64;
        }
        Ok(())
    }
}

/// Searches the symbol names, of which a test has megabytes. libc is faster only if this program is not optimised.
pub(crate) fn search(bytes: &[u8], part: &[u8]) -> Option<usize> {
    if cfg!(is_optimised) {
        return memchr::memmem::find(bytes, part);
    }
    // SAFETY: two valid slices with their lengths.
    let found = unsafe { libc::memmem(bytes.as_ptr().cast(), bytes.len(), part.as_ptr().cast(), part.len()) };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}

fn sections(file: &File) -> io::Result<(FileHeader64<LE>, Vec<SectionHeader64<LE>>)> {
    let (mut header, mut sections) = (None, Vec::new());
    records(file, 0, size_of::<FileHeader64<LE>>() as u64, |it: FileHeader64<LE>| header = Some(it))?;
    let header = header.ok_or(io::ErrorKind::InvalidData)?;
    let length = u64::from(header.e_shnum.get(LE)) * size_of::<SectionHeader64<LE>>() as u64;
    records(file, header.e_shoff.get(LE), length, |it: SectionHeader64<LE>| sections.push(it))?;
    Ok((header, sections))
}

fn read() -> io::Result<Symbols> {
    let (file, base) = (File::open("/proc/self/exe")?, load_address());
    let (header, sections) = sections(&file)?;
    let section = |index: usize| sections.get(index).ok_or(io::ErrorKind::InvalidData);

    let names = section(header.e_shstrndx.get(LE).into())?.sh_offset.get(LE);
    let mut has_variables = Vec::new();
    for it in &sections {
        let is_constant = text(&file, names + u64::from(it.sh_name.get(LE)))?.contains(".rel.ro");
        has_variables.push(it.sh_flags.get(LE) & u64::from(elf::SHF_WRITE) != 0 && !is_constant);
    }
    let table =
        sections.iter().find(|it| it.sh_type.get(LE) == elf::SHT_SYMTAB).ok_or(io::ErrorKind::NotFound)?;
    let mut symbols = Vec::new();
    records(&file, table.sh_offset.get(LE), table.sh_size.get(LE), |it: Sym64<LE>| {
        if matches!(it.st_type(), elf::STT_OBJECT | elf::STT_TLS)
            && it.st_size.get(LE) > 0
            && has_variables.get(it.st_shndx.get(LE) as usize) == Some(&true)
        {
            symbols.push(it);
        }
    })?;
    symbols.sort_by_key(|it| (it.st_type(), it.st_value.get(LE)));
    symbols.dedup_by_key(|it| (it.st_type(), it.st_value.get(LE)));

    let mut found = Symbols::default();
    for symbol in symbols {
        let name = text(
            &file,
            section(table.sh_link.get(LE) as usize)?.sh_offset.get(LE) + u64::from(symbol.st_name.get(LE)),
        )?;
        let (offset, size) = (symbol.st_value.get(LE), symbol.st_size.get(LE) as usize);
        if symbol.st_type() == elf::STT_TLS {
            let first = first_thread_local_value(offset as usize, size);
            found.thread_locals.push(Variable { first, ..Variable::new(name, offset as usize, size) });
            continue;
        }
        let home = section(symbol.st_shndx.get(LE).into())?;
        let mut first = vec![0; if home.sh_type.get(LE) == elf::SHT_NOBITS { 0 } else { size }];
        file.read_exact_at(&mut first, home.sh_offset.get(LE) + offset.saturating_sub(home.sh_addr.get(LE)))?;
        found.statics.push(Variable { first, ..Variable::new(name, base + offset as usize, size) });
    }
    for section in sections.iter().filter(|it| it.sh_flags.get(LE) & u64::from(elf::SHF_ALLOC) != 0) {
        relocate(&file, section, base, &mut found.statics)?;
    }
    Ok(found)
}

/// Writes the addresses into the first values that the loader has written by this section.
fn relocate(
    file: &File,
    section: &SectionHeader64<LE>,
    base: usize,
    variables: &mut [Variable],
) -> io::Result<()> {
    let lowest = variables.first().map_or(usize::MAX, |it| it.memory.start);
    let mut change = |offset: usize, new: &dyn Fn(usize) -> usize| {
        let address = base + offset;
        let Some(index) = (address >= lowest).then(|| find(variables, address)).flatten() else { return };
        let at = address - variables[index].memory.start;
        if let Some(word) = variables[index].first.get_mut(at..).and_then(|it| it.first_chunk_mut()) {
            *word = new(usize::from_ne_bytes(*word)).to_ne_bytes();
        }
    };
    let mut next = 0;
    match section.sh_type.get(LE) {
        elf::SHT_RELA => {
            records(file, section.sh_offset.get(LE), section.sh_size.get(LE), |it: Rela64<LE>| {
                match it.r_type(LE, false) {
                    RELATIVE => change(it.r_offset.get(LE) as usize, &|_| {
                        base.wrapping_add(it.r_addend.get(LE) as usize)
                    }),
                    // SAFETY: a word of a variable. It has an address in a library, which only the loader knew.
                    _ => change(it.r_offset.get(LE) as usize, &|_| unsafe {
                        ((base + it.r_offset.get(LE) as usize) as *const usize).read_unaligned()
                    }),
                }
            })
        }
        // An even entry is an offset. An odd one has a bit for each of the next 63 words.
        elf::SHT_RELR => {
            records(file, section.sh_offset.get(LE), section.sh_size.get(LE), |entry: U64<LE>| {
                let entry = entry.get(LE);
                if entry & 1 == 0 {
                    change(entry as usize, &|old| old + base);
                    next = entry as usize + 8;
                } else {
                    for word in (0..63).filter(|word| entry >> (word + 1) & 1 == 1) {
                        change(next + word * 8, &|old| old + base);
                    }
                    next += 63 * 8;
                }
            })
        }
        _ => Ok(()),
    }
}
