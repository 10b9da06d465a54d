//! Prepares glibc's heap and its cache of stacks for the forks of a [server](super), with public functions only.
//!
//! By default each new thread gets an arena, which then grows by a system call for each page. The threads of a world take
//! turns, so they can share the existing arenas, which grow here in advance.

use std::ffi::c_void;
use std::hint::black_box;
use std::ptr::null_mut;

use crate::guard::without_capture;

const HUGE_PAGE: usize = 2 << 20;
/// The free memory of each arena.
const RESERVE: usize = 4 * HUGE_PAGE;
/// The size from which a block gets a mapping of its own, and so can leave RAM after its process has crashed.
const LARGE_BLOCK: i32 = 1 << 20;
/// The free memory from which an arena shrinks.
const TRIM: i32 = 32 << 20;

pub(super) struct Heap {
    /// The start of the free memory in the arena of this thread, and in that of the main thread.
    reserves: [usize; 2],
}

impl Heap {
    /// Keeps further threads from creating arenas.
    pub(super) fn limit_arenas() {
        set(libc::M_ARENA_MAX, 1);
    }

    /// Makes later addresses independent of what this program has allocated so far, such as its arguments.
    pub(super) fn prepare(stack_size: usize) -> Heap {
        set(libc::M_TRIM_THRESHOLD, TRIM);
        set(libc::M_MMAP_THRESHOLD, 2 * RESERVE as i32);
        // A run starts the same two threads. The first one gets the arena that the main thread has left.
        let other = without_capture(|| {
            cache_stack(stack_size);
            reserve()
        });
        let heap = Heap { reserves: [reserve(), other] };
        set(libc::M_MMAP_THRESHOLD, LARGE_BLOCK);
        heap
    }

    /// Saves a new fork hundreds of page faults, if the host has huge pages.
    pub(super) fn use_huge_pages(&self) {
        for start in self.reserves {
            // SAFETY: the advice changes no content.
            unsafe { libc::madvise(start as *mut c_void, RESERVE, libc::MADV_HUGEPAGE) };
        }
    }
}

fn set(parameter: i32, value: i32) {
    // SAFETY: takes only numbers.
    unsafe { libc::mallopt(parameter, value) };
}

/// Fills the holes in the arena of this thread, and lets its free memory begin just before a huge page. Returns that page.
fn reserve() -> usize {
    // SAFETY: takes only a number.
    let allocate = |size| black_box(unsafe { libc::malloc(size) });
    // No hole is this large, so the block comes from the end of the arena.
    let end = allocate(HUGE_PAGE / 2).addr();
    let mut last = end;
    // The bound is for a program that has replaced `malloc`.
    let mut attempts = 0..10_000;
    // A thread caches small blocks by size, so each size must use up its own holes.
    for size in (0..64).rev().map(|class| 24 + 16 * class) {
        last = attempts.by_ref().map(|_| allocate(size).addr()).find(|block| *block > end).unwrap_or(last);
    }
    let start = (last + HUGE_PAGE / 2).next_multiple_of(2 * HUGE_PAGE);
    allocate(start - last - 256);
    // SAFETY: frees a block that nothing uses.
    unsafe { libc::free(allocate(RESERVE + 512)) };
    start
}

/// Starts and joins a thread, whose stack libc then keeps for the next one. A thread of std would use up an id.
fn cache_stack(size: usize) {
    extern "C" fn idle(_: *mut c_void) -> *mut c_void {
        null_mut()
    }
    // SAFETY: the attributes are initialised before their use, and the thread does nothing.
    unsafe {
        let mut attributes = std::mem::zeroed();
        let mut thread = 0;
        libc::pthread_attr_init(&raw mut attributes);
        libc::pthread_attr_setstacksize(&raw mut attributes, size);
        if libc::pthread_create(&raw mut thread, &raw const attributes, idle, null_mut()) == 0 {
            libc::pthread_join(thread, null_mut());
        }
        libc::pthread_attr_destroy(&raw mut attributes);
    }
}
