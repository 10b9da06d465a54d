//! Applies the [workarounds for language runtimes](crate::linux::quirks) to a thread.

use super::thread::Thread;
use crate::linux::kernel::{self, Call, Result};
use crate::linux::quirks::jvm;

pub(super) fn is_compiler(thread: &kernel::Thread) -> bool {
    jvm::has_priority(&thread.name.get())
}

impl Thread {
    /// If `call` woke a JIT compiler thread, pauses the caller until all compiler threads block
    /// again.
    pub(super) async fn yield_to_compilers(&self, call: Call, result: &Result) {
        if call.number != libc::SYS_futex || !matches!(result, Ok(1..)) || is_compiler(&self.kernel) {
            return;
        }
        let threads = &self.process.threads;
        if !threads.borrow().iter().any(|it| it.last_futex.get() == call.arguments[0] && is_compiler(it)) {
            return;
        }
        for pause in jvm::pauses() {
            self.preempt(pause).await;
            if threads.borrow().iter().all(|it| it.is_waiting.get() || !is_compiler(it)) {
                break;
            }
        }
    }

    /// Extends a completed `nanosleep` if it looks like one of the very short sleeps of Go's
    /// monitor thread. Sleeps through glibc use another system call, so they stay exact.
    pub(super) async fn prolong_nap(&self, call: Call) {
        if call.number != libc::SYS_nanosleep || !self.process.has_several_threads() {
            return;
        }
        let naps = &self.machine.naps;
        let caller = self.caller(&*self.space);
        if let Some(delay) = naps.prolong(|| caller.memory.duration(call.arguments[0]).ok().flatten()) {
            // Ignore an interruption by a signal, because the requested sleep has already
            // completed.
            _ = caller.wait(Some(delay), |cx| naps.poll_work(cx.waker()).map(Ok)).await;
        }
    }
}
