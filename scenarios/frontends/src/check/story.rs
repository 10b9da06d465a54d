//! `check` for the table `[check]` of a story file, whose keys are this command's options.

use std::path::Path;

use clap::{Args, FromArgMatches};
use stormglass_checker::workloads::Workload;
use stormglass_harness::internal::{CommandError, shell_word};
use stormglass_harness::{Verdict, Violation};

use super::level::Level;
use super::result::Outcome;
use super::store::{History, Test};
use super::{AnyModel, Check};

/// Options that go together.
pub(crate) struct StoryCheck {
    check: Check,
    level: Level,
    /// Whether `model` is the only one.
    is_plain: bool,
}

impl StoryCheck {
    /// The options that say what is checked. The others are about files and their formats.
    pub(crate) const KEYS: [&str; 14] = [
        "model",
        "workload",
        "level",
        "model-program",
        "initial",
        "allow",
        "forbid",
        "total",
        "missing-is-empty",
        "loose-types",
        "ignore-fields",
        "model-timeout",
        "budget",
        "memory",
    ];

    /// Returns the argument for a key, unless it is a flag that is off. Paths begin at `folder`.
    pub(crate) fn option(key: &str, value: &str, folder: &Path) -> Result<Option<String>, String> {
        let option = match (key, value) {
            ("missing-is-empty" | "loose-types", "false") | ("allow" | "forbid", "") => return Ok(None),
            ("missing-is-empty" | "loose-types", "true") => format!("--{key}"),
            ("model-program", _) => {
                format!("--{key}=cd {} && {value}", shell_word(&folder.to_string_lossy()))
            }
            ("initial", _) if value.starts_with('@') => {
                format!("--{key}=@{}", folder.join(&value[1..]).display())
            }
            _ => format!("--{key}={value}"),
        };
        parse(std::slice::from_ref(&option)).map(|_| Some(option))
    }

    pub(crate) fn new(options: &[String]) -> Result<StoryCheck, String> {
        let check = parse(options)?.completed(&Test::default()).map_err(message)?;
        let is_plain =
            options.len() == 1 && check.subject.workload.is_none() && check.subject.model_program.is_none();
        Ok(StoryCheck { level: check.validated().map_err(message)?, check, is_plain })
    }

    /// Returns the name of the model or workload.
    pub(crate) fn name(&self) -> String {
        self.check.subject_name()
    }

    pub(crate) fn has_program(&self) -> bool {
        self.check.subject.model_program.is_some()
    }

    /// Completes "the history …".
    pub(crate) fn claim(&self) -> String {
        self.check.own_workload().map_or_else(
            || format!("is {}", self.level.adjective()),
            |workload| format!("satisfies {workload}"),
        )
    }

    /// Returns the model, if the check is that of linearizability with a built-in one and no other option.
    pub(crate) fn linearizable_model(&self) -> Option<AnyModel> {
        self.is_plain.then(|| self.check.model.object(false))?
    }

    /// Returns whether the check takes the end of a history for the final state, so that it would fail a part of a valid one.
    pub(crate) fn needs_final_reads(&self) -> bool {
        use Workload::{Bank, Counter, LongFork, UniqueIds};
        self.level == Level::Convergence
            || self
                .check
                .own_workload()
                .is_some_and(|it| !matches!(it, Bank | Counter | LongFork | UniqueIds))
    }

    /// Returns whether the lines of the history may mark final reads.
    pub(crate) fn is_workload(&self) -> bool {
        self.check.own_workload().is_some()
    }

    /// Checks JSON lines. Returns the violation, or as the error why they cannot be checked.
    pub(crate) fn check(&self, lines: &[String]) -> Result<Option<(Verdict, Violation)>, String> {
        let saved = tempfile::NamedTempFile::new()
            .and_then(|file| std::fs::write(&file, lines.join("\n") + "\n").map(|()| file));
        let saved = saved.map_err(|error| format!("the history cannot be saved: {error}"))?;
        let file = saved.path().display().to_string();
        let result = self
            .check
            .history(&History { file: file.clone(), error: None, test: Test::default() })
            .map_err(message)?;
        let sentence = result.sentence.unwrap_or_default();
        let verdict = match result.outcome {
            Outcome::Checked(Verdict::Holds) => return Ok(None),
            Outcome::Checked(verdict) => verdict,
            Outcome::Unreadable => {
                let text = sentence.trim_start_matches(&file).trim_start_matches([':', ' ']);
                let placed = text.split_once(": ").and_then(|(line, why)| {
                    Some(format!(
                        "{why}\nin: {:.300}",
                        lines.get(line.parse::<usize>().ok()?.checked_sub(1)?)?
                    ))
                });
                return Err(placed.unwrap_or_else(|| text.to_owned()));
            }
        };
        let headline = match self.check.own_workload() {
            _ if verdict == Verdict::Undecided => "the check of the history has no verdict".to_owned(),
            Some(workload) => format!("the history violates {workload}"),
            None => format!("the history is not {}", self.level.adjective()),
        };
        let witness = [vec![headline, sentence], result.remarks].concat().join("\n");
        Ok(Some((
            verdict,
            Violation::new("history", format!("the history {}", self.claim()), without_lines(&witness)),
        )))
    }
}

fn parse(options: &[String]) -> Result<Check, String> {
    let words = ["check", "history", "--format=jsonl"].into_iter().chain(options.iter().map(String::as_str));
    let matches = Check::augment_args(clap::Command::new("check")).try_get_matches_from(words);
    matches.and_then(|matches| Check::from_arg_matches(&matches)).map_err(|error| {
        let text = error.to_string();
        let lines =
            text.lines().take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"));
        as_keys(
            Vec::from_iter(lines.map(str::trim).filter(|line| !line.is_empty()))
                .join(" ")
                .trim_start_matches("error: "),
        )
    })
}

fn message(error: CommandError) -> String {
    match error {
        CommandError::Usage(text) | CommandError::Internal(text) => as_keys(&text),
        other => format!("{other:?}"),
    }
}

/// Writes the options in a message as keys.
fn as_keys(message: &str) -> String {
    message.replace("--", "")
}

/// Removes each " (line 7)": the file is gone when a person reads it.
fn without_lines(text: &str) -> String {
    let mut parts = text.split(" (line ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once(')').map_or(part, |(_, rest)| rest))
}
