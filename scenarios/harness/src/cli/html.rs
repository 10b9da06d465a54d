//! Implements the `--html` option, which writes a report that explains a run.

use std::fs;
use std::io::Write;
use std::path::Path;

use tempfile::NamedTempFile;

use super::output::{is_stdout, write_output};
use crate::campaign::batch::{read_decisions, run_one};
use crate::campaign::{Limits, RunRequest};
use crate::diagnosis::shrink::without_faults;
use crate::outcome::{FailureSignature, RunResult, StoryKind, Verdict};
use crate::report;
use crate::report::html::{HtmlReport, TraceExcerpt};
use crate::story::Story;
use crate::support::{CommandError, link, print_line, printable, wrapped};

/// Runs a request, and returns its outcome and its trace. The trace is `None` if the process of the run died. It is
/// also written to `path`, if there is one.
pub fn run_with_trace(
    request: RunRequest,
    limits: Limits,
    path: Option<&Path>,
) -> Result<(RunResult, Option<String>), CommandError> {
    with_trace(request, limits, path, run_one)
}

/// Like `run_with_trace`, but hides what the nodes print, because it repeats an earlier run.
pub(super) fn repeat_with_trace(
    request: RunRequest,
    limits: Limits,
    path: Option<&Path>,
) -> Result<(RunResult, Option<String>), CommandError> {
    with_trace(request, limits, path, repeat)
}

fn repeat(request: RunRequest, limits: Limits) -> Result<RunResult, CommandError> {
    let outcome = limits.pool(1).run_all(vec![request])?.pop();
    outcome.ok_or_else(|| CommandError::Internal("the worker process returned no outcome".into()))
}

/// Like `run_with_trace`, but shows on stderr what the nodes print and do, for `--logs`.
pub(super) fn run_with_logs(
    request: RunRequest,
    profile: StoryKind,
    has_messages: bool,
    limits: Limits,
    path: Option<&Path>,
) -> Result<(RunResult, Option<String>), CommandError> {
    if profile.is_loaded_from_file() {
        return run_with_trace(RunRequest { shows_logs: true, ..request }, limits, path);
    }
    let (outcome, Some(trace)) = repeat_with_trace(request.clone(), limits, path)? else {
        // The process died without writing a trace, so run it again and let it print its output directly.
        return Ok((run_one(request, limits)?, None));
    };
    let page = HtmlReport { trace: &trace, ..HtmlReport::of(&outcome) };
    for line in page.log(has_messages).map_err(CommandError::Internal)? {
        // Stderr may be closed.
        _ = writeln!(std::io::stderr(), "{line}");
    }
    Ok((outcome, Some(trace)))
}

/// Returns the events that matter most to a failure as indented lines, if it has a trace.
pub(super) fn cause(
    outcome: &RunResult,
    summary: Option<&str>,
    trace: Option<&str>,
) -> Result<TraceExcerpt, CommandError> {
    let Some(trace) = trace.filter(|_| outcome.verdict.is_failure()) else {
        return Ok(TraceExcerpt::default());
    };
    let page = HtmlReport { trace, summary, ..HtmlReport::of(outcome) };
    let mut excerpt = page.cause().map_err(CommandError::Internal)?;
    excerpt.text = excerpt.text.lines().map(|line| wrapped(line, 4) + "\n").collect();
    Ok(excerpt)
}

/// Returns the excerpt that `run` and `replay` print. It repeats the run to get a trace only for a violated history, an
/// assertion or a crash, whose witnesses say little about the cause.
pub(super) fn excerpt(
    request: &RunRequest,
    limits: Limits,
    outcome: &RunResult,
    summary: Option<&str>,
    trace: Option<&str>,
) -> Result<TraceExcerpt, CommandError> {
    // Only a shrunk finding has a summary, which says what its failure needs.
    if let Some(needs) = summary.filter(|_| outcome.violation().is_some()) {
        let needs = wrapped(&printable(&format!("shrunk to: {needs}")), 2);
        let mut excerpt = cause(outcome, summary, trace)?;
        excerpt.text.insert_str(0, &format!("{needs}\n"));
        return Ok(excerpt);
    }
    let is_disputed =
        outcome.failures.iter().any(|it| it.verdict == Verdict::Safety && it.violation.is_of_history());
    if trace.is_some() && (is_disputed || outcome.profile == StoryKind::StoryFile) {
        return cause(outcome, None, trace);
    }
    let is_abrupt = outcome.profile == StoryKind::StoryFile
        && matches!(
            outcome.identities()[..],
            [FailureSignature::Assertion { .. } | FailureSignature::Signal { .. }, ..]
        );
    if !(is_disputed || is_abrupt) || outcome.is_cut_short() {
        return Ok(TraceExcerpt::default());
    }
    let request = RunRequest { follows: outcome.disputed_value.clone(), ..request.clone() };
    let (again, trace) = repeat_with_trace(request, limits, None)?;
    cause(outcome, None, trace.as_deref().filter(|_| again.digest == outcome.digest))
}

fn with_trace(
    request: RunRequest,
    limits: Limits,
    path: Option<&Path>,
    run: fn(RunRequest, Limits) -> Result<RunResult, CommandError>,
) -> Result<(RunResult, Option<String>), CommandError> {
    let folder = tempfile::tempdir()?;
    let request = RunRequest { lists_faults: true, ..request };
    let mut file = folder.path().join("trace.jsonl");
    let outcome = run(RunRequest { trace: Some(file.clone()), ..request.clone() }, limits)?;
    // A report follows the value that a violated history disagrees about. That value is known only after the run, so
    // repeat the run to trace where it appears.
    if outcome.disputed_value.is_some()
        && outcome.disputed_value != request.follows
        && !request.traces_history
        && !outcome.is_cut_short()
    {
        let (searched, follows) = (folder.path().join("searched.jsonl"), outcome.disputed_value.clone());
        let request = RunRequest {
            trace: Some(searched.clone()),
            follows,
            shows_logs: false,
            decisions: None,
            ..request
        };
        if repeat(request, limits)?.digest == outcome.digest {
            file = searched;
        }
    }
    let trace = match fs::read_to_string(&file) {
        Ok(trace) => Some(trace),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(CommandError::Internal(format!("{}: {error}", file.display()))),
    };
    match (path, &trace) {
        (Some(path), Some(trace)) => {
            write_output(path, trace.as_bytes()).map_err(|error| match is_stdout(path) {
                true => error.into(),
                false => CommandError::Internal(format!("{}: {error}", path.display())),
            })?
        }
        // Remove an older trace, which would be mistaken for this run's. Leave symbolic links and devices alone.
        (Some(path), None) if !is_stdout(path) && fs::symlink_metadata(path).is_ok_and(|it| it.is_file()) => {
            _ = fs::remove_file(path);
        }
        _ => {}
    }
    Ok((outcome, trace))
}

/// The label of the same run without faults.
pub(super) const WITHOUT_FAULTS: &str = "the same run without its faults, which passes";

/// Repeats a failed run without its faults, so that the HTML report can compare the two. The faults
/// to remove are read from the decisions that the failed run records while it is traced.
pub(super) struct FaultFreeRun {
    decisions: Option<NamedTempFile>,
}

impl FaultFreeRun {
    pub(super) fn new(is_wanted: bool) -> Result<Self, CommandError> {
        Ok(Self { decisions: is_wanted.then(NamedTempFile::new).transpose()? })
    }

    /// Returns a copy of `request` that records its decisions if the comparison needs them.
    pub(super) fn recording(&self, request: &RunRequest) -> RunRequest {
        RunRequest {
            decisions: self.decisions.as_ref().map(|file| file.path().to_owned()),
            ..request.clone()
        }
    }

    /// Repeats the recorded run without its faults, and returns the trace if that run holds.
    pub(super) fn run(&self, request: &RunRequest, limits: Limits) -> Result<Option<String>, CommandError> {
        let Some(file) = &self.decisions else { return Ok(None) };
        let overrides = without_faults(&request.overrides, &read_decisions(file.path())?);
        if overrides == request.overrides {
            return Ok(None);
        }
        let calm = RunRequest { overrides, until_ns: None, ..request.clone() };
        let (outcome, trace) = repeat_with_trace(calm, limits, None)?;
        Ok(trace.filter(|_| outcome.verdict == Verdict::Holds))
    }

    /// Like `run`, but returns `None` without running if the report needs no comparison run.
    pub(super) fn run_if_needed(
        &self,
        request: &RunRequest,
        limits: Limits,
        outcome: &RunResult,
        trace: Option<&str>,
    ) -> Result<Option<String>, CommandError> {
        let is_needed = |trace| HtmlReport { trace, ..HtmlReport::of(outcome) }.needs_comparison();
        if trace.is_some_and(is_needed) { self.run(request, limits) } else { Ok(None) }
    }
}

/// Writes the HTML report of a run, and prints where it is.
pub fn write_page(
    path: &Path,
    stories: &[Story],
    replay: &str,
    trace: Option<&str>,
    page: HtmlReport<'_>,
) -> Result<(), CommandError> {
    let Some(trace) = trace else {
        return print_line("  the run ended its process, so there is no trace and no HTML report")
            .map_err(Into::into);
    };
    save(path, &page_html(stories, replay, trace, page)?)
}

/// Returns an HTML report with the story's claim and the command that replays the run.
pub(super) fn page_html(
    stories: &[Story],
    replay: &str,
    trace: &str,
    page: HtmlReport<'_>,
) -> Result<String, CommandError> {
    let name = page.outcome.map(|outcome| outcome.story.as_str());
    let claim = stories.iter().find(|story| Some(story.name()) == name).map(Story::claim);
    let reference = Some(replay);
    let replay = report::command(&format!("replay {replay}"));
    HtmlReport { trace, claim, reference, replay: Some(&replay), ..page }
        .html()
        .map_err(CommandError::Internal)
}

/// Writes an HTML report from a trace file alone, without a story or an outcome.
pub(super) fn write_page_of_trace(path: &Path, trace: &Path) -> Result<(), CommandError> {
    let shown = trace.display().to_string();
    let text = fs::read_to_string(trace).map_err(|error| CommandError::usage(format!("{shown}: {error}")))?;
    let page = HtmlReport { trace: &text, title: &shown, ..HtmlReport::default() };
    let html = page.html().map_err(|error| CommandError::usage(format!("{shown}: not a trace: {error}")))?;
    save(path, &html)
}

/// Writes an HTML report and prints its `file://` URL, unless `path` stands for stdout.
pub fn save(path: &Path, html: &str) -> Result<(), CommandError> {
    write_output(path, html.as_bytes())
        .map_err(|error| CommandError::usage(format!("--html {}: {error}", path.display())))?;
    if !is_stdout(path) {
        print_line(&format!("  report:  {}", link(path)?))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_has_no_space_and_no_control_character() {
        assert_eq!(link(Path::new("/a b/ä\x1b.html")).unwrap(), "file:///a%20b/%C3%A4%1B.html");
    }
}
