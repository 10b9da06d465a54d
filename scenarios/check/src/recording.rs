//! Checks the history that `stormglass record` has written, and prints the result as `check` does.

use stormglass_checker::ClientNames;
use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::{CommandError, CommandResult, print_json, print_line};

use super::result::safe;
use super::{CheckSpec, Conclusion, FileResult, Outcome, Replicas, Report, Source, Test, Verdict};

/// What a recording knows beyond its file.
pub struct Recording {
    /// The operations, of which the final reads are marked.
    pub operations: Vec<Operation>,
    pub clients: ClientNames,
    /// What the final reads must show, or `None` if no client has completed them.
    pub final_reads: Option<Replicas>,
    /// The evidence that is missing for a pass.
    pub gap: Option<String>,
    pub remarks: Vec<String>,
}

impl CheckSpec {
    pub fn check_recording(&self, file: &str, recording: Recording, json: bool) -> CommandResult {
        let level = self.level();
        let mut result = if recording.operations.iter().all(Operation::has_failed) {
            // The file has only comments.
            FileResult::without_success(file, level, "operation")
        } else {
            let result = self.check_source(Source::File(file), &Test::default());
            result.map_err(|error| CommandError::usage(safe(&error.in_file(file))))?
        };
        let is_violated = result.outcome == Outcome::Checked(Verdict::Safety)
            && (recording.final_reads.is_some() || !self.needs_complete_history());
        if !is_violated {
            let report = self.final_reads(&recording);
            if let Conclusion::Violated { explanation, .. } = report.conclusion {
                let lost = FileResult::violated(file, level, explanation);
                result = result.overruled(FileResult { verdict: "violated", adjective: "valid", ..lost });
            } else if let Some(gap) = recording.gap {
                result = result.overruled(FileResult::undecided(file, level, gap));
            }
            result
                .remarks
                .extend(report.allowed.iter().map(|it| format!("allowed, {}: {}", it.kind, it.sentence)));
        }
        result.remarks.extend(recording.remarks);
        if let Some(workload) = self.own_workload() {
            result.level = workload.to_string();
        }
        if json {
            print_json(&[&result])?;
        } else {
            print_line(&result.text())?;
        }
        Ok(result.outcome.exit_code())
    }

    /// Compares the final reads with the acknowledged writes.
    fn final_reads(&self, recording: &Recording) -> Report {
        let mut report = self.report(FileResult::holds("", self.level(), Vec::new()));
        if let Some(replicas) = recording.final_reads {
            self.read_back(&mut report, &recording.operations, &recording.clients, replicas);
        }
        report
    }
}

impl FileResult {
    /// Returns another verdict on the same history.
    fn overruled(self, verdict: FileResult) -> FileResult {
        let FileResult { format, operations, unknown_outcomes, .. } = self;
        let remark = super::result::count("operation", operations, unknown_outcomes);
        FileResult { format, operations, unknown_outcomes, remark, ..verdict }
    }
}
