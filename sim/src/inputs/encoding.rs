//! Names of files as text, without loss.

use std::ffi::{OsStr, OsString};

/// Disks and recordings have names in UTF-8. Any other byte is stored as this character plus the byte.
const ESCAPE: u32 = 0x10_ff00;

pub(crate) fn encode(bytes: &[u8]) -> String {
    let escape = |bytes: &[u8]| {
        bytes.iter().filter_map(|byte| char::from_u32(ESCAPE + u32::from(*byte))).collect::<String>()
    };
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match u32::from(character) {
                ESCAPE.. => text += &escape(character.to_string().as_bytes()),
                _ => text.push(character),
            }
        }
        text += &escape(chunk.invalid());
    }
    text
}

pub(crate) fn decode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for character in text.chars() {
        match u32::from(character).checked_sub(ESCAPE) {
            Some(byte) => bytes.push(byte as u8),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

pub(crate) fn to_text(name: impl AsRef<OsStr>) -> String {
    encode(name.as_ref().as_encoded_bytes())
}

pub(crate) fn from_text(text: &str) -> OsString {
    #[cfg(unix)]
    return std::os::unix::ffi::OsStringExt::from_vec(decode(text));
    #[cfg(not(unix))]
    String::from_utf8_lossy(&decode(text)).into_owned().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_survives_its_encoding() {
        let escaped = encode(b"\xe9");
        for name in [&b"plain"[..], "café".as_bytes(), b"caf\xe9", b"\xff\xfe", escaped.as_bytes()] {
            assert_eq!(decode(&encode(name)), name);
        }
        assert_ne!(encode(escaped.as_bytes()), escaped);
    }
}
