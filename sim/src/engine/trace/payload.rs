//! Payloads in a form that a person can read: `key "x", version 3`.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

/// The most bytes of a payload that a trace contains.
const LONGEST: usize = 1000;

/// Returns a value as text, cut off where it becomes too long.
///
/// The call is dynamic, so that the JSON serializer is compiled once and not for every type of message.
pub(super) fn describe(value: &dyn erased_serde::Serialize) -> String {
    let mut text = Cut(Vec::new());
    // An error means that the output was truncated, or that the value has no JSON form.
    let is_whole = value.serialize(&mut Serializer::with_formatter(&mut text, Words::default())).is_ok();
    let mut text = String::from_utf8_lossy(&text.0).trim_end_matches('\u{fffd}').to_owned();
    if !is_whole {
        text.push('…');
    }
    text
}

/// Cuts off a text where it becomes too long.
pub(super) fn shortened(text: &str) -> String {
    let ending = if text.chars().nth(LONGEST).is_some() { "…" } else { "" };
    format!("{text:.LONGEST$}{ending}")
}

/// A writer that fails once it has too many bytes.
struct Cut(Vec<u8>);

impl Write for Cut {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(LONGEST - self.0.len());
        self.0.extend_from_slice(&bytes[..taken]);
        if taken == 0 && !bytes.is_empty() { Err(io::ErrorKind::WriteZero.into()) } else { Ok(taken) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes JSON without quotes around keys and without braces around the whole.
#[derive(Default)]
struct Words {
    depth: usize,
    in_key: bool,
}

impl Formatter for Words {
    fn begin_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.depth += 1;
        to.write_all(if self.depth > 1 { b"{" } else { b"" })
    }

    fn end_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.depth -= 1;
        to.write_all(if self.depth > 0 { b"}" } else { b"" })
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, to: &mut W, is_first: bool) -> io::Result<()> {
        self.in_key = true;
        to.write_all(if is_first { b"" } else { b", " })
    }

    fn end_object_key<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.in_key = false;
        Ok(())
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(b" ")
    }

    fn begin_string<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(if self.in_key { b"" } else { b"\"" })
    }

    fn end_string<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(if self.in_key { b"" } else { b"\"" })
    }

    fn begin_array<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.depth += 1;
        to.write_all(b"[")
    }

    fn end_array<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.depth -= 1;
        to.write_all(b"]")
    }

    fn begin_array_value<W: ?Sized + Write>(&mut self, to: &mut W, is_first: bool) -> io::Result<()> {
        to.write_all(if is_first { b"" } else { b", " })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Put<'a> {
        key: &'a str,
        versions: Vec<Option<u8>>,
        inner: Option<Box<Put<'a>>>,
    }

    #[test]
    fn a_payload_is_readable_and_short() {
        let inner = Put { key: "b", versions: vec![], inner: None };
        let put = Put { key: "a \"", versions: vec![Some(1), None], inner: Some(Box::new(inner)) };
        let text = r#"key "a \"", versions [1, null], inner {key "b", versions [], inner null}"#;
        assert_eq!(describe(&put), text);
        assert_eq!(describe(&()), "null");
        let long = describe(&"ä".repeat(1000));
        assert!(long.ends_with("ää…") && long.len() < LONGEST + 4, "{long}");
    }
}
