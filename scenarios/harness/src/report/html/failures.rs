//! Builds failure headlines from the error messages that executables printed.

use serde::Serialize;

use crate::outcome::{Failure, FailureSignature, RunResult};
use crate::report::title;

#[derive(Serialize)]
pub(super) struct PrintedFailure {
    title: String,
    /// The failed assertion or the last error.
    message: Option<String>,
}

/// Returns the failed tests of a run's first violation, or the error with which a program ended.
pub(super) fn failures(outcome: &RunResult) -> Vec<PrintedFailure> {
    let describe = |mut failure: Failure| match &mut failure.identity {
        FailureSignature::Test { assertion, .. } => {
            // Taking the assertion out keeps the title from repeating it.
            let message = assertion.take();
            Some(PrintedFailure { title: title(&failure, outcome), message })
        }
        FailureSignature::Exit { origin, .. } | FailureSignature::Signal { origin, .. } => {
            Some(PrintedFailure {
                title: failure.violation.witness.lines().next()?.to_owned(),
                message: Some(origin.message.take()?),
            })
        }
        _ => None,
    };
    let own = outcome.failures.iter().filter(|failure| outcome.violation() == Some(&failure.violation));
    own.cloned().filter_map(describe).collect()
}
