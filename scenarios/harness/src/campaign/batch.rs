//! Runs a fixed list of requests in worker processes, or a single one, optionally with a record of its decisions.

use std::cell::Cell;
use std::io;
use std::path::Path;

use stormglass_sim::chance::Decision;

use super::{Limits, Pool, RunRequest};
use crate::outcome::RunResult;
use crate::support::{CommandError, from_bytes};

impl Pool {
    /// Runs the requests, each tagged with its index, and passes their outcomes to `done`. Once that returns `true`, no
    /// further request starts, but those in flight still end.
    pub(crate) fn run_until(
        &mut self,
        requests: impl IntoIterator<Item = impl Into<RunRequest>>,
        done: &mut dyn FnMut(&RunRequest, RunResult) -> bool,
    ) -> io::Result<()> {
        let mut tagged = (0..).zip(requests).map(|(tag, request)| request.into().tagged(tag)).fuse();
        let is_over = Cell::new(false);
        let mut next = || if is_over.get() { None } else { tagged.next() };
        self.drive(&mut next, &mut |request, outcome| is_over.set(done(request, outcome) || is_over.get()))
    }

    /// Runs all requests. Returns the outcomes in the same order.
    pub fn run_all(&mut self, requests: Vec<impl Into<RunRequest>>) -> Result<Vec<RunResult>, CommandError> {
        let mut outcomes = vec![None; requests.len()];
        let mut tagged = (0..).zip(requests).map(|(tag, request)| request.into().tagged(tag));
        self.drive(&mut || tagged.next(), &mut |request, outcome| outcomes[request.tag] = Some(outcome))?;
        let outcomes: Option<Vec<RunResult>> = outcomes.into_iter().collect();
        outcomes.ok_or_else(|| CommandError::Internal("a worker did not answer".into()))
    }

    pub fn run(&mut self, request: impl Into<RunRequest>) -> Result<RunResult, CommandError> {
        Ok(self.run_all(vec![request.into()])?.remove(0))
    }

    /// Runs a request and returns every random decision that it made, even if it ended its process.
    pub(crate) fn record(
        &mut self,
        request: impl Into<RunRequest>,
    ) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let (mut request, file) = (request.into(), tempfile::NamedTempFile::new()?.into_temp_path());
        request.outputs.decisions = Some(file.to_path_buf());
        Ok((self.run(request)?, read_decisions(&file)?))
    }
}

pub(crate) fn read_decisions(file: &Path) -> Result<Vec<Decision>, CommandError> {
    let text = std::fs::read(file).unwrap_or_default();
    // An incomplete last line is ignored: the worker died before making that decision.
    let lines = text.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    Ok(lines.map(from_bytes).collect::<Result<_, _>>()?)
}

/// Runs one request in a process of its own, so that the end of that process is an outcome, too.
pub fn run_one(request: impl Into<RunRequest>, limits: Limits) -> Result<RunResult, CommandError> {
    let mut pool = limits.pool(1).with_output();
    let outcome = pool.run(request);
    pool.finish_output();
    outcome
}
