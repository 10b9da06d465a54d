//! `--workload`: the checks of Maelstrom and Jepsen that need no model.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;
use stormglass_checker::format::Imported;
use stormglass_checker::format::value::Value;
use stormglass_checker::workloads::{
    self, Anomaly, Kind, Malformed, Outcome, Recorded, Report, Settings, Verdict, Workload,
};

use super::initial::Initial;
use super::level::Level;
use super::result::{FileResult, count};
use super::store::Test;
use super::subject::model_of;
use super::{Check, CommandError, open, page};

#[derive(Args, Clone)]
pub(super) struct Rules {
    /// Anomalies of the workload that are no violation, such as negative-balance
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind)]
    allow: Vec<Kind>,
    /// Anomalies that are a violation although the workload allows them, such as stale
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind)]
    forbid: Vec<Kind>,
    /// The sum of all balances (workload bank)
    #[arg(long, value_name = "N", conflicts_with = "initial", allow_negative_numbers = true)]
    total: Option<i64>,
}

fn kinds(workload: Workload) -> impl Iterator<Item = Kind> {
    workload.forbids().iter().chain(workload.allows()).copied()
}

fn kind(name: &str) -> Result<Kind, String> {
    let mut all: Vec<Kind> = Workload::ALL.iter().copied().flat_map(kinds).collect();
    all.sort();
    all.dedup();
    let known = || format!("the anomalies are {}", list(all.iter().copied()));
    all.iter().copied().find(|kind| kind.name() == name).ok_or_else(known)
}

fn list(kinds: impl Iterator<Item = Kind>) -> String {
    kinds.map(Kind::name).collect::<Vec<_>>().join(", ")
}

/// The part of a result that only workloads have.
#[derive(Serialize)]
pub(super) struct Summary {
    workload: &'static str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    counts: BTreeMap<&'static str, usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    findings: Vec<Finding>,
}

impl Summary {
    pub(super) fn of(workload: Workload) -> Self {
        Self { workload: workload.name(), counts: BTreeMap::new(), findings: Vec::new() }
    }
}

/// All cases of one kind of anomaly.
#[derive(Serialize)]
struct Finding {
    name: &'static str,
    allowed: bool,
    /// What was lost, duplicated or stale, in EDN.
    values: Vec<String>,
    /// One case in words, its operations, and the lines on which they begin.
    sentence: String,
    operations: Vec<usize>,
    lines: Vec<u64>,
}

impl Check {
    /// Returns the workload, if it has a check of its own and not that of a model.
    pub(super) fn own_workload(&self) -> Option<Workload> {
        self.subject.workload.filter(|workload| model_of(*workload).is_none())
    }

    /// Checks that the arguments go with the workload, or with its absence.
    pub(super) fn suits_workload(&self) -> Result<(), CommandError> {
        let Rules { allow, forbid, total } = &self.rules;
        let own = self.own_workload();
        let is_foreign = |kind: &&Kind| own.is_none_or(|workload| kinds(workload).all(|own| own != **kind));
        let complaint = match (own, allow.iter().chain(forbid).find(is_foreign)) {
            _ if total.is_some() && own != Some(Workload::Bank) => {
                "--total goes with --workload bank only".to_owned()
            }
            (None, Some(_)) => format!("--allow and --forbid do not go with {}", self.subject_name()),
            (None, None) => return Ok(()),
            (Some(workload), Some(kind)) => {
                format!("{workload} has no anomaly {kind}; its anomalies are {}", list(kinds(workload)))
            }
            _ if allow.iter().any(|kind| forbid.contains(kind)) => {
                "an anomaly is allowed and forbidden".to_owned()
            }
            (Some(workload), None) if self.level.is_some() || self.follow => {
                format!("--level and --follow do not go with the workload {workload}")
            }
            (Some(workload), None) if self.initial.is_some() && workload != Workload::Bank => {
                format!(
                    "the workload {workload} begins empty; --initial goes with bank, lin-kv and transactions"
                )
            }
            _ => return Ok(()),
        };
        Err(CommandError::usage(complaint))
    }

    /// Checks a file against a workload.
    pub(super) fn workload(&self, workload: Workload, file: &str, test: &Test) -> FileResult {
        let (file, input) = open(file);
        let read = |input| self.options().read_operations(file, input).map_err(|error| error.to_string());
        let checked = input.and_then(read).and_then(|imported| self.checked(workload, file, test, imported));
        let result = checked.unwrap_or_else(|error| FileResult::unreadable(file, Level::Linearizable, error));
        FileResult { level: workload.to_string(), ..result }
    }

    fn checked(
        &self,
        workload: Workload,
        file: &str,
        test: &Test,
        imported: Imported<Recorded>,
    ) -> Result<FileResult, String> {
        let history = &imported.history.operations;
        if history.is_empty() {
            return Err(format!(
                "{file}: expected operations; there is none in it, so there is nothing to check"
            ));
        }
        let malformed = |error: Malformed| format!("{file}:{}: {error}", history[error.operation].line);
        let mut settings = self.settings(test)?;
        (settings.clients, settings.timed) = (imported.clients.clone(), imported.history.timed);
        if self.initial == Some(Initial::FirstRead) {
            settings.open_bank_by_first_read(history).map_err(malformed)?;
        }
        let report = workloads::check(workload, history, &settings).map_err(malformed)?;
        let mut result = result(workload, file, &report, history);
        let has_total = self.initial.is_some() || self.rules.total.or(test.total).is_some();
        if !has_total && report.anomalies.iter().any(|anomaly| anomaly.kind == Kind::WrongTotal) {
            let hint = "the bank was taken to begin empty: give its --total, or its balances with --initial \
                        account=balance,… or --initial first-read";
            result.remarks.insert(0, hint.to_owned());
        }
        if test.is_unfinished && report.verdict != Verdict::Holds {
            let hint = "the run has only a log; if it was interrupted, its final reads are missing";
            result.remarks.push(hint.to_owned());
        }
        result.remarks.extend(report.remarks.into_iter().chain(imported.remarks.iter().cloned()));
        result.format = Some(imported.history.format.to_string());
        if self.html.is_some() {
            result.page =
                Some(self.page(Level::Linearizable, &result, settings.timed, &page::of_workload(&imported)));
        }
        Ok(result)
    }

    fn settings(&self, test: &Test) -> Result<Settings, String> {
        let mut settings = Settings::default();
        (settings.allowed, settings.forbidden) = (self.rules.allow.clone(), self.rules.forbid.clone());
        settings.total = self.rules.total.or(test.total).unwrap_or(0).into();
        settings.accounts.clone_from(&test.accounts);
        match &self.initial {
            Some(Initial::Keys(balances)) => {
                let number = |balance: &Value| {
                    if let Value::Number(balance) = balance { Some(i128::from(*balance)) } else { None }
                };
                let total: Option<i128> = balances.values().map(number).sum();
                settings.total = total.ok_or("expected whole numbers as the balances of --initial")?;
                settings.accounts.extend(balances.keys().cloned());
            }
            Some(Initial::Every(_)) => {
                return Err(
                    "expected account=balance,… or first-read after --initial; --total takes the sum"
                        .to_owned(),
                );
            }
            Some(Initial::FirstRead) | None => {}
        }
        Ok(settings)
    }
}

fn result(workload: Workload, file: &str, report: &Report, history: &[workloads::Operation]) -> FileResult {
    let (violations, allowed): (Vec<&Anomaly>, Vec<&Anomaly>) =
        report.anomalies.iter().partition(|anomaly| anomaly.is_violation);
    let lines =
        |operations: &[usize]| operations.iter().map(|index| history[*index].line).collect::<Vec<_>>();
    let level = Level::Linearizable;
    let result = match &report.verdict {
        Verdict::Holds => FileResult { verdict: "holds", ..FileResult::holds(file, level, Vec::new()) },
        Verdict::Undecided(why) => FileResult::undecided(file, level, why.clone()),
        Verdict::Violated => {
            let sentence = violations.iter().map(|anomaly| in_words(anomaly)).collect::<Vec<_>>().join("\n");
            FileResult { verdict: "violated", ..FileResult::violated(file, level, sentence) }
        }
    };
    let finding = |anomaly: &Anomaly| Finding {
        name: anomaly.kind.name(),
        allowed: !anomaly.is_violation,
        values: anomaly.values.clone(),
        sentence: anomaly.sentence.clone(),
        operations: anomaly.operations.clone(),
        lines: lines(&anomaly.operations),
    };
    let unknown = history.iter().filter(|operation| operation.outcome == Outcome::Unknown).count();
    let counts: String = report.counts.iter().map(|(name, count)| format!(", {name}: {count}")).collect();
    let contradiction = violations.first().map_or_else(Vec::new, |anomaly| anomaly.operations.clone());
    FileResult {
        adjective: "valid",
        operations: history.len(),
        unknown_outcomes: unknown,
        remark: format!("{}{counts}", count("operation", history.len(), unknown)),
        remarks: allowed.iter().map(|anomaly| format!("allowed, {}", in_words(anomaly))).collect(),
        lines: lines(&contradiction),
        contradiction,
        focus: report.anomalies.first().map_or_else(Vec::new, |anomaly| anomaly.operations.clone()),
        summary: Some(Summary {
            counts: report.counts.clone(),
            findings: report.anomalies.iter().map(finding).collect(),
            ..Summary::of(workload)
        }),
        ..result
    }
}

/// Returns one case of an anomaly, and below it the first of all values, if there are several.
fn in_words(anomaly: &Anomaly) -> String {
    const MOST: usize = 10;
    let Anomaly { kind, sentence, values, .. } = anomaly;
    if values.len() < 2 {
        return format!("{kind}: {sentence}");
    }
    let mut seen = BTreeSet::new();
    let mut different = values.iter().filter(|value| seen.insert(*value));
    let first: Vec<String> = different.by_ref().take(MOST).map(|value| format!("{value:.60}")).collect();
    let more = if different.next().is_some() { ", …" } else { "" };
    format!("{kind}: {sentence}\n  ({} cases: {}{more})", values.len(), first.join(", "))
}
