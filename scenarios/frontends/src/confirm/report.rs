//! Collects the results of the runs of `confirm`, and formats them as text or JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_harness::Verdict;
use stormglass_harness::internal::RunResult;
use stormglass_harness::internal::confirm::{Confirmation, MissingFault};
use stormglass_harness::internal::{failure_details, failure_titles as titles, span};

const FORMAT: u32 = 1;

#[derive(Serialize)]
pub(super) struct Report<'a> {
    format: u32,
    failure: String,
    replays: bool,
    faults: BTreeMap<String, u64>,
    not_injected: &'a BTreeSet<MissingFault>,
    reproduced: usize,
    runs: Vec<Run>,
    #[serde(skip)]
    confirmation: &'a Confirmation,
}

#[derive(Serialize)]
struct Run {
    result: Answer,
    failure: String,
    witness: Option<String>,
    faults: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Answer {
    SameFailure,
    OtherFailure,
    Passed,
    Undecided,
}

fn listed(faults: &BTreeMap<String, u64>) -> String {
    let parts = Vec::from_iter(faults.iter().map(|(fault, count)| format!("{count} × {fault}")));
    if parts.is_empty() { "no faults".to_owned() } else { parts.join(", ") }
}

impl<'a> Report<'a> {
    pub(super) fn new(expected: &RunResult, confirmation: &'a Confirmation) -> Report<'a> {
        Report {
            format: FORMAT,
            failure: titles(expected),
            replays: confirmation.has_replayed,
            faults: expected.tested.faults.clone(),
            not_injected: &confirmation.missing,
            reproduced: 0,
            runs: Vec::new(),
            confirmation,
        }
    }

    pub(super) fn is_reproduced(&self) -> bool {
        self.reproduced > 0
    }

    pub(super) fn heading(&self) -> String {
        let mut text = format!("finding ({}): {}", listed(&self.faults), self.failure);
        for MissingFault { fault, instead } in self.not_injected {
            text += &format!("\ncannot be injected: {fault}");
            text.extend(instead.map(|instead| format!(" ({instead})")));
        }
        text
    }

    /// Adds a run and returns its description. The description includes the witness only for the
    /// first run with a given result.
    pub(super) fn add(&mut self, outcome: &RunResult) -> String {
        let result = match outcome.verdict {
            Verdict::Safety | Verdict::Liveness | Verdict::Undecided
                if self.confirmation.recurs_in(outcome) =>
            {
                Answer::SameFailure
            }
            Verdict::Safety | Verdict::Liveness => Answer::OtherFailure,
            Verdict::Holds => Answer::Passed,
            _ => Answer::Undecided,
        };
        let run = Run {
            result,
            failure: titles(outcome),
            witness: outcome.violation().map(|violation| violation.witness.clone()),
            faults: Confirmation::real_faults(outcome),
        };
        let what = match result {
            Answer::SameFailure => "the same failure".to_owned(),
            Answer::OtherFailure => format!("another failure: {}", run.failure),
            Answer::Passed => "passed".to_owned(),
            Answer::Undecided => {
                format!("undecided: {}", outcome.inconclusive.as_ref().unwrap_or(&run.failure))
            }
        };
        let details = if self.count(result) == 0 { failure_details(outcome) } else { String::new() };
        let faults = listed(&run.faults);
        self.runs.push(run);
        self.reproduced = self.count(Answer::SameFailure);
        format!("run {} ({}, {faults}): {what}{details}", self.runs.len(), span(outcome.at()))
    }

    fn count(&self, result: Answer) -> usize {
        self.runs.iter().filter(|run| run.result == result).count()
    }

    pub(super) fn conclusion(&self) -> String {
        let label = if self.is_reproduced() { "REPRODUCED" } else { "NOT REPRODUCED" };
        let mut text = format!(
            "{label}: {} of {} runs on the real kernel had the same failure",
            self.reproduced,
            self.runs.len()
        );
        if let count @ 1.. = self.count(Answer::OtherFailure) {
            text += &format!("; {count} had another failure");
        }
        if let count @ 1.. = self.count(Answer::Undecided) {
            text += &format!("; {count} had no verdict");
        }
        if !self.is_reproduced() {
            text += "\nThis does not mean that there is no bug:\n    the failure may need a timing that these runs did not have";
            text += if self.not_injected.is_empty() { "." } else { ", or a fault that cannot be injected." };
        }
        text
    }
}
