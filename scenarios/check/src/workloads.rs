//! `--workload`: the checks of Maelstrom and Jepsen that need no model.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_checker::format::value::Value;
use stormglass_checker::workloads::{
    self, Anomaly, Kind, Malformed, Outcome, Report, Settings, Verdict, Workload,
};

use super::initial::Initial;
use super::level::Level;
use super::result::{FileResult, count};
use super::store::Test;
use super::subject::model_of;
use super::{AnomalyClass, CheckError, CheckSpec, Source, SpecError, page};

#[derive(Args, Clone, Default)]
pub(super) struct Rules {
    /// Anomalies of the workload to tolerate, such as negative-balance
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind)]
    pub(super) allow: Vec<Kind>,
    /// Anomalies to report as violations although the workload allows them, such as stale
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind)]
    pub(super) forbid: Vec<Kind>,
    /// The sum of all balances (workload bank)
    #[arg(long, value_name = "N", conflicts_with = "initial", allow_negative_numbers = true)]
    pub(super) total: Option<i64>,
}

pub(super) fn kinds(workload: Workload) -> impl Iterator<Item = Kind> {
    workload.forbids().iter().chain(workload.allows()).copied()
}

pub(super) fn kind(name: &str) -> Result<Kind, String> {
    let mut all: Vec<Kind> = Workload::ALL.iter().copied().flat_map(kinds).collect();
    all.order();
    all.dedup();
    let known = || format!("the anomalies are {}", list(all.iter().copied()));
    all.iter().copied().find(|kind| kind.name() == name).ok_or_else(known)
}

pub(super) fn list(kinds: impl Iterator<Item = Kind>) -> String {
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

impl CheckSpec {
    /// Returns the workload, if it has a check of its own and not that of a model.
    pub(super) fn own_workload(&self) -> Option<Workload> {
        self.subject.workload.filter(|workload| model_of(*workload).is_none())
    }

    /// Names the workload in a result.
    pub(super) fn with_workload(&self, result: FileResult) -> FileResult {
        let level = self.own_workload().map_or(result.level, |workload| workload.to_string());
        FileResult { level, summary: result.summary.or(self.subject.workload.map(Summary::of)), ..result }
    }

    /// Checks that the arguments go with the workload, or with its absence.
    pub(super) fn suits_workload(&self) -> Result<(), SpecError> {
        let Rules { allow, forbid, total } = &self.rules;
        let own = self.own_workload();
        let is_foreign = |kind: &&Kind| own.is_none_or(|workload| kinds(workload).all(|own| own != **kind));
        Err(match (own, allow.iter().chain(forbid).find(is_foreign)) {
            _ if total.is_some() && own != Some(Workload::Bank) => SpecError::TotalWithoutBank,
            _ if total.is_some() && self.initial.is_some() => SpecError::TotalWithInitial,
            (None, Some(_)) => SpecError::RulesWithoutWorkload { subject: self.subject_name() },
            (None, None) => return Ok(()),
            (Some(workload), Some(&kind)) => SpecError::AnomalyOfOtherWorkload { workload, kind },
            _ if allow.iter().any(|kind| forbid.contains(kind)) => SpecError::AllowedAndForbidden,
            (Some(workload), None) if self.level.is_some() || self.follow => {
                SpecError::LevelWithWorkload(workload)
            }
            (Some(workload), None) if self.initial.is_some() && workload != Workload::Bank => {
                SpecError::InitialWithWorkload(workload)
            }
            _ => return Ok(()),
        })
    }

    /// Checks a history against a workload.
    pub(super) fn workload(
        &self,
        workload: Workload,
        source: Source<'_>,
        test: &Test,
    ) -> Result<FileResult, CheckError> {
        let file = source.name();
        let mut imported = self.options().read_operations(file, source.open())?;
        let lines = Vec::from_iter(imported.history.operations.iter().map(|operation| operation.line));
        source.hide_lines(imported.history.operations.iter_mut().map(|operation| &mut operation.line));
        let history = &imported.history.operations;
        if history.is_empty() {
            return Err(CheckError::Empty("expected operations; there is none in it".to_owned()));
        }
        let malformed =
            |error: Malformed| CheckError::Invalid { line: lines[error.operation], why: error.to_string() };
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
        if self.wants_page {
            result.page = Some(self.page(
                Level::Linearizable,
                settings.timed,
                page::of_workload(&imported),
                &imported.nemesis,
            ));
        }
        Ok(result)
    }

    pub(super) fn settings(&self, test: &Test) -> Result<Settings, CheckError> {
        let mut settings = Settings::default();
        (settings.allowed, settings.forbidden) = (self.rules.allow.clone(), self.rules.forbid.clone());
        settings.total = self.rules.total.or(test.total).unwrap_or(0).into();
        settings.level = self.level().isolation().unwrap_or(settings.level);
        settings.accounts.clone_from(&test.accounts);
        match &self.initial {
            Some(Initial::Keys(balances)) => {
                let number = |balance: &Value| {
                    if let Value::Number(balance) = balance { Some(i128::from(*balance)) } else { None }
                };
                let total: Option<i128> = balances.values().map(number).sum();
                settings.total = total.ok_or_else(|| {
                    CheckError::Initial("expected whole numbers as the balances of --initial".to_owned())
                })?;
                settings.accounts.extend(balances.keys().cloned());
            }
            Some(Initial::Every(_)) => {
                let expected =
                    "expected account=balance,… or first-read after --initial; --total takes the sum";
                return Err(CheckError::Initial(expected.to_owned()));
            }
            Some(Initial::FirstRead) | None => {}
        }
        Ok(settings)
    }
}

pub(super) fn result(
    workload: Workload,
    file: &str,
    report: &Report,
    history: &[workloads::Operation],
) -> FileResult {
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
    let phenomena = report.phenomena.iter().copied().map(AnomalyClass::Isolation);
    FileResult {
        adjective: "valid",
        operations: history.len(),
        unknown_outcomes: unknown,
        remark: format!("{}{counts}", count("operation", history.len(), unknown)),
        remarks: allowed.iter().map(|anomaly| format!("allowed, {}", in_words(anomaly))).collect(),
        allowed: allowed.into_iter().cloned().collect(),
        classes: phenomena.chain(violations.iter().map(|it| AnomalyClass::Workload(it.kind))).collect(),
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
