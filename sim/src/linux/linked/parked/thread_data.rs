//! Finds the lock for which a thread waits in `parking_lot`. Versions 0.9 and 0.10 of `parking_lot_core` keep its address
//! in a private thread-local struct, which this module reads directly.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::mem::offset_of;
use std::sync::OnceLock;

use libc::dl_phdr_info;

use crate::guard;
use crate::linux::kernel::Call;
use crate::linux::linked::arch::load;
use crate::linux::syscall::page_size;

const WORD: usize = size_of::<usize>();

/// The value of the futex until its thread is unparked.
const PARKED: u32 = 1;

/// A struct that the compiler lays out like the crate's private one, since their fields agree in order and size.
struct Layout {
    futex: u32,
    key: usize,
    next: usize,
    unpark_token: usize,
    _park_token: usize,
    _has_timeout: u8,
}

/// The address of a thread's data.
#[derive(Clone, Copy)]
pub(in crate::linux::linked) struct ThreadData(usize);

/// The lock or condition variable for which a thread waits.
pub(in crate::linux::linked) struct Lock {
    pub(super) key: usize,
    /// The aligned word that contains the key. A mutex has only one byte, and an `RwLock` also uses its second byte as a key.
    pub(in crate::linux::linked) word: usize,
}

impl ThreadData {
    /// Recognises the call that parks the running thread: it waits for a thread-local futex, next to which is an address.
    #[inline]
    pub(in crate::linux::linked) fn of(call: &Call) -> Option<ThreadData> {
        let [futex, operation, value, ..] = call.arguments;
        if call.number != libc::SYS_futex
            || operation as c_int != libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG
            || value as u32 != PARKED
        {
            return None;
        }
        let start = (futex as usize).wrapping_sub(offset_of!(Layout, futex));
        if !start.is_multiple_of(WORD) || !THREAD_LOCALS.get()?.contain(start, size_of::<Layout>()) {
            return None;
        }
        // SAFETY: an aligned word among the thread-local variables of this thread.
        is_mapped(unsafe { load(start + offset_of!(Layout, key)) }).then_some(ThreadData(start))
    }

    pub(super) fn address(self) -> usize {
        self.0
    }

    /// Returns the link from the data at an address to the next thread in its queue.
    pub(super) fn next_of(address: usize) -> *mut usize {
        (address + offset_of!(Layout, next)) as *mut usize
    }

    /// Ends the thread's wait with the token that hands over no lock.
    ///
    /// # Safety
    /// The thread must be parked, and in no queue.
    pub(super) unsafe fn mark_unparked(self) {
        // SAFETY: two fields of the data, which the crate changes in the same way.
        unsafe {
            ((self.0 + offset_of!(Layout, unpark_token)) as *mut usize).write(0);
            (self.futex() as *mut u32).write(0);
        }
    }

    pub(super) fn futex(self) -> u64 {
        (self.0 + offset_of!(Layout, futex)) as u64
    }

    /// Returns `None` once the thread is unparked. The key changes when a condition variable moves the thread to its mutex.
    ///
    /// # Safety
    /// The thread must still be in the call from which this value comes.
    pub(in crate::linux::linked) unsafe fn lock(self) -> Option<Lock> {
        // SAFETY: the thread has not ended, and borrows its lock while it is parked. No other thread runs.
        unsafe {
            let key = load(self.0 + offset_of!(Layout, key));
            ((self.futex() as *const u32).read() == PARKED)
                .then(|| Lock { key, word: load(key & !(WORD - 1)) })
        }
    }
}

thread_local! {
    /// The last key that was found to be mapped. Most threads always wait for the same one.
    static MAPPED_KEY: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Returns whether a key is an address. Other users of `parking_lot_core` may choose any number.
pub(super) fn is_mapped(key: usize) -> bool {
    let is_mapped = MAPPED_KEY.get() == Some(key)
        || guard::unguarded(|| {
            let page = key & !(page_size() as usize - 1);
            // SAFETY: only looks the page up, and writes one byte.
            unsafe { libc::mincore(page as *mut c_void, 1, [0].as_mut_ptr()) == 0 }
        });
    MAPPED_KEY.set(is_mapped.then_some(key));
    is_mapped
}

/// The block of the program's thread-local variables, which has the same layout in every thread.
struct ThreadLocals {
    /// The offset of [`anchor`] in the block.
    anchor: usize,
    length: usize,
}

static THREAD_LOCALS: OnceLock<ThreadLocals> = OnceLock::new();

/// Returns the address of one thread-local variable of the running thread.
fn anchor() -> usize {
    MAPPED_KEY.with(|variable| std::ptr::from_ref(variable).addr())
}

impl ThreadLocals {
    fn contain(&self, start: usize, length: usize) -> bool {
        start.wrapping_sub(anchor()).wrapping_add(self.anchor).saturating_add(length) <= self.length
    }
}

/// Locates the thread-local variables, before the statics for the first process are copied.
pub(in crate::linux::linked) fn install() {
    unsafe extern "C" fn first(info: *mut dl_phdr_info, _: usize, _: *mut c_void) -> c_int {
        // SAFETY: libc passes a valid description, first that of the program.
        let info = unsafe { &*info };
        // SAFETY: libc passes this array with its length.
        let headers = unsafe { std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
        let length = headers.iter().find(|it| it.p_type == libc::PT_TLS).map_or(0, |it| it.p_memsz as usize);
        let anchor = anchor().wrapping_sub(info.dlpi_tls_data.addr());
        if anchor < length {
            _ = THREAD_LOCALS.set(ThreadLocals { anchor, length });
        }
        1
    }
    // SAFETY: the function does not use the pointer.
    unsafe { libc::dl_iterate_phdr(Some(first), std::ptr::null_mut()) };
}
