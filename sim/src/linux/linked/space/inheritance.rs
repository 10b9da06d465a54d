//! The static variables that a process cannot get as a copy of the test's.
//!
//! If a variable owns memory, each copy would change and free it. Such a variable either has the value of a program that has
//! just started, or exists only once. It is recognised by a word that has changed since the start and points to the heap.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Once;
use std::sync::atomic::Ordering;

use super::{WORD, bytes, load, words};
use crate::engine::observed::SHARES_STATICS;
use crate::linux::fork::executable::{Variable, find, variables};
use crate::linux::fork::notes::note_once;
use crate::linux::linked::environment;
use crate::model::collect::CollectByInsert;
use crate::process::AnyMain;

/// Crates whose variables are copied. What these own is never changed or freed, but for those below.
const TRUSTED: [&str; 7] = [
    "std",
    "test",
    "iced_x86",
    "stormglass_sim",
    "stormglass_runner",
    "stormglass_harness",
    "stormglass_frontends",
];
const PANIC_HOOKS: [&str; 2] = ["std::panicking::HOOK", "stormglass_sim::guard::panic_hook::PANIC_HOOK"];
const BACKTRACE_CACHE: &str = "::MAPPINGS_CACHE";

/// Returns whether this is the counter of std's thread ids, which all processes share. The test starts their main threads, so with
/// a copy of the counter another thread would get the id of the main one.
fn counts_threads(variable: &Variable) -> bool {
    variable.crate_name == "std" && variable.name.contains("ThreadId") && variable.name.ends_with("::COUNTER")
}

/// Crates that have measured the speed of the machine's time-stamp counter, which is not that of a node.
const CALIBRATED: [&str; 3] = ["quanta", "minstant", "fastant"];

/// The variables that are not copied.
#[derive(Default)]
pub(in crate::linux::linked) struct Inheritance {
    /// These have their first values.
    pub(in crate::linux::linked) fresh: Vec<&'static Variable>,
    /// All processes use those of the test.
    pub(in crate::linux::linked) shared: Vec<&'static Variable>,
    /// The table of the crate `fail`, unless the test has used it already.
    pub(in crate::linux::linked) failpoints: Option<&'static Variable>,
}

/// A variable that no longer has its first value.
struct Changed {
    variable: &'static Variable,
    value: Vec<u8>,
    /// The words that differ.
    words: Vec<usize>,
}

impl Inheritance {
    /// Examines the variables in the memory that is swapped, and names those that are not copied.
    pub(in crate::linux::linked) fn of(memory: &[Range<usize>]) -> Inheritance {
        if variables().is_empty() {
            note_once(
                "this program has no symbols, so a static variable that owns memory before the first process goes \
                 unnoticed and may be freed twice. Build it without `strip`",
            );
        }
        let is_swapped = |it: &&Variable| memory.iter().any(|range| range.contains(&it.memory.start));
        let is_examined = |it: &&Variable| {
            let is_trusted = TRUSTED.contains(&&*it.crate_name) || it.memory.start == environment::address();
            !is_trusted || PANIC_HOOKS.contains(&&*it.name) || it.name.ends_with(BACKTRACE_CACHE)
        };
        let changed: Vec<_> =
            variables().iter().filter(is_swapped).filter(is_examined).filter_map(Changed::of).collect();
        let test = crate_of_test();
        let (shared, owners): (Vec<_>, Vec<_>) = changed
            .iter()
            .filter(|it| it.words.iter().any(|word| is_heap(*word)))
            .partition(|it| it.stays(&test));

        let mut fresh = owners.clone();
        fresh.extend(changed.iter().filter(|it| CALIBRATED.contains(&&*it.variable.crate_name)));
        let mut others: Vec<_> =
            changed.iter().filter(|it| it.variable.is_rust && !is_constructed(it.variable)).collect();
        let mut next = 0;
        while let Some(&one) = fresh.get(next) {
            fresh.extend(others.extract_if(.., |other| one.belongs_with(other, &test)));
            next += 1;
        }
        let is_fresh = |it: &Changed| fresh.iter().any(|other| std::ptr::eq(*other, it));
        let shared: Vec<_> = shared.into_iter().filter(|it| !is_fresh(it)).map(|it| it.variable).collect();
        let named = changed.iter().filter(|it| is_fresh(it) && it.words.iter().any(|word| is_heap(*word)));
        note(
            "processes start without the test's values of static variables that own memory",
            named.map(|it| it.variable),
        );
        note("processes share with the test static variables that own memory", shared.iter().copied());
        Inheritance {
            fresh: changed.iter().filter(|it| is_fresh(it)).map(|it| it.variable).collect(),
            shared: shared.into_iter().chain(variables().iter().filter(|it| counts_threads(it))).collect(),
            failpoints: variables()
                .iter()
                .find(|it| &*it.name == "fail::REGISTRY")
                .filter(|it| Changed::of(it).is_none()),
        }
    }

    /// Returns whether other code may reach memory of a process whose main function has `captured` these words.
    pub(in crate::linux::linked) fn shares_memory(&self, captured: &[usize]) -> bool {
        SHARES_STATICS.load(Ordering::Relaxed)
            || self.shared.iter().any(|variable| variable.is_rust && variable.crate_name != "std")
            || captured.iter().any(|word| is_heap(*word) || find(variables(), *word).is_some())
    }

    /// Returns the fresh variables into which a closure points. Its process needs the test's values of these.
    pub(in crate::linux::linked) fn borrowed_by(&self, main: &AnyMain) -> Vec<&'static Variable> {
        let start = std::sync::Arc::as_ptr(main).addr();
        // SAFETY: a word of the closure.
        let captured = words(&(start..start + size_of_val(&**main))).map(|word| unsafe { load(word) });
        let found =
            captured.filter_map(|address| find(variables(), address)).map(|index| &variables()[index]);
        let borrowed: Vec<_> =
            found.filter(|it| self.fresh.iter().any(|other| std::ptr::eq(*other, *it))).collect();
        note(
            "a process shares with the test the static variables that its closure borrows",
            borrowed.iter().copied(),
        );
        borrowed
    }
}

impl Changed {
    fn of(variable: &'static Variable) -> Option<Changed> {
        // SAFETY: a static variable, and no other thread runs.
        let value = unsafe { bytes(&variable.memory) };
        let zeros = vec![0; value.len() - variable.first.len()];
        let first = if zeros.is_empty() { &variable.first } else { &zeros };
        if value == *first {
            return None;
        }
        let part = |address: usize| address - variable.memory.start..address - variable.memory.start + WORD;
        let differing = words(&variable.memory).filter(|word| value[part(*word)] != first[part(*word)]);
        // SAFETY: a word of the variable.
        let words = differing.map(|word| unsafe { load(word) }).collect();
        Some(Changed { variable, value, words })
    }

    /// Returns whether a process could not give this variable a value by itself: a constructor or the test has set it.
    fn stays(&self, test: &str) -> bool {
        let Variable { name, is_rust, .. } = self.variable;
        // `lazy_static` has the layout of a `OnceLock`.
        let is_set_by_test =
            self.variable.crate_name == test && self.is_set_once() && !name.ends_with("::LAZY");
        !is_rust || is_constructed(self.variable) || is_set_by_test || name.ends_with(BACKTRACE_CACHE)
    }

    /// Returns whether this was nothing but a `Once`, which has completed since. So is a `OnceLock`, and no `LazyLock`.
    fn is_set_once(&self) -> bool {
        let state = |once: &Once| {
            // SAFETY: on Linux a `Once` is a futex.
            unsafe { std::ptr::from_ref(once).cast::<[u8; 4]>().read() }
        };
        const { assert!(size_of::<Once>() == 4) };
        let once = Once::new();
        let new = state(&once);
        once.call_once(|| ());
        let mut first = self.variable.first.clone();
        first.resize(self.value.len(), 0);
        let pairs = || first.chunks(4).zip(self.value.chunks(4));
        first.chunks(4).filter(|it| *it != [0; 4]).count() == usize::from(new != [0; 4])
            && pairs().any(|(first, now)| first == new && now == state(&once))
    }

    /// Returns whether another variable is only valid with this one's value: one points to the other, or they are in the same
    /// module, within which unsafe code keeps its invariants. What else the test has set in its own crate is for its processes.
    fn belongs_with(&self, other: &Changed, test: &str) -> bool {
        let points =
            |from: &Changed, to: &Changed| from.words.iter().any(|word| to.variable.memory.contains(word));
        let (name, other_name) = (&self.variable.name, &other.variable.name);
        let is_neighbour =
            name.rsplit_once("::").map(|it| it.0) == other_name.rsplit_once("::").map(|it| it.0);
        let is_setting =
            || other.variable.crate_name == test && !(other.value.len() == 4 && other.is_set_once());
        // The optimiser may split a variable into several of one name.
        name == other_name || points(self, other) || points(other, self) || (is_neighbour && !is_setting())
    }
}

/// Returns the name of the crate of this program. Cargo may have added a hash to that of its file.
fn crate_of_test() -> String {
    let path = crate::guard::unguarded(std::env::current_exe).unwrap_or_default();
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let is_hash = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    file.rsplit_once('-').filter(|(_, hash)| is_hash(hash)).map_or(&*file, |(name, _)| name).replace('-', "_")
}

/// Returns whether the crate `ctor` or `inventory` has set a variable before `main`.
fn is_constructed(variable: &Variable) -> bool {
    ["_ctor_", "__CTOR", "__INVENTORY", "inventory::"].iter().any(|mark| variable.name.contains(mark))
}

/// Returns whether a number is an address in memory that belongs to neither the program nor a library.
fn is_heap(address: usize) -> bool {
    // SAFETY: both only look the address up, and write to local variables.
    crate::guard::unguarded(|| unsafe {
        let page = address & !(libc::sysconf(libc::_SC_PAGESIZE) as usize - 1);
        let mut object = std::mem::zeroed();
        address >= 1 << 16
            && libc::mincore(page as *mut _, 1, [0].as_mut_ptr()) == 0
            && libc::dladdr(address as *const _, &raw mut object) == 0
    })
}

fn note(what: &str, variables: impl Iterator<Item = &'static Variable>) {
    // The simulator itself fills these: while it writes a trace, runs tasks on threads, or reports a panic. rustix
    // points to the arguments of the program, and LLVM's coverage runtime to the name of its file.
    let is_own = |name: &&str| {
        ["tracing_core::callsite", "tokio::signal::", "::auxv::EXECFN", "lprofCurFilename", BACKTRACE_CACHE]
            .iter()
            .any(|it| name.contains(it))
    };
    let names: BTreeSet<_> = variables.map(|it| &*it.name).filter(|name| !is_own(name)).collect_by_insert();
    if !names.is_empty() {
        note_once(&format!("{what} (see World::process): {}", Vec::from_iter(names).join(", ")));
    }
}
