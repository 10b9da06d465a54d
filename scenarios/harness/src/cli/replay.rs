//! `stormglass replay`: the same run again, with its trace.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::CommandResult;
use super::fix::{FixSearch, Verification, is_unchanged};
use super::html::{FaultFreeRun, WITHOUT_FAULTS, excerpt, run_with_logs, run_with_trace, write_page};
use super::output::{is_stdout, output_file, output_or};
use super::run::run_traced;
use super::run_text::{self, Verbosity, describe};
use super::second_run::repeats;
use super::subject::{InputSource, RunArgs, SelectedRun};
use crate::campaign::{Limits, RunRequest, SavedRun, Workers, build, unused_streams};
use crate::outcome::{RunResult, StoryKind, Verdict};
use crate::report::html::HtmlReport;
use crate::report::titles;
use crate::run::Catalog;
use crate::run::inputs::changes::read_here;
use crate::support::exit::INTERNAL;
use crate::support::{
    CommandError, FileKind, LIKELY_CAUSE, WIDTH, from_bytes, print_json, print_line, print_note, printable,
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

impl ReplayCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let SelectedRun { request, file, source } = self.run.subject(stories)?;
        let limits = self.workers.limits();
        let request = RunRequest { traces_packets: self.pcap.is_some(), ..request };
        let trace = trace_file(self.trace.clone(), file.as_ref().map(|(path, _)| &**path), &request)?;
        let summary = file.as_ref().and_then(|(_, finding)| finding.summary.as_deref());
        let comparison = FaultFreeRun::new(self.html.is_some())?;
        let finding = file.as_ref().map(|(_, finding)| finding);
        let (outcome, text) = self.repeat(comparison.recording(&request), finding, stories, &trace)?;
        if let Some(path) = &self.pcap {
            super::pcap::write(path, text.as_deref())?;
        }
        let replay = self.run.reference(stories, file.is_some(), &outcome, limits);
        let verification = match &file {
            Some((path, finding)) if self.search.is_wanted() && needs_search(finding, &source, &outcome) => {
                Some(self.search.run(stories, path, finding, &source, self.workers)?)
            }
            _ => None,
        };
        if self.json {
            print_json(&ReplayJson { outcome: &outcome, verification: verification.as_ref() })?;
        } else if let Some(verification) = &verification {
            if outcome.verdict.is_failure() {
                print_line(describe(&outcome, &replay).trim_end())?;
            }
            print_line(&verification.text())?;
        } else {
            let excerpt = excerpt(&request, limits, &outcome, summary, text.as_deref())?;
            print_line(&run_text::body(&outcome, &excerpt.text, stories, self.verbosity))?;
            if finding.is_some_and(|it| it.is_of_bug() && it.is_repeated_by(&outcome)) {
                print_line("  the failure of the finding was reproduced")?;
            }
            if let Some(manifest) = &source.manifest {
                print_line(&format!("  inputs:  as recorded, {} files", manifest.contents().count()))?;
            }
            print_line(&trace_line(&outcome, &trace))?;
            excerpt.debug_line(&replay).map_or(Ok(()), |line| print_line(&line))?;
        }
        self.history.write(&request, limits)?;
        if let Some(path) = &self.html {
            let other = comparison.run_if_needed(&request, limits, &outcome, text.as_deref())?;
            let other = other.as_deref().map(|trace| (WITHOUT_FAULTS, trace));
            let page = HtmlReport { summary, other, hides_other: true, ..HtmlReport::of(&outcome) };
            write_page(path, stories, &replay, text.as_deref(), page)?;
        }
        if !self.json && verification.is_none() {
            run_text::next(&outcome, &replay, summary.is_some(), stories)
                .map_or(Ok(()), |line| print_line(&line))?;
        }
        match (verification, file) {
            (Some(verification), Some((_, finding))) => {
                if outcome.verdict.is_failure() {
                    // A manifest means that the recorded inputs were used. A linked story runs no executables.
                    let has_same_inputs = source.manifest.is_some() || finding.profile() == StoryKind::Linked;
                    difference(&finding, &outcome, has_same_inputs).into_iter().for_each(print_note);
                }
                Ok(verification.verdict(&outcome).exit_code())
            }
            (None, Some((path, finding))) => compare(&path, &finding, &source, &request, &outcome, limits),
            (_, None) => Ok(outcome.verdict.exit_code()),
        }
    }

    /// Runs the request and writes its trace. Returns the trace too if a report needs it.
    fn repeat(
        &self,
        request: RunRequest,
        finding: Option<&SavedRun>,
        stories: &Catalog,
        trace: &Path,
    ) -> Result<(RunResult, Option<String>), CommandError> {
        let (profile, limits) = (stories.profile(&request.story), self.workers.limits());
        let has_excerpt =
            finding.is_some_and(|it| it.summary.is_some()) || profile == StoryKind::StoryFile && !self.json;
        if !(self.logs || self.html.is_some() || self.pcap.is_some() || has_excerpt) {
            return Ok((run_traced(request, limits, trace)?, None));
        }
        // Take the value that the report follows from the finding, which saves a second traced run.
        let request = RunRequest {
            follows: finding.and_then(|it| it.expected.as_ref()?.disputed_value.clone()),
            ..request
        };
        match self.logs {
            true => run_with_logs(request, profile, self.verbosity.verbose, limits, Some(trace)),
            false => run_with_trace(request, limits, Some(trace)),
        }
    }
}

/// Chooses the file for the trace, and creates its folder.
fn trace_file(
    given: Option<PathBuf>,
    finding: Option<&Path>,
    request: &RunRequest,
) -> Result<PathBuf, CommandError> {
    let default = match finding {
        Some(path) => path.with_extension("trace.jsonl"),
        None => Path::new("findings").join(format!("{}.trace.jsonl", request.name())),
    };
    let trace = output_or(given, default, FileKind::Trace)?;
    trace.parent().map_or(Ok(()), create_folder).map(|()| trace)
}

fn create_folder(folder: &Path) -> Result<(), CommandError> {
    std::fs::create_dir_all(folder)
        .map_err(|error| CommandError::usage(format!("{}: {error}", folder.display())))
}

/// Returns whether to try runs similar to the finding: the replay did not reproduce its failure,
/// and the program may have changed since.
fn needs_search(finding: &SavedRun, source: &InputSource, outcome: &RunResult) -> bool {
    // Unless the replay uses recorded inputs, assume that executables or the files they read have
    // changed, since not all changes can be detected.
    let may_have_changed = source.manifest.is_none() && finding.profile() != StoryKind::Linked;
    (may_have_changed || finding.stormglass != build())
        && finding.is_of_bug()
        && !finding.is_repeated_by(outcome)
        && outcome.verdict != Verdict::Broken
}

/// Prints how a replay differs from its finding, and returns the exit code.
fn compare(
    path: &Path,
    finding: &SavedRun,
    source: &InputSource,
    request: &RunRequest,
    outcome: &RunResult,
    limits: Limits,
) -> CommandResult {
    let Some(mut difference) = difference(finding, outcome, !source.differs) else {
        return Ok(outcome.verdict.exit_code());
    };
    if let Some(removed) = removed_schedule(path, finding) {
        print_note(format!(
            "{}: its run was made under the schedule `{removed}`, which this version does not have;\n    under `{}` the seed means \
                 another run",
            path.display(),
            finding.schedule
        ));
        return Ok(INTERNAL);
    }
    // No fix can explain a pass if this same build saved the finding.
    if let Some(why) = finding.why_unexplained(path, outcome).filter(|_| is_fixed(finding, outcome)) {
        print_note(format!("undecided: {why}"));
        return Ok(Verdict::Undecided.exit_code());
    }
    if is_fixed(finding, outcome) && is_unchanged(finding, source) {
        print_note(
            "undecided: it no longer fails, but its programs are unchanged;\n    this version plans other faults",
        );
        return Ok(Verdict::Undecided.exit_code());
    }
    let unused = unused_streams(finding, &mut limits.pool(1))?;
    if !unused.is_empty() {
        difference.push_str(&format!(
            ".\n    The file overrides decisions of {}, which the run does not make",
            unused.join(", ")
        ));
    }
    print_note(difference);
    if outcome.profile.is_loaded_from_file() && !source.differs && finding.stormglass == build() {
        print_likely_source(request, outcome, source, limits)?;
    }
    let has_changed = source.differs || finding.stormglass != build();
    // A fix, or a failure of changed programs, explains the difference. Anything else is an internal error.
    let is_explained = is_fixed(finding, outcome) || has_changed && outcome.verdict.is_failure();
    Ok(if is_explained { outcome.verdict.exit_code() } else { INTERNAL })
}

/// Prints the likely cause when a replay differs from its finding although no input is known to have changed.
fn print_likely_source(
    request: &RunRequest,
    outcome: &RunResult,
    source: &InputSource,
    limits: Limits,
) -> Result<(), CommandError> {
    if !repeats(Workers::with(limits), request, outcome)? {
        return Ok(());
    }
    let likely = match &source.manifest {
        None => "a library or a setting of the host, since no recorded inputs were used".to_owned(),
        Some(manifest) => {
            let machine = manifest.other_machine().map(|both| format!("the host: {both}"));
            let files = read_here(&request.story, |_| true)
                .map(|paths| format!("files that were not recorded: {paths}"));
            machine
                .or(files)
                .unwrap_or_else(|| "another --memory, or a file that changed during the first run".to_owned())
        }
    };
    print_note(format!("here the run repeats; the likely source of the difference is\n    {likely}"));
    Ok(())
}

/// Returns the line with the place and the size of the trace.
fn trace_line(outcome: &RunResult, trace: &Path) -> String {
    let Some(digest) = outcome.digest else {
        return "  the run ended its process, so there is no digest and no trace".into();
    };
    let place = if is_stdout(trace) { "stdout".to_owned() } else { printable(&trace.display().to_string()) };
    let size = format!("({} events, digest {digest:#018x})", outcome.events);
    let line = format!("  trace:   {place} {size}");
    if line.chars().count() <= WIDTH { line } else { format!("  trace:   {place}\n           {size}") }
}

/// Returns the schedule that the file names, if this version has replaced it by another.
fn removed_schedule(path: &Path, finding: &SavedRun) -> Option<String> {
    let file: serde_json::Value = from_bytes(&std::fs::read(path).ok()?).ok()?;
    let name = file["schedule"].as_str()?;
    (name != finding.schedule.to_string()).then(|| name.to_owned())
}

/// Returns whether the run failed when the file was written, and holds now.
fn is_fixed(finding: &SavedRun, outcome: &RunResult) -> bool {
    let failed = finding.expected.as_ref().is_some_and(|expected| expected.verdict.is_failure());
    failed && outcome.verdict == Verdict::Holds
}

/// Returns what differs between the outcome in the file and that of the run, if anything does.
fn difference(finding: &SavedRun, outcome: &RunResult, has_same_programs: bool) -> Option<String> {
    let expected =
        finding.expected.as_ref().filter(|expected| !expected.is_cut_short() && !outcome.is_cut_short())?;
    let (what, then, now) = if expected.verdict != outcome.verdict {
        ("verdict", expected.verdict.to_string(), outcome.verdict.to_string())
    } else if !finding.is_repeated_by(outcome) {
        ("failure", titles(expected), titles(outcome))
    } else if finding.overrides.is_empty() && !finding.ends_like(outcome) {
        // A run with overrides only has to fail in the same way, so that its file survives changes of the
        // code.
        let shown = |outcome: &RunResult| {
            let digest = outcome.digest.map_or_else(|| "none".into(), |digest| format!("{digest:#018x}"));
            format!("{digest} after {} ns", outcome.at_ns)
        };
        ("digest", shown(expected), shown(outcome))
    } else {
        return None;
    };
    let is_same_build = finding.stormglass == build() && has_same_programs;
    if is_fixed(finding, outcome) {
        let failure = titles(expected);
        let why = if is_same_build {
            "although this program wrote the file; either the file or a limit was changed,\n    or the run is not deterministic: \
             `determinism` finds out"
        } else {
            "because the cause is fixed, or because the code has changed so that the seed means another run"
        };
        return Some(format!("it no longer fails ({failure}),\n    {why}"));
    }
    let why = if is_same_build && outcome.profile.is_loaded_from_file() {
        "neither the story nor its programs have changed".to_owned()
    } else if is_same_build {
        format!(
            "this program wrote the file, so the run is not deterministic: `determinism` finds out why{LIKELY_CAUSE}"
        )
    } else if !has_same_programs {
        "with other programs or files the seed means another run".to_owned()
    } else {
        format!("another build wrote the file ({}), and the code may have changed since", finding.stormglass)
    };
    Some(format!("the run differs from its file: {what} was {then}, is {now};\n    {why}"))
}
