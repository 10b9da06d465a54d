//! Reads the entries of one part. Depending on the format, each is an operation, a transaction or an event.

use super::Span;
use crate::format::edn::{Dialect, Reader, Value};
use crate::format::events::Event;
use crate::format::fields::{Expected, Fields};
use crate::format::{Error, Format, Object, Objects, begin, fast_line, nanoseconds, porcupine};
use std::io::BufRead;

/// The names of the field that identifies the client of an operation or of an event.
const CLIENT_FIELDS: [&str; 3] = ["process", "clientid", "client"];

const NEEDS_TIMES: &str = "times of one clock, by which the files can be joined";

pub(super) struct Entry {
    pub(super) line: u64,
    content: Content,
}

enum Content {
    /// A JSON line, which is parsed only if that is necessary.
    Line(String),
    Value(Value),
}

/// The client of an entry, and its times.
pub(super) struct Activity {
    pub(super) client: String,
    pub(super) span: Span,
}

pub(super) struct Entries<'a> {
    file: String,
    pub(super) format: Format,
    source: Source<Box<dyn BufRead + 'a>>,
    /// The buffer for the fields of a line.
    fields: Fields,
}

enum Source<R> {
    Operations(Objects<R>),
    Events(Reader<R>),
}

impl<'a> Entries<'a> {
    pub(super) fn open(
        file: &str,
        format: Option<Format>,
        mut input: Box<dyn BufRead + 'a>,
    ) -> Result<Self, Error> {
        let start = input.fill_buf().map_err(|error| Error::io(file, 1, error))?;
        // Go writes a nil slice like this.
        if start.trim_ascii() == b"null" {
            let length = start.trim_ascii_end().len();
            input.consume(length);
        }
        let (format, input) = begin(file, format, input)?;
        let input: Box<dyn BufRead + 'a> = Box::new(input);
        let source = match format {
            Format::Log => {
                return Err(Error::expected(file, 1, format!("{NEEDS_TIMES}; a text log has none")));
            }
            Format::Jsonl => Source::Operations(Objects::new(file, "operation", input)),
            Format::Edn => Source::Events(Reader::new(file, input, Dialect::Edn).lossy()),
            Format::Json => Source::Events(Reader::new(file, input, Dialect::Json).lossy()),
        };
        Ok(Entries { file: file.to_owned(), format, source, fields: Fields::default() })
    }

    pub(super) fn next(&mut self) -> Result<Option<Entry>, Error> {
        match &mut self.source {
            Source::Events(reader) => Ok(reader
                .next()
                .transpose()?
                .map(|(line, value)| Entry { line, content: Content::Value(value) })),
            Source::Operations(objects) => {
                let content = objects.next()?.map(|object| match object {
                    Object::Line(text) => Content::Line(text.trim_ascii().to_owned()),
                    Object::Value(value) => Content::Value(value),
                });
                if !objects.is_timed() {
                    return Err(objects.expected(format!("{NEEDS_TIMES}; Porcupine's events have none")));
                }
                Ok(content.map(|content| Entry { line: objects.line(), content }))
            }
        }
    }

    /// Returns the activity of the latest entry, or `None` for an event of the nemesis.
    pub(super) fn activity(&mut self, entry: Entry) -> Result<Option<Activity>, Error> {
        if let Content::Line(text) = &entry.content
            && fast_line::read(text, &mut self.fields)
            && let Fields { client: Some(client), call: Some(call), ret, .. } = self.fields
        {
            return Ok(Some(Activity { client: client.to_string(), span: span(call, ret) }));
        }
        let value = self.parse(entry.content)?;
        self.activity_of(entry.line, &value)
    }

    /// Returns the latest entry as one line, with `prefix` before the name of its client.
    pub(super) fn print(&mut self, entry: Entry, prefix: Option<&str>) -> Result<String, Error> {
        let mut value = match entry.content {
            Content::Line(text) if prefix.is_none() && text.starts_with('{') && text.ends_with('}') => {
                return Ok(text);
            }
            content => self.parse(content)?,
        };
        if let Value::Tagged(..) = value {
            value = value.untagged().clone();
        }
        if let Some(prefix) = prefix
            && let Some(Activity { client, .. }) = self.activity_of(entry.line, &value)?
        {
            set_client(&mut value, self.format, format!("{prefix}{client}"));
        }
        Ok(if self.format == Format::Edn { value.to_string() } else { value.to_json() })
    }

    fn parse(&self, content: Content) -> Result<Value, Error> {
        match (content, &self.source) {
            (Content::Value(value), _) => Ok(value),
            (Content::Line(text), Source::Operations(objects)) => objects.parse(&text),
            (Content::Line(_), Source::Events(_)) => unreachable!("events are parsed when they are read"),
        }
    }

    fn activity_of(&mut self, line: u64, value: &Value) -> Result<Option<Activity>, Error> {
        let activity = match &mut self.source {
            Source::Operations(_) => of_operation(value).map(Some),
            Source::Events(reader) => Event::of_lossy(line, value, reader.take_damage())
                .and_then(|event| event.as_ref().map(of_event).transpose()),
        };
        activity.map_err(|Expected(what)| Error::expected(&self.file, line, what))
    }
}

fn span(call: u64, returned: Option<u64>) -> Span {
    // The greatest time stands for an unknown outcome.
    Span { first: call, last: returned.filter(|time| *time != i64::MAX.unsigned_abs()).unwrap_or(call) }
}

fn of_operation(value: &Value) -> Result<Activity, Expected> {
    let time = |name| porcupine::field(value, name).map(|time| nanoseconds(name, time));
    let call = time("call").unwrap_or_else(|| Err(Expected::field("call", "nanoseconds")))?;
    let client = CLIENT_FIELDS[1..].iter().find_map(|name| porcupine::field(value, name));
    let client = client.map(|client| client.spelled().into_owned()).unwrap_or_default();
    Ok(Activity { client, span: span(call, time("return").and_then(Result::ok)) })
}

fn of_event(event: &Event) -> Result<Activity, Expected> {
    let time = event.time.ok_or_else(|| Expected(format!("{NEEDS_TIMES}; this event has no :time")))?;
    Ok(Activity { client: event.process.to_string(), span: span(time, None) })
}

fn set_client(entry: &mut Value, format: Format, client: String) {
    let Value::Map(fields) = entry else { return };
    let names = if format == Format::Jsonl { &CLIENT_FIELDS[1..] } else { &CLIENT_FIELDS[..1] };
    fields.retain(|(field, _)| !names.iter().any(|name| porcupine::is_named(field, name)));
    fields.push((Value::Text(names[names.len() - 1].to_owned()), Value::Text(client)));
}
