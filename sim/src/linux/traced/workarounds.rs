//! Applies the [workarounds for language runtimes](crate::linux::quirks) to a thread.

use std::ffi::c_int;
use std::future::poll_fn;
use std::pin::pin;

use super::thread::Thread;
use crate::linux::kernel::{self, Call, Memory, Result};
use crate::linux::quirks::{go, jvm};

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

    /// Passes a call to the kernel, and lets it end late if [Go's runtime](go) only looks for work with it.
    pub(super) async fn call_kernel(&self, call: Call, memory: &dyn Memory) -> Result {
        let (naps, caller, tid) = (&self.space.naps, self.caller(memory), self.kernel.tid);
        let delayed = naps.delay_poll(call);
        let (mut answer, mut blocked) = (pin!(caller.call(&delayed)), None);
        let value = poll_fn(|cx| {
            let poll = answer.as_mut().poll(cx);
            if poll.is_pending() {
                blocked.get_or_insert_with(|| naps.block(call, tid));
            }
            poll
        })
        .await?;
        let [first, operation, _, timeout, ..] = call.arguments;
        let is_futex = |wanted| {
            call.number == libc::SYS_futex && operation as c_int == wanted | libc::FUTEX_PRIVATE_FLAG
        };
        // A signal may end the delays below, and is no error, because the call itself has completed.
        if is_futex(libc::FUTEX_WAKE) && value > 0 {
            naps.note_wake(tid);
        } else if is_futex(libc::FUTEX_WAIT) && timeout == 0 && blocked.is_some() {
            _ = caller.wait(Some(go::DELAY), |cx| naps.poll_need(cx.waker()).map(Ok)).await;
        } else if self.is_nap(call.number, first) {
            _ = caller.wait(Some(go::DELAY), |cx| naps.poll_work(cx.waker()).map(Ok)).await;
        }
        Ok(value)
    }

    /// Returns whether a call looks like one of the very short sleeps of Go's monitor thread. Sleeps through glibc use
    /// another system call, so they stay exact.
    fn is_nap(&self, number: i64, duration: u64) -> bool {
        let memory: &dyn Memory = &*self.space;
        number == libc::SYS_nanosleep
            && self.process.has_several_threads()
            && self.space.naps.prolongs(|| memory.duration(duration).ok().flatten())
    }
}
