//! Formats paths as `file://` URLs that can be clicked in a terminal.

use std::path::Path;

use super::CommandError;

/// Returns a `file:` URL, which terminals show as a link.
pub(crate) fn link(path: &Path) -> Result<String, CommandError> {
    let path = std::path::absolute(path)?;
    // On Windows, an absolute path begins with a drive letter, or with the two separators before a server.
    let mut link = match path.as_os_str().as_encoded_bytes() {
        [_, b':', ..] if cfg!(windows) => "file:///",
        _ if cfg!(windows) => "file:",
        _ => "file://",
    }
    .to_owned();
    for byte in path.as_os_str().as_encoded_bytes() {
        match byte {
            b'\\' if cfg!(windows) => link.push('/'),
            b':' if cfg!(windows) => link.push(':'),
            b'/' | b'-' | b'_' | b'.' | b'~' | b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => {
                link.push(char::from(*byte))
            }
            other => link.push_str(&format!("%{other:02X}")),
        }
    }
    Ok(link)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_has_no_space_and_no_control_character() {
        assert_eq!(link(Path::new("/a b/ä\x1b.html")).unwrap(), "file:///a%20b/%C3%A4%1B.html");
    }
}
