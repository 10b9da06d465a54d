//! Prints what best explains a failure as text for the terminal: the steps with the highest scores, or a *trail*, which
//! is a table that follows one value or crash.

use stormglass_checker::Sort;

use super::cluster::ClusterView;
use super::steps::{ReportStep, StepKind};
use super::trail::{Trail, TrailSubject};
use super::words::time;
use super::{EventKind, ParsedRun, Trace};
use crate::support::printable;
use crate::support::value_text::cut;

/// The maximum number of steps that are chosen by score, and the minimum score that they need.
const STEPS: usize = 10;
const LEAST_SCORE: f64 = 2.5;

/// The number of outages that are listed for a run that is not shrunk.
const OUTAGES: usize = 3;

/// The most characters of a line.
const LONGEST: usize = 200;

/// The most tasks that are named for a stalled run.
const WAITS: usize = 8;

/// Returns the highest-scoring steps before the failure in the order of time, and then `waits`.
fn top_steps(run: &ParsedRun<'_>, steps: &[ReportStep], waits: &[String]) -> String {
    let mut chosen: Vec<&ReportStep> =
        steps.iter().filter(|step| step.kind != StepKind::Violation && step.score >= LEAST_SCORE).collect();
    chosen.dedup_by(|a, b| (a.first, &a.text) == (b.first, &b.text));
    chosen.sort_by(|a, b| b.score.total_cmp(&a.score));
    // The guesses keep half of their room, however many steps are needed.
    chosen.truncate(STEPS.max(STEPS / 2 + steps.iter().filter(|step| step.is_needed).count()));
    chosen.extend(omitted_outages(run, steps, |step| chosen.iter().any(|other| std::ptr::eq(*other, step))));
    chosen.order_by_key(|step| (step.listed_at, step.kind));
    let mut lines: Vec<String> = chosen.into_iter().map(|step| step_line(run.trace, step)).collect();
    lines.extend(waits.iter().take(WAITS).map(|wait| one_line(wait)));
    lines.join("\n")
}

/// Returns the text for a run of Rust nodes, which is explained by its messages instead of its logs. A violated history
/// that was not shrunk gets only its trail. Other runs get the steps, followed by the trail if it adds anything.
pub(super) fn of_linked_run(
    run: &ParsedRun<'_>,
    steps: &[ReportStep],
    waits: &[String],
    trail: Option<&Trail>,
) -> String {
    let steps = top_steps(run, steps, waits);
    let Some(trail) = trail else { return steps };
    let table = titled_trail(run.trace, trail);
    let is_of_history = run.failure.dispute.is_some();
    if is_of_history && !run.is_shrunk {
        table
    } else if trail.has_copies || is_of_history && trail.value.is_some() {
        format!("{steps}\n{table}")
    } else if is_of_history {
        format!("{steps}\nThe operations that contradict each other:\n{table}")
    } else if let Some(note) = &trail.note {
        format!("{steps}\n{}", one_line(note))
    } else {
        steps
    }
}

/// Returns the text for a run of executables: the trail of a value that a client named, or of a crash, or else the top
/// steps. The trail of a violated history follows, and suffices if that is the failure.
pub(super) fn of_cluster(run: &ParsedRun<'_>, steps: &[ReportStep], cluster: &ClusterView) -> String {
    let dispute_trail = cluster.trail(TrailSubject::Dispute);
    let mut parts = Vec::new();
    if cluster.is_explained_by_trail {
        parts.push(trail_with_outages(run, steps, &cluster.trails[0]));
    } else if let Some(ending) = cluster.trail(TrailSubject::Ending) {
        parts.push(titled_trail(run.trace, ending));
    } else if run.failure.dispute.is_none() || dispute_trail.is_none() {
        // Leave out the waiting threads, because a server has many idle ones that explain nothing.
        parts.push(top_steps(run, steps, &[]));
    }
    parts.extend(dispute_trail.map(|trail| titled_trail(run.trace, trail)));
    parts.join("\n")
}

fn titled_trail(trace: &Trace<'_>, trail: &Trail) -> String {
    let mut lines = Vec::new();
    if trail.value.is_some() || trail.subject == TrailSubject::Ending {
        lines.extend(trail.title.iter().map(|title| one_line(title) + ":"));
    }
    for row in trail.rows.iter().filter(|row| row.is_shown) {
        let mut text = without_subject(&row.text, trace.name_of(row.node)).to_owned();
        if !row.remarks.is_empty() {
            text += &format!(" ({})", row.remarks.join("; "));
        }
        lines.push(line(trace, row.event, row.node, &text));
    }
    lines.extend(trail.note.as_deref().map(one_line));
    lines.join("\n")
}

/// Returns the outages that are not shown yet, such as crashes, pauses and partitions. In a shrunk run all of them
/// matter, whatever their scores. In other runs, only the last `OUTAGES` are considered.
fn omitted_outages<'a>(
    run: &ParsedRun<'_>,
    steps: &'a [ReportStep],
    is_shown: impl Fn(&ReportStep) -> bool,
) -> Vec<&'a ReportStep> {
    let is_outage = |step: &&ReportStep| {
        step.outage.is_some()
            || step.kind == StepKind::Fault && run.trace.events[step.first].kind == EventKind::Node
    };
    let outages = steps.iter().rev().filter(is_outage).filter(|step| step.first <= run.failure.event);
    outages.take(if run.is_shrunk { usize::MAX } else { OUTAGES }).filter(|step| !is_shown(step)).collect()
}

/// Returns a sentence without its subject, if that is only `node`.
fn without_subject<'a>(sentence: &'a str, node: &str) -> &'a str {
    let rest =
        sentence.strip_prefix(node).and_then(|rest| rest.strip_prefix(": ").or(rest.strip_prefix(' ')));
    rest.filter(|rest| !rest.starts_with("and ")).unwrap_or(sentence)
}

fn is_preemption(trace: &Trace<'_>, step: &ReportStep) -> bool {
    step.kind == StepKind::Note && trace.events[step.first].kind == EventKind::Thread
}

/// Formats a preemption, with a line for each other thread and for each caller.
fn preemption_lines(trace: &Trace<'_>, step: &ReportStep) -> String {
    let text = without_subject(&step.text, trace.name_of(step.node));
    line(trace, step.listed_at, step.node, text)
        .replace("; thread ", "\n    thread ")
        .replace(", called from ", "\n        called from ")
}

/// Formats a step. Several different answers follow in lines of their own.
pub(super) fn step_line(trace: &Trace<'_>, step: &ReportStep) -> String {
    if is_preemption(trace, step) && step.text.contains(", called from ") {
        return preemption_lines(trace, step);
    }
    let mut text = cut(without_subject(&step.text, trace.name_of(step.node)), LONGEST);
    // The first line of the payloads is the request, unless that was empty. The other lines begin with an arrow.
    let mut payloads = step.payloads.lines();
    let has_only_answers = step.payloads.contains('\n') && step.payloads.starts_with('→');
    if !has_only_answers && let Some(request) = payloads.next() {
        text += &format!(" ({request})");
    }
    let answers: String = payloads.map(|answer| format!("\n    {}", one_line(answer))).collect();
    line(trace, step.listed_at, step.node, &text) + &answers
}

/// Formats those rows of a value's trail that the HTML report shows at first, and the outages between them.
fn trail_with_outages(run: &ParsedRun<'_>, steps: &[ReportStep], trail: &Trail) -> String {
    let trace = run.trace;
    let mut lines = Vec::new();
    for row in trail.rows.iter().filter(|row| row.is_shown) {
        let receiver = row.to.map(|to| format!("to {}: ", trace.name_of(to))).unwrap_or_default();
        let remarks: String = row.remarks.iter().map(|remark| format!(" ({remark})")).collect();
        let text = format!("{receiver}{}{remarks}", cut(&row.text, LONGEST));
        lines.push((row.event, line(trace, row.event, row.node, &text)));
    }
    let outages = omitted_outages(run, steps, |step| lines.iter().any(|(event, _)| *event == step.first));
    lines.extend(outages.into_iter().map(|step| (step.first, step_line(trace, step))));
    lines.order_by_key(|(event, _)| *event);
    lines.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("\n")
}

pub(super) fn line(trace: &Trace<'_>, event: usize, node: usize, text: &str) -> String {
    let event = &trace.events[event];
    one_line(&format!("[{} {}] {text}", time(event.at), trace.nodes[node]))
}

fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}
