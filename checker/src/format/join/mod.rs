//! Joins files that each have a part of one history, such as the operations of one client.
//!
//! The result is one text for the usual readers, so that a joined history is validated like any other.
//! Each entry keeps its line number, plus the lines of the files before it. No entry stays in memory: each file is
//! read once to find its clients and its length, and again while the joined text is read.

mod entries;
mod text;

use self::entries::{Activity, Entries};
use self::text::Text;
use super::{Error, Format};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader};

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

/// A summary of one file.
pub struct Part {
    file: String,
    format: Format,
    entries: usize,
    /// The line on which the last entry begins.
    last_line: u64,
    /// Whether several entries begin on one line.
    shares_lines: bool,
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
        let mut entries = Entries::open(file, format, Box::new(input))?;
        let mut part = Part {
            file: file.to_owned(),
            format: entries.format,
            entries: 0,
            last_line: 1,
            shares_lines: false,
            clients: BTreeMap::new(),
        };
        while part.entries < limit
            && let Some(entry) = entries.next()?
        {
            part.shares_lines |= part.entries > 0 && entry.line == part.last_line;
            part.last_line = entry.line;
            part.entries += 1;
            if let Some(Activity { client, span }) = entries.activity(entry)? {
                let known = part.clients.entry(client).or_insert(span);
                *known = Span { first: known.first.min(span.first), last: known.last.max(span.last) };
            }
        }
        Ok(part)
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
    pub text: Box<dyn BufRead>,
    /// The format of `text`.
    pub format: Format,
    /// For each file, the number of lines of `text` before its first line.
    pub offsets: Vec<u64>,
    /// Whether the names of the clients were prefixed with the numbers of their files, as in `f2/0`.
    pub has_renamed_clients: bool,
}

/// A function that opens a part again.
pub type Opener = Box<dyn Fn(usize) -> io::Result<Box<dyn BufRead>>>;

/// Joins files of the same format into one history. A client name that occurs in several files means one client.
/// If its activity in these files overlaps in time, they are treated as different clients. `open` returns
/// the content of the part with a given index.
pub fn join(parts: Vec<Part>, open: Opener) -> Result<Joined, Error> {
    let mut filled = parts.iter().filter(|part| part.entries > 0);
    let format = filled.next().map_or(Format::Jsonl, |part| part.format);
    if let Some(other) = filled.find(|part| part.format != format) {
        let what = format!("the format of the files before it, which is {format}; it is {}", other.format);
        return Err(Error::expected(&other.file, 1, what));
    }
    let has_renamed_clients = parts
        .iter()
        .enumerate()
        .any(|(index, part)| parts[..index].iter().any(|other| part.clashes_with(other)));
    let offsets = parts.iter().scan(0, |lines, part| Some(std::mem::replace(lines, *lines + part.last_line)));
    let offsets = offsets.collect();
    let text = Box::new(BufReader::new(Text::new(parts, open, format, has_renamed_clients)));
    Ok(Joined { text, format, offsets, has_renamed_clients })
}
