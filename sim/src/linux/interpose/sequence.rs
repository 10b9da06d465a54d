//! The seedable generators of libc (`srand`, `srand48`), which libc shares across the whole program.

use std::ffi::{c_int, c_long, c_uint, c_ushort};
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use super::process::process;
use super::random::{arc4random, split_mix};
use super::{interpose, world};

/// The state of the sequence. Each process has its own, as it has its own static variables.
static STATE: AtomicU64 = AtomicU64::new(1);

/// Returns 31 random bits. A native node draws them from its random stream, because the static
/// `STATE` would carry over from one run to the next.
fn next() -> u32 {
    if process().is_none() {
        return arc4random() >> 1;
    }
    let mut bytes = [0; 8];
    split_mix(STATE.load(Ordering::Relaxed), &mut bytes);
    let word = u64::from_le_bytes(bytes);
    STATE.store(word, Ordering::Relaxed);
    (word >> 33) as u32
}

/// The state of `drand48` and its relatives, which POSIX defines as x = ax + c modulo 2^48.
static X: AtomicU64 = AtomicU64::new(0);
static A: AtomicU64 = AtomicU64::new(MULTIPLIER);
static C: AtomicU64 = AtomicU64::new(INCREMENT);

const MULTIPLIER: u64 = 0x5_deec_e66d;
const INCREMENT: u64 = 0xb;
const BITS: u32 = 48;

/// Returns the next 48-bit value of the `drand48` sequence. A native node draws from its random
/// stream instead.
fn next_48() -> u64 {
    if process().is_none() {
        return (u64::from(arc4random()) << 16) | u64::from(arc4random() >> 16);
    }
    let x = X.load(Ordering::Relaxed).wrapping_mul(A.load(Ordering::Relaxed));
    let x = x.wrapping_add(C.load(Ordering::Relaxed)) & ((1 << BITS) - 1);
    X.store(x, Ordering::Relaxed);
    x
}

/// Reseeds `drand48` and returns its previous state. On a native node, does nothing and returns 0.
fn begin_48(x: u64, a: u64, c: u64) -> u64 {
    if process().is_none() {
        return 0;
    }
    A.store(a, Ordering::Relaxed);
    C.store(c, Ordering::Relaxed);
    X.swap(x, Ordering::Relaxed)
}

/// Returns the number of 48 bits that C programs pass in three parts.
///
/// # Safety
/// `parts` must be valid for reads of three parts.
unsafe fn joined(parts: *const c_ushort) -> u64 {
    // SAFETY: `parts` points to three numbers, as this function requires.
    let [low, middle, high] = unsafe { parts.cast::<[c_ushort; 3]>().read() };
    u64::from(low) | (u64::from(middle) << 16) | (u64::from(high) << 32)
}

interpose! {
    fn srand48(seed: c_long) -> c_int, absent 0;
    if let Some(_hooks) = world() => {
        begin_48((u64::from(seed as u32) << 16) | 0x330e, MULTIPLIER, INCREMENT);
        0
    };

    fn seed48(seed: *mut c_ushort) -> *mut c_ushort, absent seed;
    if let Some(_hooks) = world() => {
        static BEFORE: [AtomicU16; 3] = [const { AtomicU16::new(0) }; 3];
        // SAFETY: the caller passes three parts.
        let before = begin_48(unsafe { joined(seed) }, MULTIPLIER, INCREMENT);
        for (part, shift) in BEFORE.iter().zip([0, 16, 32]) {
            part.store((before >> shift) as u16, Ordering::Relaxed);
        }
        BEFORE[0].as_ptr()
    };

    fn lcong48(parameters: *mut c_ushort) -> c_int, absent 0;
    if let Some(_hooks) = world() => {
        // SAFETY: the caller passes seven parts: x, a and c.
        unsafe { begin_48(joined(parameters), joined(parameters.add(3)), parameters.add(6).read().into()) };
        0
    };

    fn drand48() -> f64, absent 0.0;
    if let Some(_hooks) = world() => next_48() as f64 / (1_u64 << BITS) as f64;

    fn lrand48() -> c_long, absent 0;
    if let Some(_hooks) = world() => (next_48() >> 17) as c_long;

    fn mrand48() -> c_long, absent 0;
    if let Some(_hooks) = world() => ((next_48() >> 16) as i32).into();

    fn srand(seed: c_uint) -> c_int, absent 0;
    if let Some(_hooks) = world() => {
        STATE.store(seed.into(), Ordering::Relaxed);
        0
    };

    fn srandom(seed: c_uint) -> c_int, absent 0;
    if let Some(_hooks) = world() => {
        STATE.store(seed.into(), Ordering::Relaxed);
        0
    };

    fn rand() -> c_int, absent 0;
    if let Some(_hooks) = world() => next() as c_int;

    fn random() -> c_long, absent 0;
    if let Some(_hooks) = world() => next().into();
}
