//! Builds the first screen of the HTML report for executables: a lane for each node, and the log lines that matter.
//!
//! Executables send many messages, mostly binary, so faults, the clients' results and logs explain the run instead.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use super::key_lines::TimeWindow;
use super::steps::{ReportStep, StepKind};
use super::trail::{Trail, TrailSubject, disputed_trail, ending_trail, is_failure_of_client, trails};
use super::words::{cut, without_hex};
use super::{EventKind, LogEntry, OutageKind, ParsedRun, Span, SpanEnd, SpanKind, Trace};
use crate::outcome::{FailureSignature, RunResult};

/// The maximum number of log entries in a report.
const MAX_ENTRIES: usize = 30_000;
/// The maximum number of operations in a report.
const MAX_OPERATIONS: usize = 4000;

/// The score of a step that is not shown at first.
const FOLDED: f64 = 0.5;

#[derive(Default, Serialize)]
pub(super) struct ClusterView {
    bars: Vec<LaneBar>,
    /// The indices in `logs` of the lines that matter.
    key_lines: Vec<usize>,
    logs: Vec<LogEntry>,
    /// The number of log entries omitted because there were more than `MAX_ENTRIES`.
    left_out: usize,
    pub(super) trails: Vec<Trail>,
    /// Whether a client failed with a message that names a value, such as an order id, that could
    /// be traced through the run. The report then shows that trail instead of `key_lines`.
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
        let mut logs = super::log_entries::entries(run.trace);
        let at = |event: usize| run.trace.events[event].at;
        let first_fault =
            run.spans.iter().find(|span| span.what == SpanKind::Fault && span.first <= run.past.end);
        let window = TimeWindow {
            first_fault: first_fault.map_or(0, |span| at(span.first)),
            violation: at(run.past.end),
        };
        let mut trails = trails(run, &logs, identities);
        let is_explained_by_trail =
            trails.iter().any(|trail| trail.value.is_some()) && is_failure_of_client(run, identities);
        let mut ending = None;
        if !is_explained_by_trail {
            trails.splice(..0, disputed_trail(run, &logs, outcome));
            ending = outcome.and_then(|result| ending_trail(run, &logs, result));
        }
        // These trails already quote the log, so they need no key lines.
        let has_own_lines = is_explained_by_trail || ending.is_some();
        if let Some(ending) = ending {
            trails.retain(|trail| trail.value.is_some() || trail.title.is_some());
            trails.insert(0, ending);
        }
        if let Some(FailureSignature::Test { .. }) = identities.first() {
            // Exclude the test runner's output from the key lines, because the headline already
            // shows the important part.
            for entry in logs.iter_mut().filter(|entry| entry.node == run.past.node) {
                entry.is_shown_elsewhere = true;
            }
        }
        let chosen = match has_own_lines {
            true => Vec::new(),
            false => super::key_lines::choose(
                &logs,
                &passing.map(super::log_entries::entries).unwrap_or_default(),
                window,
            ),
        };
        let chosen: Vec<usize> = chosen.into_iter().map(|index| logs[index].event).collect();
        let left_out = logs.len().saturating_sub(MAX_ENTRIES);
        if left_out > 0 {
            // Keep the key lines, and then the entries nearest to the failure.
            logs.order_by_key(|entry| (!chosen.contains(&entry.event), entry.event.abs_diff(run.past.end)));
            logs.truncate(MAX_ENTRIES);
            logs.order_by_key(|entry| entry.event);
        }
        let key_lines = (0..logs.len()).filter(|index| chosen.contains(&logs[*index].event)).collect();
        Self { bars: bars(run), key_lines, logs, left_out, trails, is_explained_by_trail }
    }

    /// Returns only the lanes and the trail of a violated history, for a run that is explained by its messages.
    pub(super) fn without_logs(run: &ParsedRun<'_>, outcome: Option<&RunResult>) -> Self {
        let trail = disputed_trail(run, &super::log_entries::entries(run.trace), outcome);
        Self { bars: bars(run), trails: trail.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn trail(&self, subject: TrailSubject) -> Option<&Trail> {
        self.trails.iter().find(|trail| trail.subject == subject)
    }

    /// Adjusts the scores of the steps, so that the key log lines rank high, and other lines and binary data rank low.
    pub(super) fn weigh(&self, trace: &Trace<'_>, steps: &mut Vec<ReportStep>) {
        let entry = |step: &ReportStep| self.logs.binary_search_by_key(&step.first, |entry| entry.event).ok();
        let is_log = |step: &ReportStep| {
            step.look == StepKind::Note && trace.events[step.first].kind == EventKind::Log
        };
        steps.retain(|step| !is_log(step) || entry(step).is_some());
        let clients: BTreeSet<_> = trace.of_kind(EventKind::Client).map(|(_, event)| event.node).collect();
        let mut losses = 0.0;
        for step in steps.iter_mut().rev() {
            if let Some(index) = entry(step)
                && is_log(step)
            {
                step.text = format!("{}: {}", trace.called(step.node), cut(&self.logs[index].message, 200));
                step.score = if self.key_lines.contains(&index) { 8.0 } else { step.score.min(FOLDED) };
                continue;
            }
            let plain = without_hex(&step.text);
            match step.look {
                StepKind::Message | StepKind::Disk if plain != step.text => {
                    step.score = step.score.min(FOLDED)
                }
                StepKind::Message | StepKind::Disk => step.score /= 5.0,
                StepKind::Operation if !step.is_wrong => step.score /= 3.0,
                // An adapter is stopped at each timeout, which its unanswered operation already shows.
                StepKind::Note
                    if trace.events[step.first].kind == EventKind::Node && clients.contains(&step.node) =>
                {
                    step.score = step.score.min(FOLDED)
                }
                StepKind::State => step.score /= 1.25,
                StepKind::Fault
                    if trace.events[step.first].kind == EventKind::Clock && clients.contains(&step.node) =>
                {
                    step.score /= 2.0
                }
                // The further back a loss of data is, the lower it ranks.
                StepKind::Loss if step.score > FOLDED => {
                    losses += 1.0;
                    step.score /= losses;
                }
                _ => {}
            }
            if step.look != StepKind::Violation {
                step.text = plain;
            }
        }
        if !self.is_explained_by_trail {
            return;
        }
        let Some(trail) = self.trails.first() else { return };
        for step in steps.iter_mut().filter(|step| step.look != StepKind::Violation) {
            let is_in_trail = trail.rows.iter().any(|row| row.is_shown && row.event == step.first);
            step.score = match step.look {
                StepKind::Fault if is_in_trail => 12.0,
                _ if is_in_trail => 8.0,
                StepKind::Note => step.score.min(FOLDED),
                _ => step.score.min(2.0),
            };
        }
    }
}

fn bars(run: &ParsedRun<'_>) -> Vec<LaneBar> {
    let ParsedRun { trace, spans, past, .. } = run;
    let end = trace.events.len() - 1;
    let bar = |span: &Span, look, last: usize| LaneBar {
        node: span.node,
        from: trace.events[span.first].at,
        until: trace.events[last].at,
        look,
        label: span.short.clone(),
        text: cut(&span.text, 160),
    };
    let mut bars = lives(trace);
    // A long run shows only a sample of its ordinary operations, and of its lost writes (`missing`).
    let stride = spans.len().div_ceil(MAX_OPERATIONS);
    let missing = past
        .explained
        .iter()
        .flat_map(|dispute| dispute.missing.iter().step_by(1 + dispute.missing.len() / MAX_OPERATIONS));
    let missing: BTreeSet<_> = missing.into_iter().collect();
    for (index, span) in spans.iter().enumerate() {
        let is_wrong = past.explained.as_ref().is_some_and(|found| found.contradiction.contains(&index));
        let look = match (span.what, span.answer) {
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
        bars.push(bar(span, look, span.last.unwrap_or(end)));
        // A partition is drawn in the lanes of one side, so its label names the nodes of the other side.
        if let Some(bar) = bars.last_mut()
            && span.outage == Some(OutageKind::CutOff)
        {
            bar.label = span.text.trim_start_matches("is ").to_owned();
        }
    }
    bars
}

/// Returns the intervals in which the nodes ran.
fn lives(trace: &Trace<'_>) -> Vec<LaneBar> {
    let end = trace.events.last().map_or(0, |event| event.at);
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
