//! Writes the files that a request asks for: its decisions, its trace, its history and the mutants that it reaches.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use stormglass_sim::chance::DecisionListener;
use stormglass_sim::mutant;

use super::{CompletedRun, RunRequest};
use crate::outcome::Violation;
use crate::support::os::cpu_time;
use crate::support::secrets;

/// Makes a run with `perform`, which gets the listener for its decisions, and writes its files.
pub(super) fn write(
    request: &RunRequest,
    perform: impl FnOnce(Option<DecisionListener>) -> CompletedRun,
) -> Result<CompletedRun, Violation> {
    let error = Arc::new(OnceLock::new());
    let mut listener = None;
    if let Some(path) = &request.outputs.decisions {
        let file = File::create(path).map_err(|error| unwritten("the decisions are", path, &error))?;
        listener = Some(record_decisions(file, error.clone()));
    }
    let mut ran = perform(listener);
    if let (Some(path), Some(error)) = (&request.outputs.decisions, error.get()) {
        return Err(unwritten("the decisions are", path, error));
    }
    let save = |what, path: &Option<PathBuf>, content: Option<Vec<u8>>| match (path, content) {
        (Some(path), Some(content)) => {
            fs::write(path, masked(content)).map_err(|it| unwritten(what, path, &it))
        }
        _ => Ok(()),
    };
    // This process makes only one run, so its CPU time is that of the run.
    let reached = |_| serde_json::to_vec(&(cpu_time().as_millis() as u64, mutant::reached())).ok();
    save(
        "the reached mutants are",
        &request.outputs.reached,
        request.outputs.reached.as_ref().and_then(reached),
    )?;
    save("the trace is", &request.outputs.trace, ran.trace.take())?;
    save("the history is", &request.outputs.history, ran.history.take().map(String::into_bytes))?;
    Ok(ran)
}

fn unwritten(what: &str, path: &Path, error: &io::Error) -> Violation {
    Violation::new("harness", format!("{what} written"), format!("{}: {error}", path.display()))
}

fn masked(json: Vec<u8>) -> Vec<u8> {
    super::inputs::declare_secrets();
    String::from_utf8(json)
        .map_or_else(|error| error.into_bytes(), |text| secrets::mask_json(text).into_bytes())
}

/// Writes one unbuffered line per decision: the code under test may kill the process at any time.
fn record_decisions(file: File, first_error: Arc<OnceLock<io::Error>>) -> DecisionListener {
    DecisionListener::new(move |decision| {
        let written = serde_json::to_vec(decision).map_err(io::Error::from).and_then(|mut line| {
            line.push(b'\n');
            (&file).write_all(&line)
        });
        if let Err(error) = written {
            first_error.get_or_init(|| error);
        }
    })
}
