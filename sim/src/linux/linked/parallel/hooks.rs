//! Finds the functions of tokio and std in which parallel tasks have points, and redirects their first instructions.
//!
//! Neither library has a public hook for locks, and tokio's hook for polls needs an unstable build. The functions are
//! private, so no point relies on their arguments, and one that is missing is reported.

use std::fs::OpenOptions;
use std::hint::black_box;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::FutureExt;

use crate::guard;
use crate::linux::fork::executable::{Function, runtime_functions, variables};
use crate::linux::linked::LINKED;
use crate::linux::linked::arch::detour;

/// A hooked function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Site {
    /// tokio is about to poll a task, or to drop its future or its output.
    Poll,
    /// A `Mutex`, `RwLock` or `Semaphore` of tokio is acquired, or a place in a bounded channel.
    Acquire,
    /// One of these is about to be released.
    Release,
    /// A `Mutex` of std has just been locked or is about to be unlocked, or an `RwLock` for writing. std then asks whether
    /// the thread panics, to poison the lock.
    StdLock,
    /// A `Mutex` of `parking_lot` for which a thread waits is unlocked. This is no point, and the crate may be absent.
    MutexHandOver,
    /// The same for its `RwLock`.
    RwLockHandOver,
}

impl Site {
    /// In the order of their numbers.
    pub(super) const ALL: [Site; 6] =
        [Site::Poll, Site::Acquire, Site::Release, Site::StdLock, Site::MutexHandOver, Site::RwLockHandOver];

    fn path(self) -> &'static str {
        match self {
            Site::Poll => "tokio::runtime::task::core::TaskIdGuard::enter",
            Site::Acquire => "tokio::sync::batch_semaphore::Acquire as core::future::future::Future::poll",
            Site::Release => "tokio::sync::batch_semaphore::Semaphore::release",
            Site::StdLock => "std::panicking::panic_count::is_zero_slow_path",
            Site::MutexHandOver => "parking_lot::raw_mutex::RawMutex::unlock_slow",
            Site::RwLockHandOver => "parking_lot::raw_rwlock::RawRwLock::unlock_exclusive_slow",
        }
    }

    /// Says where its points are, if it has any.
    fn points(self) -> Option<&'static str> {
        match self {
            Site::Poll => Some("tokio's polls"),
            Site::Acquire => Some("acquisitions of tokio's locks"),
            Site::Release => Some("releases of tokio's locks"),
            Site::StdLock => Some("std's locks"),
            Site::MutexHandOver | Site::RwLockHandOver => None,
        }
    }
}

/// The number of threads that panic. While it is zero, std does not call the function of [`Site::StdLock`].
const PANIC_COUNT: &str = "std::panicking::panic_count::GLOBAL_PANIC_COUNT";

/// A function that runs before a redirected one. It gets the number of the site, the return address, and the
/// second argument.
pub(in crate::linux::linked) type Hook = extern "C" fn(usize, usize, &mut usize);

/// New bytes for a place in the code of this program.
pub(in crate::linux::linked) struct Patch {
    pub(in crate::linux::linked) address: usize,
    pub(in crate::linux::linked) bytes: Vec<u8>,
}

#[derive(Default)]
pub(in crate::linux::linked) struct Hooks {
    patches: Vec<Patch>,
    /// The address of [`PANIC_COUNT`].
    panic_count: Option<usize>,
    /// The code of std that captures backtraces, in ascending order.
    backtraces: Vec<Range<usize>>,
    /// Why some sites have no patches.
    problem: Option<String>,
}

/// Returns the hooks that the first process with parallel tasks has found. A later one would see patched code.
fn hooks() -> &'static Hooks {
    LINKED.hooks.get_or_init(prepare)
}

/// Finds the hooks. A server whose forks are reused must do so before any of them has patched its code.
pub(in crate::linux::linked) fn prepare() -> &'static Hooks {
    static HOOKS: OnceLock<&Hooks> = OnceLock::new();
    HOOKS.get_or_init(|| Box::leak(Box::new(guard::unguarded(find))))
}

fn find() -> Hooks {
    let problem = |why: &str| Hooks { problem: Some(why.to_owned()), ..Hooks::default() };
    if cfg!(not(target_arch = "x86_64")) {
        return problem("that needs x86-64");
    }
    // This keeps tokio's locks in a program that has none, so that a missing symbol always means missing points.
    black_box::<fn(&tokio::sync::Mutex<()>)>(|lock| drop(lock.lock().now_or_never()));
    let Some(functions) = runtime_functions() else {
        return problem("this program has no symbols; build it without `strip`");
    };
    let is_count =
        |name: &str, memory: &Range<usize>| name == PANIC_COUNT && memory.len() == size_of::<usize>();
    let panic_count = variables().iter().find(|it| is_count(&it.name, &it.memory)).map(|it| it.memory.start);
    let mut hooks = Hooks { panic_count, ..Hooks::default() };
    let mut missing = Vec::new();
    for site in Site::ALL {
        let is_reached = site != Site::StdLock || panic_count.is_some();
        if !(is_reached && hooks.redirect(site, functions)) {
            missing.extend(site.points());
        }
    }
    if !missing.is_empty() {
        hooks.problem = Some(format!(
            "the functions for {} were not found, because of LTO or an unknown version of tokio or Rust",
            missing.join(", ")
        ));
    }
    let captures = |it: &&Function| it.path.starts_with("std::") && it.path.contains("::backtrace::");
    hooks.backtraces = functions.iter().filter(captures).map(|it| it.code.clone()).collect();
    hooks
}

impl Hooks {
    /// Adds the patches for a site. Returns whether its function was found, and every copy of it could be redirected.
    fn redirect(&mut self, site: Site, functions: &[Function]) -> bool {
        let copies = Vec::from_iter(functions.iter().filter(|function| function.path == site.path()));
        // Each version of `parking_lot` has its own copy. Otherwise several mean that the compiler has treated the
        // function as inline, so some callers use none of them.
        if copies.is_empty() || copies.len() > 1 && site.points().is_some() {
            return false;
        }
        copies.into_iter().all(|Function { code, .. }| {
            // SAFETY: the symbol describes a function of this program, and no patch has been written yet.
            let bytes = unsafe { std::slice::from_raw_parts(code.start as *const u8, code.len()) };
            let slot_index = self.patches.len() / 2;
            let patches = detour(bytes, code.start, slot_index, site as u8, super::on_entry);
            patches.map(|patches| self.patches.extend(patches)).is_some()
        })
    }
}

/// Turns the points on for the running process. The error says which ones are missing, and why.
pub(super) fn install() -> Result<(), &'static str> {
    const FORBIDDEN: &str = "this host does not let a program change its code through /proc/self/mem";
    let hooks = hooks();
    // All processes share the code, so an earlier one may have changed it. Nothing here allocates, so that has no effect.
    // SAFETY: a patch lies within a function of this program, and no other thread runs.
    let is_missing = |patch: &Patch| unsafe {
        std::slice::from_raw_parts(patch.address as *const u8, patch.bytes.len()) != patch.bytes
    };
    if hooks.patches.iter().any(is_missing) {
        let memory = OpenOptions::new().write(true).open("/proc/self/mem").or(Err(FORBIDDEN))?;
        for patch in &hooks.patches {
            memory.write_all_at(&patch.bytes, patch.address as u64).or(Err(FORBIDDEN))?;
        }
    }
    if let Some(count) = panic_count() {
        count.fetch_add(1, Ordering::Relaxed);
    }
    hooks.problem.as_deref().map_or(Ok(()), Err)
}

fn panic_count() -> Option<&'static AtomicUsize> {
    // SAFETY: this is an atomic variable of that size. std takes a count above zero only as a reason to look at that of
    // the thread.
    hooks().panic_count.map(|address| unsafe { AtomicUsize::from_ptr(address as *mut usize) })
}

/// Returns whether std captures a backtrace at this address. Its lock has no points, or `RUST_BACKTRACE` would change the run.
pub(super) fn is_in_backtrace(address: usize) -> bool {
    let all = &hooks().backtraces;
    all.get(all.partition_point(|code| code.end <= address)).is_some_and(|code| code.contains(&address))
}
