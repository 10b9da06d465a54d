//! Writes a history so that the file is valid whenever the recording is killed.
//!
//! An operation is written without a return before it is sent, and again when it has returned. A line is first
//! written as a comment, and then gets its opening brace, because a longer write can be cut short. The call of
//! an operation that has certainly failed becomes a comment again.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::time::SystemTime;

use stormglass_check::CheckSpec;
use stormglass_check::printed::{Decoder, Fields, with_answer};
use stormglass_check::recording::{Note, Phase, Recording, header};
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::Stopwatch;
use stormglass_harness::internal::history::{Recorder, line};

pub(super) struct Journal {
    /// What the file says so far.
    pub(super) recording: Recording,
    decoder: Decoder,
    /// It keeps an operation only until its line is written, so that answers do not stay in memory.
    recorder: Recorder,
    clock: Stopwatch,
    path: String,
    file: File,
    length: u64,
}

/// A call that has not ended.
pub(super) struct Open {
    /// Its index among the operations of the recording.
    pub(super) index: usize,
    client: String,
    call: Operation,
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

        let mut journal = Journal {
            recording: Recording::default(),
            decoder: Decoder::new(check),
            recorder: Recorder::default(),
            clock: Stopwatch::start(),
            path: path.to_owned(),
            file,
            length: 0,
        };
        journal.append(&header(first_key, &date.to_string()))?;
        Ok(journal)
    }

    pub(super) fn note(&mut self, note: &Note) -> Result<(), String> {
        self.append(&note.line())
    }

    pub(super) fn begin(&mut self, phase: Phase) -> Result<(), String> {
        let time = self.timestamp();
        self.note(&Note::Phase { phase, time })
    }

    pub(super) fn call(&mut self, client: &str, fields: Fields) -> Result<Open, String> {
        let mut call = self.decoder.call(&fields).operation;
        call.client = self.recorder.number(client);
        call.call = self.timestamp();
        let open = Open {
            index: self.recording.operations.len(),
            client: client.to_owned(),
            call,
            fields,
            offset: self.length,
        };
        self.append_operation(&open.call).map(|()| open)
    }

    pub(super) fn answer(&mut self, open: Open, answer: Fields) -> Result<(), String> {
        let answered = self.decoder.answered(&with_answer(open.fields, answer)?)?.operation;
        self.recorder.operations.push(open.call);
        self.recorder.end(0, answered, self.clock.elapsed());
        let operation = self.recorder.operations.remove(0);
        self.append_operation(&operation)
    }

    /// Ends an operation that has certainly had no effect.
    pub(super) fn fail(&mut self, open: Open, answer: Fields, error: String) -> Result<(), String> {
        with_answer(open.fields, answer)?;
        let failed = open.call.failed(self.timestamp());
        match &*failed.f {
            "txn" => self.append_operation(&failed)?,
            _ => self.write("#", open.offset)?,
        }
        self.error(open.client, true, error)
    }

    /// Ends an operation whose outcome is unknown.
    pub(super) fn abandon(&mut self, open: Open, error: String) -> Result<(), String> {
        self.error(open.client, false, error)
    }

    fn error(&mut self, client: String, failed: bool, error: String) -> Result<(), String> {
        let time = self.timestamp();
        self.note(&Note::Error { client, time, failed, error })
    }

    fn timestamp(&mut self) -> u64 {
        self.recorder.timestamp(self.clock.elapsed())
    }

    fn append_operation(&mut self, operation: &Operation) -> Result<(), String> {
        self.append(&line::object(operation, &self.recorder.clients, &self.decoder.rules).to_json())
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
