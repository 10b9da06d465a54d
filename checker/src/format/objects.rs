//! JSON objects one per line; or in an array; or each over several lines.

use super::Error;
use super::edn::{Dialect, Reader, Value};
use super::fields::Expected;
use super::line_reader::{LineReader, is_comment};
use super::porcupine_events::{Paired, Pairing, is_event};
use std::io::{BufRead, Empty, ErrorKind};

/// Reads JSON objects one by one.
pub(crate) struct Objects<R> {
    file: String,
    /// What the objects are, for errors: `operation` or `transaction`.
    what: &'static str,
    source: Source<R>,
    line: u64,
}

enum Source<R> {
    /// Nothing was read; it is not known yet how the objects stand.
    Unread(R),
    Lines(LineReader<R>),
    Stream(Reader<R>),
    /// The operations that Porcupine's events were paired into.
    Paired(std::vec::IntoIter<Paired>),
    /// Objects that were never text. Each counts as one line.
    Values(std::vec::IntoIter<Value>),
    Failed,
}

/// One object, as far as it was read.
pub(crate) enum Object<'a> {
    /// A line that is not empty.
    Line(&'a str),
    Value(Value),
}

impl Objects<Empty> {
    pub(crate) fn of_values(values: Vec<Value>) -> Self {
        Self { file: String::new(), what: "operation", source: Source::Values(values.into_iter()), line: 0 }
    }
}

impl<R: BufRead> Objects<R> {
    /// `file` is the name that errors show.
    pub(crate) fn new(file: impl Into<String>, what: &'static str, input: R) -> Self {
        Self { file: file.into(), what, source: Source::Unread(input), line: 0 }
    }

    /// Returns the line on which the last object began, from 1.
    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    /// Returns an error about the last object.
    pub(crate) fn expected(&self, what: impl Into<String>) -> Error {
        Error::expected(&self.file, self.line, what)
    }

    /// Returns the next object; `None` at the end. Empty lines and comments are skipped.
    pub(crate) fn next(&mut self) -> Result<Option<Object<'_>>, Error> {
        if matches!(self.source, Source::Unread(_)) {
            self.open()?;
            match self.next_value()? {
                Some(first) if is_event(&first) => self.pair_events(first)?,
                first => return Ok(first.map(Object::Value)),
            }
        }
        match &mut self.source {
            Source::Lines(lines) => {
                while lines.advance()? {
                    if !lines.is_blank() {
                        self.line = lines.number();
                        return lines.text().map(Object::Line).map(Some);
                    }
                }
                Ok(None)
            }
            Source::Stream(reader) => match reader.next().transpose()? {
                None => Ok(None),
                Some((line, value)) => {
                    self.line = line;
                    Ok(Some(Object::Value(value)))
                }
            },
            Source::Paired(operations) => Ok(operations.next().map(|Paired { line, fields }| {
                self.line = line;
                Object::Value(Value::Map(fields))
            })),
            Source::Values(values) => {
                self.line += 1;
                Ok(values.next().map(Object::Value))
            }
            Source::Unread(_) | Source::Failed => Ok(None),
        }
    }

    /// Like `next`, and parses the object.
    pub(crate) fn next_value(&mut self) -> Result<Option<Value>, Error> {
        match self.next()? {
            None => Ok(None),
            Some(Object::Value(value)) => Ok(Some(value)),
            Some(Object::Line(text)) => {
                let text = text.to_owned();
                self.parse(&text).map(Some)
            }
        }
    }

    /// Returns whether the times of the objects are nanoseconds, and not positions in a list of events.
    pub(crate) fn is_timed(&self) -> bool {
        !matches!(self.source, Source::Paired(_))
    }

    /// Reads the rest of the input as Porcupine's events.
    #[cold]
    fn pair_events(&mut self, first: Value) -> Result<(), Error> {
        let mut pairing = Pairing::default();
        let mut next = Some(first);
        while let Some(event) = next {
            pairing.add(self.line, &event).map_err(|Expected(what)| self.expected(what))?;
            next = self.next_value()?;
        }
        self.source = Source::Paired(pairing.operations.into_iter());
        Ok(())
    }

    /// Parses the text of a line.
    pub(crate) fn parse(&self, text: &str) -> Result<Value, Error> {
        let mut reader = Reader::of_text(text, Dialect::Json).after_lines(self.line - 1);
        let value = reader.next().transpose().and_then(|value| match reader.next().transpose()? {
            Some(_) => Err(self.expected("nothing after it on its line")),
            None => Ok(value),
        });
        let reason = match value {
            Ok(Some((_, value))) => return Ok(value),
            Ok(None) => "and not an empty line".to_owned(),
            Err(Error::Expected { expected, .. }) => {
                format!("with {}", expected.replace("the file ends", "the line ends"))
            }
            Err(error) => return Err(error),
        };
        Err(Error::Json { file: self.file.clone(), line: self.line, what: self.what, reason })
    }

    /// Finds out how the objects stand: a bracket at the beginning, or a brace alone on its line, opens a
    /// stream of values.
    fn open(&mut self) -> Result<(), Error> {
        let Source::Unread(mut input) = std::mem::replace(&mut self.source, Source::Failed) else {
            return Ok(());
        };
        let mut skipped = 0;
        let is_stream = loop {
            let available = match input.fill_buf() {
                Ok(available) => available,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(Error::io(&self.file, skipped + 1, error)),
            };
            let blank = available.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
            let rest = &available[blank..];
            if is_comment(rest)
                && let Some(length) = rest.iter().position(|byte| b"\r\n".contains(byte))
            {
                skipped += available[..blank].iter().filter(|byte| **byte == b'\n').count() as u64;
                input.consume(blank + length);
                continue;
            }
            if !rest.is_empty() || available.is_empty() {
                let after_brace = rest.strip_prefix(b"{").map(|rest| rest.trim_ascii_start());
                let breaks = after_brace.is_some_and(|after| {
                    rest[..rest.len() - after.len()].contains(&b'\n') && !after.starts_with(b"{")
                });
                break rest.starts_with(b"[") || breaks;
            }
            skipped += available.iter().filter(|byte| **byte == b'\n').count() as u64;
            input.consume(blank);
        };
        let file = self.file.clone();
        self.source = match is_stream {
            true => Source::Stream(Reader::new(file, input, Dialect::Json).after_lines(skipped)),
            false => Source::Lines(LineReader::new(file, input).after_lines(skipped)),
        };
        Ok(())
    }
}
