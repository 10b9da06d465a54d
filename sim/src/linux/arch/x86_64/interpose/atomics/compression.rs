//! Decompresses debug sections with the host's zlib or zstd.
//!
//! A host that links with these methods has their libraries. Crates for them would add to the build of every test, and
//! would take seconds in each worker unless the user optimises them.

use std::ffi::{CStr, c_int, c_ulong, c_void};
use std::mem::transmute;

use object::CompressionFormat;

/// Returns the `size` bytes of a compressed section, or `None` if it is damaged or the library is missing.
pub(super) fn decompress(format: CompressionFormat, packed: &[u8], size: usize) -> Option<Vec<u8>> {
    type Zlib = unsafe extern "C" fn(*mut u8, *mut c_ulong, *const u8, c_ulong) -> c_int;
    type Zstd = unsafe extern "C" fn(*mut u8, usize, *const u8, usize) -> usize;
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(size).ok()?;
    let (to, from) = (bytes.as_mut_ptr(), packed.as_ptr());
    let written = match format {
        CompressionFormat::Zlib => with_function(c"libz.so.1", c"uncompress", |function| {
            let mut length = size as c_ulong;
            // SAFETY: the function has this type, and gets two buffers with their lengths.
            let status = unsafe {
                transmute::<*mut c_void, Zlib>(function)(to, &raw mut length, from, packed.len() as c_ulong)
            };
            (status == 0).then_some(length as usize)
        })?,
        CompressionFormat::Zstandard => with_function(c"libzstd.so.1", c"ZSTD_decompress", |function| {
            // SAFETY: the function has this type, and gets two buffers with their lengths. Its errors are huge numbers.
            Some(unsafe { transmute::<*mut c_void, Zstd>(function)(to, size, from, packed.len()) })
        })?,
        _ => return None,
    };
    (written == size).then(|| {
        // SAFETY: the library has written this many bytes into the reserved memory.
        unsafe { bytes.set_len(size) };
        bytes
    })
}

/// Loads a library for as long as `call` uses its function.
fn with_function(
    library: &CStr,
    name: &CStr,
    call: impl FnOnce(*mut c_void) -> Option<usize>,
) -> Option<usize> {
    // SAFETY: both names end in a zero byte, and nothing of the library is used after it is closed.
    unsafe {
        let library = libc::dlopen(library.as_ptr(), libc::RTLD_NOW | libc::RTLD_LOCAL);
        if library.is_null() {
            return None;
        }
        let function = libc::dlsym(library, name.as_ptr());
        let result = if function.is_null() { None } else { call(function) };
        libc::dlclose(library);
        result
    }
}
