//! Produces the text of a joined history, one entry at a time.

use super::entries::Entries;
use super::{Opener, Part};
use crate::format::Format;
use std::collections::VecDeque;
use std::io::{self, Read};

pub(super) struct Text {
    parts: Vec<Part>,
    open: Opener,
    /// Whether the entries are enclosed in brackets. That lets them share lines, but is slower to read.
    is_list: bool,
    renames_clients: bool,
    /// The index of the part that is being read.
    index: usize,
    /// The remaining entries of that part, once it is open.
    entries: Option<Entries<'static>>,
    /// The line of that part which the text has reached.
    line: u64,
    unread: VecDeque<u8>,
}

impl Text {
    pub(super) fn new(parts: Vec<Part>, open: Opener, format: Format, renames_clients: bool) -> Text {
        let is_list = format != Format::Jsonl || parts.iter().any(|part| part.shares_lines);
        let unread = VecDeque::from_iter(is_list.then_some(b'['));
        Text { parts, open, is_list, renames_clients, index: 0, entries: None, line: 1, unread }
    }

    /// Appends the next entry, or the end of the current part.
    fn advance(&mut self) -> io::Result<()> {
        let part = &mut self.parts[self.index];
        if part.entries == 0 {
            self.index += 1;
            self.entries = None;
            self.line = 1;
            self.unread.push_back(b'\n');
            self.unread.extend((self.is_list && self.index == self.parts.len()).then_some(b']'));
            return Ok(());
        }
        part.entries -= 1;
        let entries = match &mut self.entries {
            Some(entries) => entries,
            closed => {
                let opened = Entries::open(&part.file, Some(part.format), (self.open)(self.index)?);
                closed.insert(opened.map_err(io::Error::other)?)
            }
        };
        let entry = entries.next().map_err(io::Error::other)?;
        let entry =
            entry.ok_or_else(|| io::Error::other(format!("{} was cut short meanwhile", part.file)))?;
        self.unread.extend((self.line..entry.line).map(|_| b'\n'));
        self.line = entry.line;
        let prefix = self.renames_clients.then(|| format!("f{}/", self.index + 1));
        self.unread.extend(entries.print(entry, prefix.as_deref()).map_err(io::Error::other)?.as_bytes());
        Ok(())
    }
}

impl Read for Text {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.len() < buffer.len() && self.index < self.parts.len() {
            self.advance()?;
        }
        self.unread.read(buffer)
    }
}
