//! Writes the HTML report of one run, for `--html`, and makes the run without faults with which it is compared.

use std::fs;
use std::path::Path;

use tempfile::NamedTempFile;

use super::output::{is_stdout, write_output};
use super::single_run::repeat_with_trace;
use crate::campaign::batch::read_decisions;
use crate::campaign::{Limits, Recipe, RunRequest};
use crate::diagnosis::shrink::without_faults;
use crate::outcome::{RunResult, Verdict};
use crate::report;
use crate::report::html::HtmlReport;
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, link, print_line};

/// The repetition of a failed run without its faults. To learn which faults to remove, first make the failed run with
/// `logged_request`. Then call `trace`.
pub(super) struct FaultFreeRun<'a> {
    recipe: &'a Recipe,
    limits: Limits,
    /// The random decisions of the failed run. `None` if no HTML report is wanted; then the methods do nothing.
    decisions: Option<NamedTempFile>,
}

impl<'a> FaultFreeRun<'a> {
    pub(super) fn new(recipe: &'a Recipe, limits: Limits, html: Option<&Path>) -> CommandResult<Self> {
        let decisions = if html.is_some() { Some(NamedTempFile::new()?) } else { None };
        Ok(Self { recipe, limits, decisions })
    }

    /// Returns the request for the failed run, which then writes its decisions to the file.
    pub(super) fn logged_request(&self) -> RunRequest {
        let mut request = self.recipe.clone().request();
        request.outputs.decisions = self.decisions.as_ref().map(|file| file.path().to_owned());
        request
    }

    /// Makes the run without faults, and returns its trace if it passes.
    pub(super) fn trace(&self) -> CommandResult<Option<String>> {
        let Some(file) = &self.decisions else { return Ok(None) };
        let overrides = without_faults(&self.recipe.overrides, &read_decisions(file.path())?);
        if overrides == self.recipe.overrides {
            return Ok(None);
        }
        let recipe = Recipe { overrides, until_ns: None, ..self.recipe.clone() };
        let (outcome, trace) = repeat_with_trace(recipe, self.limits)?;
        Ok(if outcome.verdict == Verdict::Holds { trace } else { None })
    }

    /// Calls `trace` only if the report of the failed run, which has this outcome and trace, would use the result.
    pub(super) fn trace_for(&self, failed: &RunResult, trace: Option<&str>) -> CommandResult<Option<String>> {
        let needs_comparison = |trace| HtmlReport { trace, ..HtmlReport::of(failed) }.needs_comparison();
        if trace.is_some_and(needs_comparison) { self.trace() } else { Ok(None) }
    }
}

/// Returns the report of a run, in which the run without faults is hidden until the reader asks for it.
pub(super) fn page_of<'a>(
    outcome: &'a RunResult,
    shrink_summary: Option<&'a str>,
    fault_free_trace: Option<&'a str>,
) -> HtmlReport<'a> {
    let other = fault_free_trace.map(|trace| ("the same run without its faults, which passes", trace));
    HtmlReport { summary: shrink_summary, other, hides_other: true, ..HtmlReport::of(outcome) }
}

/// Writes the HTML report of a run, and prints where it is. `run_arguments` name the run on a command line.
pub fn write_page(
    path: &Path,
    stories: &[StoryDefinition],
    run_arguments: &str,
    trace: Option<&str>,
    page: HtmlReport<'_>,
) -> CommandResult<()> {
    let Some(trace) = trace else {
        return Ok(print_line("  the run ended its process, so there is no trace and no HTML report")?);
    };
    save(path, &page_html(stories, run_arguments, trace, page)?)
}

/// Returns an HTML report with the story's claim and the command that replays the run.
pub(super) fn page_html(
    stories: &[StoryDefinition],
    run_arguments: &str,
    trace: &str,
    page: HtmlReport<'_>,
) -> CommandResult<String> {
    let name = page.outcome.map(|outcome| outcome.story.as_str());
    let claim = stories.iter().find(|story| Some(story.name()) == name).map(StoryDefinition::claim);
    let replay = report::command(&format!("replay {run_arguments}"));
    let page = HtmlReport { trace, claim, reference: Some(run_arguments), replay: Some(&replay), ..page };
    page.html().map_err(CommandError::Internal)
}

/// Writes an HTML report from a trace file alone, without a story or an outcome.
pub(super) fn write_page_of_trace(path: &Path, trace: &Path) -> CommandResult<()> {
    let shown = trace.display().to_string();
    let text = fs::read_to_string(trace).map_err(|error| CommandError::usage(format!("{shown}: {error}")))?;
    let page = HtmlReport { trace: &text, title: &shown, ..HtmlReport::default() };
    let html = page.html().map_err(|error| CommandError::usage(format!("{shown}: not a trace: {error}")))?;
    save(path, &html)
}

/// Writes an HTML report and prints its `file://` URL, unless `path` stands for stdout.
pub fn save(path: &Path, html: &str) -> CommandResult<()> {
    write_output(path, html.as_bytes()).map_err(|error| CommandError::of_output("--html", path, &error))?;
    if !is_stdout(path) {
        print_line(&format!("  report:  {}", link(path)?))?;
    }
    Ok(())
}
