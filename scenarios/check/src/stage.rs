//! How far a check has come, and what to tell the user if it stops there.

use serde::{Deserialize, Serialize};
use stormglass_checker::decide::{Decision, count};

use super::result::{FileResult, Outcome};
use super::{Level, Verdict};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Stage {
    #[default]
    Reading,
    Checking,
    Searching(OpenKeys),
    /// The history is violated, and only the explanation is missing.
    Explaining {
        key: Option<String>,
    },
}

/// The keys that a search has not decided.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct OpenKeys {
    /// The key that has been searched the longest, or `None` if the model has no keys.
    pub(super) hardest: Option<String>,
    /// The number of its operations.
    pub(super) operations: usize,
    pub(super) others: usize,
}

impl OpenKeys {
    /// Adds the hardest key to an undecided result.
    pub(super) fn add_to(self, result: &mut FileResult) {
        let size = count("operation", self.operations, 0);
        let subject = match &self.hardest {
            Some(key) => format!("key {:.80} ({size})", key.escape_debug().to_string()),
            None => "the history".to_owned(),
        };
        let others = match self.others {
            0 => String::new(),
            others => format!(", and {} had no verdict yet", count("other key", others, 0)),
        };
        result.remarks.push(format!("{subject} was too hard{others}"));
        result.key = self.hardest;
    }
}

/// What has stopped a check before its result.
#[derive(Clone, Copy)]
#[cfg_attr(not(unix), expect(dead_code, reason = "only a fork can be stopped"))]
pub(super) enum Shortage {
    /// `--time` has passed.
    Time,
    /// The host limits the CPU time of a process.
    CpuTime,
    /// An allocation has failed.
    Memory,
    /// The process was killed, which is how the kernel enforces a container's memory limit.
    Killed,
    /// The check has panicked or overflowed its stack.
    Crash,
}

/// What is known about a check that has not finished.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PartialResult {
    pub(super) stage: Stage,
    pub(super) size: Option<HistorySize>,
    /// Whether the headline of a violation has been printed.
    pub(super) is_announced: bool,
}

/// A history that has been read, and the level or the workload that the arguments or its file ask for.
#[derive(Serialize, Deserialize)]
pub(super) struct HistorySize {
    pub(super) level: String,
    pub(super) operations: usize,
    pub(super) unknown_outcomes: usize,
    /// The counts in words.
    pub(super) text: String,
}

impl PartialResult {
    /// Returns the result of a check that has stopped here. `level` applies until the history has been read.
    pub(super) fn stopped(self, file: &str, level: Level, shortage: Shortage) -> FileResult {
        let read_level = self.size.as_ref().and_then(|it| clap::ValueEnum::from_str(&it.level, false).ok());
        let level = read_level.unwrap_or(level);
        let what = match shortage {
            Shortage::Time => "time ran out",
            Shortage::CpuTime => "the limit on CPU time was reached",
            Shortage::Memory => "memory ran out",
            Shortage::Killed => "the check was killed, probably for lack of memory,",
            Shortage::Crash => "Stormglass crashed",
        };
        let remedy = match (shortage, &self.stage) {
            (Shortage::Time, _) => "Raise --time.",
            (Shortage::CpuTime, _) => "Raise that limit.",
            (Shortage::Crash, _) => "That is a bug in Stormglass; please report it.",
            (_, Stage::Searching(_)) => "Allow the process more memory, or lower --memory.",
            _ => "Allow the process more memory, or check fewer keys or operations at a time.",
        };
        let is_crash = matches!(shortage, Shortage::Crash);
        let undecided = |when: &str| FileResult {
            outcome: Outcome::Checked(if is_crash { Verdict::Broken } else { Verdict::Undecided }),
            ..FileResult::undecided(file, level, format!("{what} {when}. {remedy}"))
        };
        let mut result = match self.stage {
            Stage::Reading => undecided("while the history was being read"),
            Stage::Checking => undecided("during the check"),
            Stage::Searching(_) if is_crash => undecided("during the search"),
            Stage::Searching(open) => {
                let mut result = undecided("during the search");
                open.add_to(&mut result);
                result
            }
            Stage::Explaining { key } => {
                let subject = key.as_ref().map_or("the history".to_owned(), |key| {
                    format!("key {:.80}", key.escape_debug().to_string())
                });
                let sentence =
                    format!("{subject} has a violation, but {what} before it was explained. {remedy}");
                let result = FileResult::of(file, level, Decision { key, ..Decision::violated(sentence) });
                FileResult { is_announced: self.is_announced, ..result }
            }
        };
        if let Some(size) = self.size {
            result.level = size.level;
            result.operations = size.operations;
            result.unknown_outcomes = size.unknown_outcomes;
            result.remark = size.text;
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_survives_the_end_of_its_explanation() {
        for shortage in [Shortage::Time, Shortage::Memory, Shortage::Crash] {
            let stage = Stage::Explaining { key: Some("x".to_owned()) };
            let result = PartialResult { stage, ..PartialResult::default() }.stopped(
                "h",
                Level::Linearizable,
                shortage,
            );
            assert_eq!(result.outcome.exit_code(), 1);
            assert!(result.text().contains("key x has a violation"), "{}", result.text());
        }
    }
}
