//! Offers the checkers of this crate to the harness, for the histories that Stormglass has recorded.

use stormglass_checker::format::Format;
use stormglass_checker::format::fields::Expected;
use stormglass_checker::workloads::{self, Operation};
use stormglass_checker::{ClientNames, Model};
use stormglass_harness::internal::history::{CheckRules, Checked, line};

use super::workloads::line_of;
use super::{CheckError, CheckSpec, FileResult, Level, Source, Test, page};

impl CheckSpec {
    /// Runs the checker on the history of a simulated run. An error quotes the operation that is not valid.
    pub fn decide(
        &self,
        rules: &CheckRules,
        history: &[Operation],
        clients: &ClientNames,
    ) -> Result<Checked, String> {
        let checked = |mut result: FileResult| {
            if let Some((key, sentence)) = result.decision.limit.zip(result.decision.sentence.as_mut()) {
                *sentence += &format!(". Raise `{key}` in [check].");
            }
            Checked { decision: result.decision, entries: result.entries }
        };
        self.check_operations(None, rules, history, clients).map(checked).map_err(|error| {
            let CheckError::Invalid { line, .. } = error else { return error.to_string() };
            let operation = history.get((line as usize).wrapping_sub(1));
            let quoted =
                operation.map(|it| format!("\nin: {:.300}", line::object(it, clients, rules).to_json()));
            format!("{error}{}", quoted.unwrap_or_default())
        })
    }

    /// Checks the operations of a run, or those of a recording or an export in `file`.
    pub(super) fn check_operations(
        &self,
        file: Option<&str>,
        rules: &CheckRules,
        history: &[Operation],
        clients: &ClientNames,
    ) -> Result<FileResult, CheckError> {
        let object = |operation: &Operation| line::object(operation, clients, rules);
        let Some(workload) = self.own_workload() else {
            let source = Source::Recorded { file, history, clients, object: &object };
            return self.check_source(source, &Test::default()).map_err(|error| match error {
                CheckError::Invalid { line: number @ 1.., why } => {
                    CheckError::Invalid { line: line_of(history, number as usize - 1), why }
                }
                error => error,
            });
        };
        let options = self.options();
        let mut strict = Vec::new();
        for (index, operation) in history.iter().enumerate() {
            // This refuses unknown fields, and applies the options for values.
            let invalid = |Expected(what)| CheckError::Invalid {
                line: line_of(history, index),
                why: format!("expected {what}"),
            };
            let mut read = options.read_operation(&object(operation)).map_err(invalid)?;
            read.client = operation.client;
            read.line = operation.line;
            strict.push(if let workloads::Outcome::Failed { at } = operation.outcome {
                read.failed(at)
            } else {
                read
            });
        }
        Ok(FileResult {
            format: Some(Format::Jsonl.to_string()),
            page: self
                .wants_page
                .then(|| self.page(Level::Linearizable, true, page::of_workload(&strict, clients), &[])),
            ..self.check_workload(workload, &strict, clients, true, &Test::default())?
        })
    }

    /// Describes an operation as the built-in model formats it. Returns `None` if the check has no built-in object model.
    pub fn describe(&self, rules: &CheckRules, operation: &Operation) -> Result<Option<String>, CheckError> {
        let Some(model) = self.object_model() else { return Ok(None) };
        let object = line::object(operation, &ClientNames::default(), rules);
        let operation = self.options().read_object(&model.decoder(), object)?;
        Ok(operation.map(|operation| model.describe(&operation.input, operation.output()).to_string()))
    }
}
