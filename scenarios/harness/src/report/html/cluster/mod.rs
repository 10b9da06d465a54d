//! The first screen of a run of executables: a lane for each node, and the log lines that matter.
//!
//! Their messages are many and mostly binary, so the story is told by faults, the clients' results and logs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::Sort;

use super::key_lines::Window;
use super::log_entries::Entry;
use super::spans::{Answer, Outage, Span, What};
use super::steps::{Look, Run, Step};
use super::trace::{Kind, Trace};
use super::trail::{Subject, Trail, disputed_trail, ending_trail, is_failure_of_client, trails};
use super::words::{cut, without_hex};
use crate::outcome::{Identity, RunResult};

/// The maximum number of log entries in a report.
const MAX_ENTRIES: usize = 30_000;
/// The maximum number of operations in a report.
const MAX_OPERATIONS: usize = 4000;

/// The score of a step that is not shown at first.
const FOLDED: f64 = 0.5;

#[derive(Default, Serialize)]
pub(super) struct Cluster {
    bars: Vec<Bar>,
    /// The indices in `logs` of the lines that matter.
    key_lines: Vec<usize>,
    logs: Vec<Entry>,
    /// The number of log entries omitted because there were more than `MAX_ENTRIES`.
    left_out: usize,
    pub(super) trails: Vec<Trail>,
    /// Whether a client failed with a message that names a value, such as an order id, that could
    /// be traced through the run. The report then shows that trail instead of `key_lines`.
    pub(super) is_explained_by_trail: bool,
}

/// An interval in the lane of a node. Times are nanoseconds.
#[derive(Serialize)]
struct Bar {
    node: usize,
    from: u64,
    until: u64,
    /// Its class in the style sheet.
    look: &'static str,
    label: String,
    text: String,
}

impl Cluster {
    /// `passing` is a run of the same story that holds.
    pub(super) fn of(run: &Run<'_, '_>, passing: Option<&Trace<'_>>, outcome: Option<&RunResult>) -> Cluster {
        let identities = &outcome.map(RunResult::identities).unwrap_or_default();
        let mut logs = super::log_entries::entries(run.trace);
        let at = |event: usize| run.trace.events[event].at;
        let first_fault =
            run.spans.iter().find(|span| span.what == What::Fault && span.first <= run.past.end);
        let window =
            Window { first_fault: first_fault.map_or(0, |span| at(span.first)), violation: at(run.past.end) };
        let mut trails = trails(run, &logs, identities);
        let is_explained_by_trail =
            trails.iter().any(|trail| trail.value.is_some()) && is_failure_of_client(run, identities);
        trails.splice(..0, disputed_trail(run, &logs, outcome).filter(|_| !is_explained_by_trail));
        let ending = outcome.filter(|_| !is_explained_by_trail).and_then(|it| ending_trail(run, &logs, it));
        let has_own_lines = is_explained_by_trail || ending.is_some();
        if let Some(ending) = ending {
            trails.retain(|trail| trail.value.is_some() || trail.title.is_some());
            trails.insert(0, ending);
        }
        if let Some(Identity::Test { .. }) = identities.first() {
            // Exclude the test runner's output from the key lines, because the headline already
            // shows the important part.
            logs.iter_mut().filter(|it| it.node == run.past.node).for_each(|it| it.is_shown_elsewhere = true);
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
            logs.order_by_key(|entry| (!chosen.contains(&entry.event), entry.event.abs_diff(run.past.end)));
            logs.truncate(MAX_ENTRIES);
            logs.order_by_key(|entry| entry.event);
        }
        let key_lines = (0..logs.len()).filter(|index| chosen.contains(&logs[*index].event)).collect();
        Cluster { bars: bars(run), key_lines, logs, left_out, trails, is_explained_by_trail }
    }

    /// Returns only the lanes and the trail of a violated history, for a run that is explained by its messages.
    pub(super) fn without_logs(run: &Run<'_, '_>, outcome: Option<&RunResult>) -> Cluster {
        let trail = disputed_trail(run, &super::log_entries::entries(run.trace), outcome);
        Cluster { bars: bars(run), trails: Vec::from_iter(trail), ..Cluster::default() }
    }

    pub(super) fn trail(&self, subject: Subject) -> Option<&Trail> {
        self.trails.iter().find(|trail| trail.subject == subject)
    }

    /// Puts the chosen lines among the first steps, in place of other lines and of bytes.
    pub(super) fn weigh(&self, trace: &Trace<'_>, steps: &mut Vec<Step>) {
        let entry = |step: &Step| self.logs.binary_search_by_key(&step.first, |entry| entry.event).ok();
        let is_log = |step: &Step| step.look == Look::Note && trace.events[step.first].kind == Kind::Log;
        steps.retain(|step| !is_log(step) || entry(step).is_some());
        let clients = BTreeSet::from_iter(trace.of_kind(Kind::Client).map(|(_, event)| event.node));
        let mut losses = 0.0;
        for step in steps.iter_mut().rev() {
            if let Some(index) = entry(step).filter(|_| is_log(step)) {
                step.text = format!("{}: {}", trace.called(step.node), cut(&self.logs[index].message, 200));
                step.score = if self.key_lines.contains(&index) { 8.0 } else { step.score.min(FOLDED) };
                continue;
            }
            let plain = without_hex(&step.text);
            match step.look {
                Look::Message | Look::Disk if plain != step.text => step.score = step.score.min(FOLDED),
                Look::Message | Look::Disk => step.score /= 5.0,
                Look::Operation if !step.is_wrong => step.score /= 3.0,
                // An adapter is stopped at each timeout, which its unanswered operation already shows.
                Look::Note if trace.events[step.first].kind == Kind::Node && clients.contains(&step.node) => {
                    step.score = step.score.min(FOLDED)
                }
                Look::State => step.score /= 1.25,
                Look::Fault
                    if trace.events[step.first].kind == Kind::Clock && clients.contains(&step.node) =>
                {
                    step.score /= 2.0
                }
                Look::Loss if step.score > FOLDED => {
                    losses += 1.0;
                    step.score /= losses;
                }
                _ => {}
            }
            if step.look != Look::Violation {
                step.text = plain;
            }
        }
        let Some(trail) = self.trails.first().filter(|_| self.is_explained_by_trail) else { return };
        for step in steps.iter_mut().filter(|step| step.look != Look::Violation) {
            let is_in_trail = trail.rows.iter().any(|row| row.is_shown && row.event == step.first);
            step.score = match step.look {
                Look::Fault if is_in_trail => 12.0,
                _ if is_in_trail => 8.0,
                Look::Note => step.score.min(FOLDED),
                _ => step.score.min(2.0),
            };
        }
    }
}

fn bars(run: &Run<'_, '_>) -> Vec<Bar> {
    let Run { trace, spans, past, .. } = run;
    let end = trace.events.len() - 1;
    let bar = |span: &Span, look, last: usize| Bar {
        node: span.node,
        from: trace.events[span.first].at,
        until: trace.events[last].at,
        look,
        label: span.short.clone(),
        text: cut(&span.text, 160),
    };
    let mut bars = lives(trace);
    let stride = spans.len().div_ceil(MAX_OPERATIONS);
    let missing =
        past.explained.iter().flat_map(|it| it.missing.iter().step_by(1 + it.missing.len() / MAX_OPERATIONS));
    let missing = BTreeSet::from_iter(missing);
    for (index, span) in spans.iter().enumerate() {
        let is_wrong = past.explained.as_ref().is_some_and(|found| found.contradiction.contains(&index));
        let look = match (span.what, span.answer) {
            (What::Fault, _) if span.outage == Some(Outage::Down) => "down",
            (What::Fault, _) => "fault",
            (What::Operation, _) if is_wrong => "contradicts",
            (What::Operation, _) if missing.contains(&index) => "missing",
            (What::Operation, _) if index % stride != 0 => continue,
            (What::Operation, Answer::Returned) => "succeeded",
            (What::Operation, Answer::Failed) => "refused",
            (What::Operation, Answer::Unknown) => "unanswered",
            (What::State, _) if span.is_leader => "leader",
            (What::State | What::Exit, _) => continue,
        };
        bars.push(bar(span, look, span.last.unwrap_or(end)));
        // A partition is told of the nodes on one side; their lanes name the other.
        if let Some(bar) = bars.last_mut().filter(|_| span.outage == Some(Outage::CutOff)) {
            bar.label = span.text.trim_start_matches("is ").to_owned();
        }
    }
    bars
}

/// Returns the intervals in which the nodes ran.
fn lives(trace: &Trace<'_>) -> Vec<Bar> {
    let end = trace.events.last().map_or(0, |event| event.at);
    let mut bars: Vec<Bar> = Vec::new();
    let mut running = BTreeMap::new();
    for (index, event) in trace.of_kind(Kind::Node) {
        match &*trace.detail(index).what {
            "start" | "restart" => {
                running.insert(event.node, bars.len());
                let (label, text) = (String::new(), "is up".to_owned());
                bars.push(Bar { node: event.node, from: event.at, until: end, look: "up", label, text });
            }
            "exit" | "crash" | "power off" => {
                running.remove(&event.node).into_iter().for_each(|bar| bars[bar].until = event.at);
            }
            _ => {}
        }
    }
    bars
}
