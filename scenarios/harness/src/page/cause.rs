//! A run as text for the terminal: the steps that matter most, and what the nodes logged.

use stormglass_checker::Sort;

use super::steps::{Look, Run, Step};
use super::trace::{Kind, Trace};
use super::trail::{Row, Trail};
use super::words::time;
use crate::report::values::cut;
use crate::support::terminal::printable;

/// The most steps that are chosen by their scores, and the least score of one.
const STEPS: usize = 10;
const LEAST_SCORE: f64 = 2.5;

/// The most characters of a line.
const LONGEST: usize = 200;

/// The most tasks that are named for a stalled run.
const WAITS: usize = 8;

/// Returns the most important steps before the failure in the order of time, and then `waits`.
pub(super) fn cause(run: &Run<'_, '_>, steps: &[Step], waits: &[String]) -> String {
    let mut chosen: Vec<&Step> =
        steps.iter().filter(|step| step.look != Look::Violation && step.score >= LEAST_SCORE).collect();
    chosen.dedup_by(|a, b| (a.first, &a.text) == (b.first, &b.text));
    chosen.sort_by(|a, b| b.score.total_cmp(&a.score));
    chosen.truncate(STEPS);
    chosen.extend(omitted_outages(run, steps, |step| chosen.iter().any(|it| std::ptr::eq(*it, step))));
    chosen.order_by_key(|step| (step.first, step.look));
    let mut lines: Vec<String> = chosen.into_iter().map(|step| step_line(run.trace, step)).collect();
    lines.extend(waits.iter().take(WAITS).map(|wait| one_line(wait)));
    lines.join("\n")
}

/// Returns the outages of a shrunk run that are not shown yet: crashes, pauses, partitions and the like. Shrinking has kept them, so
/// they matter whatever their scores are.
fn omitted_outages<'a>(
    run: &Run<'_, '_>,
    steps: &'a [Step],
    is_shown: impl Fn(&Step) -> bool,
) -> Vec<&'a Step> {
    if !run.is_reduced {
        return Vec::new();
    }
    let is_outage = |step: &&Step| {
        step.outage.is_some() || step.look == Look::Fault && run.trace.events[step.first].kind == Kind::Node
    };
    steps.iter().filter(is_outage).filter(|step| step.first <= run.past.end && !is_shown(step)).collect()
}

fn step_line(trace: &Trace<'_>, step: &Step) -> String {
    let own = step
        .text
        .strip_prefix(trace.called(step.node))
        .and_then(|rest| rest.strip_prefix(": ").or(rest.strip_prefix(' ')))
        .filter(|rest| !rest.starts_with("and "));
    let text = own.unwrap_or(&step.text);
    let text = if step.said.is_empty() { text.to_owned() } else { format!("{text} ({})", step.said) };
    line(trace, step.first, step.node, &cut(&text, LONGEST))
}

/// Formats a trail (the events that involve a value from the failure) for the terminal. Includes
/// only the rows that are initially visible in the HTML report, and the outages of a shrunk run.
pub(super) fn trail(run: &Run<'_, '_>, steps: &[Step], trail: &Trail) -> String {
    struct Line {
        event: usize,
        text: String,
    }
    let trace = run.trace;
    let row = |row: &Row| {
        let receiver = row.to.map(|to| format!("to {}: ", trace.called(to))).unwrap_or_default();
        let remarks = String::from_iter(row.remarks.iter().map(|remark| format!(" ({remark})")));
        line(trace, row.event, row.node, &format!("{receiver}{}{remarks}", cut(&row.text, LONGEST)))
    };
    let shown = trail.rows.iter().filter(|row| row.is_shown);
    let mut lines = Vec::from_iter(shown.map(|it| Line { event: it.event, text: row(it) }));
    let outages = omitted_outages(run, steps, |step| lines.iter().any(|line| line.event == step.first));
    lines.extend(outages.into_iter().map(|step| Line { event: step.first, text: step_line(trace, step) }));
    lines.order_by_key(|line| line.event);
    Vec::from_iter(lines.into_iter().map(|line| line.text)).join("\n")
}

/// Returns every line that the nodes printed or logged.
pub(super) fn log(trace: &Trace<'_>) -> Vec<String> {
    let logs = (0..trace.events.len()).filter(|index| trace.events[*index].kind == Kind::Log);
    logs.map(|index| line(trace, index, trace.events[index].node, &trace.detail(index).logged())).collect()
}

fn line(trace: &Trace<'_>, event: usize, node: usize, text: &str) -> String {
    let event = &trace.events[event];
    one_line(&format!("[{} {}] {text}", time(event.at), trace.nodes[node]))
}

fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}
