//! `--workload`: the checks of Maelstrom and Jepsen that need no model.

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use stormglass_checker::decide::{Conclusion, NO_LINE, count};
use stormglass_checker::format::value::Value;
use stormglass_checker::workloads::{
    self, Anomaly, Kind, Malformed, Outcome, Report, Settings, Verdict, Workload,
};
use stormglass_checker::{ClientNames, Sort};
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::history::{Producer, ScanRule, observes};

use super::Level;
use super::help::RULES;
use super::initial::Initial;
use super::result::FileResult;
use super::store::Test;
use super::{BuiltIn, CheckError, CheckSpec, Source, SpecError, page};

#[derive(Args, Clone, Default)]
pub(super) struct RuleFlags {
    /// Anomalies of the workload to tolerate, such as negative-balance
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind, help_heading = RULES)]
    pub(super) allow: Vec<Kind>,
    /// Anomalies to report as violations although the workload allows them, such as stale
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = kind, help_heading = RULES)]
    pub(super) forbid: Vec<Kind>,
    /// What the scans of a key/value store must be, in a story, its export or a recording
    #[arg(long, value_name = "RULES", value_delimiter = ',', value_enum, help_heading = RULES, hide_short_help = true)]
    pub(super) scans: Vec<ScanRule>,
    /// The sum of all balances (workload bank)
    #[arg(long, value_name = "N", conflicts_with = "initial", allow_negative_numbers = true, help_heading = RULES, hide_short_help = true)]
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
        self.subject.workload.filter(|workload| BuiltIn::Workload(*workload).model().is_none())
    }

    /// Names the workload in a result.
    pub(super) fn with_workload(&self, result: FileResult) -> FileResult {
        let level = self.own_workload().map_or(result.level, |workload| workload.to_string());
        FileResult { level, summary: result.summary.or(self.subject.workload.map(Summary::of)), ..result }
    }

    /// Checks that the arguments go with the workload, or with its absence.
    pub(super) fn suits_workload(&self) -> Result<(), SpecError> {
        let RuleFlags { allow, forbid, total, .. } = &self.rules;
        let own = self.own_workload();
        let rules = self.rules(Producer::File);
        let is_foreign = |kind: &&Kind| {
            !(**kind == Kind::NoRead && !forbid.contains(kind)
                || rules.has_anomaly(**kind)
                || self.has_final_reads && rules.can_allow(**kind))
        };
        Err(match (own, allow.iter().chain(forbid).find(is_foreign)) {
            _ if total.is_some() && own != Some(Workload::Bank) => SpecError::TotalWithoutBank,
            _ if total.is_some() && self.initial.is_some() => SpecError::TotalWithInitial,
            (None, Some(_)) => SpecError::RulesWithoutWorkload { subject: self.subject_name() },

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
        let imported = source.operations(&self.options())?;
        let history = &self.rules(Producer::File).convert(&imported.history.operations);
        let is_timed = imported.history.timed;
        let mut result = self.check_workload(workload, history, &imported.clients, is_timed, test)?;
        result.file = file.to_owned();
        let advice = self.rules(Producer::File).beyond_jepsen(&result);
        result.remarks.extend(advice);
        result.remarks.extend_from_slice(&imported.remarks);
        result.format = Some(imported.history.format.to_string());
        let drawn = self.wants_page.then(|| page::of_workload(history, &imported.clients));
        result.page = drawn.map(|drawn| self.page(Level::Linearizable, is_timed, drawn, &imported.nemesis));
        Ok(result)
    }

    /// Checks operations that were read. The result names no file.
    pub(super) fn check_workload(
        &self,
        workload: Workload,
        history: &[workloads::Operation],
        clients: &ClientNames,
        is_timed: bool,
        test: &Test,
    ) -> Result<FileResult, CheckError> {
        if history.is_empty() {
            return Err(CheckError::Empty("expected operations; there is none in it".to_owned()));
        }
        let unknown = unknown_outcomes(history);
        self.report_read(history.len(), unknown, &count("operation", history.len(), unknown));
        let malformed = |error: Malformed| CheckError::Invalid {
            line: line_of(history, error.operation),
            why: error.to_string(),
        };
        let mut settings = self.settings(test)?;
        (settings.clients, settings.timed) = (clients.clone(), is_timed);
        if self.initial == Some(Initial::FirstRead) {
            settings.open_bank_by_first_read(history).map_err(malformed)?;
        }
        let report = workloads::check(workload, history, &settings).map_err(malformed)?;
        let mut result = result(workload, &report, history);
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
        Ok(result)
    }

    fn settings(&self, test: &Test) -> Result<Settings, CheckError> {
        let mut settings =
            self.rules(if self.has_final_reads { Producer::File } else { Producer::Maelstrom }).settings();
        settings.total = self.rules.total.or(test.total).unwrap_or(0).into();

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

/// Returns the line of an operation, or else its number from 1.
pub(super) fn line_of(history: &[workloads::Operation], index: usize) -> u64 {
    if history[index].line == NO_LINE { index as u64 + 1 } else { history[index].line }
}

fn unknown_outcomes(history: &[workloads::Operation]) -> usize {
    history.iter().filter(|operation| operation.outcome == Outcome::Unknown).count()
}

fn result(workload: Workload, report: &Report, history: &[workloads::Operation]) -> FileResult {
    let lines =
        |operations: &[usize]| operations.iter().map(|index| history[*index].line).collect::<Vec<_>>();
    let finding = |anomaly: &Anomaly| Finding {
        name: anomaly.kind.name(),
        allowed: !anomaly.is_violation,
        values: anomaly.values.clone(),
        sentence: anomaly.sentence.clone(),
        operations: anomaly.operations.clone(),
        lines: lines(&anomaly.operations),
    };
    let unknown = unknown_outcomes(history);
    let counts: String = report.counts.iter().map(|(name, count)| format!(", {name}: {count}")).collect();
    let tolerated =
        report.anomalies.iter().filter(|anomaly| !anomaly.is_violation && anomaly.kind != Kind::NoRead);
    let no_read = report.anomalies.iter().find(|anomaly| anomaly.kind == Kind::NoRead);
    let has_read = history.iter().any(|operation| operation.answer().is_some() && observes(operation));
    let is_unread = workload == Workload::Kafka && !has_read;
    let mut decision = report.decision();
    decision.lines = lines(&decision.contradiction);
    decision
        .remarks
        .splice(0..0, tolerated.map(|it| Remark::AllowedCases { cases: &it.describe() }.to_string()));
    FileResult {
        verdict: match decision.conclusion {
            Conclusion::Holds => "holds",
            Conclusion::Undecided => "undecided",
            Conclusion::Violated => "violated",
        },
        adjective: "valid",
        operations: history.len(),
        unknown_outcomes: unknown,
        remark: format!("{}{counts}", count("operation", history.len(), unknown)),
        missing_evidence: no_read
            .map(|it| it.sentence.clone())
            .or(is_unread.then(|| super::weakness::NO_READ.to_owned())),
        summary: Some(Summary {
            counts: report.counts.clone(),
            findings: report.anomalies.iter().map(finding).collect(),
            ..Summary::of(workload)
        }),
        ..FileResult::of("", Level::Linearizable, decision)
    }
}
