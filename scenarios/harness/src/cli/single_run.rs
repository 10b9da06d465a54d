//! Makes one run in a worker process, with or without its trace.
//!
//! A worker writes a trace to a file when its run ends, so there is none if the process dies. Functions called
//! `repeat…` hide what the nodes print, because the user has seen it or has not asked for it.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use super::output::{is_stdout, write_output};
use crate::campaign::batch::run_one;
use crate::campaign::{Limits, RunRequest};
use crate::outcome::{RunResult, StoryKind};
use crate::report::html::HtmlReport;
use crate::support::{CommandError, CommandResult};

pub(super) type OutcomeAndTrace = CommandResult<(RunResult, Option<String>)>;

pub(super) fn repeat(request: impl Into<RunRequest>, limits: Limits) -> CommandResult<RunResult> {
    limits.pool(1).run(request)
}

/// Runs a request, and returns its outcome and its trace for a report. The trace is also written to `copy`.
pub fn run_with_trace(request: RunRequest, limits: Limits, copy: Option<&Path>) -> OutcomeAndTrace {
    trace_for_report(request, limits, copy, run_one)
}

pub(crate) fn repeat_with_trace(request: impl Into<RunRequest>, limits: Limits) -> OutcomeAndTrace {
    trace_for_report(request.into(), limits, None, repeat)
}

/// Like `run_with_trace`, but shows on stderr what the nodes print and do, for `--logs`.
pub(super) fn run_with_logs(
    request: RunRequest,
    story_kind: StoryKind,
    shows_messages: bool,
    limits: Limits,
    copy: Option<&Path>,
) -> OutcomeAndTrace {
    // Executables print their logs while they run. Those of a Rust story are taken from its trace.
    if story_kind.is_loaded_from_file() {
        return run_with_trace(request.with_logs(true), limits, copy);
    }
    let (outcome, Some(trace)) = trace_for_report(request.clone(), limits, copy, repeat)? else {
        // The process died, so run it again and let it print its output directly.
        return Ok((run_one(request, limits)?, None));
    };
    let page = HtmlReport { trace: &trace, ..HtmlReport::of(&outcome) };
    for line in page.log(shows_messages).map_err(CommandError::Internal)? {
        // Stderr may be closed.
        _ = writeln!(io::stderr(), "{}", crate::support::ci_log::inert(&line));
    }
    Ok((outcome, Some(trace)))
}

/// Runs a request whose trace no report needs, and returns its outcome and that trace.
pub(super) fn run_with_plain_trace(request: RunRequest, limits: Limits) -> OutcomeAndTrace {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("trace.jsonl");
    let outcome = run_one(request.traced_to(file.clone()), limits)?;
    Ok((outcome, read_trace(&file)?))
}

/// Returns the content of a trace file, or `None` if the worker died before it wrote the file.
pub(super) fn read_trace(file: &Path) -> CommandResult<Option<String>> {
    match fs::read_to_string(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some).map_err(|error| CommandError::of_file(file, error)),
    }
}

/// Traces a request with `run`. If a history is violated, a report follows the value that its operations disagree
/// about. That *disputed value* is known only afterwards, so a second run traces where it appears.
fn trace_for_report(
    request: RunRequest,
    limits: Limits,
    copy: Option<&Path>,
    run: fn(RunRequest, Limits) -> CommandResult<RunResult>,
) -> OutcomeAndTrace {
    let folder = tempfile::tempdir()?;
    let mut file = folder.path().join("trace.jsonl");
    let request = request.traced_to(file.clone());
    let outcome = run(request.clone(), limits)?;
    let has_untraced_value =
        outcome.disputed_value.is_some() && outcome.disputed_value != request.outputs.follows;
    if has_untraced_value && !outcome.is_cut_short() {
        let second_file = folder.path().join("searched.jsonl");
        let second = request.without_files().with_logs(false).following(outcome.disputed_value.clone());
        if repeat(second.traced_to(second_file.clone()), limits)?.digest == outcome.digest {
            file = second_file;
        }
    }
    let trace = read_trace(&file)?;
    if let Some(path) = copy {
        replace_trace(path, trace.as_deref())?;
    }
    Ok((outcome, trace))
}

pub(super) fn replace_trace(path: &Path, trace: Option<&str>) -> CommandResult<()> {
    if let Some(trace) = trace {
        return write_output(path, trace.as_bytes()).map_err(|error| {
            if is_stdout(path) { error.into() } else { CommandError::of_file(path, error) }
        });
    }
    // Remove an older trace, which would be mistaken for this run's. Leave symbolic links and devices alone.
    if !is_stdout(path) && fs::symlink_metadata(path).is_ok_and(|found| found.is_file()) {
        _ = fs::remove_file(path);
    }
    Ok(())
}
