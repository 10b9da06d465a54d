//! `stormglass replay`: the same run again, with its trace. If a finding's run ends differently now, the command
//! verifies the fix with similar runs (`fix.rs`), or else explains the difference.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::fix::{FixSearch, Verification, is_only_upgraded};
use super::html::{FaultFreeRun, page_of, write_page};
use super::output::{is_stdout, output_file, output_or};
use super::run_text::{self, Verbosity, describe};
use super::second_run::repeats;
use super::single_run::{
    OutcomeAndTrace, replace_trace, run_with_logs, run_with_plain_trace, run_with_trace,
};
use super::subject::{InputSource, RunArgs, SelectedRun};
use crate::campaign::{
    FixRecord, Limits, Recipe, RunRequest, SavedRun, Workers, has_same_simulator, unused_streams,
};
use crate::outcome::{RunResult, StoryKind, Verdict};
use crate::report::titles;
use crate::run::inputs::changes::files_read_from_host;
use crate::run::{Catalog, inputs};
use crate::support::exit::INTERNAL;
use crate::support::{
    CommandResult, FileKind, LIKELY_CAUSE, WIDTH, cache, from_bytes, print_json, print_line, print_note,
    printable,
};

#[derive(Args)]
pub(crate) struct ReplayCommand {
    #[command(flatten)]
    run: RunArgs,
    /// Write the trace to FILE; - is stdout [default: next to the finding, or in findings/]
    #[arg(long, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Trace))]
    trace: Option<PathBuf>,
    /// Write an HTML report of the run to FILE
    #[arg(long, help_heading = "Output", value_name = "FILE", alias = "report", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    /// Write all TCP and UDP traffic to FILE, for Wireshark; - is stdout
    #[arg(long, help_heading = "Output", value_name = "FILE", hide_short_help = true, value_parser = output_file(FileKind::Pcap))]
    pcap: Option<PathBuf>,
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
    search: FixSearch,
    #[command(flatten)]
    workers: Workers,
}

/// The output of `--json`.
#[derive(Serialize)]
struct ReplayJson<'a> {
    #[serde(flatten)]
    outcome: &'a RunResult,
    #[serde(skip_serializing_if = "Option::is_none")]
    verification: Option<&'a Verification>,
}

fn inputs_line(manifest: &inputs::Manifest) -> String {
    let except = if manifest.lacking.is_empty() { "" } else { ", except for the private ones" };
    format!("  inputs:  as recorded, {} files{except}", manifest.contents().count())
}

impl ReplayCommand {
    /// Repeats the run, verifies a fix if the finding's failure is gone, and then prints and writes the results.
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let selected = self.run.subject(stories)?;
        let SelectedRun { recipe, file, source } = &selected;
        let limits = self.workers.limits();
        let trace_path =
            output_or(self.trace.clone(), selected.default_output("trace.jsonl"), FileKind::Trace)?;
        let shrink_summary = selected.shrink_summary();
        let fault_free = FaultFreeRun::new(recipe, limits, self.html.as_deref())?;
        let (logged, history) = self.history.ask(fault_free.logged_request())?;
        let (outcome, trace) = self.make_run(logged, selected.finding(), stories)?;
        let (outcome, trace) = (&outcome, trace.as_deref());
        let trace_path = self.save_trace(trace_path, outcome, trace)?;
        self.pcap.iter().try_for_each(|path| super::pcap::write(path, trace))?;
        let run_arguments = self.run.arguments_to_repeat(stories, file.is_some(), outcome, limits);

        let replayed =
            file.as_ref().map(|(path, finding)| ReplayedFinding { path, finding, source, outcome });
        replayed.iter().for_each(ReplayedFinding::withdraw_fix_if_back);
        let mut verification = None;
        if let Some(replayed) = &replayed
            && self.search.is_wanted()
            && replayed.may_be_fixed()
        {
            verification =
                Some(self.search.verify(stories, replayed.path, replayed.finding, source, self.workers)?);
        }

        if self.json {
            print_json(&ReplayJson { outcome, verification: verification.as_ref() })?;
        } else if let Some(verification) = &verification {
            if outcome.verdict.is_failure() {
                print_line(describe(outcome, &run_arguments).trim_end())?;
            }
            print_line(&verification.text())?;
        } else {
            let excerpt = run_text::excerpt_of_run(recipe, limits, outcome, shrink_summary, trace)?;
            print_line(&run_text::body(outcome, &excerpt.text, stories, self.verbosity))?;
            if selected
                .finding()
                .is_some_and(|finding| finding.is_of_system_failure() && finding.is_repeated_by(outcome))
            {
                print_line("  the failure of the finding was reproduced")?;
            }
            source.recording.as_ref().map_or(Ok(()), |manifest| print_line(&inputs_line(manifest)))?;
            if let Some(path) = &trace_path {
                print_line(&trace_line(outcome, path))?;
            }
            if let Some(line) = excerpt.debug_line(&run_arguments) {
                print_line(&line)?;
            }
        }
        self.history.write(history)?;
        if let Some(path) = &self.html {
            let passing = fault_free.trace_for(outcome, trace)?;
            let page = page_of(outcome, shrink_summary, passing.as_deref());
            write_page(path, stories, &run_arguments, trace, page)?;
        }
        if !self.json
            && verification.is_none()
            && shrink_summary.is_none()
            && let Some(line) = run_text::next(outcome, &run_arguments, stories)
        {
            print_line(&line)?;
        }

        let Some(replayed) = replayed else { return Ok(outcome.verdict.exit_code()) };
        let Some(verification) = verification else { return replayed.explain_difference(recipe, limits) };
        if outcome.verdict.is_failure()
            && let Some(difference) = replayed.difference(!replayed.uses_host_programs())
        {
            print_note(difference);
        }
        Ok(verification.verdict(outcome).exit_code())
    }

    /// Writes the trace, usually to `path`. Returns where it is, unless a default path could not be written.
    fn save_trace(
        &self,
        mut path: PathBuf,
        outcome: &RunResult,
        trace: Option<&str>,
    ) -> CommandResult<Option<PathBuf>> {
        // The folder of findings gets uploaded, and a trace shows what programs pass through pipes and sockets.
        if self.trace.is_none()
            && outcome.profile.is_loaded_from_file()
            && inputs::has_private(&outcome.story)
        {
            // If the folder cannot be created, writing the trace says so.
            _ = cache::private_folder();
            path = cache::private_path(&path.file_name().unwrap_or_default().to_string_lossy());
        }
        match replace_trace(&path, trace) {
            // The finding may lie in a read-only folder, such as a mounted artifact.
            Err(error) if self.trace.is_none() => {
                print_note(format!("the trace is not saved, so choose a file with --trace: {error}"));
                Ok(None)
            }
            saved => saved.map(|()| Some(path)),
        }
    }

    /// Runs the request, and returns its outcome and its trace.
    fn make_run(
        &self,
        mut request: RunRequest,
        finding: Option<&SavedRun>,
        stories: &Catalog,
    ) -> OutcomeAndTrace {
        let story_kind = stories.profile(&request.recipe.story);
        let limits = self.workers.limits();
        let is_shrunk = finding.is_some_and(|finding| finding.summary.is_some());
        let prints_excerpt = is_shrunk || (story_kind == StoryKind::StoryFile && !self.json);
        if !(self.logs || self.html.is_some() || self.pcap.is_some() || prints_excerpt) {
            request.outputs.omits_places = self.trace.is_none();
            return run_with_plain_trace(request, limits);
        }
        request.outputs.traces_packets = self.pcap.is_some();
        // Take the value that the report follows from the finding, which saves a second traced run.
        request.outputs.follows =
            finding.and_then(|finding| finding.expected.as_ref()?.disputed_value.clone());
        if self.logs {
            return run_with_logs(request, story_kind, self.verbosity.verbose, limits, None);
        }
        run_with_trace(request, limits, None)
    }
}

fn trace_line(outcome: &RunResult, trace: &Path) -> String {
    let Some(digest) = outcome.digest else {
        return "  the run ended its process, so there is no digest and no trace".into();
    };
    let place = if is_stdout(trace) { "stdout".to_owned() } else { printable(&trace.display().to_string()) };
    let size = format!("({} events, digest {digest:#018x})", outcome.events);
    let line = format!("  trace:   {place} {size}");
    if line.chars().count() <= WIDTH { line } else { format!("  trace:   {place}\n           {size}") }
}

/// A finding, whose `expected` is the outcome when it was saved, and the `outcome` of its replay.
struct ReplayedFinding<'a> {
    path: &'a Path,
    finding: &'a SavedRun,
    source: &'a InputSource,
    outcome: &'a RunResult,
}

impl ReplayedFinding<'_> {
    fn withdraw_fix_if_back(&self) {
        // With the recorded programs, the failure is expected.
        if self.source.recording.is_none() {
            FixRecord::withdraw_if_back(self.finding, self.path, self.outcome);
        }
    }

    /// Returns whether the replay ran the host's executables. These may have changed, even if no change was detected.
    fn uses_host_programs(&self) -> bool {
        self.source.recording.is_none() && self.finding.profile() != StoryKind::Linked
    }

    /// Returns whether the replay lacks the finding's failure, and the code may have changed.
    fn may_be_fixed(&self) -> bool {
        (self.uses_host_programs() || !self.finding.is_of_this_build())
            && self.finding.is_of_system_failure()
            && !self.finding.is_repeated_by(self.outcome)
            && self.outcome.verdict != Verdict::Broken
    }

    fn has_stopped_failing(&self) -> bool {
        let has_failed = self.finding.expected.as_ref().is_some_and(|expected| expected.verdict.is_failure());
        has_failed && self.outcome.verdict == Verdict::Holds
    }

    /// Prints how and why the replay differs from the finding, if it does. Returns the exit code.
    fn explain_difference(&self, recipe: &Recipe, limits: Limits) -> CommandResult {
        let Self { path, finding, source, outcome } = *self;
        let Some(mut difference) = self.difference(!source.has_other_inputs) else {
            return Ok(outcome.verdict.exit_code());
        };
        if source.recording.as_ref().is_some_and(|manifest| !manifest.lacking.is_empty()) {
            if finding.is_repeated_by(outcome) {
                return Ok(outcome.verdict.exit_code());
            }
            print_note("undecided: without its private inputs, the run does not have the finding's failure");
            return Ok(Verdict::Undecided.exit_code());
        }
        if let Some(removed) = self.removed_schedule() {
            print_note(format!(
                "{}: its run was made under the schedule `{removed}`, which this version does not have;\n    under `{}` the seed means \
                 another run",
                path.display(),
                finding.recipe.schedule
            ));
            let verdict = if outcome.verdict.is_failure() { outcome.verdict } else { Verdict::Undecided };
            return Ok(verdict.exit_code());
        }
        // No fix can explain a pass if this same build saved the finding.
        if let Some(why) = finding.why_unexplained(path, outcome)
            && self.has_stopped_failing()
        {
            print_note(format!("undecided: {why}"));
            return Ok(Verdict::Undecided.exit_code());
        }
        if self.has_stopped_failing() && is_only_upgraded(finding, source) {
            print_note(
                "undecided: it no longer fails, but its programs are unchanged;\n    another build of Stormglass has saved it",
            );
            return Ok(Verdict::Undecided.exit_code());
        }
        if self.has_stopped_failing() && !has_same_simulator(finding, path) {
            print_note("undecided: it no longer fails, but this version of Stormglass simulates other runs");
            return Ok(Verdict::Undecided.exit_code());
        }
        let unused = unused_streams(finding, &mut limits.pool(1))?.join(", ");
        if !unused.is_empty() {
            difference +=
                &format!(".\n    The file overrides decisions of {unused}, which the run does not make");
        }
        print_note(difference);
        let has_changed = source.has_other_inputs || !self.finding.is_of_this_build();
        if outcome.profile.is_loaded_from_file()
            && !has_changed
            && repeats(Workers::with(limits), recipe, outcome)?
        {
            let likely = self.undetected_change(&recipe.story);
            print_note(format!("here the run repeats; the likely source of the difference is\n    {likely}"));
        }
        // A fix, or a failure of changed programs, explains the difference. Anything else is an internal error.
        let is_explained = self.has_stopped_failing() || (has_changed && outcome.verdict.is_failure());
        Ok(if is_explained { outcome.verdict.exit_code() } else { INTERNAL })
    }

    /// Guesses what has changed if the run is deterministic, and no input is known to differ.
    fn undetected_change(&self, story: &str) -> String {
        let Some(manifest) = &self.source.recording else {
            return "a library or a setting of the host, since no recorded inputs were used".to_owned();
        };
        match (manifest.machine_difference(), files_read_from_host(story, |_| true)) {
            (Some(machines), _) => format!("the host: {machines}"),
            (None, Some(paths)) => format!("files that were not recorded: {paths}"),
            (None, None) => "another --memory, or a file that changed during the first run".to_owned(),
        }
    }

    /// Returns the schedule that the file names, if loading it has substituted another.
    fn removed_schedule(&self) -> Option<String> {
        let file: serde_json::Value = from_bytes(&std::fs::read(self.path).ok()?).ok()?;
        let name = file["schedule"].as_str()?;
        (name != self.finding.recipe.schedule.to_string()).then(|| name.to_owned())
    }

    /// Describes what differs between the saved outcome and the new one, if anything does, and the likely reason.
    fn difference(&self, has_same_programs: bool) -> Option<String> {
        let Self { finding, outcome, .. } = *self;
        let expected = finding.expected.as_ref()?;
        if expected.is_cut_short() || outcome.is_cut_short() {
            return None;
        }
        let (what, then, now) = if expected.verdict != outcome.verdict {
            ("verdict", expected.verdict.to_string(), outcome.verdict.to_string())
        } else if !finding.is_repeated_by(outcome) {
            ("failure", titles(expected), titles(outcome))
        } else if finding.recipe.overrides.is_empty() && !finding.ends_like(outcome) {
            // A run with overrides only has to fail in the same way, so that its file survives changes of the code.
            let shown = |outcome: &RunResult| {
                let digest = outcome.digest.map_or_else(|| "none".into(), |digest| format!("{digest:#018x}"));
                format!("{digest} after {} ns", outcome.at_ns)
            };
            ("digest", shown(expected), shown(outcome))
        } else {
            return None;
        };
        let is_same_code = self.finding.is_of_this_build() && has_same_programs;
        if self.has_stopped_failing() {
            let why = if is_same_code {
                "although this program wrote the file; either the file or a limit was changed,\n    or the run is not deterministic: \
                 `determinism` finds out"
            } else {
                "because the cause is fixed, or because the code has changed so that the seed means another run"
            };
            return Some(format!("it no longer fails ({}),\n    {why}", titles(expected)));
        }
        let why = if is_same_code && outcome.profile.is_loaded_from_file() {
            "neither the story nor its programs have changed".to_owned()
        } else if is_same_code {
            format!(
                "this program wrote the file, so the run is not deterministic: `determinism` finds out why{LIKELY_CAUSE}"
            )
        } else if !has_same_programs {
            "with other programs or files the seed means another run".to_owned()
        } else {
            format!(
                "another build wrote the file ({}), and the code may have changed since",
                finding.stormglass
            )
        };
        Some(format!("the run differs from its file: {what} was {then}, is {now};\n    {why}"))
    }
}
