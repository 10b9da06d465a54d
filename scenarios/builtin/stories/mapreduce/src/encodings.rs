//! Recognises inputs that are compressed or in an encoding such as UTF-16. A job that read them as lines of UTF-8 would
//! silently miss their text.

use std::path::Path;

/// How many bytes from the start of a file the caller should pass to [`refusal`], which guesses the format from them.
pub(crate) const HEAD: u64 = 4096;

const UTF_16: &str = "in UTF-16 or UTF-32; convert it to UTF-8, as with iconv";
const ZSTD: &str = "compressed with zstd; unpack it, as with unzstd";
const LZ4: &str = "compressed with LZ4; unpack it, as with unlz4";

/// The first bytes of each unsupported format, with the message for the user.
const SIGNATURES: [(&[u8], &str); 17] = [
    (b"\x1f\x8b", "compressed with gzip; unpack it, as with gunzip"),
    (b"\x1f\x9d", "compressed with compress; unpack it, as with gunzip"),
    (b"\x28\xb5\x2f\xfd", ZSTD),
    // The skippable frame with which `pzstd` begins.
    (b"\x50\x2a\x4d\x18", ZSTD),
    (b"\xfd7zXZ\0", "compressed with xz; unpack it, as with unxz"),
    (b"\x5d\0\0", "compressed with LZMA; unpack it, as with unlzma"),
    (b"\x04\x22\x4d\x18", LZ4),
    (b"\x02\x21\x4c\x18", LZ4),
    (b"LZIP\x01", "compressed with lzip; unpack it"),
    (b"\x89LZO\0", "compressed with lzop; unpack it"),
    (b"\xff\x06\0\0sNaPpY", "compressed with Snappy; unpack it"),
    (b"PK\x03\x04", "a zip archive; unpack it"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive; unpack it"),
    (b"Rar!\x1a\x07", "a RAR archive; unpack it"),
    (b"\xff\xfe", UTF_16),
    (b"\xfe\xff", UTF_16),
    (b"\0\0\xfe\xff", UTF_16),
];

/// Returns why a file that begins with `head` cannot be an input, and how to convert it. Returns `None` if it can be
/// read as it is.
pub(crate) fn refusal(path: &Path, head: &[u8]) -> Option<&'static str> {
    if let Some((_, what)) = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature)) {
        return Some(what);
    }
    // `head` may end in the middle of a character, which does not make the file binary.
    let is_binary = || str::from_utf8(head).is_err_and(|error| error.error_len().is_some());
    match head {
        [b'B', b'Z', b'h', b'1'..=b'9', rest @ ..] if rest.starts_with(b"1AY&SY") => {
            Some("compressed with bzip2; unpack it, as with bunzip2")
        }
        [0x78, 0x01 | 0x9c | 0xda, ..] if is_binary() => Some("compressed with zlib; unpack it"),
        // Brotli has no signature.
        _ if path.extension().is_some_and(|it| it == "br") && is_binary() => {
            Some("compressed with Brotli; unpack it, as with brotli -d")
        }
        _ => (head.contains(&0)
            && [u16::from_le_bytes, u16::from_be_bytes].into_iter().any(|unit| is_wide(head, unit)))
        .then_some(UTF_16),
    }
}

/// Guesses whether a text without a byte order mark is UTF-16, in the byte order of `unit`. It is if at least half of
/// its two-byte units are ASCII characters. Text in other scripts has few of those, so it also counts if most of its
/// space and newline bytes belong to a two-byte space or newline.
fn is_wide(head: &[u8], unit: fn([u8; 2]) -> u16) -> bool {
    let units = head.as_chunks().0.iter().map(|pair| unit(*pair));
    let is_separator = |unit: &u16| matches!(unit, 0x0a | 0x20);
    let ascii = units.clone().filter(|unit| (1..0x80).contains(unit)).count();
    let separators = head.iter().map(|byte| u16::from(*byte)).filter(is_separator).count();
    ascii >= 2 && (2 * ascii >= units.len() || 2 * units.filter(is_separator).count() > separators)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_16_needs_no_byte_order_mark() {
        for text in ["ERROR disk full", "привет мир\nмир\n", "上海欢迎你\n世界你好\n"] {
            for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                let wide: Vec<u8> = text.encode_utf16().flat_map(bytes).collect();
                assert_eq!(refusal(Path::new("in"), &wide), Some(UTF_16), "{text}");
            }
        }
    }

    #[test]
    fn text_that_resembles_another_format_is_read() {
        let after_crash = [&b"one two\n"[..], &[0; 501], b"three four\n"].concat();
        let texts: [&[u8]; 7] =
            [b"", b"BZh9 is a word", b"x\xda\x80", b"caf\xe9\n", b"a\0b c\n", b"\xef\xbb\xbfa", &after_crash];
        for text in texts {
            assert_eq!(refusal(Path::new("in.gz"), text), None, "{}", text.escape_ascii());
        }
    }
}
