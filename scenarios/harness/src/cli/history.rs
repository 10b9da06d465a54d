//! `--history`: exports the history of a run for `stormglass check`.

use std::path::PathBuf;

use clap::Args;
use tempfile::TempDir;

use super::output::{output_file, write_output};
use crate::campaign::RunRequest;
use crate::support::{CommandError, CommandResult, FileKind, HISTORY_HEADER};

const FILE: &str = "history.jsonl";

#[derive(Args)]
pub(super) struct HistoryExport {
    /// Write the history that the run checks to FILE, for `stormglass check`; - is stdout
    #[arg(long, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Prefixed(HISTORY_HEADER)))]
    history: Option<PathBuf>,
}

impl HistoryExport {
    /// Has a run write its history into a new folder, if `--history` is given.
    pub(super) fn ask(&self, mut request: RunRequest) -> CommandResult<(RunRequest, Option<TempDir>)> {
        let folder = self.history.as_ref().map(|_| tempfile::tempdir()).transpose()?;
        request.outputs.history = folder.as_ref().map(|folder| folder.path().join(FILE));
        Ok((request, folder))
    }

    /// Copies the history from that folder.
    pub(super) fn write(&self, folder: Option<TempDir>) -> CommandResult<()> {
        let (Some(path), Some(folder)) = (&self.history, folder) else { return Ok(()) };
        let history = std::fs::read(folder.path().join(FILE)).map_err(|_| {
            CommandError::usage(
                "--history: this run has no history to export.\n    A story file needs [check], and a story in Rust a check of its history",
            )
        })?;
        Ok(write_output(path, &history)?)
    }
}
