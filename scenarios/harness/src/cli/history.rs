//! `--history`: exports the history of a run for `stormglass check`.

use std::path::PathBuf;

use clap::Args;
use serde_json::Value;

use super::output::{output_file, write_output};
use super::single_run::repeat_with_trace;
use crate::campaign::{Limits, RunRequest};
use crate::support::{CommandError, CommandResult, FileKind, HISTORY_HEADER};

#[derive(Args)]
pub(super) struct HistoryExport {
    /// Write the history that the run checks to FILE, for `stormglass check`; - is stdout
    #[arg(long, help_heading = "Output", value_name = "FILE", value_parser = output_file(FileKind::Prefixed(HISTORY_HEADER)))]
    history: Option<PathBuf>,
}

impl HistoryExport {
    /// Repeats the run to get its history, if `--history` is given.
    pub(super) fn write(&self, request: &RunRequest, limits: Limits) -> CommandResult<()> {
        let Some(path) = &self.history else { return Ok(()) };
        let (_, trace) = repeat_with_trace(RunRequest { traces_history: true, ..request.clone() }, limits)?;
        // With `traces_history`, the last line of the trace holds the history.
        let last: Option<Value> =
            trace.and_then(|trace| serde_json::from_str(trace.lines().next_back()?).ok());
        let history = last.as_ref().and_then(|line| line["history"].as_str()).ok_or_else(|| {
            CommandError::usage(
                "--history: this run has no history to export.\n    A story file needs [check], and a story in Rust a check of its history",
            )
        })?;
        Ok(write_output(path, history.as_bytes())?)
    }
}
