//! Checks the file of `run --history`.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::ClientNames;
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::HistoryNote;

use super::line::Line;
use super::note::PREFIX;
use crate::result::safe;
use crate::{CheckError, CheckSpec, FileResult, Outcome, Replicas, Verdict};

impl CheckSpec {
    /// Returns what the export of a history must tell this check.
    pub fn export_note(
        &self,
        history: &[Operation],
        clients: &ClientNames,
        replicas: Replicas,
    ) -> HistoryNote {
        let mut final_reads: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
        for read in history.iter().filter(|it| it.is_final) {
            final_reads
                .entry(clients.get(read.client).unwrap_or_default().to_owned())
                .or_default()
                .insert(read.call);
        }
        let may_lag = replicas == Replicas::MayLag;
        HistoryNote { may_lag, final_reads, allow: self.allowed(), ..HistoryNote::default() }
    }

    pub(super) fn check_exported(&self, name: &str, text: &str) -> Result<FileResult, CheckError> {
        let invalid =
            |line, error| CheckError::Invalid { line, why: format!("expected an exported history: {error}") };
        let note = text.lines().nth(1).and_then(|line| line.strip_prefix(PREFIX)).unwrap_or_default();
        let ending: HistoryNote = serde_json::from_str(note).map_err(|error| invalid(2, error))?;
        let found = text.lines().filter(|line| line.starts_with('{')).count();
        if found < ending.operations {
            let why = format!(
                "the file has only {found} of its {} operations; to check these, delete its first line",
                ending.operations
            );
            return Ok(FileResult::undecided(name, self.level(), why));
        }
        let spec = self.allowing(&ending.allow);
        let result = spec.check_own_lines(name, text.to_owned())?;
        let is_violated = result.outcome == Outcome::Checked(Verdict::Safety);
        if is_violated && (ending.complete || !self.needs_complete_history()) {
            return Ok(result);
        }
        if let Some(witness) = ending.extra_entry {
            return Ok(result.overruled(FileResult::violated(name, self.level(), safe(&witness))));
        }
        if !ending.complete {
            let why = "the run ended before its clients had finished, so writes may have been lost";
            return Ok(result.overruled(FileResult::undecided(name, self.level(), why.to_owned())));
        }
        if ending.final_reads.is_empty() {
            return Ok(result);
        }
        let mut clients = ClientNames::default();
        let mut operations = Vec::new();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| line.starts_with('{')) {
            let line: Line = serde_json::from_str(line).map_err(|error| invalid(number, error))?;
            let reader = ending.final_reader(&line.client, line.call);
            let (name, is_final) = (reader.unwrap_or(&line.client), reader.is_some());
            let client = clients.find(name).unwrap_or(number);
            clients.insert(client, name);
            operations.push(line.operation(client, is_final));
        }
        let mut report = spec.report(FileResult::holds(name, self.level(), Vec::new()));
        let replicas = if ending.may_lag { Replicas::MayLag } else { Replicas::MustAgree };
        spec.read_back(&mut report, &operations, &clients, replicas);
        Ok(spec.with_read_back(result, report))
    }
}
