//! Bytes, output and durations as text for people.

use std::fmt::Write;
use std::time::Duration;

/// The most characters of text in a preview.
const CHARACTERS: usize = 160;

/// The most bytes of other data in a preview.
const DUMPED: usize = 32;

/// Describes the beginning of data in one line: HTTP/1 by its first line and its body, text in quotes, and other bytes as a dump.
pub fn preview(bytes: &[u8]) -> String {
    http(bytes).or_else(|| quoted(bytes)).unwrap_or_else(|| dump(bytes))
}

fn http(bytes: &[u8]) -> Option<String> {
    let line = str::from_utf8(&bytes[..bytes.iter().position(|byte| *byte == b'\r')?]).ok()?;
    let request = || line.strip_suffix(" HTTP/1.1").or_else(|| line.strip_suffix(" HTTP/1.0"));
    let head = if line.starts_with("HTTP/1.") { line } else { request()? };
    let head = shown(head);
    Some(match bytes.windows(4).position(|part| part == b"\r\n\r\n").map(|end| &bytes[end + 4..]) {
        None | Some([]) => head,
        Some(body) => format!("{head} {}", quoted(body).unwrap_or_else(|| dump(body))),
    })
}

/// Returns text without its last line break; `None` for other bytes.
fn quoted(bytes: &[u8]) -> Option<String> {
    let start = &bytes[..bytes.len().min(4 * CHARACTERS + 8)];
    let text = match str::from_utf8(start) {
        Ok(text) => text,
        // The data may end within a character.
        Err(error) if error.error_len().is_none() && error.valid_up_to() > 3 => {
            str::from_utf8(&start[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    let is_text = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t' | '\x1b');
    let line = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).filter(|line| !line.is_empty());
    text.chars().all(is_text).then(|| format!("\"{}\"", shown(line.unwrap_or(text))))
}

/// Returns the beginning of a text in one line.
fn shown(text: &str) -> String {
    let mut shown = String::new();
    let mut characters = text.chars();
    characters.by_ref().take(CHARACTERS).for_each(|c| push(&mut shown, c));
    shown.extend(characters.next().map(|_| '…'));
    shown
}

/// Returns bytes in hexadecimal, and the words among them as text.
fn dump(bytes: &[u8]) -> String {
    let mut parts = Vec::new();
    let mut rest = bytes;
    let mut room = DUMPED;
    while let (Some(first), 1..) = (rest.first(), room) {
        let is_letter = |byte: &&u8| byte.is_ascii_graphic() || **byte == b' ';
        let word = rest.iter().take(DUMPED).take_while(is_letter).count();
        let length = if word >= 4 { word } else { 1 };
        parts.push(match length {
            1 => format!("{first:02x}"),
            _ => format!("\"{}\"", String::from_utf8_lossy(&rest[..word])),
        });
        room = room.saturating_sub(length.div_ceil(3));
        rest = &rest[length..];
    }
    if !rest.is_empty() {
        parts.push(format!("… ({} bytes)", bytes.len()));
    }
    parts.join(" ")
}

/// Appends a character; as an escape sequence if it could control a terminal or the direction of text.
fn push(text: &mut String, c: char) {
    let steers =
        matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if c.is_control() || steers {
        _ = write!(text, "{}", c.escape_debug());
    } else {
        text.push(c);
    }
}

/// Escapes the characters that could control a terminal, except line breaks and tabs.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, '\n' | '\t') { shown.push(c) } else { push(&mut shown, c) }
    }
    shown
}

/// Removes the escape sequences with which loggers colour their lines.
pub(crate) fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').strip_prefix('m') {
            Some(rest) => plain.push_str(rest),
            None => plain.extend(["\x1b[", part]),
        }
    }
    plain
}

/// Formats a duration with three significant digits, in the largest unit that does not make it less than 1.
pub fn span(duration: Duration) -> String {
    let nanos = duration.as_nanos() as f64;
    for (unit, size) in [("s", 1e9), ("ms", 1e6), ("µs", 1e3)] {
        let amount = nanos / size;
        if amount >= 0.9995 {
            let decimals = if amount >= 99.95 {
                0
            } else if amount >= 9.995 {
                1
            } else {
                2
            };
            let text = format!("{amount:.decimals$}");
            let text =
                if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
            return format!("{text} {unit}");
        }
    }
    format!("{nanos} ns")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_shown_as_text_as_http_or_as_a_dump() {
        let previews: [(&[u8], &str); 9] = [
            (b"PUT x 1\n", r#""PUT x 1""#),
            (b"*1\r\n$4\r\nPING\r\n", r#""*1\r\n$4\r\nPING""#),
            (b"a\x1b[2J\xe2\x80\xae", r#""a\u{1b}[2J\u{202e}""#),
            (b"GET /a?b=1 HTTP/1.1\r\nHost: a\r\n\r\n", "GET /a?b=1"),
            (b"PUT /x HTTP/1.1\r\nHost: a\r\n\r\n[1]", r#"PUT /x "[1]""#),
            (b"HTTP/1.1 503 Busy\r\nA: b\r\n\r\n\0\x01", "HTTP/1.1 503 Busy 00 01"),
            (b"\0\x05hello\xff", r#"00 05 "hello" ff"#),
            (b"\xc3", "c3"),
            (b"\n", r#""\n""#),
        ];
        for (bytes, text) in previews {
            assert_eq!(preview(bytes), text);
        }
        assert!(preview(&[0; 1000]).ends_with("00 … (1000 bytes)"));
        assert_eq!(preview("€".repeat(1000).as_bytes()), format!("\"{}…\"", "€".repeat(CHARACTERS)));
    }

    #[test]
    fn colours_are_removed_and_other_sequences_are_escaped() {
        let line = without_colours("\x1b[1;32m INFO\x1b[0m a\x1b[2Jb\x1b]0;title\x07\r");
        assert_eq!(printable(&line), r" INFO a\u{1b}[2Jb\u{1b}]0;title\u{7}\r");
    }
}
