//! Writes and reads the file of `--history`: the operations of a run, below comments from which `stormglass check`
//! repeats the same check.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_checker::export::Export;
use stormglass_checker::workloads::Outcome;

use super::scans::WrongScans;
use super::{CheckContext, Completeness};
use crate::history::line::{self, ParsedOp};
use crate::history::{CheckRules, Recorder};
use crate::support::{HISTORY_HEADER, printable, shell_word};

/// The prefix of the line of a failed operation. Parsers that do not support failed operations skip it as a comment.
const FAILED: &str = "# failed: ";

/// The comment in the second line of an exported history.
#[derive(Default, Serialize, Deserialize)]
pub struct HistoryNote {
    /// Whether the clients have finished.
    pub complete: bool,
    /// The number of lines with operations.
    pub operations: usize,
    /// Whether replicas still had time to catch up.
    #[serde(default)]
    pub may_lag: bool,
    /// The times at which each client called its final reads.
    #[serde(default)]
    pub final_reads: BTreeMap<String, BTreeSet<u64>>,
    /// The time at which the final reads began. It replaces `final_reads` if the lines identify clients by number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_from: Option<u64>,
    /// The anomalies that the story tolerates.
    #[serde(default)]
    pub allow: Vec<String>,
    /// Describes a scan that returned a key twice or outside its range. The file stores scans as gets, which hide that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_entry: Option<String>,
    /// Describes a scan whose keys were not in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsorted_scan: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storm_ended_at: Option<u64>,
    /// The other rules, as arguments of `stormglass check`. Older files have them at most after [`Self::COMMAND`].
    #[serde(default)]
    pub arguments: Vec<String>,
    /// The name for each client number in the lines, since `check` refuses unknown fields in a line.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clients: BTreeMap<String, String>,
}

/// Returns the text of the file.
pub(crate) fn write(history: &Recorder, rules: &CheckRules, context: &CheckContext) -> String {
    let WrongScans { extra_entry, unsorted } = WrongScans::of(history);
    let mut note = HistoryNote {
        complete: context.is_complete(),
        may_lag: context.completeness != Completeness::Settled,
        final_from: context.final_from,
        allow: rules.allowed(),
        extra_entry,
        unsorted_scan: unsorted,
        storm_ended_at: context.storm_ended_at,
        arguments: rules.arguments(),
        ..HistoryNote::default()
    };
    let mut lines = String::new();
    for operation in rules.convert(&history.operations).iter() {
        if operation.is_final
            && let Some(client) = history.clients.get(operation.client)
        {
            note.final_reads.entry(client.to_owned()).or_default().insert(operation.call);
        }
        // A transaction has a field for its failure, so it needs no prefix.
        let prefix = if operation.has_failed() && operation.f != "txn" { FAILED } else { "" };
        lines.extend([prefix, &line::object(operation, &history.clients, rules).to_json(), "\n"]);
    }
    note.file(&lines)
}

/// Returns the text of the file for a history in the types of its model.
pub(crate) fn write_typed(Export { arguments, lines, clients, .. }: Export) -> String {
    // These are the arguments for `stormglass check`. A model that the command lacks gets a placeholder.
    let arguments = arguments.unwrap_or_else(|| vec!["--model-program".into(), "PROGRAM".into()]);
    let clients = clients.iter().map(|(number, name)| (number.to_string(), name.to_owned())).collect();
    HistoryNote { complete: true, arguments, clients, ..HistoryNote::default() }.file(&lines)
}

impl HistoryNote {
    /// The format number of the file.
    pub const FORMAT: u32 = 1;

    /// The beginning of the third line, which shows the arguments to people.
    pub const COMMAND: &'static str = "# stormglass check FILE ";

    /// Returns the whole file.
    fn file(mut self, lines: &str) -> String {
        self.operations = lines.lines().filter(|line| line.starts_with('{')).count();
        let arguments =
            self.arguments.iter().map(|argument| shell_word(argument)).collect::<Vec<_>>().join(" ");
        let arguments = printable(&arguments).replace('\n', " ");
        let note = serde_json::json!(self);
        let (format, command) = (Self::FORMAT, Self::COMMAND);
        format!("{HISTORY_HEADER}{format}, virtual nanoseconds\n#: {note}\n{command}{arguments}\n{lines}")
    }

    pub fn circumstances(&self) -> CheckContext {
        CheckContext {
            disks: Default::default(),
            completeness: match (self.complete, self.may_lag) {
                (false, _) => Completeness::Unfinished,
                (true, true) => Completeness::MayLag,
                (true, false) => Completeness::Settled,
            },
            storm_ended_at: self.storm_ended_at,
            final_from: self.final_from,
            wrong_scans: WrongScans {
                extra_entry: self.extra_entry.clone(),
                unsorted: self.unsorted_scan.clone(),
            },
        }
    }

    /// Adds the line with this number to `history`, unless it is a comment.
    pub fn read_line(&self, number: u64, line: &str, history: &mut Recorder) -> Result<(), String> {
        let failed = line.strip_prefix(FAILED);
        if failed.is_none() && (line.trim().is_empty() || line.trim_start().starts_with(['#', '/', ';'])) {
            return Ok(());
        }
        let ParsedOp { client, number: own, mut operation } = line::parse(failed.unwrap_or(line))?;
        if failed.is_some()
            && let Some(at) = operation.returned_at()
        {
            operation.outcome = Outcome::Failed { at };
        }
        operation.client = own.unwrap_or_else(|| history.number_from_file(&client));
        if let Some(name) = self.clients.get(&client) {
            history.clients.insert(operation.client, name);
        }
        operation.line = number;
        let final_reads = history.clients.get(operation.client).and_then(|name| self.final_reads.get(name));
        operation.is_final |= final_reads.is_some_and(|calls| calls.contains(&operation.call));
        history.operations.push(operation);
        Ok(())
    }
}
