//! Prints the few steps of a run that best explain its failure, as text for the terminal.

use stormglass_checker::Sort;

use super::cluster::ClusterView;
use super::steps::{ReportStep, StepKind};
use super::trail::{Row, Trail, TrailSubject};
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

/// Returns the most important steps before the failure in the order of time, and then `waits`.
fn cause(run: &ParsedRun<'_>, steps: &[ReportStep], waits: &[String]) -> String {
    let mut chosen: Vec<&ReportStep> =
        steps.iter().filter(|step| step.look != StepKind::Violation && step.score >= LEAST_SCORE).collect();
    chosen.dedup_by(|a, b| (a.first, &a.text) == (b.first, &b.text));
    chosen.sort_by(|a, b| b.score.total_cmp(&a.score));
    chosen.truncate(STEPS);
    chosen.extend(omitted_outages(run, steps, |step| chosen.iter().any(|other| std::ptr::eq(*other, step))));
    chosen.order_by_key(|step| (step.listed_at, step.look));
    let mut lines: Vec<String> = chosen.into_iter().map(|step| step_line(run.trace, step)).collect();
    lines.extend(waits.iter().take(WAITS).map(|wait| one_line(wait)));
    lines.join("\n")
}

/// Returns the text for a run that is explained by its messages instead of its logs. A violated history that was not
/// shrunk gets only its trail. Other runs get the steps, followed by the trail if it adds anything.
pub(super) fn of_linked_run(
    run: &ParsedRun<'_>,
    steps: &[ReportStep],
    waits: &[String],
    trail: Option<&Trail>,
) -> String {
    let steps = cause(run, steps, waits);
    match trail {
        Some(trail) if !run.is_reduced && run.past.explained.is_some() => titled_trail(run.trace, trail),
        Some(trail) if trail.has_copies => format!("{steps}\n{}", titled_trail(run.trace, trail)),
        Some(trail) if run.past.explained.is_some() => {
            let title =
                if trail.value.is_some() { "" } else { "The operations that contradict each other:\n" };
            format!("{steps}\n{title}{}", titled_trail(run.trace, trail))
        }
        Some(Trail { note: Some(note), .. }) => format!("{steps}\n{}", one_line(note)),
        _ => steps,
    }
}

/// Returns the text for a run of executables.
pub(super) fn of_cluster(run: &ParsedRun<'_>, steps: &[ReportStep], cluster: &ClusterView) -> String {
    let titled = |subject| cluster.trail(subject).map(|trail| titled_trail(run.trace, trail));
    // Begin with the trail of a value that a client named, or of a crash, or else with the top steps.
    let first = match titled(TrailSubject::Ending) {
        _ if cluster.is_explained_by_trail => Some(trail(run, steps, &cluster.trails[0])),
        // The failure is a violated history, so its trail, which is added below, is enough.
        None if run.past.explained.is_some() && cluster.trail(TrailSubject::Dispute).is_some() => None,
        // Leave out the waiting threads, because a server has many idle ones that explain nothing.
        ending => ending.or_else(|| Some(cause(run, steps, &[]))),
    };
    first.into_iter().chain(titled(TrailSubject::Dispute)).collect::<Vec<_>>().join("\n")
}

fn titled_trail(trace: &Trace<'_>, trail: &Trail) -> String {
    let row = |row: &Row| {
        let remarks =
            if row.remarks.is_empty() { String::new() } else { format!(" ({})", row.remarks.join("; ")) };
        line(
            trace,
            row.event,
            row.node,
            &format!("{}{remarks}", predicate(&row.text, trace.called(row.node))),
        )
    };
    let mut lines = Vec::new();
    if trail.value.is_some() || trail.subject == TrailSubject::Ending {
        lines.extend(trail.title.iter().map(|title| one_line(title) + ":"));
    }
    lines.extend(trail.rows.iter().filter(|row| row.is_shown).map(row));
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
            || step.look == StepKind::Fault && run.trace.events[step.first].kind == EventKind::Node
    };
    let outages = steps.iter().rev().filter(is_outage).filter(|step| step.first <= run.past.end);
    outages.take(if run.is_reduced { usize::MAX } else { OUTAGES }).filter(|step| !is_shown(step)).collect()
}

/// Returns a sentence without its subject, if that is only `node`.
fn predicate<'a>(sentence: &'a str, node: &str) -> &'a str {
    let rest =
        sentence.strip_prefix(node).and_then(|rest| rest.strip_prefix(": ").or(rest.strip_prefix(' ')));
    rest.filter(|rest| !rest.starts_with("and ")).unwrap_or(sentence)
}

/// Formats a step. Several different answers follow in lines of their own.
pub(super) fn step_line(trace: &Trace<'_>, step: &ReportStep) -> String {
    let mut text = cut(predicate(&step.text, trace.called(step.node)), LONGEST);
    let mut said = step.said.lines();
    // The request may be empty.
    let request = if step.said.contains('\n') && step.said.starts_with('→') { None } else { said.next() };
    text.extend(request.map(|request| format!(" ({request})")));
    let answers = said.map(|answer| format!("\n    {}", one_line(answer)));
    line(trace, step.listed_at, step.node, &text) + &answers.collect::<String>()
}

/// Formats a trail (the events that involve a value from the failure) for the terminal. Includes
/// only the rows that are initially visible in the HTML report, and the outages.
fn trail(run: &ParsedRun<'_>, steps: &[ReportStep], trail: &Trail) -> String {
    struct CauseLine {
        event: usize,
        text: String,
    }
    let trace = run.trace;
    let row = |row: &Row| {
        let receiver = row.to.map(|to| format!("to {}: ", trace.called(to))).unwrap_or_default();
        let remarks: String = row.remarks.iter().map(|remark| format!(" ({remark})")).collect();
        line(trace, row.event, row.node, &format!("{receiver}{}{remarks}", cut(&row.text, LONGEST)))
    };
    let shown = trail.rows.iter().filter(|row| row.is_shown);
    let mut lines: Vec<_> = shown.map(|shown| CauseLine { event: shown.event, text: row(shown) }).collect();
    let outages = omitted_outages(run, steps, |step| lines.iter().any(|line| line.event == step.first));
    lines.extend(
        outages.into_iter().map(|step| CauseLine { event: step.first, text: step_line(trace, step) }),
    );
    lines.order_by_key(|line| line.event);
    lines.into_iter().map(|line| line.text).collect::<Vec<_>>().join("\n")
}

pub(super) fn line(trace: &Trace<'_>, event: usize, node: usize, text: &str) -> String {
    let event = &trace.events[event];
    one_line(&format!("[{} {}] {text}", time(event.at), trace.nodes[node]))
}

fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}
