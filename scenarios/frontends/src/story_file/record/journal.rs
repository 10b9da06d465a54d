//! Writes a history so that the file is valid whenever the recording is killed.
//!
//! An operation is written without a return before it is sent, and again when it has returned. A line is first
//! written as a comment, and then gets its opening brace, because a longer write can be cut short. The call of
//! an operation that has certainly failed becomes a comment again.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use stormglass_check::CheckSpec;
use stormglass_check::recording::{Note, Phase, Recording, header};
use stormglass_harness::internal::Stopwatch;

use crate::story_file::operations::line::{Fields, as_checked, with_answer};
use crate::story_file::operations::recorded::{Recorded, Timeline};
use crate::story_file::operations::weights::Form;

/// A clock that never returns the same time twice, because equal times would count as concurrent.
#[derive(Clone)]
struct Clock {
    start: Stopwatch,
    readings: Arc<AtomicU64>,
}

impl Timeline for Clock {
    fn now(&self) -> Duration {
        self.start.elapsed() + Duration::from_nanos(self.readings.fetch_add(1, Ordering::Relaxed))
    }

    fn client_event(&self, _: u64, _: &'static str, _: &str) {}
}

pub(super) struct Journal {
    /// What the file says so far.
    pub(super) recording: Recording,
    check: &'static CheckSpec,
    clock: Clock,
    path: String,
    file: File,
    length: u64,
}

/// A call that has not ended.
pub(super) struct Open {
    /// Its index among the operations of the recording.
    pub(super) index: usize,
    client: String,
    /// A history of this operation alone, so that its answer does not stay in memory.
    history: Recorded<Clock>,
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
        let clock = Clock { start: Stopwatch::start(), readings: Arc::default() };
        let mut journal =
            Journal { recording: Recording::default(), check, clock, path: path.to_owned(), file, length: 0 };
        journal.append(&header(first_key, &date.to_string()))?;
        Ok(journal)
    }

    pub(super) fn note(&mut self, note: &Note) -> Result<(), String> {
        self.append(&note.line())
    }

    pub(super) fn begin(&mut self, phase: Phase) -> Result<(), String> {
        self.note(&Note::Phase { phase, time: self.clock.now().as_nanos() as u64 })
    }

    pub(super) fn call(&mut self, client: &str, fields: Fields) -> Result<Open, String> {
        let mut history = Recorded::new(self.clock.clone(), self.check, Form::Plain);
        history.call(client, &as_checked(&fields), None);
        let index = self.recording.operations.len();
        let offset = self.length;
        self.append(&history.line_of(0).expect("an open operation has a line"))?;
        Ok(Open { index, client: client.to_owned(), history, fields, offset })
    }

    pub(super) fn answer(&mut self, mut open: Open, answer: Fields) -> Result<(), String> {
        open.history.answer(0, as_checked(&with_answer(open.fields, answer)?))?;
        self.append(&open.history.line_of(0).expect("an answered operation has a line"))
    }

    /// Ends an operation that has certainly had no effect.
    pub(super) fn fail(&mut self, mut open: Open, answer: Fields, error: String) -> Result<(), String> {
        with_answer(open.fields, answer)?;
        open.history.fail(0);
        match open.history.line_of(0) {
            Some(line) => self.append(&line)?,
            None => self.write("#", open.offset)?,
        }
        self.error(open.client, true, error)
    }

    /// Ends an operation whose outcome is unknown.
    pub(super) fn abandon(&mut self, open: Open, error: String) -> Result<(), String> {
        self.error(open.client, false, error)
    }

    fn error(&mut self, client: String, failed: bool, error: String) -> Result<(), String> {
        self.note(&Note::Error { client, time: self.clock.now().as_nanos() as u64, failed, error })
    }

    fn append(&mut self, line: &str) -> Result<(), String> {
        let (first, rest) = line.split_at(1);
        // On a full disk, the remains of this line would follow a shorter one.
        self.write(&format!("#{rest}\n"), self.length).inspect_err(|_| _ = self.file.set_len(self.length))?;
        self.write(first, self.length)?;
        self.length += line.len() as u64 + 1;
        self.recording.add(line)
    }

    fn write(&self, text: &str, offset: u64) -> Result<(), String> {
        let mut file = &self.file;
        file.seek(SeekFrom::Start(offset))
            .and_then(|_| file.write_all(text.as_bytes()))
            .map_err(|error| format!("cannot write {}: {error}", self.path))
    }
}
