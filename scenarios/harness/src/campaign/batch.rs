//! Runs a fixed list of requests in worker processes, or a single one, optionally with a record of its decisions.

use std::path::{Path, PathBuf};

use stormglass_sim::chance::Decision;

use super::{Limits, Pool, RunRequest};
use crate::outcome::RunResult;
use crate::support::{CommandError, from_bytes};

impl Pool {
    /// Runs all requests. Returns the outcomes in the same order.
    pub fn run_all(&mut self, requests: Vec<RunRequest>) -> Result<Vec<RunResult>, CommandError> {
        let mut outcomes: Vec<Option<RunResult>> = vec![None; requests.len()];
        let mut requests =
            requests.into_iter().enumerate().map(|(tag, request)| RunRequest { tag, ..request });
        self.drive(&mut || requests.next(), &mut |request, outcome| outcomes[request.tag] = Some(outcome))?;
        outcomes
            .into_iter()
            .collect::<Option<Vec<RunResult>>>()
            .ok_or_else(|| CommandError::Internal("a worker did not answer".into()))
    }

    /// Runs a request and returns every decision that it made, even if it ended its process.
    pub(crate) fn record(&mut self, request: RunRequest) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let file = decisions_file(&request);
        let outcome = self.run_all(vec![RunRequest { decisions: Some(file.clone()), ..request }])?.remove(0);
        let decisions = read_decisions(&file);
        _ = std::fs::remove_file(&file);
        Ok((outcome, decisions?))
    }
}

/// Reads the decisions that a worker has written to a file.
pub(crate) fn read_decisions(file: &Path) -> Result<Vec<Decision>, CommandError> {
    let text = std::fs::read(file).unwrap_or_default();
    // An incomplete last line is ignored: the worker died before making that decision.
    let lines = text.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    Ok(lines.map(from_bytes).collect::<Result<_, _>>()?)
}

fn decisions_file(request: &RunRequest) -> PathBuf {
    let story = request.story.replace('/', ".");
    std::env::temp_dir().join(format!("stormglass-{}-{story}-{}.json", std::process::id(), request.seed))
}

/// Runs one request in a process of its own, so that the end of that process is an outcome, too.
pub fn run_one(request: RunRequest, limits: Limits) -> Result<RunResult, CommandError> {
    let (mut request, mut outcome) = (Some(request), None);
    let mut pool = limits.pool(1).with_output();
    let driven = pool.drive(&mut || request.take(), &mut |_, result| outcome = Some(result));
    pool.finish_output();
    driven?;
    outcome.ok_or_else(|| CommandError::Internal("the worker process returned no outcome".into()))
}
