//! The functions of this program, and which of them get points.
//!
//! All Rust code gets them, with two exceptions: code that the simulator itself runs on the threads of a process, and
//! code whose number of atomic operations depends on addresses or on whether the run has a trace. C code gets none,
//! since it may be an allocator, and may jump to places that [`sites`](super::sites) cannot find.

use std::ffi::CStr;
use std::ops::Range;

use object::LittleEndian as LE;
use object::elf::STT_FUNC;

use super::image::Image;
use crate::linux::fork::demangle;
use crate::linux::fork::executable::search;

/// The beginnings of the paths of functions without points.
const EXEMPT: [&str; 16] = [
    "stormglass_sim::engine::",
    "stormglass_sim::guard::",
    "stormglass_sim::linux::",
    // These initialise something at its first use, which may be by the code that writes a trace.
    "memchr::",
    "std_detect::",
    "std::sync::lazy_lock::",
    "std::sync::once",
    "std::sync::poison::once",
    "std::sys::sync::once",
    // Before Rust 1.95, the symbols do not tell that these are precompiled.
    "std::backtrace",
    "std::io::stdio::",
    "std::sys::pal::",
    // A fence orders nothing here, and the functions below call it.
    "core::sync::atomic::fence",
    // These lock and search a hash table of addresses. If a thread lost its turn there, collisions would decide who
    // waits for it. The fast paths of these locks implement the traits of `lock_api`.
    "dashmap::lock::",
    "parking_lot::",
    "parking_lot_core::",
];

/// The beginnings of the paths of functions that only keep books. They make nine in ten operations of a server, and switches
/// there would take the place of those between the program's own operations.
const BOOKKEEPING: [&str; 18] = [
    // Newer versions of Rust define the two types in `rcs::arc`.
    "alloc::rcs::arc::Arc as core::clone::Clone",
    "alloc::rcs::arc::Weak as core::ops::drop::Drop",
    "alloc::sync::Arc as core::clone::Clone",
    "alloc::sync::Weak as core::ops::drop::Drop",
    "std::panicking::panic_count::",
    "std::sync::poison::Flag::",
    "tokio::runtime::blocking::pool::",
    "tokio::runtime::driver::",
    "tokio::runtime::io::",
    "tokio::runtime::metrics::",
    "tokio::runtime::park::",
    "tokio::runtime::scheduler::",
    "tokio::runtime::signal::",
    "tokio::runtime::task::list::",
    "tokio::runtime::time::",
    "tokio::time::clock::",
    "tokio::util::atomic_cell::",
    "tokio::util::sharded_list::",
];

/// The crates that come precompiled with Rust. The simulator takes their locks, such as that of the environment.
const PRECOMPILED: [&str; 9] =
    ["std", "core", "alloc", "addr2line", "gimli", "hashbrown", "miniz_oxide", "object", "test"];

/// The beginnings of the names of those functions of `core::sync::atomic` that are one atomic operation.
///
/// Those that take a closure count too. Points inside of them would also be passed when an [`EXEMPT`] function calls them.
const OPERATIONS: [&str; 8] =
    ["atomic_", "compare_", "fetch_", "load", "store", "swap", "try_update", "update"];

const ALLOCATOR: [&str; 4] = ["__rust_alloc", "__rust_alloc_zeroed", "__rust_dealloc", "__rust_realloc"];

/// The functions of `parking_lot` 0.12 that unlock for a waiting thread.
const HAND_OVERS: [&str; 3] = [
    "parking_lot::raw_mutex::RawMutex::unlock_slow",
    "parking_lot::raw_rwlock::RawRwLock::unlock_exclusive_slow",
    "parking_lot::raw_rwlock::RawRwLock::unlock_upgradable_slow",
];

/// Why the start of a function is changed.
#[derive(Clone, Copy)]
pub(super) enum Treatment {
    /// The global allocator passes no points, whatever it calls. It may hold a lock, and a switch allocates.
    Allocator,
    /// `parking_lot` decides by the address of a lock when to hand it directly to a waiter, so a trace would change
    /// the run. The argument `force_fair` makes it do so every time.
    HandOver,
}

pub(super) struct Function {
    pub(super) code: Range<usize>,
    /// The offset of its symbol's name.
    name: usize,
}

pub(super) struct Functions<'a> {
    all: Vec<Function>,
    names: &'a [u8],
    /// The addresses of the [`OPERATIONS`], in ascending order. Unoptimised code calls them.
    operations: Vec<usize>,
    special: Vec<(usize, Treatment)>,
}

impl<'a> Functions<'a> {
    /// Returns `None` if the program has no symbols.
    pub(super) fn of(image: &'a Image) -> Option<Functions<'a>> {
        let (symbols, names) = image.symbols()?;
        let mut functions = Functions { all: Vec::new(), names, operations: Vec::new(), special: Vec::new() };
        for symbol in symbols.iter().filter(|symbol| symbol.st_type() == STT_FUNC) {
            let start = image.base + symbol.st_value.get(LE) as usize;
            let code = start..start + symbol.st_size.get(LE) as usize;
            if image.text.start <= code.start && code.start < code.end && code.end <= image.text.end {
                functions.all.push(Function { code, name: symbol.st_name.get(LE) as usize });
            }
        }
        functions.classify();
        Some(functions)
    }

    /// Finds the operations and the special functions. Demangling all names would take too long.
    fn classify(&mut self) {
        let mut is_of_interest = vec![false; self.names.len()];
        for part in ["4core4sync6atomic", "__rust_", "_slow"] {
            let mut end = 0;
            while let Some(found) = search(&self.names[end..], part.as_bytes()).map(|index| end + index) {
                is_of_interest[memchr::memrchr(0, &self.names[..found]).map_or(0, |zero| zero + 1)] = true;
                end = found + part.len();
            }
        }
        for function in self.all.iter().filter(|function| is_of_interest.get(function.name) == Some(&true)) {
            let symbol = self.symbol(function);
            let path = path_of(symbol).unwrap_or_else(|| symbol.to_owned());
            if is_operation(&path) {
                self.operations.push(function.code.start);
            } else if ALLOCATOR.contains(&path.trim_start_matches("__rustc::")) {
                self.special.push((function.code.start, Treatment::Allocator));
            } else if HAND_OVERS.contains(&&*path) {
                self.special.push((function.code.start, Treatment::HandOver));
            }
        }
        self.operations.sort_unstable();
        self.special.sort_unstable_by_key(|(start, _)| *start);
    }

    fn symbol(&self, function: &Function) -> &'a str {
        let name = self.names.get(function.name..).and_then(|rest| CStr::from_bytes_until_nul(rest).ok());
        name.and_then(|name| name.to_str().ok()).unwrap_or_default()
    }

    /// Returns all functions. One with several names occurs several times.
    pub(super) fn all(&self) -> impl Iterator<Item = &Function> {
        self.all.iter()
    }

    pub(super) fn treatment(&self, function: &Function) -> Option<Treatment> {
        let index = self.special.binary_search_by_key(&function.code.start, |(start, _)| *start).ok()?;
        Some(self.special[index].1)
    }

    pub(super) fn is_operation(&self, address: usize) -> bool {
        self.operations.binary_search(&address).is_ok()
    }

    /// Returns whether to search a function. The points of an operation that is a function are where it is called.
    pub(super) fn gets_points(&self, function: &Function) -> bool {
        !self.is_operation(function.code.start) && gets_points(self.symbol(function))
    }
}

/// Returns the path of a Rust function without generic arguments, which only the newer mangling spells out. A method's
/// path begins with its type.
fn path_of(symbol: &str) -> Option<String> {
    let (mut path, mut depth) = (String::new(), 0_usize);
    for part in demangle::path(symbol)?.trim_start_matches(['<', '&']).split_inclusive(['<', '>']) {
        if depth == 0 {
            path += part.strip_suffix("::<").unwrap_or(part.trim_end_matches(['<', '>']));
        }
        if part.ends_with('<') {
            depth += 1;
        } else if !part.ends_with("->") {
            depth = depth.saturating_sub(1);
        }
    }
    Some(path)
}

fn is_operation(path: &str) -> bool {
    let name = path.rsplit("::").next().unwrap_or_default();
    // In the newer mangling, the method of a program's own trait has a path that begins with the atomic type too.
    path.starts_with("core::sync::atomic::")
        && !path.contains(" as ")
        && OPERATIONS.iter().any(|start| name.starts_with(start))
}

fn gets_points(symbol: &str) -> bool {
    // The optimiser may have inlined the program's code into `block_on` and `block_in_place`.
    let is_exempt = |path: String| {
        EXEMPT.iter().chain(&BOOKKEEPING).any(|start| path.starts_with(start))
            && !path.contains(" as lock_api::")
            && !path.contains("::block_")
    };
    !is_precompiled(symbol) && path_of(symbol).is_some_and(|path| !is_exempt(path))
}

/// Returns whether a symbol in the newer mangling names only [`PRECOMPILED`] crates. That of a generic function also
/// names the crate that has compiled it. A crate is written as `Cs`, a hash, `_`, and its name after its length.
fn is_precompiled(symbol: &str) -> bool {
    fn crate_at(text: &str) -> Option<&str> {
        let (_hash, rest) = text.split_once('_')?;
        let name = rest.trim_start_matches(|it: char| it.is_ascii_digit());
        name.get(..rest[..rest.len() - name.len()].parse().ok()?)
    }
    let mut crates = symbol.match_indices("Cs").filter_map(|(index, _)| crate_at(&symbol[index..]));
    symbol.starts_with("_R") && crates.all(|name| PRECOMPILED.contains(&name) || name == "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_known_in_both_manglings() {
        for (symbol, expected) in [
            ("_ZN4core4sync6atomic9AtomicU644load17hb6fa94c1a475e8f9E", true),
            ("_ZN4core4sync6atomic18AtomicPtr$LT$T$GT$4load17h2126c5d3ab4222caE", true),
            ("_RINvNtNtCs1_4core4sync6atomic11atomic_loadyECs2_4shop", true),
            ("_RNvMNtNtCs1_4core4sync6atomicNtB2_9AtomicU645store", true),
            ("_RNvXCs2_4shopNtNtNtCs1_4core4sync6atomic9AtomicU64NtB2_3Ext9store_sum", false),
            ("_ZN4core4sync6atomic9AtomicU643new17hddc4f0085dc81648E", false),
            ("_ZN4core4sync6atomic9AtomicU6412fetch_update17hddc4f0085dc81648E", true),
            ("_ZN4core4sync6atomic8AtomicU810try_update17hddc4f0085dc81648E", true),
        ] {
            assert_eq!(is_operation(&path_of(symbol).unwrap()), expected, "{symbol}");
        }
    }

    #[test]
    fn generic_code_of_std_gets_points_and_precompiled_code_does_not() {
        for (symbol, expected) in [
            ("_RINvNtNtCs1_3std3sys9backtrace28___rust_begin_short_backtraceuECs2_4shop", true),
            ("_ZN3std3sys9backtrace28__rust_begin_short_backtrace17hddc4f0085dc81648E", true),
            ("_RNvNtNtCs1_3std3sys9backtrace4lock", false),
            ("_ZN11parking_lot9raw_mutex8RawMutex9lock_slow17hddc4f0085dc81648E", false),
            (
                "_ZN78_$LT$parking_lot..raw_mutex..RawMutex$u20$as$u20$lock_api..mutex..RawMutex$GT$4lock17hddc4f0085dc81648E",
                true,
            ),
            ("mi_malloc", false),
        ] {
            assert_eq!(gets_points(symbol), expected, "{symbol}");
        }
    }

    #[test]
    fn generic_arguments_do_not_decide_about_points() {
        let clone = |arc, of| format!("_RNvXCs1_5allocI{arc}{of}ENtNtCs2_4core5clone5Clone5cloneCs3_4shop");
        let (arc, moved) = ("NtNtCs1_5alloc4sync3Arc", "NtNtNtCs1_5alloc3rcs3arc3Arc");
        // The types are `shop::block_cache::Page` and `fn() -> u64`.
        let (page, function) = ("NtNtCs3_4shop11block_cache4Page", "FEy");
        let legacy = "_ZN68_$LT$alloc..sync..Arc$LT$T$C$A$GT$$u20$as$u20$core..clone..Clone$GT$5clone17hddc4f0085dc81648E";
        for symbol in [&clone(arc, page), &clone(arc, function), &clone(moved, page), legacy] {
            assert!(path_of(symbol).unwrap().ends_with("::Arc as core::clone::Clone::clone"), "{symbol}");
            assert!(!gets_points(symbol), "{symbol}");
        }
        assert!(gets_points(&clone("NtCs3_4shop3Arc", page)));
    }
}
