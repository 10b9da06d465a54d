//! Hashes the inputs of a test closure, to tell whether a re-executed test binary has reached a `check` call with the
//! same values as its parent.
//!
//! Rust cannot compare closures, so this compares their bytes. Padding may make equal values look
//! different. That is harmless: the seeds then run in forks of this process.

use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;

use stormglass_checker::Sort;
use stormglass_sim::guard;

use super::{CALL_VARIABLE, REQUEST_VARIABLE};

const WORD: usize = size_of::<usize>();

/// The maximum size, in bytes, of a closure or static variable that can be fingerprinted.
const MAX_SIZE: usize = 1 << 16;

/// Hashes what a closure has captured, the static variables of the functions and modules around
/// it, and the environment variables. `path` is the name of its type.
///
/// Returns `None` if one of these points to memory that may differ in another process.
pub(super) fn fingerprint<F: ?Sized>(closure: &F, path: &str) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    // Leave out the two environment variables that only the re-executed binary has.
    let mut environment: Vec<_> =
        std::env::vars_os().filter(|(name, _)| name != CALL_VARIABLE && name != REQUEST_VARIABLE).collect();
    environment.order();
    environment.hash(&mut hasher);

    let start = std::hint::black_box(std::ptr::from_ref(closure)).expose_provenance();
    // The address ranges of the inputs.
    let mut values = guard::static_variables(&|variable| is_in_scope(variable, path));
    values.push(start..start + size_of_val(closure));
    values.retain(|value| !value.is_empty());
    if values.is_empty() {
        return Some(hasher.finish());
    }
    // Read through procfs, because Rust code must not read padding or variables that other threads write.
    let mut memory = File::open("/proc/self/mem").ok()?;
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    let mappings: Vec<MemoryMapping<'_>> = maps.lines().map(MemoryMapping::parse).collect::<Option<_>>()?;
    for value in values {
        if value.len() > MAX_SIZE {
            return None;
        }
        let mut bytes = vec![0; value.len().next_multiple_of(WORD)];
        memory.seek(SeekFrom::Start(value.start as u64)).ok()?;
        memory.read_exact(&mut bytes[..value.len()]).ok()?;
        for word in bytes.as_chunks::<WORD>().0 {
            portable(usize::from_ne_bytes(*word), &mappings)?.hash(&mut hasher);
        }
    }
    Some(hasher.finish())
}

/// Returns whether a static variable is declared in a function or module that contains `path`.
/// Those that macros generate, such as the call sites of `tracing`, are not inputs.
fn is_in_scope(variable: &str, path: &str) -> bool {
    variable.rsplit_once("::").is_some_and(|(scope, name)| {
        !name.starts_with("__") && path.strip_prefix(scope).is_some_and(|rest| rest.starts_with("::"))
    })
}

/// A machine word, in a form that does not depend on where this program is loaded.
#[derive(Hash)]
enum PortableWord {
    Number(usize),
    /// A pointer to a function or constant, stored as an offset within this executable.
    Constant(usize),
}

/// Returns `None` for a pointer to anything but a constant of this executable.
fn portable(word: usize, mappings: &[MemoryMapping<'_>]) -> Option<PortableWord> {
    let containing = |address: usize| mappings.iter().find(|mapping| mapping.memory.contains(&address));
    let Some(target) = containing(word) else { return Some(PortableWord::Number(word)) };
    // Any string constant serves to find the mapping of this executable.
    let program = containing(CALL_VARIABLE.as_ptr().addr())?;
    let is_constant = !target.is_writable && target.inode == program.inode;
    is_constant.then(|| PortableWord::Constant(word.wrapping_sub(program.memory.start)))
}

/// A line of `/proc/self/maps`.
struct MemoryMapping<'a> {
    memory: Range<usize>,
    is_writable: bool,
    inode: &'a str,
}

impl MemoryMapping<'_> {
    fn parse(line: &str) -> Option<MemoryMapping<'_>> {
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(MemoryMapping {
            memory: usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?,
            is_writable: fields.next()?.contains('w'),
            inode: fields.nth(2)?,
        })
    }
}
