//! Formats paths as `file://` URLs that can be clicked in a terminal.

use std::path::{Path, PathBuf};

use super::error::CommandError;

/// Returns a `file:` URL, which terminals show as a link.
pub(crate) fn link(path: &Path) -> Result<String, CommandError> {
    let path: PathBuf = std::path::absolute(path)?;
    let mut link = "file://".to_owned();
    for byte in path.as_os_str().as_encoded_bytes() {
        match byte {
            b'/' | b'-' | b'_' | b'.' | b'~' | b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => {
                link.push(char::from(*byte))
            }
            other => link.push_str(&format!("%{other:02X}")),
        }
    }
    Ok(link)
}
