//! A built-in race, on which a program proves that its preemption points work.
//!
//! Finding atomic loads and stores depends on private names of std, and on how a crate was compiled. The race is
//! therefore generic, so that it is compiled with the test and not with the simulator.

use std::hint::black_box;
use std::marker::PhantomData;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// Adds 1 to a counter by a load and a store, and so loses what another thread adds in between.
pub(crate) static RACE: OnceLock<fn(&AtomicU64)> = OnceLock::new();

/// Compiles the race in the crate that defines `T`. Only the first call of a program has an effect.
#[inline]
pub fn compile_with<T>() {
    keep(|count| add_one(PhantomData::<T>, count, AtomicU64::load, AtomicU64::store));
}

fn keep(race: fn(&AtomicU64)) {
    RACE.get_or_init(|| race);
}

/// The operations are arguments, because rustc would otherwise inline them with the settings of this crate.
#[inline(never)]
fn add_one<T>(
    _of_crate: PhantomData<T>,
    count: &AtomicU64,
    load: impl Fn(&AtomicU64, Ordering) -> u64,
    store: impl Fn(&AtomicU64, u64, Ordering),
) {
    store(count, black_box(load(count, Ordering::Acquire)) + 1, Ordering::Release);
}
