//! Gives the JIT compiler threads of a JVM priority over the thread that wakes them.
//!
//! HotSpot compiles a hot loop in a background thread, and interprets it meanwhile. The simulator mostly switches threads at
//! system calls, so during a loop without calls the compiler would never run, and the loop would stay slow.

use std::time::Duration;

use super::thread::Thread;
use crate::linux::kernel::{self, Call, Result};

/// The names of HotSpot's compiler threads, which Linux cuts to 15 bytes.
const NAMES: [&[u8]; 2] = [b"C1 CompilerThre", b"C2 CompilerThre"];
/// A thread waits for the compilers with exponential backoff, and gives up after about 16 ms in all.
const FIRST_PAUSE: Duration = Duration::from_micros(2);
const DOUBLINGS: u32 = 12;

pub(super) fn is_compiler(thread: &kernel::Thread) -> bool {
    NAMES.iter().any(|name| thread.name.get().starts_with(name))
}

impl Thread {
    /// If `call` has woken a compiler thread by a futex, pauses this thread until all compiler threads are blocked again.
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
