//! `stormglass run`: one run of one story.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_sim::Seed;

use super::CommandResult;
use super::html::{FaultFreeRun, WITHOUT_FAULTS, excerpt, run_with_logs, run_with_trace, write_page};
use super::output::{descriptor, output_file, write_output};
use super::run_text::{self, Verbosity};
use super::subject::{RunArgs, SelectedRun};
use crate::campaign::batch::run_one;
use crate::campaign::{Limits, RunRequest};
use crate::outcome::RunResult;
use crate::report;
use crate::report::html::HtmlReport;
use crate::run::Catalog;
use crate::support::{CommandError, FileKind, print_json, print_line, print_note};

#[derive(Args)]
#[command(mut_arg("seed", |it| it.help("Seed of the run [default: a random one, which is printed]")))]
pub(crate) struct RunCommand {
    #[command(flatten)]
    run: RunArgs,
    /// Write every event of the run to FILE, as JSON lines; - is stdout
    #[arg(long, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Trace))]
    trace: Option<PathBuf>,
    /// Write an HTML report of the run to FILE
    #[arg(long, help_heading = "Output", value_name = "FILE", alias = "report", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    #[command(flatten)]
    history: super::history::HistoryExport,
    /// Show on stderr what the nodes print and do, with virtual times
    #[arg(long, help_heading = "Output")]
    logs: bool,
    /// Print the outcome as JSON
    #[arg(long, help_heading = "Output")]
    json: bool,
    #[command(flatten)]
    verbosity: Verbosity,
    #[command(flatten)]
    limits: Limits,
}

impl RunCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let SelectedRun { request, file, .. } = self.run.subject_or(stories, Some(Seed::fresh().0))?;
        let profile = stories.profile(&request.story);
        // Only a shrunk finding has a summary. Its excerpt of events needs a trace.
        let summary = file.as_ref().and_then(|(_, finding)| finding.summary.as_deref());
        let comparison = FaultFreeRun::new(self.html.is_some())?;
        let (outcome, trace) = match (&self.trace, &self.html) {
            // Skip the trace: executables can print their logs directly, and tracing makes a run
            // several times slower.
            (None, None) if self.logs && profile.is_loaded_from_file() => {
                (run_one(RunRequest { shows_logs: true, ..request.clone() }, self.limits)?, None)
            }
            (trace, _) if self.logs => run_with_logs(
                comparison.recording(&request),
                profile,
                self.verbosity.verbose,
                self.limits,
                trace.as_deref(),
            )?,
            (trace, html) if html.is_some() || summary.is_some() => {
                run_with_trace(comparison.recording(&request), self.limits, trace.as_deref())?
            }
            (Some(path), _) => (run_traced(request.clone(), self.limits, path)?, None),
            (None, _) => (run_one(request.clone(), self.limits)?, None),
        };
        let reference = self.run.reference(stories, file.is_some(), &outcome, self.limits);
        let mut debug = None;
        if self.json {
            print_json(&outcome)?;
        } else {
            let excerpt = excerpt(&request, self.limits, &outcome, summary, trace.as_deref())?;
            debug = excerpt.debug_line(&reference);
            print_line(&run_text::body(&outcome, &excerpt.text, stories, self.verbosity))?;
        }
        self.history.write(&request, self.limits)?;
        if let Some(path) = &self.html {
            let other = comparison.run_if_needed(&request, self.limits, &outcome, trace.as_deref())?;
            let other = other.as_deref().map(|trace| (WITHOUT_FAULTS, trace));
            let page = HtmlReport { summary, other, hides_other: true, ..HtmlReport::of(&outcome) };
            write_page(path, stories, &reference, trace.as_deref(), page)?;
        }
        if !self.json {
            let replay =
                outcome.violation().map(|_| report::command_line("replay", &format!("replay {reference}")));
            let next = run_text::next(&outcome, &reference, summary.is_some(), stories);
            replay.into_iter().chain(debug).chain(next).try_for_each(|line| print_line(&line))?;
        }
        if file.is_some_and(|(_, finding)| finding.is_of_bug() && !finding.is_repeated_by(&outcome)) {
            print_note("this run lacks the failure of its finding; `replay` checks whether it is fixed");
        }
        Ok(outcome.verdict.exit_code())
    }
}

/// Runs one request and writes its trace to `path`, for which `-` is stdout.
pub(super) fn run_traced(
    request: RunRequest,
    limits: Limits,
    path: &Path,
) -> Result<RunResult, CommandError> {
    if descriptor(path).is_none() {
        return run_one(RunRequest { trace: Some(std::path::absolute(path)?), ..request }, limits);
    }
    // The worker process cannot write to this process's descriptors, so pass the trace through a temporary file.
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("trace.jsonl");
    let outcome = run_one(RunRequest { trace: Some(file.clone()), ..request }, limits)?;
    match fs::read(&file) {
        Ok(trace) => write_output(path, &trace)?,
        // The worker died before it wrote the trace.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(CommandError::Internal(format!("{}: {error}", file.display()))),
    }
    Ok(outcome)
}
