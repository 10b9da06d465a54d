//! Random bytes come from the node's own stream.

use std::ffi::{c_int, c_uint, c_void};
use std::slice;

use libc::{size_t, ssize_t};

use super::{HASH_SEED, HOOKS, Hooks, ROLE, ThreadRole, fail, interpose, unguarded};

/// The most bytes that one `getentropy` returns.
const ENTROPY_LIMIT: size_t = 256;

interpose! {
    fn getrandom(buffer: *mut c_void, length: size_t, flags: c_uint) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(source) = source() => {
        // SAFETY: the caller provides `length` writable bytes.
        unsafe { source.fill(buffer, length) };
        length as ssize_t
    };

    fn getentropy(buffer: *mut c_void, length: size_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(source) = source() => {
        if length > ENTROPY_LIMIT {
            return fail(libc::EIO);
        }
        // SAFETY: the caller provides `length` writable bytes.
        unsafe { source.fill(buffer, length) };
        0
    };
}

/// Returns a random number from `getrandom`, which a world answers. libc's own version would bypass it.
#[unsafe(no_mangle)]
pub(super) extern "C" fn arc4random() -> u32 {
    let mut bytes = [0; 4];
    // SAFETY: a valid buffer.
    unsafe { arc4random_buf(bytes.as_mut_ptr().cast(), bytes.len()) };
    u32::from_ne_bytes(bytes)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn arc4random_buf(buffer: *mut c_void, length: size_t) {
    let mut filled = 0;
    while filled < length {
        // SAFETY: the caller provides `length` writable bytes.
        let count = unsafe { getrandom(buffer.byte_add(filled), length - filled, 0) };
        match usize::try_from(count) {
            Ok(count) => filled += count,
            Err(_) if std::io::Error::last_os_error().kind() == std::io::ErrorKind::Interrupted => {}
            // As libc does: the caller relies on random bytes.
            Err(_) => std::process::abort(),
        }
    }
}

#[unsafe(no_mangle)]
extern "C" fn arc4random_uniform(limit: u32) -> u32 {
    let draw = || (u64::from(arc4random()) << 32) | u64::from(arc4random());
    // Draw 64 bits, so that the modulo bias is negligible.
    if limit == 0 { 0 } else { (draw() % u64::from(limit)) as u32 }
}

/// A source of deterministic random bytes.
pub(super) enum Source {
    World(&'static Hooks),
    Seed(u64),
}

/// Returns the source for this thread; `None` outside of a world.
pub(super) fn source() -> Option<Source> {
    match ROLE.get() {
        ThreadRole::Outside | ThreadRole::Ended => None,
        ThreadRole::Inside | ThreadRole::Process => HOOKS.get().map(Source::World),
        ThreadRole::Seeding => Some(Source::Seed(HASH_SEED.get())),
    }
}

impl Source {
    /// # Safety
    /// `buffer` must be valid for writes of `length` bytes, unless `length` is 0.
    pub(super) unsafe fn fill(&self, buffer: *mut c_void, length: size_t) {
        if length == 0 {
            return;
        }
        // The caller's bytes may be uninitialized, and a slice of such bytes would be undefined behaviour.
        // SAFETY: writable for `length` bytes by this function's contract.
        unsafe { buffer.write_bytes(0, length) };
        // SAFETY: initialized above, and the caller lends the bytes for the duration of the call.
        let bytes = unsafe { slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
        match self {
            Self::World(hooks) => unguarded(|| (hooks.fill_random)(bytes)),
            Self::Seed(seed) => split_mix(*seed, bytes),
        }
    }
}

/// Fills the bytes with the output of SplitMix64 (Steele, Lea and Flood 2014), in which similar seeds give
/// unrelated values.
pub(super) fn split_mix(seed: u64, bytes: &mut [u8]) {
    let mut state = seed;
    for chunk in bytes.chunks_mut(8) {
        let word = crate::chance::split_mix(&mut state);
        chunk.copy_from_slice(&word.to_le_bytes()[..chunk.len()]);
    }
}

#[cfg(test)]
mod tests {
    use super::split_mix;

    /// Compares with the published first outputs for the seed 0.
    #[test]
    fn split_mix_matches_its_reference_values() {
        let mut bytes = [0; 20];
        split_mix(0, &mut bytes);
        assert_eq!(bytes[..8], 0xe220_a839_7b1d_cdaf_u64.to_le_bytes());
        assert_eq!(bytes[8..16], 0x6e78_9e6a_a1b9_65f4_u64.to_le_bytes());
        assert_eq!(bytes[16..], 0x06c4_5d18_8009_454f_u64.to_le_bytes()[..4]);
    }
}
