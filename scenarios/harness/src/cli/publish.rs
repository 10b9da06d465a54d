//! Writes the result of a campaign to files, and to GitHub.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::CommandResult;
use super::campaign_pages::write_pages;
use crate::campaign::{CampaignResult, Part, Workers};
use crate::cli::output::{html_folder, input_file, output_file, write_output};
use crate::report::{self, Overview};
use crate::story::Story;
use crate::support::error::CommandError;
use crate::support::file_kind::FileKind;
use crate::support::terminal::print_line;

/// The size that GitHub accepts for the summary of one step, in bytes. It shows nothing of a larger one.
const GITHUB_SUMMARY: u64 = 1 << 20;

/// Where the result goes, and what the exit code says about it.
#[derive(Args)]
pub(crate) struct Publish {
    /// Print the result as JSON, or write it to FILE
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
        value_parser = output_file(FileKind::Campaign))]
    pub(super) json: Option<PathBuf>,
    /// Write the result to FILE as JUnit XML, with one test case per story; - is stdout
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Junit))]
    junit: Option<PathBuf>,
    /// Write the result to FILE as Markdown; - is stdout. In GitHub workflows it is also added to the job's
    /// summary
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Markdown))]
    markdown: Option<PathBuf>,
    /// Write HTML reports into DIR: index.html with all results, and one for each of the first 20 distinct failures,
    /// shrunk with at most 500 runs each
    #[arg(long, value_name = "DIR", value_parser = html_folder())]
    html: Option<PathBuf>,
    /// Mark failures as new, ongoing or no longer seen since the campaign whose --json result is in FILE
    #[arg(long, value_name = "FILE", value_parser = input_file())]
    compare: Option<PathBuf>,
    /// Exit with 0 whatever the result is, for schedulers that repeat every job that fails. Errors still exit
    /// with 64 or 70
    #[arg(long)]
    exit_zero: bool,
}

impl Publish {
    /// Reads the result that `--compare` names.
    pub(crate) fn earlier(&self) -> Result<Option<CampaignResult>, CommandError> {
        self.compare.as_deref().map(|path| Ok(Part::load(path)?.result)).transpose()
    }

    /// Writes the HTML reports if `--html` was given. `took` is the campaign's duration in real
    /// time.
    pub(crate) fn write_pages(
        &self,
        overview: &Overview<'_>,
        stories: &[Story],
        workers: Workers,
        took: Option<Duration>,
    ) -> Result<(), CommandError> {
        let Some(folder) = &self.html else { return Ok(()) };
        write_pages(folder, overview, stories, workers, took)
    }

    /// Writes the files, then prints the result with `print`. Returns the exit code.
    ///
    /// The files come first: stdout may be closed. The result is printed even if a file cannot be written.
    pub(crate) fn publish(
        &self,
        overview: &Overview<'_>,
        print: impl FnOnce() -> io::Result<()>,
    ) -> CommandResult {
        let written = self.write(overview);
        print()?;
        if std::env::var_os("GITHUB_ACTIONS").is_some() {
            for line in report::annotations(overview.result) {
                print_line(&line)?;
            }
        }
        written?;
        Ok(if self.exit_zero { 0 } else { overview.result.verdict.exit_code() })
    }

    fn write(&self, overview: &Overview<'_>) -> Result<(), CommandError> {
        if let Some(path) = &self.json {
            write("--json", path, &overview.result.text()?)?;
        }
        if let Some(path) = &self.junit {
            write("--junit", path, report::junit(overview.result).as_bytes())?;
        }
        if let Some(path) = &self.markdown {
            write("--markdown", path, report::markdown(overview, usize::MAX).as_bytes())?;
        }
        if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY") {
            let path = Path::new(&path);
            append_summary(path, overview)
                .map_err(|error| cannot_write("GITHUB_STEP_SUMMARY", path, &error))?;
        }
        Ok(())
    }
}

/// Adds the result to the summary of a step on GitHub, which may have one already.
fn append_summary(path: &Path, overview: &Overview<'_>) -> io::Result<()> {
    let mut file = fs::OpenOptions::new().append(true).create(true).open(path)?;
    let left = GITHUB_SUMMARY.saturating_sub(file.metadata()?.len());
    file.write_all(report::markdown(overview, usize::try_from(left).unwrap_or(usize::MAX)).as_bytes())
}

fn write(flag: &str, path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    write_output(path, bytes).map_err(|error| cannot_write(flag, path, &error))
}

fn cannot_write(flag: &str, path: &Path, error: &io::Error) -> CommandError {
    match error.kind() {
        io::ErrorKind::BrokenPipe => CommandError::StdoutClosed,
        _ => CommandError::Internal(format!("{flag} {}: {error}", path.display())),
    }
}
