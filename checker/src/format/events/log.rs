//! Jepsen's text logs: `INFO  jepsen.util - 4<tab>:invoke<tab>:read<tab>nil`, or with spaces in place of the
//! tabs.

use super::line::{Event, Kind, process};
use super::nemesis::Nemesis;
use crate::format::Error;
use crate::format::edn::{Dialect, Reader, Value};
use crate::format::fields::Expected;
use crate::format::line_reader::LineReader;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::io::BufRead;
use std::ops::Bound;

/// Reads the events of a log, one per line. Other lines are skipped. Ends after the first error.
pub struct Log<R> {
    lines: LineReader<R>,
    /// The latest date and second of an event.
    latest: Option<(String, u32)>,
    /// The words of all values so far.
    words: BTreeSet<String>,
    is_after_recovery: bool,
    /// The name of the last event's operation in its original case.
    pub(super) last_name: String,
    pub(super) nemesis: Nemesis,
}

/// What Maelstrom logs before the final operations of a run.
const RECOVERY: &str = "Waiting for recovery...";

/// Jepsen's logger of operations. Some log patterns put nothing between its name and the message.
const LOGGER: &str = "jepsen.util";

/// Operations after which a read may return a value that is in no call, such as a sum.
const COMBINING: [&str; 3] = ["add", "append", "inc"];

/// The error for a last line that the end of the file may have cut: another value begins as its value does.
const CUT: &str = "the end of the line; the file ends within this event and may be cut: end it with a newline if it is whole";

/// The error where logs of several clients were joined.
const OUT_OF_ORDER: &str =
    "the events in the order of their times, which go back here: sort the lines of joined logs by time";

/// Returns the date of a line and the second of that day: `2026-01-31 23:59:59`.
fn date_and_second(line: &str) -> Option<(&str, u32)> {
    const SHAPE: &[u8] = b"0000-00-00 00:00:00";
    const FARTHEST: usize = 40;
    let fits = |text: &[u8]| {
        text.iter().zip(SHAPE).all(|(byte, shape)| match shape {
            b'0' => byte.is_ascii_digit(),
            b' ' => matches!(byte, b' ' | b'T'),
            _ => byte == shape,
        })
    };
    let at = line.as_bytes().windows(SHAPE.len()).take(FARTHEST).position(fits)?;
    let (date, time) = (line.get(at..at + 10)?, line.get(at + 11..at + SHAPE.len())?);
    let second =
        time.split(':').filter_map(|part| part.parse::<u32>().ok()).fold(0, |sum, part| sum * 60 + part);
    Some((date, second))
}

/// Whether a time is more than a second before the latest one. Concurrent threads may log out of order by
/// less.
fn goes_back((latest, at): (&str, u32), (date, second): (&str, u32)) -> bool {
    const DAY: u32 = 24 * 60 * 60;
    match date.cmp(latest) {
        Ordering::Less => at + DAY > second + 1,
        Ordering::Equal => at > second + 1,
        Ordering::Greater => false,
    }
}

/// Whether a line is an event, or a misspelt one. An event has a kind after the process. A misspelt one has
/// another word there, but its message begins with the process, and an operation follows or nothing does.
pub(crate) fn is_event(line: &str) -> bool {
    let columns = columns(line);
    let [before, kind, rest @ ..] = &columns[..] else { return false };
    let Some(kind) = kind.strip_prefix(':') else { return false };
    let process = last_word(before);
    let date_and_level = before.trim_end().strip_suffix(process).unwrap_or_default().trim_end();
    let numbered = is_number(process);
    // Prose has no number before a tab.
    let begins_the_message = date_and_level.is_empty()
        || date_and_level.ends_with(['-', ':'])
        || last_word(date_and_level) == LOGGER
        || numbered && line.contains('\t');
    let operation_follows = rest.first().map(|operation| operation.starts_with(':'));
    Kind::of(kind).is_some()
        || begins_the_message
            && operation_follows
                .map_or(numbered, |it_does| it_does && (numbered || process.starts_with(char::is_alphabetic)))
}

/// Returns a line without the escape sequences that colour it on a terminal.
pub(crate) fn without_colours(line: &str) -> Cow<'_, str> {
    if memchr::memchr(0x1b, line.as_bytes()).is_none() {
        return Cow::Borrowed(line);
    }
    let mut parts = line.split("\x1b[");
    let first = parts.next().into_iter();
    let texts = parts.map(|part| {
        part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').get(1..).unwrap_or(part)
    });
    Cow::Owned(first.chain(texts).collect())
}

/// Returns the words of the operation and its value, which follow the kind.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let is_between = |c: char| c.is_whitespace() || "[](){}\",:".contains(c);
    let after_kind = columns(line).into_iter().skip(2);
    after_kind.flat_map(move |column| column.split(is_between)).filter(|word| !word.is_empty())
}

fn last_word(text: &str) -> &str {
    text.split_whitespace().last().unwrap_or_default()
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits a line at tabs, or else at spaces outside of brackets. The first column ends with the process.
fn columns(line: &str) -> Vec<&str> {
    let line = line.trim_end();
    if line.contains('\t') {
        // Some log patterns have tabs between date, level and message, too.
        let columns: Vec<&str> = line.split('\t').map(str::trim).collect();
        // The process stands in the column before the kind. Its name may begin with a colon, too.
        let is_kind = |pair: &[&str]| {
            let kind = pair[1].strip_prefix(':');
            kind.is_some_and(|kind| is_number(last_word(pair[0])) || Kind::of(kind).is_some())
        };
        let process = columns.windows(2).position(is_kind);
        let process = process.or_else(|| columns.windows(2).position(|pair| pair[1].starts_with(':')));
        return columns[process.unwrap_or(0)..].to_vec();
    }
    let Some((before, _)) = line.split_once(" :") else { return vec![line] };
    let process = last_word(before);
    let numbered = is_number(process);
    if !numbered && !process.starts_with(char::is_alphabetic) {
        return vec![line];
    }
    let mut columns = vec![before];
    let mut rest = line[before.len()..].trim_start();
    while !rest.is_empty() {
        let bracket = rest.find(']').filter(|_| rest.starts_with('[')).map(|at| at + 1);
        let end = bracket.or_else(|| rest.find(char::is_whitespace)).unwrap_or(rest.len());
        let (column, more) = rest.split_at(end);
        columns.push(column);
        rest = more.trim_start();
    }
    // Prose has words before a colon, too.
    let names_operation = columns.len() >= 4 && columns[2].starts_with(':');
    if numbered || names_operation { columns } else { vec![line] }
}

impl<R: BufRead> Log<R> {
    /// `file` is the name that errors show.
    pub fn new(file: impl Into<String>, input: R) -> Self {
        Self {
            lines: LineReader::new(file, input),
            latest: None,
            words: BTreeSet::new(),
            is_after_recovery: false,
            last_name: String::new(),
            nemesis: Nemesis::default(),
        }
    }

    /// Whether the log has said that the final operations follow.
    pub(super) fn is_after_recovery(&self) -> bool {
        self.is_after_recovery
    }

    fn read(&mut self) -> Result<Option<Event>, Error> {
        loop {
            let number = self.lines.number() + 1;
            if !self.lines.advance()? {
                return Ok(None);
            }
            let text = self.lines.lossy_text();
            let line = &*without_colours(&text);
            if !is_event(line) || line.starts_with("# ") {
                self.is_after_recovery |= line.trim_end().ends_with(RECOVERY);
                continue;
            }
            if let Some((date, second)) = date_and_second(line) {
                match &self.latest {
                    Some((latest, at)) if goes_back((latest, *at), (date, second)) => {
                        return Err(self.lines.expected(OUT_OF_ORDER));
                    }
                    Some((latest, at)) if (latest.as_str(), *at) >= (date, second) => {}
                    _ => self.latest = Some((date.to_owned(), second)),
                }
            }
            let mut event = match event(number, line) {
                Ok(Some(event)) => event,
                Ok(None) => {
                    self.nemesis.add_columns(number, &columns(line));
                    continue;
                }
                Err(Expected(what)) => return Err(self.lines.expected(what)),
            };
            self.last_name.clone_from(&event.f);
            event.f.make_ascii_lowercase();
            if matches!(text, Cow::Owned(_)) && event.is_damaged() {
                self.lines.text()?;
            }
            // The value stands last.
            if line.ends_with(['\n', ']', ')', '}', '"']) || line.ends_with("nil") {
                for word in words(line).filter(|word| !self.words.contains(*word)).collect::<Vec<_>>() {
                    self.words.insert(word.to_owned());
                }
                return Ok(Some(event));
            }
            let last = words(line).last().unwrap_or_default();
            let mut longer = self.words.range::<str, _>((Bound::Excluded(last), Bound::Unbounded));
            let is_part = longer.next().is_some_and(|word| word.starts_with(last));
            let is_read = event.kind == Kind::Ok && matches!(&*event.f, "read" | "get" | "dequeue" | "pop");
            let is_known =
                self.words.contains(last) && !COMBINING.iter().any(|name| self.words.contains(*name));
            match event.kind {
                // No reply can depend on a call after it.
                Kind::Invoke => return Ok(None),
                _ if is_part || is_read && !is_known => return Err(self.lines.expected(CUT)),
                _ => return Ok(Some(event)),
            }
        }
    }
}

impl<R: BufRead> Iterator for Log<R> {
    type Item = Result<Event, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

fn event(line: u64, text: &str) -> Result<Option<Event>, Expected> {
    let columns = columns(text);
    let [before, kind, columns @ ..] = &columns[..] else { return Ok(None) };
    let Some(process) = process(&datum(last_word(before))?)? else {
        return Ok(None);
    };
    let kind = Kind::of(kind.trim_start_matches(':')).ok_or_else(|| {
        Expected(format!(":invoke, :ok, :fail or :info after process {process}; it is {kind:.40}"))
    })?;
    let [f, value, rest @ ..] = columns else {
        return Err(Expected("process, type, operation and value, with tabs or spaces between them".into()));
    };
    let f = datum(f)?;
    let name = f.name().ok_or_else(|| Expected(format!("the operation's name; it is {}", f.shown())))?;
    // The value of an unknown outcome has no meaning.
    let value = if kind == Kind::Info { Value::Nil } else { datum(value)? };
    let error =
        rest.first().filter(|error| kind == Kind::Fail && !matches!(**error, "" | "\"\"" | "nil" | "false"));
    let error = error.map(|error| Value::Text((*error).to_owned()));
    Ok(Some(Event { line, process, kind, f: name.to_owned(), key: None, value, error, time: None }))
}

/// Parses the one value of a column.
fn datum(text: &str) -> Result<Value, Expected> {
    // Brackets around it keep a list from being read as a stream of values.
    let text = format!("[{}]", text.trim());
    match Reader::new("", text.as_bytes(), Dialect::Edn).collect::<Result<Vec<_>, _>>() {
        Ok(mut data) if data.len() == 1 => Ok(data.remove(0).1),
        Ok(_) => Err(Expected(format!("one value in a column; it is {:.40}", &text[1..text.len() - 1]))),
        Err(Error::Expected { expected, .. }) => Err(Expected(expected)),
        Err(error) => Err(Expected(error.to_string())),
    }
}
