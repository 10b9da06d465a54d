//! Waiting: a thread of a process blocks in a call of libc, while others run.

use std::any::Any;
use std::future::Future;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use super::{life, thread};
use crate::engine::{CONTEXT, executor};
use crate::guard;
use crate::linux::kernel::{self, Blocking};

/// Waits for a future of the simulator on the running thread of a process.
#[inline]
pub(super) fn wait<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    loop {
        // The waker of an executor's task owns nothing.
        let waker = ManuallyDrop::new(executor::waker(CONTEXT.with(|context| context.task.get())));
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        thread::pause();
    }
}

impl Blocking for thread::Thread {
    #[inline(always)]
    fn wait(future: Pin<&mut impl Future<Output = kernel::Result>>) -> kernel::Result {
        wait(future)
    }
}

/// Answers a libc call of a process. Calls that the answer itself makes go to the host.
///
/// Nothing may unwind through the frames of the caller. The simulator unwinds when it ends a step, for example because
/// the node crashes at a crash point; the process ends then.
pub(super) fn answer<R>(f: impl FnOnce() -> R) -> R {
    answer_at_once(|| {
        if let Some(thread) = thread::try_current() {
            thread.await_turn(None);
        }
        f()
    })
}

/// Does the same, also for a thread that [runs on](super::points) out of turn. This is for the calls of allocators, which may
/// hold a lock.
#[inline]
pub(super) fn answer_at_once<R>(f: impl FnOnce() -> R) -> R {
    let answered: Result<R, Box<dyn Any + Send>> = guard::unguarded(|| catch_unwind(AssertUnwindSafe(f)));
    answered.unwrap_or_else(|payload| guard::unguarded(|| life::end_by_panic(payload)))
}
