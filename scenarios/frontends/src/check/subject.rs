//! What a history is checked against: a model, a workload or a program, as the arguments or its run name it.

use std::ffi::OsStr;

use clap::builder::{EnumValueParser, PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Args, Command, ValueEnum};
use stormglass_checker::workloads::Workload;

use super::level::Level;
use super::store::Test;
use super::{Against, Check, CommandError};

#[derive(Args, Clone)]
#[group(multiple = false)]
pub(super) struct Subject {
    /// The object, or the kind of transactions, that the history is about
    #[arg(long = "model", id = "model", value_name = "MODEL", value_parser = Named(EnumValueParser::<Against>::new()))]
    model: Option<Against>,
    /// The workload of Maelstrom or Jepsen whose check applies. Default in a store folder: that of the run
    #[arg(long, value_name = "NAME", value_parser = Named(workloads()))]
    pub(super) workload: Option<Workload>,
    /// A shell command that is the model: it answers questions about states in JSON lines
    #[arg(long, value_name = "CMD")]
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
            let flag = match (name.parse::<Workload>(), Against::from_str(&name, false)) {
                (Ok(_), _) => "workload",
                (_, Ok(_)) => "model",
                _ => return error,
            };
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

/// Returns the model of a workload that is checked as one.
pub(super) fn model_of(workload: Workload) -> Option<Against> {
    match workload {
        Workload::LinKv => Some(Against::CasRegister),
        Workload::TxnListAppend => Some(Against::ListAppend),
        Workload::TxnRwRegister => Some(Against::RwRegister),
        _ => None,
    }
}

impl Check {
    /// Returns the arguments for one history, completed by what is known of its run.
    pub(super) fn completed(&self, test: &Test) -> Result<Check, CommandError> {
        let mut check = self.clone();
        if !self.subject.is_given() {
            let needs = "give --model, --workload or --model-program";
            check.subject.workload = Some(test.workload.ok_or_else(|| CommandError::usage(needs))?);
        }
        let workload = check.subject.workload;
        check.model = self.subject.model.or(workload.and_then(model_of)).unwrap_or(self.model);
        if workload.is_some() && check.model.keys().is_some() && self.level.is_none() {
            check.level = Some(match &test.levels[..] {
                [] => Level::StrictSerializable,
                levels => Level::from_str(&levels.join(", "), false).map_err(|_| {
                    let (levels, known) = (levels.join(", "), Level::of_transactions());
                    CommandError::usage(format!("the run asks for {levels:.80}; give one --level of {known}"))
                })?,
            });
        }
        Ok(check)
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
