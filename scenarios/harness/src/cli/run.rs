//! `stormglass run`: one run of one story.

use std::path::PathBuf;

use clap::Args;
use stormglass_sim::Seed;

use super::html::{FaultFreeRun, page_of, write_page};
use super::output::output_file;
use super::run_text::{self, Verbosity};
use super::single_run::{
    OutcomeAndTrace, replace_trace, run_with_logs, run_with_plain_trace, run_with_trace,
};
use super::subject::RunArgs;
use crate::campaign::batch::run_one;
use crate::campaign::{Limits, RunRequest};
use crate::outcome::StoryKind;
use crate::report;
use crate::run::Catalog;
use crate::support::{CommandResult, FileKind, print_json, print_line, print_note};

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
    /// Makes the run, prints its result, writes the requested files, and then suggests further commands.
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let selected = self.run.select(stories, Some(Seed::fresh().0))?;
        let recipe = &selected.recipe;
        let story_kind = stories.profile(&recipe.story);
        let shrink_summary = selected.shrink_summary();
        let is_shrunk = shrink_summary.is_some();
        let fault_free = FaultFreeRun::new(recipe, self.limits, self.html.as_deref())?;
        let (logged, history) = self.history.ask(fault_free.logged_request())?;
        let (outcome, trace) = self.make_run(logged, story_kind, is_shrunk)?;
        let trace = trace.as_deref();
        let run_arguments =
            self.run.arguments_to_repeat(stories, selected.file.is_some(), &outcome, self.limits);

        let mut suggestions = Vec::new();
        if self.json {
            print_json(&outcome)?;
        } else {
            let excerpt = run_text::excerpt_of_run(recipe, self.limits, &outcome, shrink_summary, trace)?;
            print_line(&run_text::body(&outcome, &excerpt.text, stories, self.verbosity))?;
            if outcome.violation().is_some() {
                suggestions.push(report::command_line("replay", &format!("replay {run_arguments}")));
            }
            suggestions.extend(excerpt.debug_line(&run_arguments));
            if !is_shrunk {
                suggestions.extend(run_text::next(&outcome, &run_arguments, stories));
            }
        }
        self.history.write(history)?;
        if let Some(path) = &self.html {
            let passing = fault_free.trace_for(&outcome, trace)?;
            let page = page_of(&outcome, shrink_summary, passing.as_deref());
            write_page(path, stories, &run_arguments, trace, page)?;
        }
        for line in suggestions {
            print_line(&line)?;
        }
        if selected
            .finding()
            .is_some_and(|finding| finding.is_of_system_failure() && !finding.is_repeated_by(&outcome))
        {
            print_note("this run lacks the failure of its finding; `replay` checks whether it is fixed");
        }
        Ok(outcome.verdict.exit_code())
    }

    /// Makes the run. Traces it only if an output needs that, since tracing makes a run several times slower.
    fn make_run(&self, request: RunRequest, story_kind: StoryKind, is_shrunk: bool) -> OutcomeAndTrace {
        let trace_path = self.trace.as_deref();
        if self.logs {
            // Executables can print their logs without a trace.
            if story_kind.is_loaded_from_file() && trace_path.is_none() && self.html.is_none() {
                return Ok((run_one(request.with_logs(true), self.limits)?, None));
            }
            return run_with_logs(request, story_kind, self.verbosity.verbose, self.limits, trace_path);
        }
        // The text about a shrunk finding has an excerpt of the trace.
        if self.html.is_some() || is_shrunk {
            return run_with_trace(request, self.limits, trace_path);
        }
        let Some(path) = trace_path else { return Ok((run_one(request, self.limits)?, None)) };
        let (outcome, trace) = run_with_plain_trace(request, self.limits)?;
        replace_trace(path, trace.as_deref())?;
        Ok((outcome, None))
    }
}
