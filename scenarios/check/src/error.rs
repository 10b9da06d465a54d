//! The errors of a check: conflicting options, and histories that cannot be checked.

use std::{fmt, io};

use stormglass_checker::format;
use stormglass_checker::workloads::{Kind, Workload};

use super::workloads::{kinds, list};
use super::{Level, ModelName};

/// Where the user gave the options, which decides how error messages spell their names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Spelling {
    /// On the command line: `--level`.
    Flags,
    /// In a story file: `level`.
    Keys,
}

/// A conflict between the options of a check.
#[derive(Debug)]
pub enum SpecError {
    NoSubject,
    SeveralSubjects,
    MissingLevel(ModelName),
    LevelOfOtherModel {
        level: Level,
        model: ModelName,
    },
    /// The log of a Jepsen or Maelstrom run names several isolation levels, or an unknown one.
    LevelsOfRun(String),
    LevelWithWorkload(Workload),
    InitialAtWeakLevel,
    InitialWithWorkload(Workload),
    MissingIsEmptyWithoutKv,
    CapacityWithoutQueue,
    ScansOfOtherCheck,
    TotalWithoutBank,
    TotalWithInitial,
    RulesWithoutWorkload {
        subject: String,
    },
    AnomalyOfOtherWorkload {
        workload: Workload,
        kind: Kind,
    },
    AllowedAndForbidden,
    OptionsOfProgram,
    FollowWithLevelOrInitial,
}

impl SpecError {
    pub fn message(&self, spelling: Spelling) -> String {
        let dash = if spelling == Spelling::Flags { "--" } else { "" };
        let levels = |model| Vec::from_iter(Level::all_of(model).into_iter().map(Level::name)).join(", ");
        match self {
            Self::NoSubject => format!("give {dash}model, {dash}workload or {dash}model-program"),
            Self::SeveralSubjects => {
                format!("give only one of {dash}model, {dash}workload and {dash}model-program")
            }
            Self::MissingLevel(model) => format!(
                "{dash}model {} needs {dash}level, the isolation level that the database promises: {}",
                model.name(),
                levels(*model)
            ),
            Self::LevelOfOtherModel { level: Level::Convergence, model } if model.keys().is_none() => {
                format!("{dash}level convergence goes with {dash}model list and set only")
            }
            Self::LevelOfOtherModel { level, model } => format!(
                "{dash}level {} does not go with {dash}model {}, whose levels are: {}",
                level.name(),
                model.name(),
                levels(*model)
            ),
            Self::LevelsOfRun(asked) => {
                format!(
                    "the run asks for {asked:.80}; give one {dash}level of {}",
                    levels(ModelName::ListAppend)
                )
            }
            Self::LevelWithWorkload(workload) => match spelling {
                Spelling::Flags => format!("--level and --follow do not go with the workload {workload}"),
                Spelling::Keys => format!("level does not go with the workload {workload}"),
            },
            Self::InitialAtWeakLevel => format!(
                "{dash}initial goes with the levels linearizable and convergence, and with transactions; \
                 at other levels, the order of clients cannot put it first"
            ),
            Self::InitialWithWorkload(workload) => {
                format!(
                    "the workload {workload} begins empty; {dash}initial goes with bank, lin-kv and transactions"
                )
            }
            Self::MissingIsEmptyWithoutKv => format!("{dash}missing-is-empty goes with {dash}model kv only"),
            Self::CapacityWithoutQueue => format!("{dash}capacity goes with {dash}model queue only"),
            Self::ScansOfOtherCheck => format!(
                "{dash}scans needs {dash}model kv at the level linearizable, without {dash}initial or {dash}missing-is-empty"
            ),
            Self::TotalWithoutBank => format!("{dash}total goes with {dash}workload bank only"),
            Self::TotalWithInitial => format!("give either {dash}total or {dash}initial"),
            Self::RulesWithoutWorkload { subject } => {
                format!("{dash}allow and {dash}forbid do not go with {subject}")
            }
            Self::AnomalyOfOtherWorkload { workload, kind } => {
                format!("{workload} has no anomaly {kind}; its anomalies are {}", list(kinds(*workload)))
            }
            Self::AllowedAndForbidden => "an anomaly is allowed and forbidden".to_owned(),
            Self::OptionsOfProgram => format!(
                "{dash}model-program checks the levels linearizable and sequential, from the state that \
                 the program gives; leave out {}",
                if spelling == Spelling::Flags { "--initial, --follow and --failed-cas" } else { "initial" }
            ),
            Self::FollowWithLevelOrInitial => {
                "--follow checks linearizability from an empty state; leave out --level and --initial"
                    .to_owned()
            }
        }
    }
}

/// An error that prevents a history from being checked.
#[derive(Debug)]
pub enum CheckError {
    Open(io::Error),
    /// An operation cannot be parsed, or is not valid for the model or workload. `line` is 1-based.
    Invalid {
        line: u64,
        why: String,
    },
    /// The history has no operation at all. The text begins the error message.
    Empty(String),
    /// The initial state does not fit the model or the history.
    Initial(String),
    /// The model program has failed. The text completes a sentence that begins with "the model program".
    Program(String),
    /// An error has ended the recording.
    Aborted(String),
    /// The file is the trace of a run.
    Trace,
}

impl CheckError {
    /// Returns the message, prefixed with the location in the file.
    pub(super) fn in_file(&self, file: &str) -> String {
        match self {
            CheckError::Invalid { line, .. } => format!("{file}:{line}: {self}"),
            _ => format!("{file}: {self}"),
        }
    }
}

impl fmt::Display for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CheckError::Open(error) => error.fmt(f),
            CheckError::Trace => {
                f.write_str("this is a trace, not a history. Export one with replay --history FILE.")
            }
            CheckError::Invalid { why, .. } | CheckError::Initial(why) => f.write_str(why),
            CheckError::Empty(expected) => write!(f, "{expected}, so there is nothing to check"),
            CheckError::Aborted(why) => write!(f, "the recording ended with an error: {why}"),
            CheckError::Program(what) => write!(f, "the model program {what}"),
        }
    }
}

impl From<format::Error> for CheckError {
    fn from(error: format::Error) -> CheckError {
        match error {
            format::Error::Io { line, source, .. } => {
                CheckError::Invalid { line, why: format!("cannot be read: {source}") }
            }
            format::Error::Json { line, what, reason, .. } => {
                CheckError::Invalid { line, why: format!("expected a JSON object with one {what}, {reason}") }
            }
            format::Error::Expected { line, expected, .. } => {
                CheckError::Invalid { line, why: format!("expected {expected}") }
            }
        }
    }
}
