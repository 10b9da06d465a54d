//! Reads a file line by line, holding one line in memory.

use super::Error;
use std::borrow::Cow;
use std::io::{BufRead, Read};

/// The most bytes of a line. A longer one is a sign of a broken file.
const LONGEST: u64 = 64 << 20;

/// Whether a text begins with a comment.
pub(super) fn is_comment(text: &[u8]) -> bool {
    matches!(text, [b'#' | b';', ..] | [b'/', b'/', ..])
}

/// Lines of UTF-8, counted from 1.
pub(crate) struct LineReader<R> {
    file: String,
    input: R,
    number: u64,
    buffer: Vec<u8>,
}

impl<R: BufRead> LineReader<R> {
    /// `file` is the name that errors show.
    pub(crate) fn new(file: impl Into<String>, input: R) -> Self {
        Self { file: file.into(), input, number: 0, buffer: Vec::new() }
    }

    /// Counts lines that were read from the input before.
    pub(crate) fn after_lines(self, count: u64) -> Self {
        Self { number: count, ..self }
    }

    /// Returns the number of the last line, from 1.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Returns an error about the last line.
    pub(crate) fn expected(&self, what: impl Into<String>) -> Error {
        Error::expected(&self.file, self.number, what)
    }

    /// Reads the next line; `false` at the end of the file.
    pub(crate) fn advance(&mut self) -> Result<bool, Error> {
        self.buffer.clear();
        self.number += 1;
        match (&mut self.input).take(LONGEST + 1).read_until(b'\n', &mut self.buffer) {
            Ok(0) => Ok(false),
            Ok(_) if self.buffer.len() as u64 > LONGEST => Err(self.expected("a line of at most 64 MiB")),
            Ok(_) => Ok(true),
            Err(source) => Err(Error::io(&self.file, self.number, source)),
        }
    }

    /// Whether the last line has white space or a comment only.
    pub(crate) fn is_blank(&self) -> bool {
        match self.buffer.trim_ascii_start() {
            [b'{', ..] => false,
            // After a carriage return, another line may begin.
            line => line.is_empty() || is_comment(line) && !line.trim_ascii_end().contains(&b'\r'),
        }
    }

    /// Returns the last line with its end, and U+FFFD for bytes that are not UTF-8.
    pub(crate) fn lossy_text(&self) -> Cow<'_, str> {
        std::str::from_utf8(&self.buffer)
            .map_or_else(|_| String::from_utf8_lossy(&self.buffer), Cow::Borrowed)
    }

    /// Returns the last line with its end.
    pub(crate) fn text(&self) -> Result<&str, Error> {
        std::str::from_utf8(&self.buffer).map_err(|error| {
            let at = error.valid_up_to();
            self.expected(format!("UTF-8; byte {} of the line is {:#04x}", at + 1, self.buffer[at]))
        })
    }
}
