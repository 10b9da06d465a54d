//! Makes musl builds use glibc's messages for the errors that the simulator injects.
//!
//! `io::Error` asks libc for the text of an error number, and the two libraries word some numbers
//! differently. Code that puts such a text into a message would run differently with each. The override
//! applies to the whole program.
#![expect(unsafe_code, reason = "it defines a function of libc")]

use std::ffi::{CStr, c_char, c_int};

/// glibc's messages for the disk and network errors that musl words differently.
const TEXTS: [(c_int, &CStr); 2] =
    [(libc::EIO, c"Input/output error"), (libc::EMSGSIZE, c"Message too long")];

/// Writes the text of an error number. std calls this function, also where libc is linked statically.
///
/// # Safety
/// `buffer` must have room for `length` bytes.
#[cfg_attr(target_env = "musl", unsafe(export_name = "__xpg_strerror_r"))]
unsafe extern "C" fn write_text(number: c_int, buffer: *mut c_char, length: usize) -> c_int {
    match TEXTS.iter().find(|(known, text)| *known == number && text.count_bytes() < length) {
        Some((_, text)) => {
            // SAFETY: the text and its final zero fit into the buffer, which cannot overlap a constant.
            unsafe { buffer.copy_from_nonoverlapping(text.as_ptr(), text.count_bytes() + 1) };
            0
        }
        // SAFETY: the caller's promise is the one that this function needs. In musl it does not call the one above.
        None => unsafe { libc::strerror_r(number, buffer, length) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what is written into a buffer of this declared length.
    fn written(number: c_int, length: usize) -> String {
        let mut buffer = [b'#'; 64];
        // SAFETY: the slice has this length.
        unsafe { write_text(number, buffer[..length].as_mut_ptr().cast(), length) };
        assert_eq!(buffer[length], b'#', "nothing is written past the end");
        CStr::from_bytes_until_nul(&buffer).unwrap().to_str().unwrap().to_owned()
    }

    /// On glibc, checks that `TEXTS` matches its messages. On musl, checks that std calls the override.
    #[test]
    fn std_shows_these_texts() {
        for number in [libc::EIO, libc::EMSGSIZE, libc::ENOENT] {
            let shown = std::io::Error::from_raw_os_error(number).to_string();
            assert_eq!(shown, format!("{} (os error {number})", written(number, 60)));
        }
    }

    #[test]
    fn a_short_buffer_gets_a_shorter_text() {
        assert_eq!(written(libc::EIO, 19), "Input/output error");
        assert!(written(libc::EIO, 18).len() < 18);
    }
}
