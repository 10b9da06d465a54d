//! The file of `stormglass record`, which is the whole evidence for its verdict.
//!
//! `note` defines the lines that are no operations, and a [`Recording`] collects what all lines say. `verdict`
//! finds what is missing for a pass, with the help of `addresses` and `recovery`. `file` checks a recording, for both
//! `record` and `check`, and also the export of a simulated run.

mod addresses;
mod file;
mod note;
mod recovery;
mod verdict;

use stormglass_checker::ClientNames;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};
use stormglass_harness::internal::history::Completeness;
use stormglass_harness::internal::history::line::{self, ParsedOp};
use stormglass_harness::internal::recovery::Availability;
use stormglass_harness::internal::verdict::MissingEvidence;

pub(crate) use self::addresses::Outcomes;

pub(crate) use self::file::{Opened, ignored_evidence};
pub use self::note::{End, Note, Phase, Setup, Target, header};
use crate::CheckError;

/// The evidence in the lines of a recording, complete or not.
#[derive(Default)]
pub struct Recording {
    setup: Setup,
    /// The operations, whose clients are indices of adapters. To save memory while the file is written, only
    /// final reads keep a whole set or list.
    pub operations: Vec<Operation>,
    clients: ClientNames,
    adapters: Vec<Adapter>,
    pub availability: Availability,
    phase: Phase,
    /// The number of the current line, if the file is being read.
    line: Option<u64>,
    end: Option<End>,
    /// The first adapter that has died of a reply.
    death: Option<MissingEvidence>,
    /// The final reads that came before the probes of the recovery, which may overwrite a loss.
    first_round: Option<Round>,
}

/// A history that ends with final reads.
struct Round {
    operations: Vec<Operation>,
    replicas: Completeness,
}

#[derive(Clone, Default)]
struct Adapter {
    /// The index of its latest operation.
    latest: Option<usize>,
    last_error: Option<String>,
    has_answer: bool,
    has_read_since_recovery: bool,
    has_read_back: bool,
}

impl Recording {
    fn read(text: &str) -> Result<Recording, CheckError> {
        let mut recording = Recording::default();
        for (number, line) in (1..).zip(text.split_inclusive('\n')) {
            recording.line = Some(number);
            // A recording that is killed can leave a part of its last line, which is then a comment.
            if let Err(why) = recording.add(line)
                && (line.ends_with('\n') || !line.starts_with('#'))
            {
                return Err(CheckError::Invalid { line: number, why });
            }
        }
        Ok(recording)
    }

    /// Adds the next line of the file.
    pub fn add(&mut self, line: &str) -> Result<(), String> {
        let invalid = |error| format!("expected a line of a recording: {error}");
        if let Some(note) = line.strip_prefix(note::PREFIX) {
            self.add_note(serde_json::from_str(note).map_err(|error| invalid(error.to_string()))?)
        } else if let Some(rest) = line.strip_prefix("#\"") {
            // The call of an operation that has failed.
            self.add(&format!("{{\"{rest}"))
        } else if line.trim_start().starts_with('{') {
            self.add_operation(line::parse(line).map_err(invalid)?)
        } else {
            Ok(())
        }
    }

    fn add_note(&mut self, note: Note) -> Result<(), String> {
        match note {
            Note::Setup(_) if !self.adapters.is_empty() => {
                return Err("expected one recording; a second begins here".to_owned());
            }
            Note::Setup(setup) => {
                for (number, target) in (0..).zip(&setup.adapters) {
                    self.clients.insert(number, &target.client);
                }
                self.adapters = vec![Adapter::default(); setup.adapters.len()];
                self.availability = Availability::new(setup.partial_outages);
                self.availability.scope = setup.scope();
                self.setup = setup;
            }
            Note::Phase { phase, time } => self.begin(phase, time),
            Note::Error { client, time, failed, error } => {
                let adapter = self.index_of(&client)?;
                self.adapters[adapter].last_error = Some(error);
                if let Some(index) = self.adapters[adapter].latest.filter(|_| failed) {
                    self.operations[index].outcome = Outcome::Failed { at: time };
                }
                self.count(adapter, time);
            }
            Note::ReadBack { client } => {
                let adapter = self.index_of(&client)?;
                self.adapters[adapter].has_read_back = true;
            }
            Note::Death { client: name, error, class } => {
                self.death.get_or_insert(MissingEvidence::AdapterDied { name, error, class });
            }
            Note::End(end) => self.end = Some(end),
        }
        Ok(())
    }

    fn add_operation(&mut self, ParsedOp { client, mut operation, .. }: ParsedOp) -> Result<(), String> {
        let adapter = self.index_of(&client)?;
        operation.client = adapter as u64;
        operation.is_final = self.phase == Phase::FinalReads;
        operation.line = self.line.unwrap_or_default();
        if self.line.is_none() && !operation.is_final {
            operation.details = None;
            if let Outcome::Ok { answer: answer @ Value::List(_), .. } = &mut operation.outcome
                && operation.f != "txn"
            {
                *answer = Value::Nil;
            }
        }
        let returned = operation.answer().and(operation.returned_at());
        let latest = &mut self.adapters[adapter].latest;
        match latest.filter(|index| self.operations[*index].call == operation.call) {
            Some(index) => {
                operation.line = self.operations[index].line;
                self.operations[index] = operation;
            }
            None => {
                *latest = Some(self.operations.len());
                self.operations.push(operation);
            }
        }
        // A transaction that has failed is counted with the note that follows it.
        if let Some(time) = returned {
            self.count(adapter, time);
        }
        Ok(())
    }

    fn index_of(&self, client: &str) -> Result<usize, String> {
        let index = self.setup.adapters.iter().position(|target| target.client == client);
        index.ok_or_else(|| format!("expected one of the recording's adapters; it is {client:?}"))
    }
}
