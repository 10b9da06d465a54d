//! Raises the score of the steps that are related to the failure, so that a report shows them first.
//!
//! Only the order of the scores matters. A routine step has at most 0.3. Each rule adds a weight that is larger the more
//! directly it ties a step to the failure, from 2 for being recent to 8 for destroying a file that was then read. The
//! weight fades with the step's rank. A step's `look` is its kind, and `said` is the content of its messages.

use std::collections::{BTreeMap, BTreeSet};

use super::{FileUse, ParsedRun, ReportStep, StepKind, clues, rarity, retries, values};
use crate::report::html::files::FileActivity;
use crate::report::html::{EventKind, OutageKind};

/// The number of latest faults of each kind that count as relevant just because they are recent.
const FAULTS: usize = 3;

/// The most values of a failed assertion that are looked for.
const MAX_OPERANDS: usize = 6;

/// Changes the scores of steps, which are in the order of their first events.
pub(super) fn weigh(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let end = steps.partition_point(|step| step.first <= run.past.end);
    let (steps, later) = steps.split_at_mut(end);
    for step in later.iter_mut() {
        step.score = step.score.min(0.1);
    }
    // The ids and values in the first line of the witness, except the names of nodes.
    let mut wanted = values(run.witness.first().map_or("", String::as_str));
    wanted.retain(|value| run.trace.node(value).is_none());
    let wanted: Vec<_> = wanted.into_iter().collect();
    by_values(steps, &wanted);
    by_operands(run, steps);
    by_operations(run, steps);
    by_node(run, steps);
    by_files(run, steps);
    by_restarts(steps);
    by_recency(steps);
    by_repetition(run, steps);
    retries::raise(run, steps, &wanted);
}

/// Raises the first and the latest steps with each value that the witness names.
fn by_values(steps: &mut [ReportStep], wanted: &[&str]) {
    let mut found: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, step) in steps.iter().enumerate() {
        let may_have = |value: &&&str| step.text.contains(**value) || step.said.contains(**value);
        for value in wanted.iter().filter(may_have) {
            if values(&step.text).contains(value) || values(&step.said).contains(value) {
                found.entry(value).or_default().push(index);
            }
        }
    }
    let mut raised: BTreeMap<usize, f64> = BTreeMap::new();
    for indices in found.values() {
        for (place, index) in indices.iter().enumerate() {
            let from_edge = place.min(indices.len() - 1 - place);
            let weight = 7.0 * rarity(indices.len(), 20.0) / (1.0 + from_edge as f64 / 3.0);
            let known = raised.entry(*index).or_default();
            *known = known.max(weight) + known.min(weight) / 3.0;
        }
    }
    for (index, weight) in raised {
        steps[index].score += weight;
    }
}

/// Raises the calls that carry the operands of a failed `assert_eq!`. A node chooses such a value from the answers to
/// its previous call, so that is raised too.
fn by_operands(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let operands = run.witness.iter().filter_map(|line| {
        let line = line.trim_start();
        let operand = line.strip_prefix("left: ").or_else(|| line.strip_prefix("right: "))?;
        // The place of the panic follows the last operand.
        Some(operand.rsplit_once(" (").map_or(operand, |(operand, _)| operand))
    });
    let sides = Vec::from_iter(operands.map(clues));
    let [left, right] = &sides[..] else { return };
    let kind = |step: &ReportStep| step.messages.first().map(|first| run.messages.all[*first].kind);
    for operand in left.symmetric_difference(right).take(MAX_OPERANDS) {
        let has_it = |index: &usize| {
            steps[*index].said.contains(operand) && clues(&steps[*index].said).contains(operand)
        };
        let carriers = Vec::from_iter((0..steps.len()).filter(has_it));
        for (rank, index) in carriers.iter().rev().enumerate() {
            let weight = 14.0 * rarity(carriers.len(), 20.0) / (1.0 + rank as f64 / 6.0);
            let (earlier, [step, ..]) = steps.split_at_mut(*index) else { continue };
            step.score += weight;
            let previous =
                earlier.iter_mut().rfind(|it| it.node == step.node && it.look == StepKind::Message);
            if let Some(previous) = previous.filter(|it| kind(it) != kind(step)) {
                previous.score += weight / 2.0;
            }
        }
    }
}

/// Raises the steps that the contradicting operations caused, especially those shortly before their answers.
fn by_operations(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let Some(explained) = &run.past.explained else { return };
    let events = &run.trace.events;
    for span in explained.contradiction.iter().take(6).map(|span| &run.spans[*span]) {
        let (first, last) = (span.first, span.last.unwrap_or(run.past.end));
        let mut is_caused = vec![false; last.saturating_sub(first) + 1];
        let within = |is_caused: &[bool], index: usize| {
            index.checked_sub(first).and_then(|at| is_caused.get(at)) == Some(&true)
        };
        for index in first..=last {
            let is_own = events[index].node == span.node && events[index].kind == EventKind::Send;
            is_caused[index - first] =
                is_own || events[index].cause.is_some_and(|cause| within(&is_caused, cause));
        }
        let is_part = |step: &&mut ReportStep| {
            matches!(step.look, StepKind::Message | StepKind::Disk | StepKind::Note)
                && within(&is_caused, step.first)
        };
        for (rank, step) in steps.iter_mut().rev().filter(is_part).enumerate() {
            step.score += 5.0 / (1.0 + rank as f64 / 6.0);
        }
    }
}

/// Raises the last log lines, disk operations and messages of the node that made the wrong decision.
fn by_node(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let node = run.past.decided_by;
    // Node 0 is the test itself.
    if run.violation.is_none() || node == 0 {
        return;
    }
    for look in [StepKind::Note, StepKind::Disk, StepKind::Message] {
        let receives = |step: &ReportStep| step.messages.iter().any(|msg| run.messages.all[*msg].to == node);
        let is_its = |step: &&mut ReportStep| {
            step.look == look && step.score > 0.3 && (step.node == node || receives(step))
        };
        // Only the latest message of each kind is raised.
        let mut kinds = BTreeSet::new();
        let is_new = |step: &&mut ReportStep| {
            step.messages.first().is_none_or(|first| kinds.insert(run.messages.all[*first].kind))
        };
        for (rank, step) in steps.iter_mut().rev().filter(is_its).filter(is_new).take(5).enumerate() {
            step.score += 3.0 / (1.0 + rank as f64 / 2.0);
        }
    }
}

/// Raises what has truncated, replaced or deleted a file that the failing node then reads.
fn by_files(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    // A violated history is explained by its operations instead.
    if run.past.explained.is_some() {
        return;
    }
    let Some(violation) = run.violation else { return };
    let files = FileActivity::of(run.trace, run.past.node, run.past.end);
    let reads = files.suspect_reads(&violation.witness);
    for discard in reads.into_iter().filter_map(|op| files.last_discard(op)) {
        let has_it = |step: &&mut ReportStep| {
            step.look == StepKind::Disk
                && step.node == run.past.node
                && (step.first..=step.last).contains(&discard.event)
        };
        for step in steps.iter_mut().filter(has_it) {
            step.score += 8.0;
        }
    }
}

/// Raises the last messages before the failure, and the last lines that were logged.
fn by_recency(steps: &mut [ReportStep]) {
    for (look, weight) in [(StepKind::Message, 2.0), (StepKind::Note, 3.5)] {
        // Steps that score 0.3 or less are routine, and stay low.
        let latest = steps.iter_mut().rev().filter(|step| step.look == look && step.score > 0.3);
        for (rank, step) in latest.take(16).enumerate() {
            step.score += weight / (1.0 + rank as f64 / 6.0);
        }
    }
}

/// Raises what a node did first after a crash, and what it had done to the files that it lost.
fn by_restarts(steps: &mut [ReportStep]) {
    let is_down = |step: &ReportStep| step.outage == Some(OutageKind::Down);
    let crashes: Vec<usize> =
        (0..steps.len()).rev().filter(|index| is_down(&steps[*index])).take(FAULTS).collect();
    for index in crashes {
        let (node, restart, weight) = (steps[index].node, steps[index].last, steps[index].score / 2.0);
        for look in [StepKind::Note, StepKind::Disk] {
            let is_next =
                |step: &&mut ReportStep| step.node == node && step.look == look && step.first > restart;
            if let Some(step) = steps[index..].iter_mut().find(is_next) {
                step.score += weight;
            }
        }
    }
    let losses: Vec<usize> =
        (0..steps.len()).rev().filter(|index| steps[*index].look == StepKind::Loss).take(FAULTS).collect();
    for index in losses {
        let (earlier, [loss, ..]) = steps.split_at_mut(index) else { continue };
        let Some(FileUse { path, .. }) = loss.files.first() else {
            continue;
        };
        let is_on_disk = |step: &&mut ReportStep| step.look == StepKind::Disk && step.node == loss.node;
        let mut touched = earlier
            .iter_mut()
            .rev()
            .filter(is_on_disk)
            .filter(|step| step.files.iter().any(|file| file.path == *path));
        let creates =
            |step: &&mut ReportStep| step.files.iter().any(|file| file.is_created && file.path == *path);
        for step in touched.next().into_iter().chain(touched.find(creates)) {
            step.score += loss.score / 3.0;
        }
    }
}

/// Lowers what a later step repeats, and faults of which there are many.
fn by_repetition(run: &ParsedRun<'_>, steps: &mut [ReportStep]) {
    let mut texts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let mut faults: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let is_involved = |node: usize| run.past.chain.iter().any(|event| run.trace.events[*event].node == node);
    let (mut clocks, mut moments) = (BTreeSet::new(), BTreeSet::new());
    for ReportStep { first, look, text, said, score, short, node, outage, .. } in steps.iter_mut().rev() {
        // Of the errors of a clock, the latest counts.
        if *look == StepKind::Fault
            && run.trace.events[*first].kind == EventKind::Clock
            && !clocks.insert((*node, &**short))
        {
            *score /= 6.0;
            continue;
        }
        // One partition produces several simultaneous steps if its nodes lose different links.
        // Lower the score of all but one.
        let at = run.trace.events[*first].at;
        if *outage == Some(OutageKind::CutOff) && !moments.insert(at) {
            *score /= 4.0;
            continue;
        }
        let count = match look {
            StepKind::Fault => faults.entry((short, "")),
            StepKind::Message | StepKind::Disk | StepKind::Note => texts.entry((text, said)),
            _ => continue,
        };
        let later = *count.and_modify(|count| *count += 1).or_default();
        match look {
            // More faults keep their score on a node that is on the violation's chain of causes.
            StepKind::Fault if later < FAULTS || later < 3 * FAULTS && is_involved(*node) => {}
            StepKind::Fault => *score /= 3.0,
            _ => *score /= 1.0 + later.min(4) as f64 / 4.0,
        }
    }
}
