//! The stack on which the thread of a world handles signals. That of std has room for one handler only, and
//! `std::process::exit` frees that of the main thread.

use std::mem::MaybeUninit;
use std::ptr::null_mut;

use super::unguarded;

const SIZE: usize = 64 << 10;

struct Stack(Box<[MaybeUninit<u8>]>);

thread_local! {
    static STACK: Stack = Stack(Box::new_uninit_slice(SIZE));
}

/// Gives this thread a large stack for signals, until it ends.
pub(crate) fn enlarge() {
    _ = STACK.try_with(|stack| set(stack.0.as_ptr().cast_mut(), 0));
}

impl Drop for Stack {
    fn drop(&mut self) {
        set(null_mut(), libc::SS_DISABLE);
    }
}

fn set(start: *mut MaybeUninit<u8>, flags: i32) {
    let stack = libc::stack_t { ss_sp: start.cast(), ss_flags: flags, ss_size: SIZE };
    // SAFETY: only handlers use the memory, and the stack is disabled before it is freed.
    unguarded(|| unsafe { libc::sigaltstack(&raw const stack, null_mut()) });
}
