//! Describes disk events as steps of a report: operations by path, and the data that a power loss destroyed.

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

/// Returns a step for each file that a power loss damaged, and for each unbroken series of a node's disk operations.
pub(super) fn disk_steps(run: &ParsedRun<'_>) -> Vec<ReportStep> {
    let trace = run.trace;
    let mut steps: Vec<ReportStep> = Vec::new();
    // The index of the step that each node may continue.
    let mut series: BTreeMap<usize, usize> = BTreeMap::new();
    let mut tmp_created_at = BTreeMap::new();
    for (index, event) in trace.events.iter().enumerate() {
        // A log line, a start or stop, or a message with data ends the node's series.
        if matches!(event.kind, EventKind::Log | EventKind::Node)
            || event.kind == EventKind::Send && !trace.detail(index).payload.is_empty()
        {
            series.remove(&event.node);
        }
        if event.kind != EventKind::Disk {
            continue;
        }
        let detail = trace.detail(index);
        // The simulator creates and syncs `/tmp` for each process. Hide both operations, which are not the program's.
        match (&*detail.op, &*detail.path) {
            ("create_dir", "/tmp") => {
                tmp_created_at.insert(event.node, event.at);
                continue;
            }
            ("sync_dir", "/") if tmp_created_at.get(&event.node) == Some(&event.at) => continue,
            ("power_loss", _) => steps.extend(loss_steps(run, index, &detail.message)),
            _ => {}
        }
        let Some(text) = describe_disk_operation(&detail) else { continue };
        let is_created = detail.op == "create_dir" || detail.op == "open" && detail.message == "created";
        let file = FileUse { path: detail.path.to_string(), is_created };
        // An operation with two paths is two events, which must stay in one step.
        let is_second_half = matches!(&*detail.op, "rename_to" | "hard_link_from" | "exchange_with");
        if let Some(step) = series.get(&event.node).map(|step| &mut steps[*step])
            && (is_second_half
                || step.files.len() < OPERATIONS && event.at.saturating_sub(trace.at(step.last)) < PAUSE)
        {
            step.last = index;
            step.text.extend([if is_second_half { " " } else { "; " }, &text]);
            step.files.push(file);
        } else {
            series.insert(event.node, steps.len());
            let text = format!("{}: {text}", trace.name_of(event.node));
            steps.push(ReportStep {
                files: vec![file],
                ..ReportStep::new(StepKind::Disk, index, event.node, text, 0.5)
            });
        }
    }
    steps
}

/// Returns a step for each line of `losses`, the message of a power loss. A line begins with the path of a file.
fn loss_steps(run: &ParsedRun<'_>, event: usize, losses: &str) -> Vec<ReportStep> {
    let node = run.trace.events[event].node;
    let high_score = if run.is_shrunk { 20.0 } else { 6.0 };
    let step = |(number, loss): (usize, &str)| {
        let text = format!("{}: power loss: {}", run.trace.name_of(node), cut(&without_runs(loss), 240));
        let path = loss.split(' ').next().unwrap_or_default().to_owned();
        // If the value behind a violated history was found in files, the loss of any other is probably harmless.
        let in_files = || run.trace.value_matches.iter().filter(|found| found.inode.is_some());
        let has_value = in_files().any(|file| file.node == node && file.path.starts_with(&path));
        let score =
            if has_value || number < LOSSES && in_files().next().is_none() { high_score } else { 2.0 };
        let files = vec![FileUse { path, is_created: false }];
        ReportStep { files, ..ReportStep::new(StepKind::Loss, event, node, text, score) }
    };
    losses.lines().enumerate().take(10 * LOSSES).map(step).collect()
}

/// Describes a disk operation, or returns `None` if it is of no interest to a reader.
pub(in crate::report) fn describe_disk_operation(detail: &EventDetail<'_>) -> Option<String> {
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
