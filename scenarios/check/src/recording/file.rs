//! Recognises recordings and exports, and checks them as their runs were checked.

use std::cell::Cell;
use std::io::{BufRead, Cursor, Read};

use stormglass_checker::decide::count;
use stormglass_checker::workloads::{self, Operation};
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::history::{
    CheckContext, Checked, HistoryNote, Producer, Recorder, check, line,
};
use stormglass_harness::internal::{
    CommandError, CommandResult, HISTORY_HEADER, print_json, print_line, printable,
};

use super::note::{FORMAT, HEADER, PREFIX};
use super::verdict::UNFINISHED;
use super::{End, Recording, Round};
use crate::failed_write::CommentedFailure;
use crate::source::open_argument;
use crate::workloads::kind;
use crate::{CheckError, CheckSpec, CheckTable, FileResult, Outcome, Source, Test, Verdict};

/// The number of bytes within which the first line names its format.
const HEADER_BYTES: u64 = 256;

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

/// An open history file, with what its header says.
pub(crate) struct Opened {
    /// The whole content.
    pub(crate) input: Box<dyn BufRead>,
    /// The options in the header of a recording or an export.
    pub(crate) stored: Option<CheckSpec>,
    first_line: Vec<u8>,
}

impl Opened {
    pub(crate) fn of(file: &str, follows: bool) -> Result<Opened, CheckError> {
        let mut input = open_argument(file).map_err(CheckError::Open)?;
        let mut head = Vec::new();
        (&mut input).take(HEADER_BYTES).read_until(b'\n', &mut head).map_err(CheckError::Open)?;
        let first_line = head.clone();
        let has_field = |name: &str| String::from_utf8_lossy(&first_line).contains(&format!("\"{name}\":"));
        if ["id", "at", "node", "event"].into_iter().all(has_field) && !["op", "f"].into_iter().any(has_field)
        {
            return Err(CheckError::Trace);
        }
        let mut stored = None;
        let is_own = format_after(HEADER, &head) == Some(FORMAT)
            || format_after(HISTORY_HEADER, &head) == Some(HistoryNote::FORMAT);
        if is_own && !follows {
            for _ in 0..2 {
                input.read_until(b'\n', &mut head).map_err(CheckError::Open)?;
            }
            let invalid =
                |why| CheckError::Invalid { line: 2, why: format!("the header cannot be used: {why}") };
            stored = Some(
                CheckTable::stored(&stored_arguments(&String::from_utf8_lossy(&head))).map_err(invalid)?,
            );
        }
        Ok(Opened { input: Box::new(Cursor::new(head).chain(input)), stored, first_line })
    }
}

/// Returns the arguments in the note of a file, or else in the command that an older export shows.
fn stored_arguments(head: &str) -> Vec<String> {
    let after = |prefix| head.lines().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default();
    let note: serde_json::Value = serde_json::from_str(after(PREFIX)).unwrap_or_default();
    if let Some(arguments) = note["arguments"].as_array() {
        return arguments.iter().filter_map(|it| Some(it.as_str()?.to_owned())).collect();
    }
    // Only the last argument, the balances of a bank, can be in quotes.
    let command = after(HistoryNote::COMMAND);
    let (plain, quoted) = command.split_once(" '").unwrap_or((command, ""));
    plain.split_whitespace().chain(quoted.strip_suffix('\'')).map(|word| word.replace(r"'\''", "'")).collect()
}

/// What a recording or an export says.
struct Contents {
    history: Recorder,
    circumstances: CheckContext,
    first_round: Option<Round>,
    /// The evidence that is missing for a pass.
    gap: Option<String>,
}

impl CheckSpec {
    /// Checks the file that `record` has written, and prints the result.
    pub fn check_recording(&self, file: &str, json: bool) -> CommandResult {
        let result =
            Opened::of(file, false).and_then(|opened| self.check_file(file, opened, &Test::default()));
        let result =
            self.with_workload(result.map_err(|error| CommandError::usage(printable(&error.in_file(file))))?);
        if json {
            print_json(&[&result])?;
        } else {
            print_line(&result.text())?;
        }
        Ok(result.outcome.exit_code())
    }

    /// Checks a history, and the rest of the evidence if Stormglass has written it.
    pub(crate) fn check_file(
        &self,
        name: &str,
        opened: Opened,
        test: &Test,
    ) -> Result<FileResult, CheckError> {
        let Opened { mut input, first_line, stored } = opened;
        let recorded = format_after(HEADER, &first_line);
        let exported = format_after(HISTORY_HEADER, &first_line);
        if recorded.or(exported).is_none() || self.follow {
            if !self.rules.scans.is_empty() {
                return Err(CheckError::Invalid {
                    line: 1,
                    why: "--scans needs an export or a recording, without --follow".to_owned(),
                });
            }
            let mut result =
                self.check_source(Source::Opened { name, input: &Cell::new(Some(input)) }, test)?;
            result.remarks.extend(ignored_evidence(name, &first_line[..]));
            return Ok(result);
        }
        let mut bytes = Vec::new();
        input.read_to_end(&mut bytes).map_err(CheckError::Open)?;
        // The last line can end within a character.
        let text = String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
        let result = match recorded {
            Some(1) => self.check_format_1(name, text),
            Some(FORMAT) => self.check_evidence(name, &text),
            None if exported == Some(HistoryNote::FORMAT) => self.check_export(name, &text),
            _ => Err(CheckError::Invalid { line: 1, why: "this format needs a later Stormglass".to_owned() }),
        };
        let stored_subject = stored.and_then(|it| it.built_in()).map(|_| self.subject_in_words());
        Ok(FileResult { stored_subject, ..result? })
    }

    /// Adds the anomalies that a story allows, unless they are forbidden.
    fn allowing(&self, names: &[String]) -> CheckSpec {
        let mut spec = CheckSpec { has_final_reads: true, ..self.clone() };
        let allowed = names.iter().filter_map(|name| kind(name).ok());
        spec.rules.allow.extend(allowed.filter(|kind| !self.rules.forbid.contains(kind)));
        spec
    }

    /// Checks a recording that has only operations.
    fn check_format_1(&self, name: &str, text: String) -> Result<FileResult, CheckError> {
        let lacks_final_reads =
            self.own_workload().is_some() && self.rules(Producer::File).needs_complete_history() && {
                let input: Box<dyn BufRead> = Box::new(text.as_bytes());
                let operations = self.options().read_operations(name, input)?.history.operations;
                !operations.iter().any(|it| it.is_final && it.answer().is_some())
            };
        let input = &Cell::new(Some(Box::new(Cursor::new(text)) as Box<dyn BufRead>));
        let mut result = self.check_source(Source::Opened { name, input }, &Test::default())?;
        if lacks_final_reads && result.outcome == Outcome::Checked(Verdict::Safety) {
            result = result.overruled(FileResult::undecided(name, self.level(), UNFINISHED.to_owned()));
        }
        result
            .remarks
            .push("a recording of format 1 has only the history, so the recovery is not checked".to_owned());
        Ok(result)
    }

    fn check_evidence(&self, name: &str, text: &str) -> Result<FileResult, CheckError> {
        let mut recording = Recording::read(text)?;
        let addresses = recording.outcomes();
        let mut contents = Contents {
            history: Recorder::default(),
            circumstances: recording
                .replicas()
                .filter(|_| recording.is_complete())
                .unwrap_or_default()
                .into(),
            gap: recording.gap(),
            first_round: recording.first_round.take(),
        };
        let remarks = recording.remarks();
        contents.history.operations = recording.operations;
        contents.history.clients = recording.clients;
        let mut result = self.allowing(&recording.setup.allow).check_contents(name, contents)?;
        match recording.end {
            Some(End::Aborted { error }) if result.outcome == Outcome::Checked(Verdict::Safety) => {
                result.remarks.push(error)
            }
            Some(End::Aborted { error }) => return Err(CheckError::Aborted(error)),
            _ => {}
        }
        result.remarks.extend(remarks);
        Ok(FileResult { addresses, ..result })
    }

    fn check_export(&self, name: &str, text: &str) -> Result<FileResult, CheckError> {
        let invalid =
            |line, error| CheckError::Invalid { line, why: format!("expected an exported history: {error}") };
        let note = text.lines().nth(1).and_then(|line| line.strip_prefix(PREFIX)).unwrap_or_default();
        let note: HistoryNote = serde_json::from_str(note).map_err(|error| invalid(2, error.to_string()))?;
        let found = text.lines().filter(|line| line.starts_with('{')).count();
        if found < note.operations {
            let why = format!(
                "the file has only {found} of its {} operations; to check these, delete its first line",
                note.operations
            );
            return Ok(FileResult::undecided(name, self.level(), why));
        }
        let mut history = Recorder::default();
        for (number, line) in (1..).zip(text.lines()).skip(1) {
            note.read_line(number, line, &mut history).map_err(|error| invalid(number, error))?;
        }
        let gap = (!note.complete).then(|| {
            "the run ended before its clients had finished, so writes may have been lost".to_owned()
        });
        let contents = Contents { history, circumstances: note.circumstances(), first_round: None, gap };
        self.allowing(&note.allow).check_contents(name, contents)
    }

    fn check_contents(&self, name: &str, contents: Contents) -> Result<FileResult, CheckError> {
        let Contents { history, circumstances, first_round, gap } = contents;
        let rules = &self.rules(Producer::File);
        let commented = |failed: &Operation| {
            let mut unknown = failed.clone();
            unknown.outcome = workloads::Outcome::Unknown;
            CommentedFailure { line: failed.line, object: line::object(&unknown, &history.clients, rules) }
        };
        let failed = history.operations.iter().filter(|it| it.has_failed() && self.object_model().is_some());
        let spec = CheckSpec { commented_failures: failed.map(commented).collect(), ..self.clone() };
        let run_checker = |operations: &[Operation]| match spec.check_operations(
            Some(name),
            rules,
            operations,
            &history.clients,
        ) {
            // There is no operation if all have failed.
            Err(CheckError::Empty(_)) => Ok(FileResult::without_success(name, self.level(), "operation")),
            result => result.map(|result| FileResult { file: name.to_owned(), ..result }),
        };
        let mut checked = None;
        let mut assessment = check(&history, rules, &circumstances, &mut |operations| {
            let result = checked.insert(run_checker(operations)).as_mut();
            Ok(result.map_or_else(
                |_| Checked::default(),
                |it| Checked { decision: it.decision.clone(), entries: std::mem::take(&mut it.entries) },
            ))
        });
        if let Some(Round { operations, replicas }) = &first_round {
            assessment.read_back(&rules.convert(operations), &history.clients, rules, *replicas);
        }
        // A history that is too short for a verdict still gets its counts and its report.
        let gap = gap.or_else(|| checked.is_none().then(|| UNFINISHED.to_owned()));
        let mut result = checked.unwrap_or_else(|| run_checker(&rules.convert(&history.operations)))?;
        // The checker and the harness can disagree. The harness drops violations that only an unfinished history causes,
        // and it finds lost writes that a weak level such as snapshot isolation allows.
        let is_violated = result.outcome == Outcome::Checked(Verdict::Safety)
            && assessment.failures.iter().any(|it| it.verdict == Verdict::Safety);
        let unshown = assessment.failures.iter().filter(|it| !is_violated && it.verdict == Verdict::Safety);
        let further =
            Vec::from_iter(unshown.chain(&assessment.further).map(|it| it.violation.witness.clone()));
        let undecided =
            assessment.failures.first().filter(|_| result.outcome == Outcome::Checked(Verdict::Holds));
        if is_violated {
            result.remarks.extend(further);
        } else if !further.is_empty() {
            let violated = FileResult::violated(name, self.level(), further.join("\n"));
            result = result.overruled(FileResult { verdict: "violated", adjective: "valid", ..violated });
        } else if let Some(why) = gap.or(undecided.map(|it| it.violation.witness.clone())) {
            result = result.overruled(FileResult::undecided(name, self.level(), why));
        }
        let unmentioned =
            assessment.allowed.iter().filter(|it| result.found.iter().all(|other| other.kind != it.kind));
        let remarks =
            Vec::from_iter(unmentioned.map(|it| {
                Remark::AllowedCases { cases: &format!("{}: {}", it.kind, it.sentence) }.to_string()
            }));
        result.remarks.extend(remarks);
        let violations =
            assessment.failures.iter().chain(&assessment.further).filter(|it| it.verdict == Verdict::Safety);
        Ok(FileResult { signatures: violations.map(|it| it.key()).collect(), ..result })
    }
}

impl FileResult {
    /// Returns another verdict on the same history.
    fn overruled(self, verdict: FileResult) -> FileResult {
        let FileResult { format, operations, unknown_outcomes, page, .. } = self;
        let remark = count("operation", operations, unknown_outcomes);
        FileResult { format, operations, unknown_outcomes, remark, page, ..verdict }
    }
}
