//! Parks the thread of an async main function so that other processes and the test can wake it.
//!
//! tokio's multi-thread runtime may park that thread with `parking_lot`, which finds waiting threads in a static table. Each process
//! has its own table, so a wake-up from outside needs the help of `linux/linked/parked`, which knows only one version of that crate.
//! The table cannot be shared: its keys are addresses, which are equal
//! for the static locks of different processes. The locks of std need no table.
#![expect(clippy::disallowed_types, reason = "only the thread of a process waits")]

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

use crate::engine::{CONTEXT, is_simulated, with_world};
use crate::guard;

#[derive(Default, PartialEq, Eq)]
enum State {
    #[default]
    Running,
    Parked,
    Woken,
}

#[derive(Default)]
struct Parker {
    state: Mutex<State>,
    woken: Condvar,
}

impl Parker {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a waker. This is not inlined, so that all have one vtable, which `linked/deadlock/wakers.rs` can find.
    #[inline(never)]
    fn waker(self: &Arc<Self>) -> Waker {
        Waker::from(self.clone())
    }

    /// Waits for a wake-up. It is not inlined, since a report recognises the thread by it.
    #[inline(never)]
    fn park(self: &Arc<Self>) {
        let mut state = self.state();
        guard::unguarded(|| {
            // Two references are those of `parking`, so the future has kept no waker.
            if *state != State::Woken && Arc::strong_count(self) == 2 && is_simulated() {
                let node = CONTEXT.with(|context| context.node.get());
                with_world(|world| {
                    let node = &mut world.nodes[node.index()];
                    node.observed.start_without_waker = Some(node.starts);
                });
            }
        });
        while *state != State::Woken {
            *state = State::Parked;
            state = self.woken.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        *state = State::Running;
    }
}

impl Wake for Parker {
    fn wake(self: Arc<Self>) {
        let before = std::mem::replace(&mut *self.state(), State::Woken);
        if before == State::Parked {
            self.woken.notify_one();
        }
    }
}

/// Wraps a future so that it blocks its thread while it is pending.
pub(super) fn parking<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let parker = Arc::new(Parker::default());
    let waker = parker.waker();
    poll_fn(move |runtime| {
        let poll = future.as_mut().poll(&mut Context::from_waker(&waker));
        if poll.is_pending() {
            parker.park();
            // Return to tokio before the next poll, so that it renews the future's cooperative budget.
            runtime.waker().wake_by_ref();
        }
        poll
    })
}
