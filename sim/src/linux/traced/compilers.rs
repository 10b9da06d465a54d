//! The JIT compilers of a JVM run as soon as they have work.
//!
//! HotSpot asks another thread to compile a hot loop, and keeps interpreting it. Turns end at system calls, so a loop without
//! any would stay interpreted, and take tens of times as long.

use std::time::Duration;

use super::thread::Thread;
use crate::linux::kernel::{self, Call, Result};

/// How the names of the compilers' threads begin.
const NAMES: [&[u8]; 2] = [b"C1 CompilerThre", b"C2 CompilerThre"];
/// The first pause of a thread that waits for a compiler, and how often it is doubled before the thread continues anyway.
const FIRST_PAUSE: Duration = Duration::from_micros(2);
const DOUBLINGS: u32 = 12;

pub(super) fn is_compiler(thread: &kernel::Thread) -> bool {
    NAMES.iter().any(|name| thread.name.get().starts_with(name))
}

impl Thread {
    /// If a call has woken compilers, pauses until they wait again.
    pub(super) async fn yield_to_compilers(&self, call: Call, result: &Result) {
        if call.number != libc::SYS_futex || !matches!(result, Ok(1..)) || is_compiler(&self.kernel) {
            return;
        }
        let threads = &self.process.threads;
        if !threads.borrow().iter().any(|it| it.last_futex.get() == call.arguments[0] && is_compiler(it)) {
            return;
        }
        for doublings in 0..=DOUBLINGS {
            self.preempt(FIRST_PAUSE * (1 << doublings)).await;
            if threads.borrow().iter().all(|it| it.is_waiting.get() || !is_compiler(it)) {
                break;
            }
        }
    }
}
