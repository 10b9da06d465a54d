//! Environment variables: each process has its own, as it has its own static variables.
//!
//! libc keeps them in one array, which its functions change and reallocate. The functions here copy it
//! instead, so that each process can have another one. Old arrays are leaked, since pointers from `getenv`
//! may still refer to them.

use std::ffi::{CStr, CString, c_char, c_int};
use std::ptr::null;

use crate::guard::is_fork;
use crate::linux::interpose::{fail, interpose};

/// A null-terminated array of `NAME=value` strings.
type Variables = *const *const c_char;

unsafe extern "C" {
    /// The active environment, which `getenv` and std read.
    static mut environ: Variables;
}

/// Returns the address of `environ`.
pub(super) fn address() -> usize {
    (&raw const environ) as usize
}

/// Returns the entries of the active environment.
fn entries() -> Vec<*const c_char> {
    let mut entries = Vec::new();
    // SAFETY: null, or an array that ends in a null pointer. Threads of a fork take turns.
    unsafe {
        let mut next = environ;
        while !next.is_null() && !next.read().is_null() {
            entries.push(next.read());
            next = next.add(1);
        }
    }
    entries
}

/// Returns whether a variable has this name.
fn is_named(entry: *const c_char, name: &[u8]) -> bool {
    // SAFETY: entries end in a zero byte.
    let entry = unsafe { CStr::from_ptr(entry) }.to_bytes();
    entry.strip_prefix(name).is_some_and(|rest| rest.starts_with(b"="))
}

/// Replaces the variables of this name by an entry, or removes them.
fn replace(name: &[u8], new: Option<*const c_char>) -> c_int {
    let mut entries = entries();
    let index = entries.iter().position(|entry| is_named(*entry, name)).unwrap_or(entries.len());
    entries.retain(|entry| !is_named(*entry, name));
    if let Some(new) = new {
        entries.insert(index, new);
    }
    entries.push(null());
    // SAFETY: threads of a fork take turns.
    unsafe { environ = entries.leak().as_ptr() };
    0
}

/// Returns the name of a variable if it is valid.
///
/// # Safety
/// `name` must be null or end in a zero byte, and is only borrowed for the call.
unsafe fn valid<'a>(name: *const c_char) -> Option<&'a [u8]> {
    // SAFETY: not null, so it ends in a zero byte.
    let name = (!name.is_null()).then(|| unsafe { CStr::from_ptr(name) }.to_bytes())?;
    (!name.is_empty() && !name.contains(&b'=')).then_some(name)
}

interpose! {
    fn setenv(name: *const c_char, value: *const c_char, overwrites: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_fork) = is_fork().then_some(()) => {
        // SAFETY: the caller's own name.
        let Some(name) = (unsafe { valid(name) }) else { return fail(libc::EINVAL) };
        if overwrites == 0 && entries().iter().any(|entry| is_named(*entry, name)) {
            return 0;
        }
        // SAFETY: the caller's own text, which ends in a zero byte.
        let text = [name, b"=", unsafe { CStr::from_ptr(value) }.to_bytes()].concat();
        match CString::new(text) {
            Ok(text) => replace(name, Some(text.into_raw())),
            Err(_) => fail(libc::EINVAL),
        }
    };

    fn unsetenv(name: *const c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_fork) = is_fork().then_some(()) => {
        // SAFETY: the caller's own name.
        let Some(bytes) = (unsafe { valid(name) }) else { return fail(libc::EINVAL) };
        // The check in `fork::locks` removes an unset variable in every fork. Copying the array for that would make heap
        // addresses depend on the size of the environment.
        // SAFETY: the name is valid.
        if unsafe { libc::getenv(name) }.is_null() { 0 } else { replace(bytes, None) }
    };

    // The caller's own string becomes the entry, or names one to remove.
    fn putenv(text: *mut c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_fork) = is_fork().then_some(()) => {
        // SAFETY: the caller's own text, which ends in a zero byte.
        let bytes = unsafe { CStr::from_ptr(text) }.to_bytes();
        match bytes.iter().position(|byte| *byte == b'=') {
            Some(end) => replace(&bytes[..end], Some(text)),
            None => replace(bytes, None),
        }
    };

    fn clearenv() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_fork) = is_fork().then_some(()) => {
        // SAFETY: threads of a fork take turns.
        unsafe { environ = vec![null()].leak().as_ptr() };
        0
    };
}
