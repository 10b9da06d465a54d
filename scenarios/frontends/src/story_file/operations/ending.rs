//! Checks the recorded history at the end of a run.

use stormglass_checker::workloads::Kind;
use stormglass_harness::{Stage, Verdict, Violation, ViolationKind};

use super::invalid;
use super::recorded::Recorded;
use stormglass_check::{
    AnomalyClass, CheckError, CheckSpec, Conclusion, Level, READ_BACK_CLAIM, Replicas, Report,
};

/// Checks the history. Returns `None` if it passes, and otherwise the verdict with its reason.
pub(super) fn check(
    stage: &Stage,
    history: &Recorded,
    is_complete: bool,
    replicas: Replicas,
) -> Option<(Verdict, Violation)> {
    let check = history.check;
    let has_answers = history.operations.iter().any(|operation| operation.answer().is_some());
    if !has_answers || check.needs_complete_history() && !is_complete {
        return None;
    }
    let lines = history.lines();
    let mut report = match check.check_lines(&lines) {
        Ok(report) => report,
        Err(error) => return Some((Verdict::Broken, invalid(&quote(&error, &lines)))),
    };
    if is_complete {
        check.read_back(&mut report, &history.operations, &history.clients, replicas);
    }
    stage.evidence(|evidence| report.record(&check.title(), evidence));
    if let Some(counterexample) = report.counterexample.take() {
        stage.keep_counterexample(&stormglass_checker::Verdict::NotLinearizable(counterexample));
    }
    objection(stage, check, report).filter(|(verdict, _)| is_complete || *verdict == Verdict::Safety)
}

fn objection(stage: &Stage, check: &CheckSpec, report: Report) -> Option<(Verdict, Violation)> {
    let mut identities = Vec::new();
    let (verdict, mut violation) = match report.conclusion {
        Conclusion::NoViolation => return None,
        Conclusion::Undecided { why } => {
            let witness = format!("the check of the history has no verdict\n{why}");
            (Verdict::Undecided, Violation::new(ViolationKind::History.name(), check.claim(), witness))
        }
        Conclusion::Violated { class, identities: found, explanation } => {
            identities = found;
            (Verdict::Safety, violation(check, class, &explanation))
        }
    };
    violation.witness.extend(report.remarks.iter().map(|remark| format!("\n{remark}")));
    stage.evidence(|evidence| evidence.identify(&violation, identities));
    Some((verdict, violation))
}

fn violation(check: &CheckSpec, class: AnomalyClass, explanation: &str) -> Violation {
    match class {
        AnomalyClass::Level(Level::Linearizable) => {
            Violation::new(ViolationKind::Linearizable.name(), check.claim(), explanation)
        }
        AnomalyClass::ReadBack(kind) => {
            let (headline, advice) = match kind {
                Kind::Lost => ("acknowledged writes are lost", "the system may lose writes"),
                _ => (
                    "a replica still lacks acknowledged writes after the recovery",
                    "replicas may stay behind",
                ),
            };
            let witness = format!(
                "{headline}\n{explanation}\nif {advice}, add allow = [\"{kind}\"] to [check]; if it needs more time, raise `recovery`"
            );
            Violation::new(ViolationKind::History.name(), READ_BACK_CLAIM, witness)
        }
        _ => Violation::new(
            ViolationKind::History.name(),
            check.claim(),
            format!("{}\n{explanation}", check.negated_claim()),
        ),
    }
}

/// Formats `error`, and appends the offending line of the history if the error refers to one.
fn quote(error: &CheckError, lines: &str) -> String {
    let operation = match error {
        CheckError::Invalid { line, .. } => (1..).zip(lines.lines()).find(|(number, _)| number == line),
        _ => None,
    };
    operation.map_or_else(|| error.to_string(), |(_, operation)| format!("{error}\nin: {operation:.300}"))
}
