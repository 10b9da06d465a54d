//! A run as text for the terminal: the steps that matter most, and what the nodes logged.

use stormglass_checker::Sort;

use super::steps::{Look, Step};
use super::trace::{Kind, Trace};
use super::trail::{Row, Trail};
use super::words::time;
use crate::report::values::cut;
use crate::support::terminal::printable;

/// The most steps in the text, and the least score of one.
const STEPS: usize = 10;
const LEAST_SCORE: f64 = 2.5;

/// The most characters of a line.
const LONGEST: usize = 200;

/// The most tasks that are named for a stalled run.
const WAITS: usize = 8;

/// Returns the most important steps before the failure in the order of time, and then `waits`.
pub(super) fn cause(trace: &Trace<'_>, steps: &[Step], waits: &[String]) -> String {
    let mut chosen: Vec<&Step> =
        steps.iter().filter(|step| step.look != Look::Violation && step.score >= LEAST_SCORE).collect();
    chosen.dedup_by(|a, b| (a.first, &a.text) == (b.first, &b.text));
    chosen.sort_by(|a, b| b.score.total_cmp(&a.score));
    chosen.truncate(STEPS);
    chosen.order_by_key(|step| (step.first, step.look));
    let step = |step: &Step| {
        let own = step
            .text
            .strip_prefix(trace.called(step.node))
            .and_then(|rest| rest.strip_prefix(": ").or(rest.strip_prefix(' ')))
            .filter(|rest| !rest.starts_with("and "));
        let text = own.unwrap_or(&step.text);
        let text = if step.said.is_empty() { text.to_owned() } else { format!("{text} ({})", step.said) };
        line(trace, step.first, step.node, &cut(&text, LONGEST))
    };
    let mut lines: Vec<String> = chosen.into_iter().map(step).collect();
    lines.extend(waits.iter().take(WAITS).map(|wait| one_line(wait)));
    lines.join("\n")
}

/// Formats a trail (the events that involve a value from the failure) for the terminal. Includes
/// only the rows that are initially visible in the HTML report.
pub(super) fn trail(trace: &Trace<'_>, trail: &Trail) -> String {
    let row = |row: &Row| {
        let receiver = row.to.map(|to| format!("to {}: ", trace.called(to))).unwrap_or_default();
        let remarks = String::from_iter(row.remarks.iter().map(|remark| format!(" ({remark})")));
        line(trace, row.event, row.node, &format!("{receiver}{}{remarks}", cut(&row.text, LONGEST)))
    };
    Vec::from_iter(trail.rows.iter().filter(|row| row.is_shown).map(row)).join("\n")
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
