//! Finds the locks of the global allocator. A switch allocates, so no thread may make one while it holds such a lock.
//!
//! The allocator's own functions count no points, but the optimiser may have inlined them into other code. A lock is
//! recognised by what it does: it is a byte of a static variable that changes during an allocation, and changes back.

use std::alloc::{Layout, alloc, dealloc};
use std::cell::RefCell;
use std::hint::black_box;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use super::points::LEFT;
use crate::guard::role::{Restored, ThreadRole};
use crate::linux::fork::executable::variables;

/// The points that a thread is granted while it is in the allocator's functions.
pub(super) static LEFT_IN_ALLOCATOR: AtomicU64 = AtomicU64::new(u64::MAX);

static LOCKS: OnceLock<Vec<LockByte>> = OnceLock::new();

const MAX_LOCK_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq)]
struct LockByte {
    address: usize,
    /// Its value while the lock is free.
    free: u8,
}

impl LockByte {
    fn is_held(&self) -> bool {
        // SAFETY: a byte of a static variable, and no other thread runs.
        self.free != unsafe { (self.address as *const u8).read_volatile() }
    }
}

/// Watches static variables during a call of the allocator. It must not allocate meanwhile.
#[derive(Default)]
struct Probe {
    points: u64,
    /// The address of each variable, and its value before the call.
    before: Vec<(usize, Vec<u8>)>,
    changed: Vec<LockByte>,
}

thread_local! {
    static PROBE: RefCell<Option<&'static mut Probe>> = const { RefCell::new(None) };
}

fn content(address: usize, length: usize) -> &'static [u8] {
    // SAFETY: callers name a static variable, and use the result before any other code runs.
    unsafe { std::slice::from_raw_parts(address as *const u8, length) }
}

impl Probe {
    fn note_point(&mut self) {
        self.points += 1;
        for (start, before) in self.before.iter().filter(|(start, old)| content(*start, old.len()) != old) {
            for (address, &free) in (*start..).zip(before) {
                let byte = LockByte { address, free };
                if byte.is_held()
                    && !self.changed.contains(&byte)
                    && self.changed.len() < self.changed.capacity()
                {
                    self.changed.push(byte);
                }
            }
        }
    }
}

fn with_probe<R>(f: impl FnOnce(&mut Probe) -> R) -> Option<R> {
    PROBE.with_borrow_mut(|probe| probe.as_deref_mut().map(f))
}

/// Makes a call of the allocator in which every point is noted, and keeps the bytes that have changed back.
fn watch<R>(call: impl FnOnce() -> R) -> R {
    let known = with_probe(|probe| {
        probe.before.iter_mut().for_each(|(start, old)| {
            let now = content(*start, old.len());
            old.copy_from_slice(now);
        });
        probe.changed.len()
    });
    LEFT_IN_ALLOCATOR.store(1, Ordering::Relaxed);
    // This role counts points, and needs no world.
    let (role, left) = (Restored::after(ThreadRole::Ended), LEFT.replace(1));
    let result = call();
    drop(role);
    LEFT.set(left);
    LEFT_IN_ALLOCATOR.store(u64::MAX, Ordering::Relaxed);
    with_probe(|probe| {
        probe.changed.extract_if(known.unwrap_or_default().., |byte| byte.is_held()).for_each(drop);
    });
    result
}

fn watch_some_calls() {
    for layout in [Layout::new::<u64>(), Layout::new::<[u64; 1 << 14]>()] {
        // SAFETY: the layout is not empty.
        let block = watch(|| black_box(unsafe { alloc(layout) }));
        if !block.is_null() {
            // SAFETY: the block was allocated with this layout.
            watch(|| unsafe { dealloc(block, layout) });
        }
    }
}

/// Finds the locks, once the points are in place. No other thread may run.
pub(super) fn find() {
    LOCKS.get_or_init(|| {
        PROBE.set(Some(Box::leak(Box::default())));
        watch_some_calls();
        // Most allocators have no points, and copying the variables takes a while.
        if with_probe(|probe| probe.points) > Some(0) {
            let own = variables().iter().filter(|it| it.is_rust && it.crate_name != env!("CARGO_CRATE_NAME"));
            let before = own.map(|it| (it.memory.start, vec![0; it.memory.len()])).collect();
            let changed = Vec::with_capacity(MAX_LOCK_BYTES);
            with_probe(|probe| *probe = Probe { points: 0, before, changed });
            watch_some_calls();
        }
        PROBE.take().map(std::mem::take).unwrap_or_default().changed
    });
}

/// Returns whether the running code is in the allocator, as far as its locks or a running probe tell.
pub(super) fn is_in_allocator() -> bool {
    match LOCKS.get() {
        Some(locks) => locks.iter().any(LockByte::is_held),
        None => with_probe(Probe::note_point).is_some(),
    }
}
