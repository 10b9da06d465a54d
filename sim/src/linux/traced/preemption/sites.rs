//! The instructions of a file before which a thread may be preempted.
//!
//! A breakpoint in data would change a program's results. So only functions of the unwind table are searched, if they decode
//! to their exact end. That also leaves out the built-ins of V8, which it copies. Go has no such table.
#![expect(
    clippy::disallowed_types,
    reason = "the worlds of a process share the results, and none waits for the lock"
)]

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex};

use object::elf::{FileHeader64, SHT_DYNSYM, SHT_SYMTAB, STT_FUNC};
use object::read::elf::{FileHeader, SectionHeader, SectionTable, Sym};
use object::{LittleEndian as LE, ReadCache, StringTable};

use crate::linux::quirks::python::INTERPRETER_SYMBOL;
use crate::linux::quirks::symbols::{LOCK_SUFFIXES, OWN_PREFIXES, RUNTIME_EXPORTS, RUNTIME_PREFIXES};
use crate::linux::traced::arch;

/// Whose code a site is in. Races are rarely in the runtime, although most sites are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Program,
    Runtime,
}

/// Offsets in a file, in ascending order.
#[derive(Default)]
pub(crate) struct Offsets {
    pub(crate) all: Vec<u32>,
    /// Those of instructions that load and store, with or without a lock.
    pub(crate) updates: Vec<u32>,
}

#[derive(Default)]
pub(super) struct Sites {
    by_owner: [Offsets; 2],
    /// The offsets of the functions that begin a critical section.
    pub(super) locks: Vec<u32>,
    pub(super) is_runtime: bool,
    /// Whether the file is an interpreter that hands over its global lock only after a time.
    pub(super) has_global_lock: bool,
}

type Data<'a> = &'a ReadCache<&'a File>;
type Sections<'a> = SectionTable<'a, FileHeader64<LE>, Data<'a>>;

impl Sites {
    /// Searches a file, once in each process. One that is no valid ELF file has no sites.
    pub(super) fn of(file: &File) -> Arc<Sites> {
        static KNOWN: Mutex<BTreeMap<[u64; 5], Arc<Sites>>> = Mutex::new(BTreeMap::new());
        // A file without a name stands for one on a node's disk, which may change within a tick of the real clock.
        let status = file.metadata().ok().filter(|status| status.nlink() > 0);
        let version =
            status.map(|it| [it.dev(), it.ino(), it.len(), it.ctime() as u64, it.ctime_nsec() as u64]);
        version.and_then(|version| KNOWN.try_lock().ok()?.get(&version).cloned()).unwrap_or_else(|| {
            let sites = Arc::new(search(&ReadCache::new(file)).unwrap_or_default());
            if let (Some(version), Ok(mut known)) = (version, KNOWN.try_lock()) {
                known.insert(version, sites.clone());
            }
            sites
        })
    }

    pub(super) fn owned_by(&self, owner: Owner) -> &Offsets {
        &self.by_owner[owner as usize]
    }
}

impl Offsets {
    /// Adds the sites of a function at `offset`, unless part of it is not code.
    pub(crate) fn add_function(&mut self, code: &[u8], offset: u64) {
        let (all, updates) = (self.all.len(), self.updates.len());
        if !arch::find_accesses(code, offset, self) {
            self.all.truncate(all);
            self.updates.truncate(updates);
        }
    }

    pub(crate) fn push(&mut self, offset: u64, is_update: bool) {
        self.all.push(offset as u32);
        if is_update {
            self.updates.push(offset as u32);
        }
    }
}

fn search(data: Data<'_>) -> Option<Sites> {
    let sections = FileHeader64::<LE>::parse(data).ok()?.sections(LE, data).ok()?;
    let section = |name: &str| sections.section_by_name(LE, name.as_bytes()).map(|(_, section)| section);
    let text = section(".text")?;
    let (code, start) = (text.data(LE, data).ok()?, text.sh_addr(LE));
    u32::try_from(text.sh_offset(LE) + code.len() as u64).ok()?;
    let mut functions = match section(".go.buildinfo") {
        Some(_) => arch::go_functions(code, start),
        None => section(".eh_frame").and_then(|it| Some(unwound(it.data(LE, data).ok()?, it.sh_addr(LE))))?,
    };
    functions.sort_by_key(|function| function.start);
    let mut names = function_names(&sections, data, SHT_DYNSYM).unwrap_or_default();
    let exports = |wanted: &str| names.values().any(|name| *name == wanted.as_bytes());
    let is_runtime = RUNTIME_EXPORTS.into_iter().any(exports);
    let mut sites = Sites { is_runtime, has_global_lock: exports(INTERPRETER_SYMBOL), ..Sites::default() };
    names.extend(function_names(&sections, data, SHT_SYMTAB).unwrap_or_default());
    let runtime_prefixes = Vec::from_iter(RUNTIME_PREFIXES.split(' '));
    for function in functions.into_iter().filter(|function| function.start >= start) {
        let Some(code) =
            code.get((function.start - start) as usize..function.end.wrapping_sub(start) as usize)
        else {
            continue;
        };
        let name = from_namespace(names.get(&function.start).copied().unwrap_or_default());
        let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix.as_bytes()));
        let is_own = is_among(&OWN_PREFIXES) || !(is_runtime || is_among(&runtime_prefixes));
        let owner = if is_own { Owner::Program } else { Owner::Runtime };
        let offset = function.start - start + text.sh_offset(LE);
        sites.by_owner[owner as usize].add_function(code, offset);
        if LOCK_SUFFIXES.iter().any(|suffix| name.ends_with(suffix.as_bytes())) {
            sites.locks.push(offset as u32);
        }
    }
    Some(sites)
}

/// Returns a symbol from its outermost namespace on.
fn from_namespace(symbol: &[u8]) -> &[u8] {
    // Rust's own mangling has the first crate after its hash, `Cs…_`.
    let of_rust = || {
        let hash = &symbol.strip_prefix(b"_R")?[memchr::memmem::find(symbol, b"Cs")?..];
        Some(&hash[memchr::memchr(b'_', hash)? + 1..])
    };
    symbol.strip_prefix(b"_ZN").or_else(of_rust).unwrap_or(symbol)
}

/// Returns the names of the functions that a symbol table defines, by address.
fn function_names<'a>(sections: &Sections<'a>, data: Data<'a>, kind: u32) -> Option<BTreeMap<u64, &'a [u8]>> {
    let table = sections.symbols(LE, data, kind).ok()?;
    let strings = sections.section(table.string_section()).ok()?.data(LE, data).ok()?;
    let strings = StringTable::new(strings, 0, strings.len() as u64);
    let functions = table.iter().filter(|it| it.st_type() == STT_FUNC && !it.is_undefined(LE));
    functions.map(|it| Some((it.st_value(LE), it.name(LE, strings).ok()?))).collect()
}

/// Returns the functions of an `.eh_frame` at `address`. An entry has four words of 32 bits: its length, its
/// parent (0 if it is one), and the relative start and the length of its function.
fn unwound(table: &[u8], address: u64) -> Vec<Range<u64>> {
    let (mut functions, mut at) = (Vec::new(), 0);
    while let Some(words) = table.get(at..).and_then(|rest| rest.as_chunks().0.first_chunk()) {
        let [length, parent, start, size] = words.map(u32::from_le_bytes);
        if parent != 0 && length != 0 {
            let start = address.wrapping_add_signed(at as i64 + 8 + i64::from(start.cast_signed()));
            functions.push(start..start.saturating_add(size.into()));
        }
        at += 4 + length as usize;
    }
    functions
}
