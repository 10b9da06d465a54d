//! Describes the disk events of a trace as steps of a report: operations by path, and the data that a power loss
//! destroyed.

use std::collections::BTreeMap;

use super::{FileUse, ParsedRun, ReportStep, StepKind};
use crate::report::html::EventKind;
use crate::report::html::trace::EventDetail;
use crate::support::value_text::{cut, without_runs};

/// The most operations in a step, and the longest time between two of them, in nanoseconds.
const OPERATIONS: usize = 6;
const PAUSE: u64 = 50_000_000;

/// The number of a power loss's effects that get a high score. Up to ten times as many get a step.
const LOSSES: usize = 4;

/// Returns the report's rows about disks: one for each piece of data lost in a power loss, and one
/// for each uninterrupted series of a node's disk operations.
pub(super) fn disk_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let trace = run.trace;
    let mut steps: Vec<ReportStep> = Vec::new();
    // The step that each node may continue, with the number of its operations.
    let mut open: BTreeMap<usize, (usize, usize)> = BTreeMap::new();
    let mut prepared = BTreeMap::new();
    for (index, event) in trace.events.iter().enumerate() {
        // A log line, a start or stop, or a message with data ends the node's series.
        if matches!(event.kind, EventKind::Log | EventKind::Node)
            || event.kind == EventKind::Send && !trace.detail(index).payload.is_empty()
        {
            open.remove(&event.node);
        }
        if event.kind != EventKind::Disk {
            continue;
        }
        let (detail, name) = (trace.detail(index), trace.called(event.node));
        if detail.op == "power_loss" {
            for (number, loss) in detail.message.lines().enumerate().take(10 * LOSSES) {
                let text = format!("{name}: power loss: {}", cut(&without_runs(loss), 240));
                let score = if number >= LOSSES {
                    2.0
                } else if run.is_reduced {
                    20.0
                } else {
                    6.0
                };
                // Each line of a `power_loss` event's message begins with the path of the affected
                // file.
                let path = loss.split(' ').next().unwrap_or_default().to_owned();
                let files = vec![FileUse { path, is_created: false }];
                steps.push(ReportStep {
                    files,
                    ..ReportStep::new(StepKind::Loss, index, event.node, text, score)
                });
            }
        }
        // The simulator creates and syncs `/tmp` for each process. Hide both operations, which are not the program's.
        if detail.op == "create_dir" && detail.path == "/tmp" {
            prepared.insert(event.node, event.at);
        }
        if prepared.get(&event.node) == Some(&event.at)
            && matches!((&*detail.op, &*detail.path), ("create_dir", "/tmp") | ("sync_dir", "/"))
        {
            continue;
        }
        let Some(text) = operation(&detail) else { continue };
        // An operation with two paths is two events, which must stay in one step.
        let is_second_half = matches!(&*detail.op, "rename_to" | "hard_link_from" | "exchange_with");
        let continues = |(step, count): &&mut (usize, usize)| {
            is_second_half
                || *count < OPERATIONS && event.at.saturating_sub(trace.events[steps[*step].last].at) < PAUSE
        };
        if let Some((step, count)) = open.get_mut(&event.node).filter(continues) {
            *count += 1;
            steps[*step].last = index;
            steps[*step].text.extend([if is_second_half { " " } else { "; " }, &text]);
        } else {
            open.insert(event.node, (steps.len(), 1));
            steps.push(ReportStep::new(StepKind::Disk, index, event.node, format!("{name}: {text}"), 0.5));
        }
        let is_created = detail.op == "create_dir" || detail.op == "open" && detail.message == "created";
        steps[open[&event.node].0].files.push(FileUse { path: detail.path.to_string(), is_created });
    }
    steps
}

/// Describes a disk operation, or returns `None` if it is of no interest to a reader.
pub(in crate::report) fn operation(detail: &EventDetail<'_>) -> Option<String> {
    let EventDetail { op, path, payload, message, error, len, .. } = detail;
    let path = cut(path, 80);
    let data =
        if payload.starts_with('"') { cut(&without_runs(payload), 50) } else { format!("({len} bytes)") };
    let text = match &**op {
        "open" if message == "created" => format!("create {path}"),
        "open" if message == "truncated" => format!("truncate {path}"),
        "open" if !error.is_empty() => format!("open {path}"),
        "read" if payload.starts_with('"') => format!("read {path} {data}"),
        "read" if !error.is_empty() || !payload.is_empty() => format!("read {path}"),
        "write" => format!("write {path} {data}"),
        "set_len" => format!("resize {path} to {len} bytes"),
        "sync_file" | "sync_dir" => format!("sync {path}"),
        "sync_everything" => "sync all files".to_owned(),
        "rename" | "exchange" => return Some(format!("{op} {path}")),
        "rename_to" | "hard_link_from" => format!("to {path}"),
        "exchange_with" => format!("with {path}"),
        "hard_link" => return Some(format!("link {path}")),
        "create_dir" if !error.is_empty() => return None,
        "create_dir" => format!("create {path}/"),
        "remove_file" | "remove_dir" => format!("remove {path}"),
        "symlink" => format!("link {path}"),
        _ => return None,
    };
    let reason = error.split(" (os error").next().unwrap_or_default();
    Some(if error.is_empty() { text } else { format!("{text}: {reason}") })
}
