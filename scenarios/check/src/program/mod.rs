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
use super::{CheckError, CheckSpec, Source, SpecError};

impl CheckSpec {
    /// Checks that the arguments go with a program, if one is given.
    pub(super) fn suits_program(&self) -> Result<(), SpecError> {
        let has_level = !matches!(self.level, None | Some(Level::Linearizable | Level::Sequential));
        let has_other =
            self.follow || self.initial.is_some() || self.failed_cas == super::FailedCas::Compared;
        if self.subject.model_program.is_some() && (has_level || has_other) {
            return Err(SpecError::OptionsOfProgram);
        }
        Ok(())
    }

    /// Checks a file against the model that a shell command is.
    pub(super) fn program(&self, command: &str, source: Source<'_>) -> Result<FileResult, CheckError> {
        let imported = self.options().read_operations(source.name(), source.open()?)?;
        let program = Program::start(command, self.model_timeout).map_err(CheckError::Program)?;
        let history = calls(&program, imported).map_err(CheckError::Program)?;
        let result = self.imported(source, history, AnyModel::Program(program.clone()));
        // After a failure, every step was taken for illegal, so the result means nothing.
        program.failure().map_or(result, |why| Err(CheckError::Program(why)))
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
    file.nemesis = imported.nemesis;
    Ok(file)
}
