//! Builds the first screen of the HTML report for executables: a lane for each node, and the log lines that matter.
//!
//! Executables send many messages, mostly binary, so faults, the clients' results and logs explain the run instead.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use super::key_lines::{self, TimeWindow};
use super::log_entries::entries;
use super::steps::{ReportStep, StepKind};
use super::trail::{Trail, TrailSubject, disputed_trail, ending_trail, is_failure_of_client, trails};
use super::words::{cut, without_hex};
use super::{EventKind, LogEntry, OutageKind, ParsedRun, SpanEnd, SpanKind, Trace};
use crate::outcome::{FailureSignature, RunResult, StoryKind};

/// The maximum number of log entries in a report.
const MAX_ENTRIES: usize = 30_000;
/// The maximum number of operations in a report.
const MAX_OPERATIONS: usize = 4000;

/// The score of a step that is not shown at first.
const FOLDED: f64 = 0.5;

/// The lanes, the logs and the *trails*: tables that follow one value or crash through the run.
#[derive(Default, Serialize)]
pub(super) struct ClusterView {
    bars: Vec<LaneBar>,
    /// The indices in `logs` of the lines that matter.
    key_lines: Vec<usize>,
    logs: Vec<LogEntry>,
    /// The number of log entries omitted because there were more than `MAX_ENTRIES`.
    left_out: usize,
    pub(super) trails: Vec<Trail>,
    /// Whether a failed client names a value, such as an order id. Its trail comes first, and replaces `key_lines`.
    pub(super) is_explained_by_trail: bool,
}

/// An interval in the lane of a node. Times are nanoseconds.
#[derive(Serialize)]
struct LaneBar {
    node: usize,
    from: u64,
    until: u64,
    /// Its class in the style sheet.
    look: &'static str,
    label: String,
    text: String,
}

impl ClusterView {
    /// Builds the view. `passing` is a passing run of the same story, which shows what log lines are normal.
    pub(super) fn of(run: &ParsedRun<'_>, passing: Option<&Trace<'_>>, outcome: Option<&RunResult>) -> Self {
        let identities = &outcome.map(RunResult::identities).unwrap_or_default();
        let mut logs = entries(run.trace);
        let mut trails = trails(run, &logs, identities);
        // A trail would hide the preemptions that a shrunk command needs, and they say more than its output.
        let needs_preemptions = run.is_shrunk
            && outcome.is_some_and(|result| result.profile == StoryKind::Command)
            && run.trace.of_kind(EventKind::Thread).next().is_some();
        let is_explained_by_trail = !needs_preemptions
            && trails.iter().any(|trail| trail.value.is_some())
            && is_failure_of_client(run, identities);
        // The trails of a named value and of a crash quote the log, so they need no key lines.
        let mut needs_key_lines = !is_explained_by_trail;
        if !is_explained_by_trail {
            trails.splice(..0, disputed_trail(run, &logs, outcome));
            if let Some(ending) = outcome.and_then(|result| ending_trail(run, &logs, result)) {
                // It replaces the trail that has only the last faults.
                trails.retain(|trail| trail.value.is_some() || trail.title.is_some());
                trails.insert(0, ending);
                needs_key_lines = false;
            }
        }
        if let Some(FailureSignature::Test { .. }) = identities.first() {
            // The headline already shows the important part of a test runner's output.
            for entry in logs.iter_mut().filter(|entry| entry.node == run.failure.node) {
                entry.is_shown_elsewhere = true;
            }
        }
        let mut key_events = Vec::new();
        if needs_key_lines {
            let start = run.faults().next().map_or(0, |fault| run.trace.at(fault.first));
            let window = TimeWindow { start, violation: run.trace.at(run.failure.event) };
            let chosen = key_lines::choose(&logs, &passing.map(entries).unwrap_or_default(), window);
            key_events.extend(chosen.into_iter().map(|index| logs[index].event));
        }
        let left_out = logs.len().saturating_sub(MAX_ENTRIES);
        if left_out > 0 {
            // Keep the key lines, and then the entries nearest to the failure.
            logs.order_by_key(|entry| {
                (!key_events.contains(&entry.event), entry.event.abs_diff(run.failure.event))
            });
            logs.truncate(MAX_ENTRIES);
            logs.order_by_key(|entry| entry.event);
        }
        let key_lines = (0..logs.len()).filter(|index| key_events.contains(&logs[*index].event)).collect();
        Self { bars: bars(run), key_lines, logs, left_out, trails, is_explained_by_trail }
    }

    /// Returns only the lanes and the trail of a violated history, for a run that is explained by its messages.
    pub(super) fn without_logs(run: &ParsedRun<'_>, outcome: Option<&RunResult>) -> Self {
        let trail = disputed_trail(run, &entries(run.trace), outcome);
        Self { bars: bars(run), trails: trail.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn trail(&self, subject: TrailSubject) -> Option<&Trail> {
        self.trails.iter().find(|trail| trail.subject == subject)
    }

    /// Adjusts the scores of the steps, so that the key log lines rank high, and other lines and binary data rank low.
    pub(super) fn rescore(&self, trace: &Trace<'_>, steps: &mut Vec<ReportStep>) {
        let entry = |step: &ReportStep| self.logs.binary_search_by_key(&step.first, |entry| entry.event).ok();
        // A log line without an entry continues a stack trace, or was left out.
        steps.retain(|step| {
            step.kind != StepKind::Note
                || trace.events[step.first].kind != EventKind::Log
                || entry(step).is_some()
        });
        let clients = trace.client_nodes();
        let mut losses = 0.0;
        for step in steps.iter_mut().rev().filter(|step| step.kind != StepKind::Violation && !step.is_needed)
        {
            let folded = step.score.min(FOLDED);
            if step.kind == StepKind::Note
                && let Some(index) = entry(step)
            {
                step.text = format!("{}: {}", trace.name_of(step.node), cut(&self.logs[index].message, 200));
                step.score = if self.key_lines.contains(&index) { 8.0 } else { folded };
                continue;
            }
            let text = without_hex(&step.text);
            let is_binary = text != step.text;
            step.text = text;
            let is_of_client = clients.contains(&step.node);
            match (step.kind, trace.events[step.first].kind) {
                (StepKind::Message | StepKind::Disk, _) if is_binary => step.score = folded,
                (StepKind::Message | StepKind::Disk, _) => step.score /= 5.0,
                (StepKind::Operation, _) if !step.is_wrong => step.score /= 3.0,
                (StepKind::State, _) => step.score /= 1.25,
                // An adapter is stopped at each timeout, which its unanswered operation already shows.
                (StepKind::Note, EventKind::Node) if is_of_client => step.score = folded,
                (StepKind::Fault, EventKind::Clock) if is_of_client => step.score /= 2.0,
                // The further back a loss of data is, the lower it ranks.
                (StepKind::Loss, _) if step.score > FOLDED => {
                    losses += 1.0;
                    step.score /= losses;
                }
                _ => {}
            }
        }
        // If a trail explains the failure, its rows outrank all other steps.
        if !self.is_explained_by_trail {
            return;
        }
        let trail = &self.trails[0];
        for step in steps.iter_mut().filter(|step| step.kind != StepKind::Violation && !step.is_needed) {
            let is_in_trail = trail.rows.iter().any(|row| row.is_shown && row.event == step.first);
            step.score = match step.kind {
                StepKind::Fault if is_in_trail => 12.0,
                _ if is_in_trail => 8.0,
                StepKind::Note => step.score.min(FOLDED),
                _ => step.score.min(2.0),
            };
        }
    }
}

fn bars(run: &ParsedRun<'_>) -> Vec<LaneBar> {
    let ParsedRun { trace, spans, failure, .. } = run;
    let mut bars = uptime_bars(trace);
    // A long run shows only a sample of its ordinary operations, and of its lost writes (`missing`).
    let stride = spans.len().div_ceil(MAX_OPERATIONS);
    let mut missing: BTreeSet<usize> = BTreeSet::new();
    if let Some(dispute) = &failure.dispute {
        missing.extend(dispute.missing.iter().step_by(1 + dispute.missing.len() / MAX_OPERATIONS));
    }
    for (index, span) in spans.iter().enumerate() {
        let is_wrong = failure.dispute.as_ref().is_some_and(|dispute| dispute.contradiction.contains(&index));
        let look = match (span.kind, span.outcome) {
            (SpanKind::Fault, _) if span.outage == Some(OutageKind::Down) => "down",
            (SpanKind::Fault, _) => "fault",
            (SpanKind::Operation, _) if is_wrong => "contradicts",
            (SpanKind::Operation, _) if missing.contains(&index) => "missing",
            (SpanKind::Operation, _) if index % stride != 0 => continue,
            (SpanKind::Operation, SpanEnd::Returned) => "succeeded",
            (SpanKind::Operation, SpanEnd::Failed) => "refused",
            (SpanKind::Operation, SpanEnd::Unknown) => "unanswered",
            (SpanKind::State, _) if span.is_leader => "leader",
            (SpanKind::State | SpanKind::Exit, _) => continue,
        };
        // A partition is drawn in the lanes of one side, so its label names the nodes of the other side.
        let is_partition = span.outage == Some(OutageKind::CutOff);
        let label = if is_partition { span.text.trim_start_matches("is ") } else { &span.label }.to_owned();
        let (from, until) = (trace.at(span.first), span.last.map_or(trace.end_time(), |last| trace.at(last)));
        bars.push(LaneBar { node: span.node, from, until, look, label, text: cut(&span.text, 160) });
    }
    bars
}

fn uptime_bars(trace: &Trace<'_>) -> Vec<LaneBar> {
    let end = trace.end_time();
    let mut bars: Vec<LaneBar> = Vec::new();
    let mut running = BTreeMap::new();
    for (index, event) in trace.of_kind(EventKind::Node) {
        match &*trace.detail(index).what {
            "start" | "restart" => {
                running.insert(event.node, bars.len());
                let (label, text) = (String::new(), "is up".to_owned());
                bars.push(LaneBar { node: event.node, from: event.at, until: end, look: "up", label, text });
            }
            "exit" | "crash" | "power off" => {
                if let Some(bar) = running.remove(&event.node) {
                    bars[bar].until = event.at;
                }
            }
            _ => {}
        }
    }
    bars
}
