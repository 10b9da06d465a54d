//! `stormglass run`: one run of one story.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_sim::Seed;

use super::args;
use super::html::{
    Comparison, WITHOUT_FAULTS, print_unshrunk_cause, run_with_logs, run_with_trace, write_page,
};
use super::{CommandResult, select};
use crate::campaign::Limits;
use crate::campaign::{Schedules, Unit};
use crate::cli::output::{descriptor, output_file, write_output};
use crate::faults::Mix;
use crate::outcome::{RunResult, names_story_file};
use crate::page::Page;
use crate::report;
use crate::run::catalog::Catalog;
use crate::support::error::CommandError;
use crate::support::file_kind::FileKind;
use crate::support::terminal::{print_json, print_line, printable};

#[derive(Args)]
pub(crate) struct Run {
    /// Name of the story, a unique prefix of it, or a TOML file
    story: String,
    /// Seed; without it a random one is chosen and printed
    #[arg(long, value_parser = args::seed)]
    seed: Option<u64>,
    /// Switch on this planted bug
    #[arg(long)]
    bug: Option<String>,
    /// Scheduling strategy; with `portfolio`, the seed determines it
    #[arg(long, value_name = "NAME", default_value = "portfolio")]
    schedule: Schedules,
    /// Fault strategies from which the seed chooses, as for `fuzz`
    #[arg(long, value_name = "NAMES", default_value = "mixed")]
    strategy: Mix,
    /// Write every event of the run to FILE, as JSON lines; - is stdout
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Trace))]
    trace: Option<PathBuf>,
    /// Write an HTML report of the run to FILE
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    #[command(flatten)]
    history: super::history::HistoryExport,
    /// Show the output and logs of all nodes on stderr, with virtual timestamps
    #[arg(long)]
    logs: bool,
    /// Print the outcome as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    limits: Limits,
}

impl Run {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        if let Some((story, seed)) = self.story.split_once(':').filter(|_| !names_story_file(&self.story)) {
            return Err(CommandError::usage(format!(
                "`run` takes the seed as an option: `run {story} --seed {seed}`; or `replay {}`",
                self.story
            )));
        }
        let story = select::story(stories, &self.story)?;
        select::with_bug(stories, vec![story], self.bug.as_deref())?;
        let seed = self.seed.unwrap_or_else(|| Seed::fresh().0);
        let mut unit = self.schedule.unit(story, seed, self.bug.as_deref());
        unit.rules.strategy = self.strategy;
        let comparison = Comparison::new(self.html.is_some())?;
        let (outcome, trace) = match (&self.trace, &self.html) {
            // Skip the trace: executables can print their logs directly, and tracing makes a run
            // several times slower.
            (None, None) if self.logs && story.profile().is_loaded_from_file() => {
                (run_one(Unit { shows_logs: true, ..unit.clone() }, self.limits)?, None)
            }
            (trace, _) if self.logs => {
                run_with_logs(comparison.recording(&unit), story.profile(), self.limits, trace.as_deref())?
            }
            (trace, Some(_)) => run_with_trace(comparison.recording(&unit), self.limits, trace.as_deref())?,
            (Some(path), None) => (run_traced(unit.clone(), self.limits, path)?, None),
            (None, None) => (run_one(unit.clone(), self.limits)?, None),
        };
        if self.json {
            print_json(&outcome)?;
        } else {
            print_line(&describe(&outcome, &outcome.reference()))?;
            print_unshrunk_cause(&unit, self.limits, &outcome, trace.as_deref())?;
        }
        self.history.write(&unit, self.limits)?;
        if let Some(path) = &self.html {
            let other = comparison.run_if_needed(&unit, self.limits, &outcome, trace.as_deref())?;
            let other = other.as_deref().map(|trace| (WITHOUT_FAULTS, trace));
            let page = Page { outcome: Some(&outcome), other, hides_other: true, ..Page::default() };
            write_page(path, stories, &outcome.reference(), trace.as_deref(), page)?;
        }
        Ok(outcome.verdict.exit_code())
    }
}

/// Runs one unit in a process of its own, so that the end of that process is an outcome, too.
pub fn run_one(unit: Unit, limits: Limits) -> Result<RunResult, CommandError> {
    let (mut unit, mut outcome) = (Some(unit), None);
    let mut pool = limits.pool(1).with_output();
    let driven = pool.drive(&mut || unit.take(), &mut |_, result| outcome = Some(result));
    pool.finish_output();
    driven?;
    outcome.ok_or_else(|| CommandError::Internal("the worker process returned no outcome".into()))
}

/// Runs one unit and writes its trace to `path`, for which `-` is stdout.
pub(super) fn run_traced(unit: Unit, limits: Limits, path: &Path) -> Result<RunResult, CommandError> {
    if descriptor(path).is_none() {
        return run_one(Unit { trace: Some(std::path::absolute(path)?), ..unit }, limits);
    }
    // The worker process writes the trace, and its stdout is not this one.
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("trace.jsonl");
    let outcome = run_one(Unit { trace: Some(file.clone()), ..unit }, limits)?;
    match fs::read(&file) {
        Ok(trace) => write_output(path, &trace)?,
        // A process that died wrote none.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(CommandError::Internal(format!("{}: {error}", file.display()))),
    }
    Ok(outcome)
}

/// Returns the text of an outcome, with what the run has tested.
pub fn describe(outcome: &RunResult, replay: &str) -> String {
    let tested = &outcome.tested;
    // If the run killed its worker process, there are no statistics to show.
    let lines = if outcome.digest.is_some() { report::tested_lines(tested, 1) } else { String::new() };
    if outcome.violation().is_some() {
        return format!("{}\n{}{lines}", report::failure(outcome, replay), report::weather(outcome));
    }
    let gaps: String = tested
        .nothing
        .keys()
        .map(|why| format!("\n  this seed tested nothing: {}", printable(why)))
        .collect();
    format!("{}\n{}{gaps}", report::verdict_line(outcome), lines.trim_end())
}
