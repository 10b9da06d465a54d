//! Writes a history so that the file is valid whenever the recording is killed.
//!
//! An operation is written without a return before it is sent, and again when it has returned. A line is first
//! written as a comment, and then gets its opening brace, because a longer write can be cut short. The call of
//! an operation that has certainly failed becomes a comment again.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::time::{Duration, SystemTime};

use stormglass_check::CheckSpec;
use stormglass_harness::internal::Stopwatch;

use crate::story_file::operations::line::{Fields, Line, Role, as_checked, with_answer};
use crate::story_file::operations::recorded::{Recorded, Timeline};

/// The version of the file's layout, which its first line names.
const FORMAT: u32 = 1;

impl Timeline for Stopwatch {
    fn now(&self) -> Duration {
        self.elapsed()
    }

    fn client_event(&self, _: u64, _: &'static str, _: &str) {}
}

pub(super) struct Journal {
    pub(super) history: Recorded<Stopwatch>,
    path: String,
    file: File,
    length: u64,
}

/// A call that has not ended.
pub(super) struct Open {
    pub(super) index: usize,
    fields: Fields,
    /// The position of its line in the file.
    offset: u64,
}

impl Journal {
    /// Creates the file. A recording cannot be repeated, so not even an earlier history is replaced.
    pub(super) fn create(path: &str, check: &'static CheckSpec, first_key: u64) -> Result<Journal, String> {
        if path == "-" {
            return Err("the history cannot go to standard output; give --out a file".to_owned());
        }
        let file = File::create_new(path).map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                format!("{path} exists, and is not replaced; give --out another path")
            }
            _ => format!("cannot create {path}: {error}"),
        })?;
        #[expect(clippy::disallowed_methods, reason = "a recording runs outside every world")]
        let date = humantime::format_rfc3339_millis(SystemTime::now());
        let history = Recorded::new(Stopwatch::start(), check);
        let mut journal = Journal { history, path: path.to_owned(), file, length: 0 };
        journal.append(&format!(
            "# stormglass record, format {FORMAT}, keys from {first_key}, nanoseconds since {date}"
        ))?;
        Ok(journal)
    }

    pub(super) fn call(&mut self, client: &str, fields: Fields) -> Result<Open, String> {
        let index = self.history.call(client, &as_checked(&fields), None);
        let offset = self.length;
        self.append(&self.history.line_of(index).expect("an open operation has a line"))?;
        Ok(Open { index, fields, offset })
    }

    pub(super) fn end(&mut self, open: Open, answer: Line) -> Result<(), String> {
        let fields = with_answer(open.fields, answer.fields)?;
        match answer.role {
            Role::Answer => self.history.answer(open.index, as_checked(&fields))?,
            Role::Failure => self.history.fail(open.index),
            Role::Call | Role::Unknown => return Ok(()),
        }
        match self.history.line_of(open.index) {
            Some(line) => self.append(&line),
            None => self.write("#", open.offset),
        }
    }

    fn append(&mut self, line: &str) -> Result<(), String> {
        let (first, rest) = line.split_at(1);
        self.write(&format!("#{rest}\n"), self.length)?;
        self.write(first, self.length)?;
        self.length += line.len() as u64 + 1;
        Ok(())
    }

    fn write(&self, text: &str, offset: u64) -> Result<(), String> {
        let mut file = &self.file;
        file.seek(SeekFrom::Start(offset))
            .and_then(|_| file.write_all(text.as_bytes()))
            .map_err(|error| format!("cannot write {}: {error}", self.path))
    }
}
