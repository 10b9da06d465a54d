//! Joins files that each have a part of one history, such as the operations of one client.
//!
//! The result is one text for the usual readers, so that a joined history is validated like any other.
//! Each entry keeps its line number, plus the lines of the files before it.

use super::edn::{Dialect, Reader, Value};
use super::events::Event;
use super::fields::Expected;
use super::{Error, Format, Objects, begin, nanoseconds, porcupine};
use std::collections::BTreeMap;
use std::io::BufRead;

/// The names of the field that identifies the client of an operation or of an event.
const CLIENT_FIELDS: [&str; 3] = ["process", "clientid", "client"];

const NEEDS_TIMES: &str = "times of one clock, by which the files can be joined";

/// One record of a history file. Depending on the format, it is an operation, a transaction or an event.
struct Entry {
    line: u64,
    value: Value,
    /// `None` for an event of the nemesis.
    client: Option<String>,
}

/// The interval in which a client was active.
#[derive(Clone, Copy)]
struct Span {
    first: u64,
    last: u64,
}

impl Span {
    fn overlaps(self, other: Span) -> bool {
        self.first < other.last && other.first < self.last
    }
}

/// The content of one file.
pub struct Part {
    file: String,
    format: Format,
    entries: Vec<Entry>,
    clients: BTreeMap<String, Span>,
}

impl Part {
    /// Reads up to `limit` entries of a file. Fails if they have no times.
    pub fn read(
        file: &str,
        format: Option<Format>,
        input: impl BufRead,
        limit: usize,
    ) -> Result<Part, Error> {
        let (format, input) = begin(file, format, input)?;
        let mut part = Part { file: file.to_owned(), format, entries: Vec::new(), clients: BTreeMap::new() };
        match format {
            Format::Log => {
                return Err(Error::expected(file, 1, format!("{NEEDS_TIMES}; a text log has none")));
            }
            Format::Jsonl => part.read_operations(Objects::new(file, "operation", input), limit)?,
            Format::Edn => part.read_events(Reader::new(file, input, Dialect::Edn).lossy(), limit)?,
            Format::Json => part.read_events(Reader::new(file, input, Dialect::Json).lossy(), limit)?,
        }
        Ok(part)
    }

    fn read_operations(&mut self, mut objects: Objects<impl BufRead>, limit: usize) -> Result<(), Error> {
        while self.entries.len() < limit
            && let Some(value) = objects.next_value()?
        {
            if !objects.is_timed() {
                return Err(objects.expected(format!("{NEEDS_TIMES}; Porcupine's events have none")));
            }
            let time = |name| porcupine::field(&value, name).map(|time| nanoseconds(name, time));
            let first = time("call").unwrap_or_else(|| Err(Expected::field("call", "nanoseconds")));
            let first = first.map_err(|Expected(what)| objects.expected(what))?;
            // The greatest time stands for an unknown outcome.
            let last = time("return").and_then(Result::ok).filter(|time| *time != i64::MAX.unsigned_abs());
            let client = CLIENT_FIELDS[1..].iter().find_map(|name| porcupine::field(&value, name));
            let client = client.map(|client| client.spelled().into_owned()).unwrap_or_default();
            self.add(objects.line(), value, client, Span { first, last: last.unwrap_or(first) });
        }
        Ok(())
    }

    fn read_events(&mut self, mut reader: Reader<impl BufRead>, limit: usize) -> Result<(), Error> {
        while self.entries.len() < limit
            && let Some((line, value)) = reader.next().transpose()?
        {
            let expected = |Expected(what)| Error::expected(&self.file, line, what);
            let Some(event) = Event::of_lossy(line, &value, reader.take_damage()).map_err(expected)? else {
                self.entries.push(Entry { line, value, client: None });
                continue;
            };
            let time = event
                .time
                .ok_or_else(|| expected(Expected(format!("{NEEDS_TIMES}; this event has no :time"))))?;
            self.add(
                line,
                value.untagged().clone(),
                event.process.to_string(),
                Span { first: time, last: time },
            );
        }
        Ok(())
    }

    fn add(&mut self, line: u64, value: Value, client: String, span: Span) {
        let known = self.clients.entry(client.clone()).or_insert(span);
        *known = Span { first: known.first.min(span.first), last: known.last.max(span.last) };
        self.entries.push(Entry { line, value, client: Some(client) });
    }

    /// Returns whether a client of the same name is active in both files at once.
    fn clashes_with(&self, other: &Part) -> bool {
        self.clients.iter().any(|(name, span)| other.clients.get(name).is_some_and(|it| it.overlaps(*span)))
    }

    /// Returns whether the file has no entry of a client.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    /// Returns whether two files seem to belong to one history. Separate runs of a test have the same
    /// clients, whereas parts have different ones, or a single one each.
    pub fn complements(&self, other: &Part) -> bool {
        let is_disjoint = self.clients.keys().all(|name| !other.clients.contains_key(name));
        let has_one_client = self.clients.len() == 1 && other.clients.len() == 1;
        self.format == other.format && (is_disjoint || has_one_client && self.clashes_with(other))
    }
}

/// A history that was joined from several files. Read it with
/// [`Options::orders_by_time`](super::Options::orders_by_time).
#[non_exhaustive]
pub struct Joined {
    /// The entries of all files.
    pub text: String,
    /// The format of `text`.
    pub format: Format,
    /// For each file, the number of lines of `text` before its first line.
    pub offsets: Vec<u64>,
    /// Whether the names of the clients were prefixed with the numbers of their files, as in `f2/0`.
    pub has_renamed_clients: bool,
}

/// Joins files of the same format into one history. A client name that occurs in several files means one client.
/// If its activity in these files overlaps in time, they are treated as different clients.
pub fn join(parts: Vec<Part>) -> Result<Joined, Error> {
    let mut filled = parts.iter().filter(|part| !part.entries.is_empty());
    let format = filled.next().map_or(Format::Jsonl, |part| part.format);
    if let Some(other) = filled.find(|part| part.format != format) {
        let what = format!("the format of the files before it, which is {format}; it is {}", other.format);
        return Err(Error::expected(&other.file, 1, what));
    }
    let has_renamed_clients = parts
        .iter()
        .enumerate()
        .any(|(index, part)| parts[..index].iter().any(|other| part.clashes_with(other)));
    // Within a list, several entries may share a line.
    let mut joined = Joined { text: "[".to_owned(), format, offsets: Vec::new(), has_renamed_clients };
    let mut lines = 0;
    for (number, part) in (1..).zip(parts) {
        joined.offsets.push(lines);
        let mut current = 1;
        for Entry { line, mut value, client } in part.entries {
            if let Some(client) = client.filter(|_| has_renamed_clients) {
                set_client(&mut value, format, format!("f{number}/{client}"));
            }
            joined.text.extend((current..line).map(|_| '\n'));
            current = line;
            joined.text += &if format == Format::Edn { value.to_string() } else { value.to_json() };
        }
        joined.text.push('\n');
        lines += current;
    }
    joined.text.push(']');
    Ok(joined)
}

fn set_client(entry: &mut Value, format: Format, client: String) {
    let Value::Map(fields) = entry else { return };
    let names = if format == Format::Jsonl { &CLIENT_FIELDS[1..] } else { &CLIENT_FIELDS[..1] };
    fields.retain(|(field, _)| !names.iter().any(|name| porcupine::is_named(field, name)));
    fields.push((Value::Text(names[names.len() - 1].to_owned()), Value::Text(client)));
}
