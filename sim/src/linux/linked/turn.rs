//! The turn that a thread of a process and the thread of its world pass to each other.

use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};

use super::switch::Switch;
use crate::linux::syscall::{Call, on_host};

/// Whose turn it is. With context switches, the thread's own kernel thread sleeps during `World`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
enum Side {
    World,
    Thread,
    /// The thread has ended, and the world continues.
    Ended,
    /// The world has ended, and the kernel thread exits without running any more of the thread's code.
    Dismissed,
}

pub(super) struct Turn {
    side: AtomicU32,
    switch: Switch,
    /// Whether the thread has run its last destructor.
    is_ending: Cell<bool>,
    /// Whether it belongs to a [spare thread](super::spare), whose kernel thread is not in this process.
    is_of_spare: bool,
}

impl Turn {
    /// Returns the turn of a thread that the caller starts. The thread has it until it [begins](Turn::begin).
    pub(super) fn new() -> Turn {
        Turn {
            side: AtomicU32::new(Side::Thread as u32),
            switch: Switch::new(),
            is_ending: Cell::new(false),
            is_of_spare: false,
        }
    }

    pub(super) fn of_spare() -> Turn {
        Turn { is_of_spare: true, ..Turn::new() }
    }

    /// Waits until the new thread has parked. Until then it runs concurrently with this one.
    pub(super) fn await_begin(&self) {
        self.wait_while(Side::Thread);
    }

    /// Begins the calling thread: waits until the world gives it its first turn.
    pub(super) fn begin(&'static self) {
        // A spare thread has left its kernel thread long before a process gets it.
        let has_left = self.is_of_spare && self.is(Side::World);
        if self.switch.is_allowed && !has_left {
            // SAFETY: this is the first call. `sleep` uses neither thread-local nor static variables.
            unsafe { self.switch.leave(sleep, self) };
        } else {
            self.pause();
        }
    }

    /// Runs the thread until it pauses or ends. Returns whether it is ending; it then still frees memory.
    ///
    /// The other side exchanges static variables and uses the state of the world, so this thread sees both changed.
    pub(super) fn give(&self) -> bool {
        if self.switch.is_allowed {
            // SAFETY: the thread has begun, and runs only between here and its next call of `pause`.
            unsafe { self.switch.swap() };
        } else {
            self.pass(Side::Thread);
            self.wait_while(Side::Thread);
        }
        let is_ending = self.is_ending.get();
        if is_ending {
            // Wake the thread's own kernel thread, which completes the exit.
            self.pass(Side::Ended);
        }
        is_ending
    }

    /// Yields to the world until the calling thread's next turn.
    pub(super) fn pause(&self) {
        if self.switch.is_allowed {
            // SAFETY: the world is stopped in `give`.
            unsafe { self.switch.swap() };
        } else {
            self.pass(Side::World);
            self.wait_while(Side::World);
        }
    }

    /// Yields to the world for the last time. Returns on the calling thread's own kernel thread.
    pub(super) fn end(&self) {
        self.is_ending.set(true);
        self.pause();
    }

    /// Makes the sleeping kernel thread exit. Returns `false` if there is none.
    pub(super) fn dismiss(&self) -> bool {
        let is_asleep = self.switch.is_allowed && !self.is_of_spare && self.is(Side::World);
        if is_asleep {
            self.pass(Side::Dismissed);
        }
        is_asleep
    }

    /// Returns whether the thread has its turns on the kernel thread of the world.
    pub(super) fn switches(&self) -> bool {
        self.switch.is_allowed
    }

    pub(super) fn has_ended(&self) -> bool {
        self.is(Side::Ended)
    }

    /// Frees the resources that only a live thread needs.
    pub(super) fn free(&self) {
        self.switch.free();
    }

    fn is(&self, side: Side) -> bool {
        self.side.load(Ordering::Acquire) == side as u32
    }

    fn pass(&self, side: Side) {
        self.side.store(side as u32, Ordering::Release);
        futex(&self.side, libc::FUTEX_WAKE, 1);
    }

    fn wait_while(&self, side: Side) {
        while self.is(side) {
            futex(&self.side, libc::FUTEX_WAIT, side as u32);
        }
    }
}

/// Keeps a kernel thread asleep while its code runs on another one.
extern "C" fn sleep(turn: &Turn) {
    turn.pass(Side::World);
    turn.wait_while(Side::World);
    if turn.is(Side::Dismissed) {
        // SAFETY: ends only this kernel thread, whose stack and variables no code will use again.
        unsafe { on_host(Call { number: libc::SYS_exit, arguments: [0; 6] }) };
    }
}

/// Calls the kernel directly: the functions of libc are this crate's and use static variables.
fn futex(word: &AtomicU32, operation: i32, value: u32) {
    let operation = operation | libc::FUTEX_PRIVATE_FLAG;
    let arguments = [word.as_ptr() as u64, operation as u64, value.into(), 0, 0, 0];
    // SAFETY: waits at a valid address without a timeout, or wakes a thread there.
    unsafe { on_host(Call { number: libc::SYS_futex, arguments }) };
}
