//! Calls the checkers that Rust tests and Maelstrom tests need.

use std::collections::BTreeSet;

use stormglass_checker::consistency::{self, Guarantee, Sessions};
use stormglass_checker::models::append_list::AppendList;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::workloads::{self, Kind, Operation, Workload};
use stormglass_checker::{Budget, ClientNames, Explainer};

use crate::history::decision::linearizability;
use crate::history::{
    AnomalyClass, BuiltIn, CheckRules, CheckVerdict, Contradiction, Decision, FoundAnomaly, Level, ModelName,
};
use crate::workloads::kv::{self, KvOperation};
use crate::workloads::list;

/// The most operations that the witness of an anomaly lists.
const MAX_LISTED: usize = 8;

/// Runs the checker of any workload, or that of the model `kv`, `append-list` or `list-append`.
pub fn decide(rules: &CheckRules, history: &[Operation], clients: &ClientNames) -> Decision {
    let mut settings = rules.settings();
    let workload = match rules.checker {
        Some(BuiltIn::Workload(workload)) => workload,
        Some(BuiltIn::Model(ModelName::ListAppend)) => Workload::TxnListAppend,
        Some(BuiltIn::Model(ModelName::Kv)) => {
            let history: Vec<_> = history.iter().map(kv::for_model).collect();
            return match rules.level {
                Level::Linearizable => linearizability(&Kv::default(), &history, clients, settings.budget),
                level => weak_level(level, &history, clients, settings.budget),
            };
        }
        Some(BuiltIn::Model(ModelName::AppendList)) => {
            let history: Vec<_> = history.iter().map(list::for_model).collect();
            return linearizability(&AppendList, &history, clients, settings.budget);
        }
        _ => unreachable!("the other checkers are in `stormglass-check`"),
    };
    settings.clients = clients.clone();
    let report = match workloads::check(workload, history, &settings) {
        Ok(report) => report,
        Err(error) => {
            let failure = rules.malformed(format!("{}: {error}", history[error.operation]));
            return CheckVerdict::Failed(failure.into()).into();
        }
    };
    let mut decision = Decision::of_workload(&report);
    if let CheckVerdict::Violated(explanation) = &mut decision.conclusion {
        // The explanation of a dependency cycle calls transactions `T0`, `T1` and so on, so say what they are.
        let cycles = report.anomalies.iter().filter(|anomaly| anomaly.kind == Kind::NotIsolated);
        for &index in cycles.flat_map(|anomaly| &anomaly.operations).take(MAX_LISTED) {
            *explanation +=
                &format!("\nT{index} is {}'s {}", clients.show(history[index].client), history[index]);
        }
    }
    decision
}

impl Decision {
    pub fn of_workload(report: &workloads::Report) -> Decision {
        let (violations, allowed): (Vec<_>, Vec<_>) =
            report.anomalies.iter().partition(|anomaly| anomaly.is_violation);
        let conclusion = match &report.verdict {
            workloads::Verdict::Holds => CheckVerdict::Holds,
            workloads::Verdict::Undecided(why) => CheckVerdict::Undecided(why.clone()),
            workloads::Verdict::Violated => {
                let lines: Vec<_> = violations.iter().copied().map(describe_anomaly).collect();
                CheckVerdict::Violated(lines.join("\n"))
            }
        };
        let summarize = |anomaly: &workloads::Anomaly| FoundAnomaly {
            kind: anomaly.kind,
            cases: anomaly.values.len(),
            sentence: anomaly.sentence.clone(),
            operations: anomaly.operations.clone(),
        };
        let phenomena = report.phenomena.iter().copied().map(AnomalyClass::Isolation);
        let kinds = violations.iter().map(|anomaly| AnomalyClass::Workload(anomaly.kind));
        let cited = violations.first().map(|anomaly| anomaly.operations.clone());
        Decision {
            conclusion,
            classes: phenomena.chain(kinds).collect(),
            allowed: allowed.into_iter().map(summarize).collect(),
            remarks: report.remarks.clone(),
            contradiction: Contradiction::among(cited.unwrap_or_default()),
            entries: Vec::new(),
        }
    }
}

/// Describes one case of an anomaly. If there are several, a second line gives their number and up to ten values.
pub fn describe_anomaly(anomaly: &workloads::Anomaly) -> String {
    const MOST: usize = 10;
    let workloads::Anomaly { kind, sentence, values, .. } = anomaly;
    if values.len() < 2 {
        return format!("{kind}: {sentence}");
    }
    let mut seen = BTreeSet::new();
    let mut different = values.iter().filter(|value| seen.insert(*value));
    let first: Vec<String> = different.by_ref().take(MOST).map(|value| format!("{value:.60}")).collect();
    let more = if different.next().is_some() { ", …" } else { "" };
    format!("{kind}: {sentence}\n  ({} cases: {}{more})", values.len(), first.join(", "))
}

/// Checks a key/value history for sequential consistency, or for the session guarantees of `level`.
fn weak_level(level: Level, history: &[KvOperation], clients: &ClientNames, budget: Budget) -> Decision {
    let model = Kv::default();
    let explainer = Explainer::new(&model, history).clients(clients.clone());
    let violated = |why, cited| Decision {
        contradiction: Contradiction::among(cited),
        ..CheckVerdict::Violated(why).into()
    };
    // Sequential consistency implies the guarantees, whose violations have the shorter explanations.
    let guarantees = if level == Level::Sequential { &Guarantee::ALL } else { level.guarantees() };
    match consistency::sessions(&model, history, guarantees) {
        Sessions::Violated(found) => {
            return violated(found.describe(|index| explainer.name(index)), found.operations);
        }
        _ if level == Level::Sequential => {}
        Sessions::Hold => return Decision::default(),
        Sessions::Undecided(why) => return CheckVerdict::Undecided(why.to_string()).into(),
    }
    match consistency::sequential(&model, history, budget) {
        consistency::Verdict::Holds { .. } => Decision::default(),
        consistency::Verdict::Undecided { explored, why } => {
            CheckVerdict::Undecided(why.after(explored)).into()
        }
        consistency::Verdict::Violated { explained, waiting } => {
            let names: Vec<_> = waiting.iter().take(MAX_LISTED).map(|index| explainer.name(*index)).collect();
            let (count, names) = (explained.len(), names.join(", "));
            violated(format!("after {count} operations, no session can continue: {names}"), waiting)
        }
    }
}
