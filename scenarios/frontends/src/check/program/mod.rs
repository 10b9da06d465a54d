//! `--model-program`: a model in any language. The program answers each line of its input with one line:
//!
//! ```text
//! {"type":"init"}                                                {"state":0}
//! {"type":"step","state":0,"op":"add","value":2,"output":null}   {"states":[2]}
//! ```
//!
//! `docs/reference/history-formats.md` has all fields.

mod model;
mod process;

use stormglass_checker::format::edn::Value;
use stormglass_checker::format::{Imported, Recorded};
use stormglass_checker::workloads;
use stormglass_checker::{Operation, Returned};

pub(crate) use self::model::Program;
use super::any_model::{AnyModel, Input, Output};
use super::level::Level;
use super::objects::File;
use super::result::FileResult;
use super::{Check, CommandError, open};

impl Check {
    /// Checks that the arguments go with a program, if one is given.
    pub(super) fn suits_program(&self) -> Result<(), CommandError> {
        let has_level = !matches!(self.level, None | Some(Level::Linearizable | Level::Sequential));
        let has_other =
            self.follow || self.initial.is_some() || self.failed_cas == super::FailedCas::Compared;
        if self.subject.model_program.is_some() && (has_level || has_other) {
            return Err(CommandError::usage(
                "--model-program checks the levels linearizable and sequential, from the state that the program gives; \
                 leave out --initial, --follow and --failed-cas",
            ));
        }
        Ok(())
    }

    /// Checks a file against the model that a shell command is.
    pub(super) fn program(
        &self,
        command: &str,
        level: Level,
        file: &str,
    ) -> Result<FileResult, CommandError> {
        let (file, input) = open(file);
        let read = |input| self.options().read_operations(file, input).map_err(|error| error.to_string());
        let imported = match input.and_then(read) {
            Ok(imported) => imported,
            Err(error) => return Ok(FileResult::unreadable(file, level, error)),
        };
        let failed =
            |error| Ok(FileResult::unreadable(file, level, format!("{file}: the model program {error}")));
        let program = match Program::start(command, self.model_timeout) {
            Ok(program) => program,
            Err(error) => return failed(error),
        };
        let history = match calls(&program, imported) {
            Ok(history) => history,
            Err(error) => return failed(error),
        };
        let result = self.imported(level, file, history, AnyModel::Program(program.clone()))?;
        // After a failure, every step was taken for illegal, so the result means nothing.
        program.failure().map_or(Ok(result), failed)
    }
}

/// Returns the operations that took place, or may have, as the program is asked about them.
fn calls(program: &Program, imported: Imported<workloads::Recorded>) -> Result<File<AnyModel>, String> {
    let workloads::Recorded { mut operations, format, timed, .. } = imported.history;
    operations.retain(|operation| !operation.has_failed());
    let without_key = operations.iter().find(|operation| operation.key.is_none());
    if let Some(without) = without_key.filter(|_| program.is_independent())
        && operations.iter().any(|operation| operation.key.is_some())
    {
        return Err(format!(
            "says that keys are independent, but line {} has no key, and others do",
            without.line
        ));
    }
    let convert = |operation: &workloads::Operation| {
        let client = imported
            .clients
            .get(operation.client)
            .map_or_else(|| operation.client.to_string(), |name| Value::Text(name.to_owned()).to_json());
        let input = Input::Program(Box::new(program.call(operation, &client)));
        let returned = operation.returned_at().zip(operation.answer());
        let returned =
            returned.map(|(at, answer)| Returned { at, output: Output::Program(answer.to_json().into()) });
        Operation { client: operation.client, input, call: operation.call, returned }
    };
    let lines = operations.iter().map(|operation| operation.line).collect();
    let mut file = Imported::new(Recorded {
        operations: operations.iter().map(convert).collect(),
        lines,
        format,
        timed,
    });
    (file.clients, file.remarks) = (imported.clients, imported.remarks);
    Ok(file)
}
