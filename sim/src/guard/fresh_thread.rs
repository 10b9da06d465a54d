//! Threads on which the iteration order of hash maps is determined by a seed.

use std::hash::RandomState;
use std::hint::black_box;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread;

use super::{HASH_SEED, Restored, ThreadRole, unguarded};

/// Runs `f` on a new thread with a stack of `stack_size` bytes and waits for it. A panic of `f` is
/// propagated.
///
/// The first `RandomState` of the thread is created before `f` runs, with keys that depend only on
/// `hash_seed`. All later ones follow from it and from the number created before. The new thread starts
/// outside of any world and has the name of this one.
///
/// # Panics
/// If the operating system cannot start another thread.
pub fn on_fresh_thread<R: Send>(hash_seed: u64, stack_size: usize, f: impl FnOnce() -> R + Send) -> R {
    unguarded(|| {
        thread::scope(|scope| {
            let started = builder(stack_size).spawn_scoped(scope, move || {
                fix_hash_keys(hash_seed);
                let result = catch_unwind(AssertUnwindSafe(f));
                super::trial::forget_thread_locals();
                result
            });
            match started {
                Ok(thread) => thread.join().flatten().unwrap_or_else(|panic| resume_unwind(panic)),
                Err(error) => {
                    panic!("cannot start a thread with {stack_size} bytes of stack for a world: {error}")
                }
            }
        })
    })
}

/// Returns a builder for a thread with the name of this one.
pub(crate) fn builder(stack_size: usize) -> thread::Builder {
    let builder = thread::Builder::new().stack_size(stack_size);
    match thread::current().name() {
        Some(name) => builder.name(name.to_owned()),
        None => builder,
    }
}

/// Makes the hash maps of this new thread depend on a seed.
pub(crate) fn fix_hash_keys(seed: u64) {
    HASH_SEED.set(seed);
    let _restored = Restored::after(ThreadRole::Seeding);
    black_box(RandomState::new());
}
