//! Raises the score of the steps that are related to the failure, so that a report shows them first.
//!
//! Each rule adds a weight that is larger the more directly it ties a step to the failure, from 2 for being recent to
//! 14 for carrying an operand of the failed assertion. Among the steps that match a rule, the weight fades with rank.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    AFTER_FAILURE, ParsedRun, ROUTINE, ReportStep, StepKind, faded, rarity, retries, values,
    words_with_digits,
};
use crate::report::html::files::FileActivity;
use crate::report::html::{EventKind, OutageKind, TEST_NODE};

/// The number of latest faults of each kind that count as relevant just because they are recent.
const FAULTS: usize = 3;

/// The most values of a failed assertion, and the most contradicting operations, that are followed.
const MAX_OPERANDS: usize = 6;
const MAX_OPERATIONS: usize = 6;

/// The numbers of latest steps of each kind that are raised: on the node at fault, and on any node.
const LATEST_OF_NODE: usize = 5;
const LATEST: usize = 16;

/// The least score of the message that a failing node has read last. It is high enough for the step to be shown.
const LAST_READ: f64 = 20.0;

/// Changes the scores of steps, which are in the order of their first events.
pub(super) fn rescore(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let end = steps.partition_point(|step| step.first <= run.failure.event);
    let (steps, later) = steps.split_at_mut(end);
    for step in later.iter_mut() {
        step.score = step.score.min(AFTER_FAILURE);
    }
    // The ids and values in the first line of the witness, except the names of nodes.
    let mut witness_values: Vec<_> =
        values(run.witness.first().map_or("", String::as_str)).into_iter().collect();
    witness_values.retain(|value| run.trace.node(value).is_none());
    raise_mentions(steps, &witness_values);
    raise_operands(run, steps);
    raise_effects_of_operations(run, steps);
    raise_node_at_fault(run, steps);
    raise_discards(run, steps);
    raise_restarts(steps);
    raise_writes_of_lost_files(steps);
    raise_latest(steps);
    lower_repetitions(run, steps);
    retries::raise(run, steps, &witness_values);
    raise_last_read(run, steps);
}

/// Raises the score of the message that a node read last before it failed, so that the report shows it. The chain of
/// causes has only the message that woke the node, which is a different one if several were waiting.
fn raise_last_read(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let Some(id) = run.trace.detail(run.failure.event).read else { return };
    let is_read = |message: &usize| run.trace.events[run.messages.all[*message].sent].id == id;
    for step in steps.iter_mut().filter(|step| step.messages.iter().any(is_read)) {
        step.score = step.score.max(LAST_READ);
    }
}

/// Returns the indices of the steps that pass `test`, the latest first.
fn latest_where(steps: &[ReportStep], test: impl Fn(&ReportStep) -> bool) -> Vec<usize> {
    (0..steps.len()).rev().filter(|index| test(&steps[*index])).collect()
}

fn message_kind(run: &ParsedRun<'_>, step: &ReportStep) -> Option<usize> {
    step.messages.first().map(|first| run.messages.all[*first].kind)
}

/// Raises the first and the latest steps with each value that the witness names.
fn raise_mentions(steps: &mut [ReportStep], witness_values: &[&str]) {
    let mut bonuses = vec![0.0_f64; steps.len()];
    for value in witness_values {
        let has_value = |text: &str| text.contains(value) && values(text).contains(value);
        let mentions = latest_where(steps, |step| has_value(&step.text) || has_value(&step.payloads));
        for (rank, &index) in mentions.iter().enumerate() {
            let from_either_end = rank.min(mentions.len() - 1 - rank);
            let weight = faded(7.0 * rarity(mentions.len(), 20.0), from_either_end, 3.0);
            // A second value in one step adds only a third of its weight.
            bonuses[index] = bonuses[index].max(weight) + bonuses[index].min(weight) / 3.0;
        }
    }
    for (step, bonus) in steps.iter_mut().zip(bonuses) {
        step.score += bonus;
    }
}

/// Raises the calls that carry the operands of a failed `assert_eq!`. A node chooses such a value from the answers to
/// its previous call, so that is raised too.
fn raise_operands(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let operands = run.witness.iter().filter_map(|line| {
        let line = line.trim_start();
        let operand = line.strip_prefix("left: ").or_else(|| line.strip_prefix("right: "))?;
        // The place of the panic follows the last operand.
        Some(operand.rsplit_once(" (").map_or(operand, |(operand, _)| operand))
    });
    let [left, right] = &operands.map(words_with_digits).collect::<Vec<_>>()[..] else { return };
    for word in left.symmetric_difference(right).take(MAX_OPERANDS) {
        let has_word = |text: &str| text.contains(word) && words_with_digits(text).contains(word);
        let carriers = latest_where(steps, |step| has_word(&step.payloads));
        for (rank, &index) in carriers.iter().enumerate() {
            let weight = faded(14.0 * rarity(carriers.len(), 20.0), rank, 6.0);
            let (earlier, [step, ..]) = steps.split_at_mut(index) else { continue };
            step.score += weight;
            if let Some(previous) =
                earlier.iter_mut().rfind(|other| other.node == step.node && other.kind == StepKind::Message)
                && message_kind(run, previous) != message_kind(run, step)
            {
                previous.score += weight / 2.0;
            }
        }
    }
}

/// Raises the steps that the contradicting operations caused, especially those shortly before their answers.
fn raise_effects_of_operations(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let Some(dispute) = &run.failure.dispute else { return };
    for span in dispute.contradiction.iter().take(MAX_OPERATIONS).map(|span| &run.spans[*span]) {
        // The client's sends during the operation, and all that follows from them.
        let mut effects = BTreeSet::new();
        for index in span.first..=span.last.unwrap_or(run.failure.event) {
            let event = &run.trace.events[index];
            let is_request = event.node == span.node && event.kind == EventKind::Send;
            if is_request || event.cause.is_some_and(|cause| effects.contains(&cause)) {
                effects.insert(index);
            }
        }
        let caused = steps.iter_mut().rev().filter(|step| {
            matches!(step.kind, StepKind::Message | StepKind::Disk | StepKind::Note)
                && effects.contains(&step.first)
        });
        for (rank, step) in caused.enumerate() {
            step.score += faded(5.0, rank, 6.0);
        }
    }
}

/// Raises the last log lines, disk operations and messages of the node that made the wrong decision.
fn raise_node_at_fault(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let node = run.failure.decided_by;
    if run.violation.is_none() || node == TEST_NODE {
        return;
    }
    let involves_node = |step: &ReportStep| {
        step.node == node || step.messages.iter().any(|msg| run.messages.all[*msg].to == node)
    };
    for kind in [StepKind::Note, StepKind::Disk, StepKind::Message] {
        let mut latest =
            latest_where(steps, |step| step.kind == kind && step.score > ROUTINE && involves_node(step));
        // Only the latest message of each kind is raised.
        let mut seen = BTreeSet::new();
        latest.retain(|index| message_kind(run, &steps[*index]).is_none_or(|kind| seen.insert(kind)));
        for (rank, index) in latest.into_iter().take(LATEST_OF_NODE).enumerate() {
            steps[index].score += faded(3.0, rank, 2.0);
        }
    }
}

/// Raises what has truncated, replaced or deleted a file that the failing node then reads.
fn raise_discards(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    // A violated history is explained by its operations instead.
    if run.failure.dispute.is_some() {
        return;
    }
    let Some(violation) = run.violation else { return };
    let files = FileActivity::of(run.trace, run.failure.node, run.failure.event);
    let reads = files.suspect_reads(&violation.witness);
    for discard in reads.into_iter().filter_map(|op| files.last_discard(op)) {
        for step in
            steps.iter_mut().filter(|step| step.kind == StepKind::Disk && step.node == run.failure.node)
        {
            if (step.first..=step.last).contains(&discard.event) {
                step.score += 8.0;
            }
        }
    }
}

/// Raises the last messages before the failure, and the last lines that were logged.
fn raise_latest(steps: &mut [ReportStep]) {
    for (kind, weight) in [(StepKind::Message, 2.0), (StepKind::Note, 3.5)] {
        let latest = steps.iter_mut().rev().filter(|step| step.kind == kind && step.score > ROUTINE);
        for (rank, step) in latest.take(LATEST).enumerate() {
            step.score += faded(weight, rank, 6.0);
        }
    }
}

/// Raises the first log line and the first disk operation of a node after one of the latest crashes.
fn raise_restarts(steps: &mut [ReportStep]) {
    for crash in latest_where(steps, |step| step.outage == Some(OutageKind::Down)).into_iter().take(FAULTS) {
        let ReportStep { node, last: restart, score: crash_score, .. } = steps[crash];
        for kind in [StepKind::Note, StepKind::Disk] {
            let mut later = steps[crash..].iter_mut().filter(|step| step.first > restart);
            if let Some(step) = later.find(|step| step.node == node && step.kind == kind) {
                step.score += crash_score / 2.0;
            }
        }
    }
}

/// Raises the last access to a file that one of the latest power losses damaged, and its creation before that.
fn raise_writes_of_lost_files(steps: &mut [ReportStep]) {
    for index in latest_where(steps, |step| step.kind == StepKind::Loss).into_iter().take(FAULTS) {
        let (earlier, [loss, ..]) = steps.split_at_mut(index) else { continue };
        let Some(lost) = loss.files.first() else { continue };
        let on_disk =
            earlier.iter_mut().rev().filter(|step| step.kind == StepKind::Disk && step.node == loss.node);
        let mut accesses = on_disk.filter(|step| step.files.iter().any(|file| file.path == lost.path));
        let last_access = accesses.next();
        let creation =
            accesses.find(|step| step.files.iter().any(|file| file.is_created && file.path == lost.path));
        for step in last_access.into_iter().chain(creation) {
            step.score += loss.score / 3.0;
        }
    }
}

/// Lowers what a later step repeats, and faults of which there are many.
fn lower_repetitions(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let is_on_chain =
        |node: usize| run.failure.chain.iter().any(|event| run.trace.events[*event].node == node);
    // What the later steps have shown, since the loop runs backwards.
    let mut texts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let mut faults: BTreeMap<&str, usize> = BTreeMap::new();
    let (mut clock_faults, mut partition_times) = (BTreeSet::new(), BTreeSet::new());
    for step in steps.iter_mut().rev() {
        let event = &run.trace.events[step.first];
        let is_fault = step.kind == StepKind::Fault;
        if is_fault && event.kind == EventKind::Clock && !clock_faults.insert((step.node, &*step.label)) {
            // Of the errors of a clock, the latest counts.
            step.score /= 6.0;
        } else if step.outage == Some(OutageKind::CutOff) && !partition_times.insert(event.at) {
            // One partition produces several simultaneous steps if its nodes lose different links.
            step.score /= 4.0;
        } else if is_fault {
            let repetitions = faults.entry(&step.label).or_default();
            // More faults keep their score on a node that is on the violation's chain of causes.
            if *repetitions >= 3 * FAULTS || *repetitions >= FAULTS && !is_on_chain(step.node) {
                step.score /= 3.0;
            }
            *repetitions += 1;
        } else if matches!(step.kind, StepKind::Message | StepKind::Disk | StepKind::Note) {
            let repetitions = texts.entry((&step.text, &step.payloads)).or_default();
            step.score = faded(step.score, (*repetitions).min(4), 4.0);
            *repetitions += 1;
        }
    }
}
