//! Checks the recorded history at the end of a run.

use std::collections::BTreeMap;

use stormglass_checker::workloads::Kind;
use stormglass_harness::internal::cluster::store::{SCAN_CLAIM, remark_on_parts};
use stormglass_harness::internal::{Dispute, Failure, HistoryNote};
use stormglass_harness::{Stage, Verdict, Violation, ViolationKind};

use super::recorded::Recorded;
use super::weights::Form;
use super::{invalid, logs};
use stormglass_check::{
    AnomalyClass, CheckError, CheckSpec, Conclusion, Level, READ_BACK_CLAIM, Replicas, changes,
};

/// Checks the history, and returns its failures.
pub(super) fn check(
    stage: &Stage,
    history: &Recorded,
    is_complete: bool,
    replicas: Replicas,
) -> Vec<Failure> {
    let check = history.check;
    stage.keep_history(|| {
        let note = check.export_note(&history.operations, &history.clients, replicas);
        HistoryNote { complete: is_complete, extra_entry: history.extra_entry(), ..note }
            .file(&[], &history.lines())
    });
    let has_answers = history.operations.iter().any(|operation| operation.answer().is_some());
    if !has_answers || check.needs_complete_history() && !is_complete {
        return Vec::new();
    }
    let lines = history.lines();
    let mut report = match check.check_lines(&lines) {
        Ok(report) => report,
        Err(error) => return vec![Failure::new(Verdict::Broken, invalid(&quote(&error, &lines)))],
    };
    if is_complete {
        check.read_back(&mut report, &history.checked(), &history.clients, replicas);
    }
    stage.evidence(|evidence| report.record(&check.title(), evidence));
    if let Conclusion::Violated { class, .. } = report.conclusion {
        // Only the comparison with the final reads also sees the operations that have no line.
        let checked = history.as_seen(matches!(class, AnomalyClass::ReadBack(_)));
        if history.form == Form::Store {
            let calls = Vec::from_iter(checked.iter().map(|operation| operation.call));
            report
                .remarks
                .extend(remark_on_parts(&report.contradiction.operations, &calls).map(str::to_owned));
        }
        if history.form == Form::Logs {
            report.remarks.extend(logs::remark_on_failed_sends(&history.operations));
        }
        stage.keep_dispute(Dispute::of_workload(&Vec::from_iter(&checked), report.contradiction));
    }
    let final_from = final_reads_from(stage, history, is_complete);
    let failure = |verdict, mut violation: Violation| {
        violation.witness.extend(report.remarks.iter().map(|remark| format!("\n{remark}")));
        Failure::new(verdict, violation)
    };
    let failures = |conclusion| match conclusion {
        Conclusion::Undecided { why } if is_complete => {
            let witness = format!("the check of the history has no verdict\n{why}");
            vec![failure(
                Verdict::Undecided,
                Violation::new(ViolationKind::History.name(), check.claim(), witness),
            )]
        }
        Conclusion::Violated { class, identities, explanation } => {
            let failure = failure(Verdict::Safety, violation(check, class, &explanation));
            match class {
                AnomalyClass::Level(Level::Linearizable) => check.by_symptom(failure, &lines, final_from),
                _ => failure.split(identities),
            }
        }
        Conclusion::NoViolation | Conclusion::Undecided { .. } => Vec::new(),
    };
    let of_scan = history.extra_entry().map(|witness| {
        Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), SCAN_CLAIM, witness))
    });
    [report.conclusion].into_iter().chain(report.further).flat_map(failures).chain(of_scan).collect()
}

/// Returns the time from which reads show the final state. There is none while a client still waits
/// for a final read, since its replica may have what the others lack.
fn final_reads_from(stage: &Stage, history: &Recorded, is_complete: bool) -> Option<u64> {
    let mut reads = history.operations.iter().filter(|operation| operation.is_final);
    let is_answered = BTreeMap::from_iter(reads.clone().map(|read| (read.client, read.answer().is_some())));
    match reads.next() {
        Some(first) => (is_complete || is_answered.into_values().all(|it| it)).then_some(first.call),
        None if is_complete => {
            let is_followed = |end: &u64| history.operations.iter().any(|it| it.call >= *end);
            let last_write =
                history.operations.iter().filter(|it| changes(it)).filter_map(|it| it.returned_at()).max();
            stage.storm_ended_at().filter(is_followed).or(last_write.map(|end| end + 1))
        }
        None => None,
    }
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
