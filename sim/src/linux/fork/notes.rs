//! Notes on the standard error that all forks of a program give only once.

use std::hash::BuildHasher;
use std::io::Write;
use std::ptr::null_mut;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rustc_hash::FxBuildHasher;

use crate::guard::unguarded;

/// The hashes of the notes that were given, then zeros.
type Given = [AtomicU64; 512];

/// Returns memory that later forks share; `None` if there is none left.
pub(super) fn given() -> Option<&'static Given> {
    static GIVEN: OnceLock<Option<&'static Given>> = OnceLock::new();
    *GIVEN.get_or_init(|| {
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED | libc::MAP_ANONYMOUS);
        // SAFETY: new memory, which is zeroed and never unmapped.
        unsafe {
            let memory = libc::mmap(null_mut(), size_of::<Given>(), access, flags, -1, 0);
            (memory != libc::MAP_FAILED).then(|| &*memory.cast::<Given>())
        }
    })
}

/// Prints a note, unless this fork or another one has. It allocates the same either way.
pub(crate) fn note_once(text: &str) {
    let line = format!("stormglass: {text}\n");
    let hash = FxBuildHasher.hash_one(text) | 1;
    for slot in given().into_iter().flatten() {
        match slot.compare_exchange(0, hash, Relaxed, Relaxed) {
            Ok(_) => break,
            Err(other) if other == hash => return,
            Err(_) => {}
        }
    }
    // A test harness would capture `eprintln!` in the memory of the fork.
    unguarded(|| _ = std::io::stderr().write_all(line.as_bytes()));
}
