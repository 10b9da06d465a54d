//! What the tasks on the thread of a world have asked for in vain. The harness decides by it how to run the seed.

use std::cell::Cell;

/// What code on one thread has asked for. The threads of processes have their own, which is never read.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Needs {
    /// It has created a process outside of a fork.
    pub fork: bool,
    /// A call of libc was refused, which a kernel may answer.
    pub kernel: bool,
    /// It has panicked, as tokio does without a runtime.
    pub has_panicked: bool,
}

thread_local! {
    static NEEDS: Cell<Needs> = const { Cell::new(Needs { fork: false, kernel: false, has_panicked: false }) };
}

impl Needs {
    /// Returns what code on this thread has asked for since the last call.
    pub fn take() -> Needs {
        NEEDS.take()
    }

    pub(crate) fn record(change: fn(&mut Needs)) {
        let mut needs = NEEDS.get();
        change(&mut needs);
        NEEDS.set(needs);
    }
}
