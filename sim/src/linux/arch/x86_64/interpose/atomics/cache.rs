//! Caches the preemption points of a test binary in a file. Otherwise every worker would search its machine code again.
//!
//! A process of its own searches, and this one only reads the file. So the heap, and with it the addresses that a seed
//! sees, is the same whether or not the file was there.

use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};

use super::rewrite::Patches;
use crate::linux::fork::executable::load_address;

/// The first bytes of the file. They identify the program and where it is loaded, since patches hold addresses.
type Key = [[u8; 8]; 5];

/// Returns what `search` finds, or has found for this program before. No other thread may run.
pub(super) fn stored(search: impl Fn() -> Option<Patches>) -> Option<Patches> {
    let program = std::fs::metadata("/proc/self/exe").ok()?;
    let (changed, nanos) = (program.ctime().cast_unsigned(), program.ctime_nsec().cast_unsigned());
    let key: Key =
        [program.ino(), program.len(), changed, nanos, load_address() as u64].map(u64::to_ne_bytes);
    let through = |file: File| {
        // Workers start at the same time. The first one searches, and the others wait for it.
        file.lock().ok()?;
        if !has_key(&file, &key) {
            in_child(|| write(&file, &key, &search()?).ok());
        }
        has_key(&file, &key).then(|| read(&file))?
    };
    next_to_program().and_then(through).or_else(|| through(in_memory()?))
}

/// Opens the file of a test in Cargo's folder of builds, with which `cargo clean` removes it.
fn next_to_program() -> Option<File> {
    let mut path = std::env::current_exe().ok()?;
    path.parent().filter(|folder| folder.ends_with("deps"))?;
    path.as_mut_os_string().push(".points");
    File::options().read(true).write(true).create(true).truncate(false).open(path).ok()
}

fn in_memory() -> Option<File> {
    // SAFETY: the name ends in a zero byte, and nothing else owns the new descriptor.
    unsafe {
        let number = libc::memfd_create(c"points".as_ptr(), libc::MFD_CLOEXEC);
        (number >= 0).then(|| File::from_raw_fd(number))
    }
}

fn has_key(file: &File, key: &Key) -> bool {
    let mut found = Key::default();
    file.read_exact_at(found.as_flattened_mut(), 0).is_ok() && found == *key
}

/// Writes the key last, so that an incomplete file is never used.
fn write(file: &File, key: &Key, patches: &Patches) -> io::Result<()> {
    file.set_len(0)?;
    file.write_all_at(&postcard::to_allocvec(patches).map_err(io::Error::other)?, size_of::<Key>() as u64)?;
    file.sync_data()?;
    file.write_all_at(key.as_flattened(), 0)
}

fn read(file: &File) -> Option<Patches> {
    let mut bytes = vec![0; file.metadata().ok()?.len() as usize];
    file.read_exact_at(&mut bytes, 0).ok()?;
    postcard::from_bytes(bytes.get(size_of::<Key>()..)?).ok()
}

/// Calls `work` in a copy of this process, and waits for its end.
fn in_child(work: impl FnOnce() -> Option<()>) {
    // SAFETY: this process has one thread. The copy ends without destructors, also after a panic.
    unsafe {
        match libc::fork() {
            0 => {
                _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
                libc::_exit(0)
            }
            -1 => {}
            child => _ = crate::linux::fork::end(child, true),
        }
    }
}
