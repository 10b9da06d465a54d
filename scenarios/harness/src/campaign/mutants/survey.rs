//! Runs the stories without a mutant, to find out which mutants each run reaches.

use std::cell::RefCell;
use std::path::Path;

use stormglass_sim::Schedule;

use crate::campaign::{Pool, RunRequest};
use crate::support::{CommandError, from_bytes};

/// A run without a mutant.
#[derive(Clone, Debug)]
pub(crate) struct SurveyRun {
    pub(crate) story: String,
    pub(crate) seed: u64,
    pub(crate) schedule: Schedule,
    pub(crate) events: u64,
    /// The CPU time that the run used, in milliseconds.
    pub(crate) cpu_ms: u64,
    pub(crate) digest: Option<u64>,
    /// The numbers of the mutants that it reaches, ascending.
    pub(crate) reached: Vec<u32>,
}

/// Makes the runs. `step` is called after each.
///
/// # Errors
/// If a run fails: then a failure would say nothing about a mutant.
pub(crate) fn survey(
    pool: &mut Pool,
    requests: Vec<RunRequest>,
    step: &dyn Fn(),
) -> Result<Vec<SurveyRun>, CommandError> {
    let folder = tempfile::tempdir()?;
    let (runs, failed) = (RefCell::new(vec![None; requests.len()]), RefCell::new(None));
    let mut requests = requests.into_iter().enumerate().map(|(tag, request)| {
        let reached = Some(folder.path().join(tag.to_string()));
        RunRequest { tag, reached, ..request }
    });
    let mut next = || if failed.borrow().is_none() { requests.next() } else { None };
    pool.drive(&mut next, &mut |request, outcome| {
        step();
        if outcome.verdict.is_failure() {
            let claim = outcome.violation().map_or("", |violation| violation.claim.as_str());
            failed.borrow_mut().get_or_insert(CommandError::usage(format!(
                "{} fails without any mutant ({claim}); fix this first: `replay {}`",
                request.story,
                outcome.reference()
            )));
            return;
        }
        match request.reached.as_deref().map(read) {
            Some(Ok((cpu_ms, reached))) => {
                let run = SurveyRun {
                    story: outcome.story,
                    seed: outcome.seed,
                    schedule: request.schedule,
                    events: outcome.events,
                    cpu_ms,
                    digest: outcome.digest,
                    reached,
                };
                runs.borrow_mut()[request.tag] = Some(run);
            }
            Some(Err(error)) => _ = failed.borrow_mut().get_or_insert(error),
            None => {}
        }
    })?;
    match failed.into_inner() {
        Some(error) => Err(error),
        None => Ok(runs.into_inner().into_iter().flatten().collect()),
    }
}

/// Reads and removes the file in which a worker has left a run's CPU milliseconds and the mutants that it reached.
fn read(file: &Path) -> Result<(u64, Vec<u32>), CommandError> {
    let text = std::fs::read(file)?;
    std::fs::remove_file(file)?;
    Ok(from_bytes(&text)?)
}
