//! The file of `run --history`: the lines that a simulated run has checked, below two comments with the rest of
//! what its check knew.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_checker::ClientNames;
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::HISTORY_HEADER;

use super::line::Line;
use super::note::PREFIX;
use crate::{CheckError, CheckSpec, FileResult, Outcome, Replicas, Verdict};

pub(super) const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Ending {
    /// Whether the clients have finished.
    complete: bool,
    /// The number of lines with operations.
    operations: usize,
    #[serde(default)]
    may_lag: bool,
    /// The times at which each client called its final reads.
    #[serde(default)]
    final_reads: BTreeMap<String, BTreeSet<u64>>,
    #[serde(default)]
    allow: Vec<String>,
}

impl CheckSpec {
    /// Returns the file for a history and its `lines`.
    pub fn export(
        &self,
        history: &[Operation],
        clients: &ClientNames,
        lines: &str,
        complete: bool,
        replicas: Replicas,
    ) -> String {
        let mut final_reads: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
        for read in history.iter().filter(|it| it.is_final) {
            final_reads
                .entry(clients.get(read.client).unwrap_or_default().to_owned())
                .or_default()
                .insert(read.call);
        }
        let ending = Ending {
            complete,
            operations: lines.lines().count(),
            may_lag: replicas == Replicas::MayLag,
            final_reads,
            allow: self.allowed(),
        };
        format!(
            "{HISTORY_HEADER}{FORMAT}, virtual nanoseconds\n{PREFIX}{}\n{lines}",
            serde_json::json!(ending)
        )
    }

    pub(super) fn check_exported(&self, name: &str, text: &str) -> Result<FileResult, CheckError> {
        let invalid =
            |line, error| CheckError::Invalid { line, why: format!("expected an exported history: {error}") };
        let note = text.lines().nth(1).and_then(|line| line.strip_prefix(PREFIX)).unwrap_or_default();
        let ending: Ending = serde_json::from_str(note).map_err(|error| invalid(2, error))?;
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
            let client = clients.find(&line.client).unwrap_or(number);
            clients.insert(client, &line.client);
            let is_final =
                ending.final_reads.get(&line.client).is_some_and(|calls| calls.contains(&line.call));
            operations.push(line.operation(client, is_final));
        }
        let mut report = spec.report(FileResult::holds(name, self.level(), Vec::new()));
        let replicas = if ending.may_lag { Replicas::MayLag } else { Replicas::MustAgree };
        spec.read_back(&mut report, &operations, &clients, replicas);
        Ok(spec.with_read_back(result, report))
    }
}
