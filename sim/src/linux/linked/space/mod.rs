//! The address space that processes share with each other and with the test.
//!
//! [`inheritance`] and [`allocator`] decide which static variables a process gets, and with which values. [`arguments`] gives it
//! its own command line. `vdso` and [`trap_counter`] close the two ways to read the machine's clock without a system call.

pub(super) mod allocator;
pub(super) mod arguments;
pub(super) mod inheritance;
mod vdso;

use std::ops::Range;

use super::arch::{load, trap_counter};
use crate::guard;
use crate::process::Options;
use crate::process::options::Change;

const WORD: usize = size_of::<usize>();

/// Prepares this fork, before the static variables for its first process are copied.
pub(super) fn install() {
    // Without the trap, which has said so, a system call tells the machine's time too.
    if crate::linux::interpose::trap::is_available() {
        // The functions of the vDSO read the counter themselves.
        if let Err(why) = guard::unguarded(|| vdso::redirect().and_then(|()| trap_counter())) {
            crate::linux::fork::notes::note_once(&format!(
                "this host does not let a program {why}, so processes that bypass libc can read the machine's clock"
            ));
        }
    }
}

/// Gives the running process its arguments and its environment. It has only one thread yet.
pub(crate) fn begin(name: &str, options: &Options) {
    guard::unguarded(|| {
        arguments::set(name, &options.arguments);
        for change in &options.environment {
            // SAFETY: threads take turns, and the environment is that of this process.
            unsafe {
                match change {
                    Change::Set { name, value } => std::env::set_var(name, value),
                    Change::Remove(name) => std::env::remove_var(name),
                    Change::Clear => _ = libc::clearenv(),
                }
            }
        }
    });
}

/// Returns the aligned words of a value, among which are its pointers.
pub(crate) fn words_of<T>(value: &T) -> Vec<usize> {
    // Without this function, a debugger would stop in an iterator that is named after the value's type.
    fn read(memory: Range<usize>) -> Vec<usize> {
        // SAFETY: an aligned word of the value.
        words(&memory).map(|word| unsafe { load(word) }).collect()
    }
    let start = std::ptr::from_ref(value).expose_provenance();
    read(start..start + size_of::<T>())
}

/// Returns the addresses of the aligned words in a range.
fn words(memory: &Range<usize>) -> impl Iterator<Item = usize> + use<> {
    (memory.start.next_multiple_of(WORD)..memory.end.saturating_sub(WORD - 1)).step_by(WORD)
}

/// Returns the bytes of static variables.
///
/// # Safety
/// The range must be that of static variables, and no other thread may run.
unsafe fn bytes(memory: &Range<usize>) -> Vec<u8> {
    // SAFETY: the range is readable, as this function requires, and is copied at once.
    unsafe { std::slice::from_raw_parts(memory.start as *const u8, memory.len()) }.to_vec()
}
