//! Finds out how a file is written.

use super::Error;
use super::events;
use super::line_ends::LineEnds;
use super::line_reader::is_comment;
use std::fmt::{Display, Formatter};
use std::io::{BufRead, Cursor, ErrorKind, Read};

/// How a history is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// [JSON lines](super::jsonl): one operation per line; or an array of such objects, or of Porcupine's
    /// operations.
    Jsonl,
    /// Events as EDN maps, in a vector or one after the other: Jepsen's and Maelstrom's `history.edn`,
    /// Porcupine's kv logs.
    Edn,
    /// The same events as JSON objects.
    Json,
    /// Jepsen's text logs.
    Log,
}

impl Display for Format {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Format::Jsonl => "jsonl",
            Format::Edn => "edn",
            Format::Json => "json",
            Format::Log => "log",
        })
    }
}

/// The most bytes that are looked at to recognise a format.
const BEGINNING: usize = 64 << 10;

impl Format {
    /// Returns the format of a file that begins with `beginning`; `None` if it cannot be recognised. An empty
    /// file counts as JSON lines.
    pub fn recognise(beginning: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(after_comments(beginning));
        let first = text.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        let inside = first.trim_start_matches(|c: char| c.is_whitespace() || "[({".contains(c));
        if first.is_empty() {
            return Some(Format::Jsonl);
        }
        match (first.as_bytes()[0], inside.as_bytes().first()) {
            (b'{' | b'[', Some(b'"')) => {
                let object = first_object(inside);
                let has = |field: &str| object.contains(field);
                let is_event = has("\"process\"") && has("\"type\"");
                let is_operation = has("\"op\"") || has("\"txn\"") || has("\"client\"");
                let is_operation = is_operation || has("\"Input\"") || has("\"input\"");
                // The reader of JSON lines turns Porcupine's events into operations.
                let is_operation = is_operation || has("\"Kind\"") || has("\"kind\"") && !has("\"f\"");
                let is_list = first.starts_with('[');
                Some(if is_event || is_list && !is_operation { Format::Json } else { Format::Jsonl })
            }
            (b'{' | b'[' | b'(', Some(b':' | b'#' | b';' | b']' | b')' | b'}')) => Some(Format::Edn),
            (b'#', _) => Some(Format::Edn),
            // The first event of a log may come after megabytes about the setup.
            _ if text.lines().any(|line| events::is_event(&events::without_colours(line)))
                || text.contains("INFO") && text.contains(" jepsen.") =>
            {
                Some(Format::Log)
            }
            // The reader of JSON lines names what is wrong with it.
            (b'{', _) => Some(Format::Jsonl),
            _ => None,
        }
    }
}

/// Returns a text up to the brace that closes the object within which it begins.
fn first_object(text: &str) -> &str {
    let mut depth = 0;
    let end = text.bytes().position(|byte| {
        depth += i32::from(byte == b'{') - i32::from(byte == b'}');
        depth < 0
    });
    &text[..end.unwrap_or(text.len())]
}

/// Returns a text from its first line that is neither empty nor a comment.
fn after_comments(mut text: &[u8]) -> &[u8] {
    loop {
        text = text.trim_ascii_start();
        let line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
        // `#jepsen.history.Op{:index 0` is an event, and `#_` discards one.
        let is_edn = matches!(line, [b'#', next, ..] if next.is_ascii_alphabetic() || *next == b'_')
            && line.windows(2).any(|pair| pair == b"{:");
        if !is_comment(line) || is_edn {
            return text;
        }
        text = &text[line.len()..];
    }
}

/// Returns the format, and the content without a byte order mark and with line feeds. A compressed file, or one
/// that is not UTF-8 from the start, is an error that says so.
pub(crate) fn begin<R: BufRead>(
    file: &str,
    format: Option<Format>,
    input: R,
) -> Result<(Format, impl BufRead + use<R>), Error> {
    let mut input = LineEnds::new(input);
    let beginning = beginning(&mut input).map_err(|error| Error::io(file, 1, error))?;
    for (start, what) in FOREIGN {
        if beginning.starts_with(start) {
            return Err(Error::expected(file, 1, format!("a text; it is {what}")));
        }
    }
    let mark = if beginning.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK.len() } else { 0 };
    let Some(format) = format.or_else(|| Format::recognise(&beginning[mark..])) else {
        let what = "a history: JSON lines, EDN, JSON events or a Jepsen log; name the format if it is one";
        return Err(Error::expected(file, 1, what));
    };
    let mut beginning = Cursor::new(beginning);
    beginning.set_position(mark as u64);
    Ok((format, beginning.chain(input)))
}

/// Reads until the format can be recognised and a line is whole. A stream that still grows is not waited for
/// any longer.
fn beginning(input: &mut impl BufRead) -> std::io::Result<Vec<u8>> {
    let mut beginning = Vec::new();
    while beginning.len() < BEGINNING {
        let available = match input.fill_buf() {
            Ok(available) => available,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        if available.is_empty() {
            break;
        }
        let taken = available.len().min(BEGINNING - beginning.len());
        beginning.extend_from_slice(&available[..taken]);
        input.consume(taken);
        let text = after_comments(beginning.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&beginning));
        // Brackets alone on their line say nothing yet.
        let is_bracket = |byte: &u8| byte.is_ascii_whitespace() || b"[({".contains(byte);
        let has_line = text.iter().skip_while(|byte| is_bracket(byte)).any(|byte| *byte == b'\n');
        if has_line && Format::recognise(text).is_some() {
            break;
        }
    }
    Ok(beginning)
}

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How files begin that are not texts in UTF-8.
const FOREIGN: [(&[u8], &str); 7] = [
    (b"\x1f\x8b", "compressed with gzip; unpack it, as with gunzip -c"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd; unpack it, as with zstd -dc"),
    (b"\xfd7zXZ\0", "compressed with xz; unpack it, as with xz -dc"),
    (b"PK\x03\x04", "a zip archive; unpack it"),
    (b"JEPSEN", "in Jepsen's binary format; give the history.edn beside it"),
    (b"\xff\xfe", "in UTF-16; convert it to UTF-8"),
    (b"\xfe\xff", "in UTF-16; convert it to UTF-8"),
];
