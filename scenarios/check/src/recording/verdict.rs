//! Derives the result of a recording from its file.

use std::cell::Cell;
use std::io::{BufRead, Cursor, Read};

use stormglass_harness::internal::{
    CommandError, CommandResult, HISTORY_HEADER, HistoryNote, print_json, print_line,
};

use super::note::{FORMAT, HEADER};
use super::{End, Recording};
use crate::result::{count, safe};
use crate::source::{name_of, open_argument};
use crate::workloads::kind;
use crate::{
    CheckError, CheckSpec, Conclusion, Coverage, FileResult, Outcome, Replicas, Report, Source, Test, Verdict,
};

const UNFINISHED: &str =
    "the recording was stopped before the end of its final reads, so writes may have been lost";

/// The number of bytes within which the first line names its format.
const HEADER_BYTES: u64 = 64;

/// Returns the format number of a file whose `start` has this header.
fn format_after(header: &str, start: &[u8]) -> Option<u32> {
    let rest = str::from_utf8(start).ok()?.trim_start_matches('\u{feff}').strip_prefix(header)?;
    rest.split(',').next()?.parse().ok()
}

/// Returns a remark for a check that reads only the operations of a file, if the file has further evidence.
pub(crate) fn ignored_evidence(name: &str, input: impl BufRead) -> Option<String> {
    let mut start = Vec::new();
    input.take(HEADER_BYTES).read_until(b'\n', &mut start).ok()?;
    format_after(HEADER, &start).or(format_after(HISTORY_HEADER, &start))?;
    Some(format!(
        "lost writes and the recovery in {} are only checked without --join and --follow",
        name.escape_debug()
    ))
}

impl CheckSpec {
    /// Returns the names of the anomalies that are tolerated.
    pub fn allowed(&self) -> Vec<String> {
        self.rules.allow.iter().map(ToString::to_string).collect()
    }

    /// Checks the file that `record` has written, and prints the result.
    pub fn check_recording(&self, file: &str, json: bool) -> CommandResult {
        let result = self.check_file(file, &Test::default());
        let result =
            self.with_workload(result.map_err(|error| CommandError::usage(safe(&error.in_file(file))))?);
        if json {
            print_json(&[&result])?;
        } else {
            print_line(&result.text())?;
        }
        Ok(result.outcome.exit_code())
    }

    /// Checks a history, and the rest of the evidence if it is a recording.
    pub(crate) fn check_file(&self, file: &str, test: &Test) -> Result<FileResult, CheckError> {
        let name = name_of(file);
        let mut input = open_argument(file).map_err(CheckError::Open)?;
        let mut start = Vec::new();
        (&mut input).take(HEADER_BYTES).read_until(b'\n', &mut start).map_err(CheckError::Open)?;
        let recorded = format_after(HEADER, &start);
        let exported = format_after(HISTORY_HEADER, &start);
        if recorded.or(exported).is_none() || self.follow {
            let remark = ignored_evidence(name, &start[..]);
            let mut result = self.check_input(name, Cursor::new(start).chain(input), test)?;
            result.remarks.extend(remark);
            return Ok(result);
        }
        input.read_to_end(&mut start).map_err(CheckError::Open)?;
        // The last line can end within a character.
        let text = String::from_utf8(start)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
        match recorded {
            Some(1) => self.check_format_1(name, text),
            Some(FORMAT) => self.check_evidence(name, text),
            None if exported == Some(HistoryNote::FORMAT) => self.check_exported(name, &text),
            _ => Err(CheckError::Invalid { line: 1, why: "this format needs a later Stormglass".to_owned() }),
        }
    }

    /// Adds the anomalies that a story allows, unless they are forbidden.
    pub(super) fn allowing(&self, names: &[String]) -> CheckSpec {
        let mut spec = self.clone();
        let allowed = names.iter().filter_map(|name| kind(name).ok());
        spec.rules.allow.extend(allowed.filter(|kind| !self.rules.forbid.contains(kind)));
        spec
    }

    /// Checks a history that Stormglass has written. It has no lines if all operations have failed.
    pub(super) fn check_own_lines(&self, name: &str, text: String) -> Result<FileResult, CheckError> {
        match self.check_input(name, Cursor::new(text), &Test::default()) {
            Err(CheckError::Empty(_)) => Ok(FileResult::without_success(name, self.level(), "operation")),
            result => result,
        }
    }

    fn check_input(
        &self,
        name: &str,
        input: impl BufRead + 'static,
        test: &Test,
    ) -> Result<FileResult, CheckError> {
        self.check_source(Source::Opened { name, input: &Cell::new(Some(Box::new(input))) }, test)
    }

    /// Checks a recording that has only operations.
    fn check_format_1(&self, name: &str, text: String) -> Result<FileResult, CheckError> {
        let lacks_final_reads = self.takes_final_marks() && self.needs_complete_history() && {
            let operations = self.options().read_operations(name, text.as_bytes())?.history.operations;
            !operations.iter().any(|it| it.is_final && it.answer().is_some())
        };
        let mut result = self.check_input(name, Cursor::new(text), &Test::default())?;
        if lacks_final_reads && result.outcome == Outcome::Checked(Verdict::Safety) {
            result = result.overruled(FileResult::undecided(name, self.level(), UNFINISHED.to_owned()));
        }
        result
            .remarks
            .push("a recording of format 1 has only the history, so the recovery is not checked".to_owned());
        Ok(result)
    }

    fn check_evidence(&self, name: &str, text: String) -> Result<FileResult, CheckError> {
        let recording = Recording::read(&text)?;
        let spec = self.allowing(&recording.setup.allow);
        let mut result = spec.check_own_lines(name, text)?;
        let is_violated = result.outcome == Outcome::Checked(Verdict::Safety)
            && (recording.is_complete() || !self.needs_complete_history());
        match &recording.end {
            Some(End::Aborted { error }) if is_violated => result.remarks.push(error.clone()),
            Some(End::Aborted { error }) => return Err(CheckError::Aborted(error.clone())),
            _ if is_violated => {}
            _ => result = spec.check_ending(&recording, result),
        }
        result.addresses = recording.outcomes();
        result.remarks.extend(recording.remarks());
        Ok(result)
    }

    /// Adds the final reads and the recovery to the result of a history that proves no violation by itself.
    fn check_ending(&self, recording: &Recording, mut result: FileResult) -> FileResult {
        let file = &result.file.clone();
        let level = self.level();
        let mut report = self.report(FileResult::holds(file, level, Vec::new()));
        if let Some(round) = &recording.first_round {
            self.read_back(&mut report, &round.operations, &recording.clients, round.replicas);
        }
        if let Some(replicas) = recording.replicas().filter(|_| recording.is_complete()) {
            self.read_back(&mut report, &recording.operations, &recording.clients, replicas);
        }
        if let Some(gap) = recording.gap() {
            result = result.overruled(FileResult::undecided(file, level, gap));
        }
        self.with_read_back(result, report)
    }

    /// Adds to a result what the comparison of the final reads with the acknowledged writes has found.
    pub(super) fn with_read_back(&self, mut result: FileResult, report: Report) -> FileResult {
        if let Conclusion::Violated { explanation, .. } = report.conclusion {
            let lost = FileResult::violated(&result.file, self.level(), explanation);
            result = result.overruled(FileResult { verdict: "violated", adjective: "valid", ..lost });
        }
        result
            .remarks
            .extend(report.allowed.iter().map(|it| format!("allowed, {}: {}", it.kind, it.sentence)));
        result
    }
}

impl Recording {
    /// Returns the names of the adapters that should have completed their final reads, but have not.
    fn unfinished(&self) -> impl Iterator<Item = &str> {
        let is_unfinished =
            |index: &usize| self.needs_read_back(*index) && !self.adapters[*index].has_read_back;
        (0..self.adapters.len()).filter(is_unfinished).map(|index| self.setup.adapters[index].client.as_str())
    }

    /// Returns what the latest round of final reads must show, or `None` if no adapter has completed it.
    pub(super) fn replicas(&self) -> Option<Replicas> {
        let is_complete = self.adapters.iter().any(|it| it.has_read_back);
        is_complete.then(|| self.unfinished().next().map_or(Replicas::MustAgree, |_| Replicas::MayLag))
    }

    fn is_complete(&self) -> bool {
        matches!(self.end, Some(End::Completed)) && self.replicas().is_some()
    }

    /// Describes the evidence that is missing for a pass.
    fn gap(&self) -> Option<String> {
        let outcomes = self.outcomes();
        let silent = outcomes.iter().filter(|it| it.answered == 0 && !it.idle);
        let silent = Vec::from_iter(silent.map(|it| it.address.as_str())).join(" and ");
        Some(match &self.end {
            None => UNFINISHED.to_owned(),
            Some(End::NeverStarted { client }) => {
                format!("the adapter {client} exited at every start, before its first answer")
            }
            _ if outcomes.iter().all(|it| it.answered == 0) => {
                "no operation was answered: is the cluster reachable?".to_owned()
            }
            _ if !silent.is_empty() => format!(
                "{silent} never answered; if that is expected, give the node `idle = true` in the story"
            ),
            _ if self.setup.has_state && Coverage::of(&self.operations).acknowledged == 0 => {
                "no write was acknowledged".to_owned()
            }
            _ if self.replicas().is_none() => {
                "no adapter completed its final reads, so writes may have been lost".to_owned()
            }
            _ => return self.outage(),
        })
    }

    fn remarks(&self) -> Vec<String> {
        let unfinished = self.unfinished().filter(|_| self.is_complete());
        let unfinished = unfinished.map(|name| format!("{name} did not complete its final reads"));
        self.warnings()
            .chain(unfinished)
            .chain(self.setup.unused.iter().map(|address| format!("no adapter was given {address}")))
            .collect()
    }
}

impl FileResult {
    /// Returns another verdict on the same history.
    pub(super) fn overruled(self, verdict: FileResult) -> FileResult {
        let FileResult { format, operations, unknown_outcomes, page, .. } = self;
        let remark = count("operation", operations, unknown_outcomes);
        FileResult { format, operations, unknown_outcomes, remark, page, ..verdict }
    }
}
