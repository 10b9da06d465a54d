//! Writes the result of a campaign to files, to GitHub and to the terminal.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;

use super::campaign_pages::write_pages;
use super::missing_inputs;
use super::output::{html_folder, input_file, output_file, write_output};
use crate::campaign::{CampaignPlan, CampaignResult, KnownFailures, ShardResult, StoryTally, Workers};
use crate::report::{self, Overview, SummaryDetail};
use crate::run::Catalog;
use crate::run::source_coverage::LCOV_HEADER;
use crate::support::claims::resolve;
use crate::support::{
    CommandError, CommandResult, FileKind, WIDTH, first_that_fit, print_line, printable, shell_word, wrapped,
};

/// The size that GitHub accepts for the summary of one step, in bytes. It shows nothing of a larger one.
const GITHUB_SUMMARY: u64 = 1 << 20;

/// The headings of options in the help.
pub(super) const OUTPUT: &str = "Output";
pub(super) const CI: &str = "Continuous integration";

/// The options for the result of every command that runs many seeds.
#[derive(Args, Clone, Default)]
pub struct ReportOptions {
    /// Also print statistics, such as the faults of each kind
    #[arg(long, short, help_heading = OUTPUT)]
    pub verbose: bool,
    /// Write the result to FILE as JUnit XML; - is stdout
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Junit), help_heading = CI)]
    junit: Option<PathBuf>,
    /// Write the result to FILE as Markdown; - is stdout. A GitHub job's summary gets it without this option
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Markdown))]
    #[arg(help_heading = CI, hide_short_help = true)]
    markdown: Option<PathBuf>,
    /// Accept the failures that FILE lists
    ///
    /// Each line is `ID STORY: REASON`, or `ID FAILED/RUNS STORY: REASON`. The summary prints the line for each
    /// new failure, so you can start with an empty file.
    #[arg(long, value_name = "FILE", value_parser = input_file(), help_heading = CI)]
    known: Option<PathBuf>,
}

/// The options for the result of `fuzz` and `merge`.
#[derive(Args, Default)]
pub(crate) struct PublishOptions {
    /// Print the result as JSON, or write it to FILE
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
        value_parser = output_file(FileKind::Campaign), help_heading = OUTPUT)]
    pub(super) json: Option<PathBuf>,
    /// Write HTML reports into DIR
    ///
    /// index.html has all results. Each of the first 20 distinct failures is shrunk with at most 500 runs, and
    /// gets a report of its own.
    #[arg(long, value_name = "DIR", value_parser = html_folder(), help_heading = OUTPUT)]
    html: Option<PathBuf>,
    /// Write the source coverage of executables to FILE as LCOV
    ///
    /// Programs need debug information (-g), but no special build. For Rust tests, use `cargo llvm-cov`.
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Prefixed(LCOV_HEADER)), help_heading = OUTPUT)]
    pub(super) coverage: Option<PathBuf>,
    #[command(flatten)]
    pub(super) reports: ReportOptions,
    /// Mark failures as new, ongoing or no longer seen, compared with this earlier --json result
    #[arg(long, value_name = "FILE", value_parser = input_file(), help_heading = CI, hide_short_help = true)]
    compare: Option<PathBuf>,
    /// Exit with 0 even if runs fail, for schedulers that repeat failed jobs. Errors and interruptions keep
    /// their exit codes
    #[arg(long, help_heading = CI, hide_short_help = true)]
    exit_zero: bool,
}

/// The result that `--compare` names, or the warning that it does not exist yet.
#[derive(Default)]
pub(super) struct EarlierResult {
    result: Option<CampaignResult>,
    warning: Option<String>,
}

impl EarlierResult {
    pub(super) fn add_to<'a>(&'a self, overview: &mut Overview<'a>) {
        overview.warnings.extend(self.warning.clone());
        if let Some(result) = &self.result {
            overview.compare(result);
        }
    }
}

impl ReportOptions {
    /// The ids of the options that name files, which apply to campaigns only.
    pub const FILES: [&str; 3] = ["junit", "markdown", "known"];

    /// Returns whether one of the options names a file.
    pub fn has_files(&self) -> bool {
        self.junit.is_some() || self.markdown.is_some() || self.known.is_some()
    }

    /// Returns whether a report goes to stdout.
    pub fn uses_stdout(&self) -> bool {
        self.junit.iter().chain(&self.markdown).any(|path| super::output::is_stdout(path))
    }

    pub(super) fn known_failures(&self) -> CommandResult<Option<KnownFailures>> {
        self.known.as_deref().map(KnownFailures::load).transpose()
    }

    /// Returns `--known` as a word of a printed command.
    pub fn known_argument(&self) -> Option<String> {
        argument("known", &self.known)
    }

    fn arguments(&self) -> Vec<String> {
        let files =
            [argument("junit", &self.junit), argument("markdown", &self.markdown), self.known_argument()];
        files.into_iter().flatten().chain(self.verbose.then(|| "-v".to_owned())).collect()
    }

    /// Writes the files, prints the summary, calls `before_ending`, and prints the last lines.
    ///
    /// Each output is tried even if another has failed, since one disk may be full or stdout closed.
    pub(super) fn publish(
        &self,
        overview: &Overview<'_>,
        before_ending: impl FnOnce() -> CommandResult<()>,
    ) -> CommandResult<()> {
        let mut results = Vec::new();
        if let Some(path) = &self.junit {
            results.push(write("--junit", path, report::junit(overview).as_bytes()));
        }
        if let Some(path) = &self.markdown {
            results.push(write("--markdown", path, report::markdown(overview, usize::MAX).as_bytes()));
        }
        if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY").map(PathBuf::from) {
            let appended = append_summary(&path, overview);
            results.push(appended.map_err(|error| cannot_write("GITHUB_STEP_SUMMARY", &path, &error)));
        }
        let detail =
            SummaryDetail { is_verbose: self.verbose, suggests_known: self.verbose || self.known.is_some() };
        let mut text = overview.summary(detail);
        if self.verbose {
            text.extend(overview.result.stories.iter().filter_map(serial_tasks_note));
        }
        results.push(print_line(&text).map_err(CommandError::from));
        if std::env::var_os("GITHUB_ACTIONS").is_some() {
            let print = |annotation: String| {
                crate::support::print_ci_commands(&annotation).map_err(CommandError::from)
            };
            results.extend(report::annotations(overview).into_iter().map(print));
        }
        results.push(before_ending());
        results.push(print_line(&overview.ending()).map_err(CommandError::from));
        results.into_iter().collect()
    }
}

/// Returns what a story has left untested that has passed while the tasks of tokio could not overlap on some nodes.
fn serial_tasks_note(tally: &StoryTally) -> Option<String> {
    let nodes = Vec::from_iter(tally.tested.exercised.serial_nodes.iter().cloned());
    if tally.holds < tally.runs || nodes.is_empty() {
        return None;
    }
    let note = format!(
        "not tested: races between tokio's tasks {} of {}, because each ran until it waited. They overlap only in a runtime with several workers",
        first_that_fit("on ", &nodes, WIDTH / 2),
        tally.story
    );
    Some(wrapped(&printable(&note), 0) + "\n")
}

impl From<ReportOptions> for PublishOptions {
    fn from(reports: ReportOptions) -> Self {
        Self { reports, ..Self::default() }
    }
}

impl PublishOptions {
    /// Fails if `--coverage` asks for what a campaign has not recorded.
    pub(super) fn check_coverage(&self, plan: &CampaignPlan) -> CommandResult<()> {
        if self.coverage.is_some() && !plan.records_coverage {
            return Err(CommandError::usage(
                "--coverage: the campaign was started without it, so it has recorded none",
            ));
        }
        Ok(())
    }

    pub(super) fn earlier_result(&self) -> CommandResult<EarlierResult> {
        let Some(path) = &self.compare else { return Ok(EarlierResult::default()) };
        // Check this before the file exists, so that a recurring job fails on its first run and not on its second.
        if self.json.as_deref().map(resolve) == Some(resolve(path)) {
            return Err(CommandError::usage(
                "--json would replace the file of --compare; choose another path",
            ));
        }
        let warning = missing_inputs::missing_result(path)?;
        let result = if warning.is_none() { Some(ShardResult::load(path)?.result) } else { None };
        Ok(EarlierResult { result, warning })
    }

    /// Returns the options as words of a printed command.
    pub(super) fn arguments(&self) -> Vec<String> {
        let files = [
            argument("json", &self.json),
            argument("html", &self.html),
            argument("coverage", &self.coverage),
            argument("compare", &self.compare),
        ];
        let exit_zero = self.exit_zero.then(|| "--exit-zero".to_owned());
        files.into_iter().flatten().chain(self.reports.arguments()).chain(exit_zero).collect()
    }

    /// Writes every report that it can, and prints the result. Returns the exit code.
    ///
    /// `remaining_work` runs when the result is saved, but before the last line says how long everything took.
    pub(super) fn publish(
        &self,
        overview: &Overview<'_>,
        stories: &Catalog,
        workers: Workers,
        remaining_work: impl FnOnce(),
    ) -> CommandResult {
        let result = overview.result;
        let write_json = |path| write("--json", path, &result.text()?);
        let json_written = self.json.as_deref().map_or(Ok(()), write_json);
        let coverage_written = match (&self.coverage, &result.coverage) {
            (Some(path), Some(coverage)) => write("--coverage", path, coverage.lcov().as_bytes()),
            _ => Ok(()),
        };
        let others_written = self.reports.publish(overview, || {
            let pages_written =
                self.html.as_ref().map_or(Ok(()), |folder| write_pages(folder, overview, stories, workers));
            remaining_work();
            pages_written
        });
        json_written.and(coverage_written).and(others_written)?;
        Ok(if self.exit_zero && !result.is_nondeterministic { 0 } else { result.verdict.exit_code() })
    }
}

fn argument(name: &str, path: &Option<PathBuf>) -> Option<String> {
    path.as_ref().map(|path| format!("--{name}={}", shell_word(&path.to_string_lossy())))
}

/// Adds the result to the summary of a step on GitHub, which may have one already.
fn append_summary(path: &Path, overview: &Overview<'_>) -> io::Result<()> {
    let mut file = fs::OpenOptions::new().append(true).create(true).open(path)?;
    let left = GITHUB_SUMMARY.saturating_sub(file.metadata()?.len());
    file.write_all(report::markdown(overview, usize::try_from(left).unwrap_or(usize::MAX)).as_bytes())
}

fn write(flag: &str, path: &Path, bytes: &[u8]) -> CommandResult<()> {
    write_output(path, bytes).map_err(|error| cannot_write(flag, path, &error))
}

fn cannot_write(flag: &str, path: &Path, error: &io::Error) -> CommandError {
    match error.kind() {
        io::ErrorKind::BrokenPipe => CommandError::StdoutClosed,
        _ => CommandError::Internal(format!("{flag} {}: {error}", path.display())),
    }
}
