//! `stormglass shrink`: reduces a failing run to the faults and operations that it needs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::html::{FaultFreeRun, page_of, write_page};
use super::output::{descriptor, output_file, output_or, write_output};
use super::progress::Progress;
use super::run_text::{Verbosity, excerpt_of_trace};
use super::single_run::{repeat, repeat_with_trace};
use super::subject::{RunArgs, SelectedRun};
use crate::campaign::{OnExt4, Recipe, SavedRun, TimeBudget, Workers, free_path};
use crate::diagnosis::shrink::{
    ExhaustedBudget, Minimality, OtherFailure, ShrinkBudget, ShrinkResult, shrink,
};
use crate::outcome::{Failure, RunResult, StoryKind, Tolerance};
use crate::report;
use crate::run::Catalog;
use crate::support::{
    CommandError, CommandResult, FileKind, counted, duration, interrupt, print_json, print_line, print_note,
    printable, shell_word, wrapped,
};

#[derive(Args)]
pub(crate) struct ShrinkCommand {
    #[command(flatten)]
    run: RunArgs,
    /// File for the shrunk finding; - is stdout [default: next to the given file, or in findings/]
    #[arg(long, short, alias = "out", help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Finding))]
    output: Option<PathBuf>,
    /// Write an HTML report of the shrunk run to FILE
    #[arg(long, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    /// Maximum number of runs [default: 5000]
    #[arg(long, value_name = "RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    budget: Option<u64>,
    /// Start no further run after this much real time [default for a story file without --budget: 1m of CPU time per job]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    /// The id of the failure to keep, if the run has several [default: those of its first violation]
    #[arg(long, value_name = "ID", hide_short_help = true)]
    failure: Option<String>,
    /// Also print the remaining faults as a `sequence` for the story file
    #[arg(long, conflicts_with = "json", help_heading = "Output", hide_short_help = true)]
    sequence: bool,
    /// Print the result as JSON
    #[arg(long, help_heading = "Output")]
    json: bool,
    #[command(flatten)]
    verbosity: Verbosity,
    #[command(flatten)]
    workers: Workers,
}

/// The output of `--json`.
#[derive(Serialize)]
struct ShrinkJson<'a> {
    file: &'a Path,
    before: String,
    after: String,
    faults: usize,
    operations: usize,
    runs: u64,
    /// Whether the result is fully minimal, including decisions other than faults and operations.
    finished: bool,
    /// Whether no single fault or operation can be removed.
    finished_outside: bool,
    signature: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_by: Option<ExhaustedBudget>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_ext4: Option<&'a OnExt4>,
    #[serde(skip_serializing_if = "Option::is_none")]
    other: Option<&'a SavedOtherFailure>,
}

/// A much smaller run with another failure, which has a file of its own.
#[derive(Serialize)]
struct SavedOtherFailure {
    file: PathBuf,
    failure: String,
    after: String,
    faults: usize,
    operations: usize,
}

impl SavedOtherFailure {
    /// Saves the run in `findings/` and not next to `--output`, which may be in a corpus. There, a finding of an
    /// unfixed bug would make later campaigns fail.
    fn save(OtherFailure { finding, size }: &OtherFailure, stories: &Catalog) -> CommandResult<Self> {
        let file = Path::new("findings").join(finding.file_name()).with_extension("other.json");

        let file = output_or(None, free_path(file, &finding.ids()), FileKind::Finding)?;
        write(&file, &finding.text_with_inputs(stories, &file)?)?;
        Ok(SavedOtherFailure {
            file,
            failure: finding.expected.as_ref().map(report::titles).unwrap_or_default(),
            after: size.to_string(),
            faults: size.faults(),
            operations: size.operations,
        })
    }

    fn text(&self, run_arguments: &str) -> String {
        let details = wrapped(&printable(&format!("failure: {}\nneeds:   {}", self.failure, self.after)), 2);
        let replay = report::command_line("replay", &format!("replay {run_arguments}"));
        format!(
            "A much smaller run fails in another way. It may show the same bug, or another one:\n{details}\n{replay}"
        )
    }
}

/// Returns the default budget for shrinking. Stories with executables get a CPU budget, since their runs are slow.
pub(super) fn default_budget(story_kind: StoryKind, workers: Workers) -> ShrinkBudget {
    let untimed = ShrinkBudget {
        workers,
        budget: 5000,
        time: TimeBudget::UNLIMITED,
        is_costly: false,
        keeps_many_delays: false,
    };
    let time = TimeBudget::Cpu(Duration::from_secs(60));
    match story_kind {
        // `is_costly` selects a search that tries few candidates. That does not suit a command, whose only faults are
        // thread stalls, spread over many small random streams.
        StoryKind::Command | StoryKind::Executables => ShrinkBudget { time, ..untimed },
        StoryKind::StoryFile => ShrinkBudget { time, is_costly: true, ..untimed },
        StoryKind::Linked | StoryKind::Maelstrom => untimed,
    }
}

/// Returns the faults of a finding as a `sequence` for a story file.
fn sequence_text(outcome: &RunResult) -> String {
    if outcome.faults.is_empty() {
        return "the run has no faults that a `sequence` can express".to_owned();
    }
    let entries = String::from_iter(outcome.faults.iter().map(|fault| format!("  {},\n", fault.to_toml())));
    format!(
        "\n# For [faults], in place of `kinds`, `except`, `storm` and `max-down`. It lacks crash points and faults\n\
         # of single messages and blocks, so confirm with `fuzz` that it fails before you fix the bug.\n\
         sequence = [\n{entries}]"
    )
}

/// Says whether the result is minimal, and if not, why the search ended.
fn conclusion(shrunk: &ShrinkResult, is_costly: bool) -> String {
    let state = match shrunk.minimal {
        Minimality::Everything => "minimal: none of these can be removed",
        Minimality::Operations if !is_costly => "no fault and no operation can be removed",
        // With slow runs, each removal is tried only a few times, so the message claims less.
        Minimality::Operations => "no further fault or operation could be removed",
        Minimality::Faults => "not minimal yet, but no further fault could be removed",
        Minimality::Nothing => "not minimal yet",
    };
    let runs = counted(shrunk.runs, "run");
    match shrunk.ended_by {
        Some(ExhaustedBudget::Time) => format!("{state}; ran out of time after {runs} (--time)"),
        Some(ExhaustedBudget::Runs) => format!("{state}; stopped after {runs} (--budget)"),
        None => format!("{state} ({runs})"),
    }
}

/// Returns whether a path is a pipe or a device, which can take only one finding.
fn is_stream(path: &Path) -> bool {
    descriptor(path).is_some() || path.metadata().is_ok_and(|found| !found.is_file())
}

fn write(path: &Path, finding: &[u8]) -> CommandResult<()> {
    write_output(path, finding).map_err(|error| CommandError::of_file(path, error))
}

impl ShrinkCommand {
    /// Shrinks the run, saves the smallest one as a finding, and reports it as JSON or as text.
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let subject = self.run.subject(stories)?;
        let path = self.output_path(&subject)?;
        let mut budget = default_budget(subject.profile(stories), self.workers);
        if self.sequence && stories.profile(&subject.recipe.story) != StoryKind::StoryFile {
            return Err(CommandError::usage("--sequence: only a story file can have a `sequence`"));
        }
        if let Some(max_runs) = self.budget {
            budget = ShrinkBudget { budget: max_runs, time: TimeBudget::UNLIMITED, ..budget };
        }
        budget.time = self.time.map_or(budget.time, TimeBudget::Real);
        let shrunk = self.search(subject, &budget, stories, &path)?;
        let outcome = shrunk.finding.expected.clone().expect("a new finding has an outcome");
        let finding = SavedRun { summary: shrunk.summary(), ..shrunk.finding.clone() };
        // Here `baseline` is how often similar runs fail, which `replay` needs to verify a fix.
        write(&path, &finding.text(&path, Some(stories), shrunk.baseline.clone())?)?;
        // Find out whether the failure also occurs on a file system that behaves like ext4.
        let on_ext4 = OnExt4::of(&finding, &shrunk.baseline, self.workers, budget.time)?;
        let other = shrunk.other.as_ref().map(|other| SavedOtherFailure::save(other, stories)).transpose();
        let other = other.unwrap_or_else(|why| {
            print_note(format!("warning: a smaller run with another failure is not saved: {why}"));
            None
        });
        if self.json {
            print_json(&ShrinkJson {
                file: &path,
                before: shrunk.before.to_string(),
                after: shrunk.after.to_string(),
                faults: shrunk.after.faults(),
                operations: shrunk.after.operations,
                runs: shrunk.runs,
                finished: shrunk.minimal == Minimality::Everything,
                finished_outside: shrunk.minimal >= Minimality::Operations,
                signature: finding.signature.as_deref(),
                ended_by: shrunk.ended_by,
                on_ext4: on_ext4.as_ref(),
                other: other.as_ref(),
            })?;
        }
        if !self.json || self.html.is_some() {
            let lines = self.summary_lines(&shrunk, budget.is_costly, on_ext4);
            self.show(&finding, &lines, stories, &path)?;
        }
        if !self.json {
            // Suggest shrinking again if a fault or an operation may still be removable.
            if shrunk.minimal < Minimality::Operations {
                print_line(&report::command_line("next", &format!("shrink {}", self.run_arguments(&path))))?;
            }
            if let Some(other) = other {
                print_line(&other.text(&self.run_arguments(&other.file)))?;
            }
        }
        if self.sequence {
            print_line(&sequence_text(&outcome))?;
        }
        Ok(outcome.verdict.exit_code())
    }

    /// Returns the file for the result, which by default replaces no finding of another failure.
    fn output_path(&self, subject: &SelectedRun) -> CommandResult<PathBuf> {
        let mut default = subject.default_output("min.json");
        if self.output.is_none() && SavedRun::load(&default).is_ok() {
            let mut ids = self.ids_to_keep(subject)?;
            if ids.is_empty() {
                let outcome = repeat(subject.recipe.clone(), self.workers.limits())?;
                ids = SavedRun::new(&subject.recipe, outcome).ids();
            }
            default = free_path(default, &ids);
        }
        output_or(self.output.clone(), default, FileKind::Finding)
    }

    /// Returns the ids of the failures that shrinking must preserve: that of `--failure`, or else the finding's. Fails if
    /// the run lacks them, to avoid shrinking a different bug.
    fn ids_to_keep(&self, subject: &SelectedRun) -> CommandResult<Vec<String>> {
        let id_of = |failure: &Failure| failure.id();
        let rerun = || repeat(subject.recipe.clone(), self.workers.limits());
        if let Some(wanted) = &self.failure {
            let failures = rerun()?.failures;
            let is_wanted = |failure: &&Failure| failure.ids().any(|id| id == *wanted);
            let ids: Vec<String> = failures.iter().filter(is_wanted).map(id_of).collect();
            if ids.is_empty() {
                let all = failures.iter().map(id_of).collect::<Vec<_>>().join(", ");
                let text = format!("--failure {wanted}: the ids of this run's failures are [{all}]");
                return Err(CommandError::Usage(text));
            }
            return Ok(ids);
        }
        let Some(finding) = subject.finding().filter(|it| it.is_of_system_failure()) else {
            // A finding of a limit must not turn into one of another failure of its run.
            let has_others =
                |it: &&SavedRun| it.expected.as_ref().is_some_and(|run| run.verdict.is_failure());
            return Ok(subject.finding().filter(has_others).map_or_else(Vec::new, SavedRun::ids));
        };
        let saved = finding.failures();
        // With the same build and inputs the saved ids are still valid. Otherwise a new run must supply them.
        if !subject.source.has_other_inputs && finding.is_of_this_build() {
            return Ok(finding.ids());
        }
        let outcome = rerun()?;
        if !finding.is_repeated_by(&outcome) {
            return Err(CommandError::usage(
                "the programs or Stormglass have changed, and the run no longer has the finding's failure;\n    `replay` searches for one that does",
            ));
        }
        let was_saved = |now: &&Failure| saved.iter().any(|then| then.recurs_as(now, Tolerance::OtherBuild));
        Ok(outcome.failures.iter().filter(was_saved).map(id_of).collect())
    }

    /// Shrinks the run. However that ends, the smallest run so far is in the file at `path`.
    fn search(
        &self,
        subject: SelectedRun,
        budget: &ShrinkBudget,
        stories: &Catalog,
        path: &Path,
    ) -> CommandResult<ShrinkResult> {
        let recipe = Recipe { focus: self.ids_to_keep(&subject)?, ..subject.recipe };
        let _signals = interrupt::catch();
        let progress = Progress::searching();
        let mut smallest = None;
        let mut save = |finding: SavedRun| {
            let text = smallest.insert(finding.text_with_inputs(stories, path)?);
            if is_stream(path) { Ok(()) } else { write(path, text) }
        };
        let shrunk = shrink(recipe, budget, &mut |size| progress.message(size.progress()), &mut save);
        drop(progress);
        if shrunk.is_err()
            && interrupt::signal().is_some()
            && let Some(text) = smallest
        {
            write(path, &text)?;
            let next = report::command_line("next", &format!("shrink {}", self.run_arguments(path)));
            print_note(format!("the smallest run so far is saved, but it is not minimal yet\n{next}"));
        }
        shrunk
    }

    /// Returns the arguments that name the result in another command.
    fn run_arguments(&self, path: &Path) -> String {
        let file = if is_stream(path) { "FILE".to_owned() } else { shell_word(&path.to_string_lossy()) };
        file + &self.run.unsaved_options(self.workers.limits())
    }

    fn summary_lines(&self, shrunk: &ShrinkResult, is_costly: bool, on_ext4: Option<OnExt4>) -> String {
        let ShrinkResult { before, after, .. } = shrunk;
        let mut lines = vec![format!("shrunk:  {}", before.change_to(after))];
        if self.verbosity.verbose {
            lines.extend([format!("before:  {before}"), format!("after:   {after}")]);
        }
        lines.push(conclusion(shrunk, is_costly));
        lines.extend(shrunk.stall_line());
        lines.extend(on_ext4.map(|it| it.to_string()));
        let proved = shrunk.finding.expected.as_ref().filter(|_| shrunk.needs_its_faults);
        lines.extend(proved.into_iter().flat_map(report::needed_fault_lines));
        wrapped(&printable(&lines.join("\n")), 2)
    }

    /// Prints the shrunk failure above `lines`, and writes its HTML report.
    fn show(&self, finding: &SavedRun, lines: &str, stories: &Catalog, path: &Path) -> CommandResult<()> {
        let outcome = finding.expected.as_ref().expect("a new finding has an outcome");
        let recipe = finding.replay();
        let limits = self.workers.limits();
        let summary = finding.summary.as_deref();
        let run_arguments = self.run_arguments(path);
        let fault_free = FaultFreeRun::new(&recipe, limits, self.html.as_deref())?;
        let follows = outcome.disputed_value.clone();
        let (traced, trace) = repeat_with_trace(fault_free.logged_request().following(follows), limits)?;
        let trace = trace.as_deref();
        if !self.json {
            let verdict = report::verdict(outcome, self.verbosity.verbose);
            let lists_faults = self.verbosity.verbose || outcome.profile == StoryKind::StoryFile;
            let faults = if lists_faults { report::weather(outcome) } else { String::new() };
            let excerpt = excerpt_of_trace(outcome, summary, trace)?;
            print_line(&format!("{verdict}\n{}{faults}{lines}", excerpt.text))?;
            print_line(&report::command_line("replay", &format!("replay {run_arguments}")))?;
            if let Some(line) = excerpt.debug_line(&run_arguments) {
                print_line(&line)?;
            }
        }
        let Some(html) = &self.html else { return Ok(()) };
        let passing = fault_free.trace_for(&traced, trace)?;
        write_page(html, stories, &run_arguments, trace, page_of(&traced, summary, passing.as_deref()))
    }
}
