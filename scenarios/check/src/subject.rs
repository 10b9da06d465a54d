//! What a history is checked against: a model, a workload or a program, as the arguments or its run name it.

use std::ffi::OsStr;

use clap::builder::{EnumValueParser, PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Args, Command, ValueEnum};
use stormglass_checker::workloads::Workload;

use super::Level;
use super::help::RULES;
use super::store::Test;
use super::{BuiltIn, CheckSpec, ModelName, SpecError};

#[derive(Args, Clone, Default)]
#[group(multiple = false)]
pub(super) struct Subject {
    /// The data type, or the kind of transactions, to check against. Default: that of an export
    #[arg(long = "model", id = "model", value_name = "MODEL", value_parser = Named(EnumValueParser::<ModelName>::new()), help_heading = RULES)]
    pub(super) model: Option<ModelName>,
    /// The workload of Maelstrom or Jepsen whose check applies. Default in a store folder: that of the run
    #[arg(long, value_name = "NAME", value_parser = Named(workloads()), help_heading = RULES)]
    pub(super) workload: Option<Workload>,
    /// A shell command that implements the model: it answers questions about states in JSON lines
    #[arg(long, value_name = "CMD", help_heading = RULES)]
    pub(super) model_program: Option<String>,
}

fn workloads() -> impl TypedValueParser<Value = Workload> {
    PossibleValuesParser::new(Workload::ALL.iter().map(|workload| workload.name()))
        .try_map(|name| name.parse())
}

/// A parser of models or workloads whose error names the right flag for a name of the other kind.
#[derive(Clone)]
struct Named<P>(P);

impl<P: TypedValueParser> TypedValueParser for Named<P> {
    type Value = P::Value;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<P::Value, clap::Error> {
        self.0.parse_ref(command, arg, value).map_err(|error| {
            let name = value.to_string_lossy();
            let Some(flag) = BuiltIn::named(&name).map(BuiltIn::option) else { return error };
            let text = format!("{name} is a {flag}: write --{flag} {name}\n");
            clap::Error::raw(ErrorKind::InvalidValue, text).with_cmd(command)
        })
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

impl Subject {
    pub(super) fn is_given(&self) -> bool {
        self.model.is_some() || self.workload.is_some() || self.model_program.is_some()
    }
}

impl CheckSpec {
    /// Fills in missing options from `test`, the settings of the Jepsen or Maelstrom run that
    /// produced the history. Fails if the resulting options conflict.
    pub(super) fn completed(mut self, test: &Test) -> Result<CheckSpec, SpecError> {
        if !self.subject.is_given() {
            self.subject.workload = Some(test.workload.ok_or(SpecError::NoSubject)?);
        }
        let workload = self.subject.workload;
        self.model = self.built_in().and_then(BuiltIn::model).unwrap_or(self.model);
        if workload.is_some() && self.model.keys().is_some() && self.level.is_none() {
            let asked = test.levels.join(", ");
            self.level = Some(match asked.is_empty() {
                true => Level::StrictSerializable,
                false => Level::from_str(&asked, false).map_err(|_| SpecError::LevelsOfRun(asked))?,
            });
        }
        self.validate()?;
        Ok(self)
    }

    /// Returns the selected workload or built-in model, or `None` if a model program is used.
    pub fn built_in(&self) -> Option<BuiltIn> {
        self.subject.workload.map(BuiltIn::Workload).or(self.subject.model.map(BuiltIn::Model))
    }

    pub fn has_program(&self) -> bool {
        self.subject.model_program.is_some()
    }

    /// Returns what the history is checked against, as in "model kv".
    pub(super) fn subject_in_words(&self) -> String {
        format!("{} {}", self.built_in().map_or("model program", BuiltIn::option), self.subject_name())
    }

    /// Returns the name of what the history is checked against.
    pub(super) fn subject_name(&self) -> String {
        match (self.subject.workload, &self.subject.model_program) {
            (Some(workload), _) => workload.to_string(),
            (_, Some(program)) => program.clone(),
            _ => self.model.name(),
        }
    }
}
