//! `--model-program`: a model in any language. The program answers each line of its input with one line:
//!
//! ```text
//! {"type":"init"}                                                {"state":0}
//! {"type":"step","state":0,"op":"add","value":2,"output":null}   {"states":[2]}
//! ```
//!
//! `docs/reference/histories.md` has all fields. `process` exchanges the lines, `protocol` gives them their
//! meaning, `model` caches the answers for the checker, and `refusal` explains a violation.

mod model;
mod process;
mod protocol;
mod refusal;
mod spelling;
mod wording;

use std::collections::BTreeSet;
use std::process::Stdio;

use rustc_hash::FxHashMap;
use stormglass_checker::format::{Format, Imported, Recorded};
use stormglass_checker::workloads;
use stormglass_checker::{Operation, Returned};

use self::model::Call;
pub(crate) use self::model::Program;
use self::process::Process;
use self::protocol::{Class, Declaration};
use self::spelling::{Probe, as_spelt};
use super::Level;
use super::any_model::{AnyModel, Input, Output};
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
        let mut process =
            Process::start(command, self.model_timeout, Stdio::inherit()).map_err(CheckError::Program)?;
        let declared = process.init().map_err(CheckError::Program)?;
        let mut options = self.options();
        options.keeps_details = true;
        options.expects_keys = declared.is_independent;
        let mut imported = source.operations(&options)?;
        let history = &mut imported.history.operations;
        history.retain(|operation| !operation.has_failed());
        if Probe::new(command, self.model_timeout).needs_lower_case(&declared, history, &imported.clients) {
            history.iter_mut().flat_map(|it| &mut it.details).for_each(|it| it.name.make_ascii_lowercase());
            imported.remarks.push(
                "the model program knows the names of operations only in lower case, so it got those"
                    .to_owned(),
            );
        }
        if !declared.is_current {
            imported.remarks.extend(additional_fields(history));
        }
        if imported.history.format == Format::Jsonl {
            imported.remarks.extend(fields_in_place_of_return(history));
        }
        let history = calls(&mut process, &declared, imported).map_err(CheckError::Program)?;
        let program = Program::new(process, declared);
        let result = self.imported(source, history, AnyModel::Program(program.clone()), &[]);
        // After a failure, every step was taken for illegal, so the result means nothing.
        match program.failure() {
            None => result,
            Some(why) if result.is_ok_and(|result| result.is_announced) => {
                Err(CheckError::Program(format!("{why}; disregard the verdict above")))
            }
            Some(why) => Err(CheckError::Program(why)),
        }
    }
}

/// Returns a remark that names the additional fields of completed operations, which a program may overlook.
fn additional_fields(history: &[workloads::Operation]) -> Option<String> {
    let details = history.iter().filter(|it| it.answer().is_some()).flat_map(|it| &it.details);
    let fields = details.flat_map(|details| details.fields.iter().chain(&details.output_fields));
    let names = BTreeSet::from_iter(fields.map(|(name, _)| name.to_json()));
    let list = wording::shorten(&Vec::from_iter(names).join(", "), wording::LONG);
    (!list.is_empty())
        .then(|| format!("checked only if the model program reads \"fields\" or \"output_fields\": {list}"))
}

/// Returns a remark that names the fields that only operations of unknown outcome have. One may be meant as `return`.
fn fields_in_place_of_return(history: &[workloads::Operation]) -> Option<String> {
    let names = |has_returned: bool| {
        let details =
            history.iter().filter(|it| it.answer().is_some() == has_returned).flat_map(|it| &it.details);
        BTreeSet::from_iter(details.flat_map(|details| &details.fields).map(|(name, _)| name.to_json()))
    };
    let list = wording::shorten(&Vec::from_iter(&names(false) - &names(true)).join(", "), wording::LONG);
    (!list.is_empty()).then(|| {
        format!(
            "only operations without \"return\" have {list}; their outcome counts as unknown, which can hide a \
             violation, so name the time of a reply \"return\""
        )
    })
}

/// Encodes the operations for the program, and has it classify them if it offers that.
fn calls(
    process: &mut Process,
    declared: &Declaration,
    imported: Imported<workloads::Recorded>,
) -> Result<File<AnyModel>, String> {
    let workloads::Recorded { operations, format, timed, .. } = imported.history;
    let mut recorded = Recorded { operations: Vec::new(), lines: Vec::new(), format, timed };
    let mut classes = FxHashMap::default();
    let mut has_partitions = false;
    let mut first_without_partition = None;
    for operation in operations {
        let encoded = declared.encode(&operation, as_spelt(&operation), &imported.clients);
        if declared.classifies && !classes.contains_key(&encoded) {
            classes.insert(encoded.clone(), process.classify(&encoded)?);
        }
        let Class { partition, is_read, is_unknown } = classes.get(&encoded).cloned().unwrap_or_default();
        let key = operation.key.as_ref().filter(|_| declared.is_independent);
        let partition = partition.or_else(|| key.map(|key| key.to_json().into()));
        match partition {
            Some(_) => has_partitions = true,
            None => _ = first_without_partition.get_or_insert(operation.line),
        }
        let is_read = is_read || declared.reads.contains(&operation.f);
        let returned = operation.returned_at().zip(encoded.reply).filter(|_| !is_unknown);
        recorded.lines.push(operation.line);
        recorded.operations.push(Operation {
            client: operation.client,
            input: Input::Program(Box::new(Call { encoded: encoded.call, partition, is_read })),
            call: operation.call,
            returned: returned.map(|(at, reply)| Returned { at, output: Output::Program(reply) }),
        });
    }
    if let Some(line) = first_without_partition.filter(|_| has_partitions) {
        return Err(match declared.classifies {
            true => format!("gave no \"partition\" for line {line}, although it did for others"),
            false => format!("says that keys are independent, but line {line} has no key, and others do"),
        });
    }
    let mut file = Imported::new(recorded);
    file.clients = imported.clients;
    file.remarks = imported.remarks;
    file.has_events = imported.has_events;
    file.nemesis = imported.nemesis;
    Ok(file)
}
