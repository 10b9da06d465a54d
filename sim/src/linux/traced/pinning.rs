//! Pins a world's thread and its traced processes to one host CPU. Only one of them runs at a time,
//! and switching between them is several times slower across CPUs.
#![expect(unsafe_code, reason = "system calls")]

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use super::raw::call;
use crate::linux::kernel::Result;

type Set = [u64; 16];

/// Pins a thread, and the processes that it starts, until it is dropped.
pub(super) struct Pinned {
    tid: Cell<u64>,
    before: Set,
}

thread_local! {
    static PINNED: RefCell<Weak<Pinned>> = const { RefCell::new(Weak::new()) };
}

impl Pinned {
    /// Pins this thread. If that fails, the world only runs more slowly.
    pub(super) fn here() -> Option<Rc<Pinned>> {
        let pinned = PINNED.with_borrow(Weak::upgrade).or_else(|| Pinned::new().ok().map(Rc::new))?;
        PINNED.set(Rc::downgrade(&pinned));
        Some(pinned)
    }

    fn new() -> Result<Pinned> {
        let mut before = Set::default();
        // SAFETY: room for a set.
        unsafe {
            call(libc::SYS_sched_getaffinity, [0, size_of::<Set>() as u64, before.as_mut_ptr() as u64])
        }?;
        let pinned = Pinned { tid: Cell::new(0), before };
        pinned.pin(&[]).map(|()| pinned)
    }

    /// Pins this thread and `processes` to the CPU on which this thread is running.
    pub(super) fn pin(&self, processes: &[libc::pid_t]) -> Result<()> {
        let mut processor = 0_u32;
        // SAFETY: room for a number.
        unsafe {
            self.tid.set(call(libc::SYS_gettid, [])? as u64);
            call(libc::SYS_getcpu, [&raw mut processor as u64])?;
        }
        let only = std::array::from_fn(|word| u64::from(word as u32 == processor / 64) << (processor % 64));
        [0].iter().chain(processes).try_for_each(|pid| set(*pid as u64, &only).map(drop))
    }

    /// Unpins the thread by restoring its original CPU affinity.
    pub(super) fn release(&self) {
        _ = set(self.tid.get(), &self.before);
    }
}

fn set(tid: u64, set: &Set) -> Result {
    // SAFETY: a valid set.
    unsafe { call(libc::SYS_sched_setaffinity, [tid, size_of::<Set>() as u64, set.as_ptr() as u64]) }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        self.release();
    }
}
